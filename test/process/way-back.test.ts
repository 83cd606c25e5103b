/** Destroys all disks of a working cluster again and again, and compares each restore with a ledger of its own. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { afterEach, expect, onTestFinished, test } from 'vitest'
import { SeededRandom } from '../../src/base/random.ts'
import { defineEntity, defineMap, defineQueue, defineWorkflow, open, type Troupe } from '../../src/entry/index.ts'
import { IS_CAMPAIGN, optionOf, sizeOf } from '../campaign.ts'
import { HAS_S3, startS3 } from '../s3.ts'
import { backupOf, LONG_TIMEOUT, newKey, scratch, things } from './automatic-backup.ts'
import { endAll, freePorts, main, OsProcess, troupe, until } from './os-process.ts'

const LOSSES = sizeOf('way-back', 1)
const MEGABYTES = IS_CAMPAIGN ? 50 * LOSSES : 2
const MOST_LOST_MS = 10_000
/** The clocks of the test and of the nodes are read in different processes, and rounded. */
const SKEW_MS = 20
const WAIT_MS = 600_000
const [ACCOUNTS, TALLIES, SHARDS] = [20, 8, 4]

const accounts = defineMap<number>('accounts')
const journal = defineMap<{ readonly from: number; readonly to: number }>('journal', { sharding: 'range' })
const jobs = defineQueue<string>('jobs', { maxAttempts: 1000 })
/** Nobody consumes these. Each job and each run must leave exactly one. */
const receipts = defineQueue<string>('receipts')
const tally = defineEntity('tally', {
  state: () => ({ ids: [] as string[] }),
  handlers: { add: (self, id: string) => void self.state.ids.push(id) },
  queries: { ids: (self) => self.state.ids },
})
const order = defineWorkflow('order', async (run, id: string) => {
  await run.step('pack', () => id)
  await run.sleep('200ms')
  await run.step('ship', ({ emit }) => emit(receipts, id))
})

interface Call {
  readonly id: string
  readonly kind: 'transfer' | 'tally' | 'run'
  readonly begunAt: number
  endedAt: number
  /** Whether the restore after the next loss had it. Undefined before that loss. */
  hasSurvived?: boolean
  /** The time of that loss. */
  lostAt?: number
}

class Campaign {
  readonly ledger: Call[] = []
  readonly random = new SeededRandom(Number(optionOf('seed') ?? 1))
  readonly #environment: Readonly<Record<string, string>>

  constructor(environment: Readonly<Record<string, string>>) {
    this.#environment = { ...environment, TROUPE_SHARDS: `${SHARDS}` }
  }

  async start(count: number, backup?: string) {
    const directory = scratch()
    const addresses = (await freePorts(count)).map((port) => `127.0.0.1:${port}`)
    const nodes = addresses.map((address, at) => {
      const words = ['start', '--node', `n${at}`, '--listen', address, '--data-dir', join(directory, `${at}`)]
      const more = [...(count > 1 ? ['--join', addresses.join()] : []), ...(backup ? ['--backup', backup] : [])]
      return new OsProcess(process.execPath, [main, ...words, ...more], this.#environment)
    })
    for (const node of nodes) await node.says('listens on', WAIT_MS)
    const destroy = async (): Promise<void> => {
      await Promise.all(nodes.map((node) => node.end()))
      rmSync(directory, { recursive: true })
    }
    return { nodes, addresses, destroy }
  }

  async connect(addresses: readonly string[]): Promise<Troupe> {
    const options = { waitForCluster: '10m', logLevel: 'error', entities: [tally], workflows: [order] } as const
    const client = await open({ connect: addresses, ...options })
    client.queue(jobs).work(({ value }, { emit }) => emit(receipts, value), { concurrency: 8 })
    return client
  }

  /** Makes calls, changes leaders and moves keys, until the signal aborts. */
  async work(client: Troupe, addresses: readonly string[], signal: AbortSignal): Promise<void> {
    const { random } = this
    const repeat = async (pauseMs: number, task: () => Promise<unknown>): Promise<void> => {
      for (; !signal.aborted; await sleep(random.below(2 * pauseMs))) await task().catch(() => {})
    }
    const lead = ['transfer', '--connect', addresses.join(), '--timeout', '3s', '--shard']
    await Promise.all([
      ...(['transfer', 'transfer', 'tally', 'run'] as const).map((kind) =>
        repeat(40, () => this.#call(client, kind, signal)),
      ),
      repeat(2000, () => troupe([...lead, `${random.below(SHARDS)}`, '--to', `n${random.below(3)}`])),
      repeat(1000, () =>
        client.cluster.split(journal, '5', { signal }).finally(() => client.cluster.merge(journal, '5', { signal })),
      ),
    ])
  }

  async #call(client: Troupe, kind: Call['kind'], signal: AbortSignal): Promise<void> {
    const { random, ledger } = this
    const call: Call = { id: `${random.below(10)}-${ledger.length}`, kind, begunAt: Date.now(), endedAt: Infinity }
    const { id } = call
    const from = random.below(ACCOUNTS)
    const to = (from + 1 + random.below(ACCOUNTS - 1)) % ACCOUNTS
    ledger.push(call)
    if (kind === 'tally') await client.entity(tally, `${from % TALLIES}`).add(id)
    else if (kind === 'run') await client.workflow(order).start(id, { id, signal })
    else
      await client.transaction(
        async (t) => {
          t.set(accounts, `${from}`, ((await t.get(accounts, `${from}`)) ?? 0) - 1)
          t.set(accounts, `${to}`, ((await t.get(accounts, `${to}`)) ?? 0) + 1)
          t.set(journal, id, { from, to })
          t.emit(jobs, id)
        },
        { signal },
      )
    call.endedAt = Date.now()
  }

  /** Compares a restored cluster with the ledger at this moment. Returns the calls that it has. */
  async audit(client: Troupe, at: number): Promise<ReadonlySet<string>> {
    const balances = Array.from({ length: ACCOUNTS }, () => 0)
    const found: string[] = []
    for await (const { key, value } of client.map(journal).scan(LONG_TIMEOUT)) {
      found.push(key)
      balances[value.from] = (balances[value.from] ?? 0) - 1
      balances[value.to] = (balances[value.to] ?? 0) + 1
    }
    const stored = await client.map(accounts).getMany(
      balances.map((_, key) => `${key}`),
      LONG_TIMEOUT,
    )
    assert.deepEqual(
      stored.map((entry) => entry?.value ?? 0),
      balances,
    )
    for (const { id } of this.ledger.filter(({ kind }) => kind === 'run')) {
      const run = client.workflow(order).run(id)
      if ((await run.status(LONG_TIMEOUT)) === undefined) continue
      found.push(id)
      await run.result()
    }
    const waiting = async (): Promise<number> => (await client.queue(receipts).stats(LONG_TIMEOUT)).waiting
    const isIdle = async (): Promise<boolean> => {
      const left = await client.queue(jobs).stats(LONG_TIMEOUT)
      return left.waiting + left.delayed + left.leased === 0 && (await waiting()) >= found.length
    }
    await until(isIdle, WAIT_MS)
    assert.equal(await waiting(), found.length)
    for (let id = 0; id < TALLIES; id++) found.push(...(await client.entity(tally, `${id}`).ids()))
    const has = new Set(found)
    const isWrong = ({ id, begunAt, endedAt, hasSurvived, lostAt = Infinity }: Call): boolean => {
      if (lostAt + 1000 < at) return has.has(id) !== hasSurvived
      return has.has(id) ? begunAt > at + SKEW_MS : endedAt < at - SKEW_MS
    }
    assert.deepEqual([found.length - has.size, this.ledger.filter(isWrong)], [0, []])
    assert.ok(await client.map(things).get(`${MEGABYTES - 1}/99`, LONG_TIMEOUT))
    return has
  }
}

/** Waits until the logs follow a full backup of this cluster. */
async function untilCovered(client: Troupe, restored: string): Promise<void> {
  const since = Date.now()
  await until(async () => {
    const { last, behindMs = Infinity } = await backupOf(client)
    return last !== undefined && !restored.includes(last.name) && behindMs + 5000 < Date.now() - since
  }, WAIT_MS)
}

/** Resolves with the number of acknowledged calls. */
async function run(target: string, environment: Readonly<Record<string, string>>): Promise<number> {
  const backup = `${target}every=1m&maxBackups=1000&restore=automatic&key=${await newKey()}`
  const campaign = new Campaign(environment)
  const { random, ledger } = campaign
  const spans: (readonly [from: number, until: number])[] = []
  let [cluster, restored] = [await campaign.start(3, backup), '']
  let client = await campaign.connect(cluster.addresses)
  for (let megabyte = 0; megabyte < MEGABYTES; megabyte++)
    await client.map(things).setMany(
      Array.from({ length: 100 }, (_, at) => [`${megabyte}/${at}`, randomBytes(10_000)] as const),
      LONG_TIMEOUT,
    )
  for (let loss = 1; loss <= LOSSES; loss++) {
    await untilCovered(client, restored)
    const [stop, begunAt] = [new AbortController(), Date.now()]
    void campaign.work(client, cluster.addresses, stop.signal)
    await sleep(12_000 + random.below(IS_CAMPAIGN ? 30_000 : 3000))
    const lostAt = Date.now()
    await cluster.destroy()
    if (IS_CAMPAIGN)
      for (const { stderr } of cluster.nodes) for (const line of stderr.match(/BACKUP_GAP.*/g) ?? []) console.log(line)
    stop.abort()
    await client.close().catch(() => {})
    cluster = await campaign.start(3, backup)
    const logs = (): string => cluster.nodes.map(({ stderr }) => stderr).join('\n')
    const logged = (): string => /RESTORED.*/.exec(logs())?.[0] ?? ''
    await until(() => logged() !== '', WAIT_MS).catch(() => assert.fail(`the restore has not ended:\n${logs()}`))
    restored = logged()
    const [at, restoredAt] = [Date.parse(/as of ([\w:.-]+Z)/.exec(restored)?.[1] ?? ''), Date.now()]
    client = await campaign.connect(cluster.addresses)
    const has = await campaign.audit(client, at)
    const open = ledger.filter((call) => call.lostAt === undefined)
    for (const call of open) Object.assign(call, { lostAt, hasSurvived: has.has(call.id) })
    const lostMs = lostAt - Math.min(lostAt, ...open.flatMap(({ id, endedAt }) => (has.has(id) ? [] : endedAt)))
    spans.push([begunAt, lostAt])
    if (!IS_CAMPAIGN) continue
    console.log(`loss ${loss}: ${open.length} calls, the last ${lostMs} ms lost, restored in ${restoredAt - lostAt} ms`)
    expect.soft(lostMs).toBeLessThanOrEqual(MOST_LOST_MS)
  }
  await client.close()
  await cluster.destroy()
  for (const [from, to] of [...spans, ...spans]) {
    const time = new Date(from + random.below(to - from)).toISOString()
    const spare = await campaign.start(1)
    const ended = await troupe(
      ['restore', backup, '--until', time, '--json', '--connect', ...spare.addresses],
      environment,
    )
    assert.equal(ended.code, 0, ended.stderr)
    const { savedAt } = JSON.parse(ended.stdout)
    expect(savedAt <= time).toBe(true)
    const reader = await campaign.connect(spare.addresses)
    const has = await campaign.audit(reader, Date.parse(savedAt))
    if (IS_CAMPAIGN) console.log(`until ${time}: ${has.size} calls, as of ${savedAt}`)
    await reader.close()
    await spare.destroy()
  }
  return ledger.filter(({ endedAt }) => endedAt < Infinity).length
}

afterEach(endAll)

test(
  'each restore from a folder equals the ledger at its moment',
  async () => {
    expect(await run(`${scratch()}?`, {})).toBeGreaterThan(0)
  },
  LOSSES * WAIT_MS,
)

test.skipIf(!HAS_S3)(
  'each restore from S3 equals the ledger at its moment',
  async () => {
    const s3 = await startS3()
    onTestFinished(() => s3.close())
    expect(await run(`${s3.address('shop')}&`, s3.environment)).toBeGreaterThan(0)
  },
  LOSSES * WAIT_MS,
)

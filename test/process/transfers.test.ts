import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from 'vitest'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import { pick, SeededRandom } from '../../src/base/random.ts'
import { optionOf, sizeOf } from '../campaign.ts'
import { auditBooks, MAPS, ORDERS } from '../workload/accounts/books.ts'
import { Teller } from '../workload/accounts/teller.ts'
import { type AccountEvent, checkAccounts, transactionsOf } from '../workload/check/accounts.ts'
import { toJsonLines } from '../workload/check/serializability.ts'
import { Mover } from '../workload/strong-maps.ts'
import type { ProcessCluster } from './cluster.ts'
import { OsProcess, root, until } from './os-process.ts'
import { porcupine } from './porcupine.ts'
import { staged } from './stage.ts'

const SECONDS = sizeOf('transfers', 20)
const TELLERS = 3
const FAULT_MS = 4000
const CALM_MS = 2000
const START = Number(process.hrtime.bigint()) / 1e6

const random = new SeededRandom(Date.now() % 2 ** 32)
const now = (): number => Number(process.hrtime.bigint()) / 1e6 - START

/** Programs that transfer money, each with a file for its events. */
class Tellers {
  readonly #cluster: ProcessCluster
  readonly #running: OsProcess[] = []
  readonly #files: string[] = []

  constructor(cluster: ProcessCluster) {
    this.#cluster = cluster
  }

  async start(at: number): Promise<void> {
    const name = `teller-${this.#files.length}`
    const file = join(this.#cluster.directory, name)
    this.#files.push(file)
    const words = [join(root, 'test/process/teller.mjs'), name, file, this.#cluster.addresses.join(), String(START)]
    const started = new OsProcess(process.execPath, words)
    this.#running[at] = started
    await started.says('working')
  }

  async kill(): Promise<void> {
    const victim = pick(random, this.#running)
    await kill(victim)
    await this.start(this.#running.indexOf(victim))
  }

  suspend(): Promise<void> {
    return suspend(pick(random, this.#running), 3 * FAULT_MS * random.next())
  }

  async finish(): Promise<AccountEvent[]> {
    const ends = await Promise.all(this.#running.map((teller) => teller.end('SIGTERM')))
    for (const { code, stderr } of ends) if (code !== 0) throw new Error(`a teller has failed:\n${stderr}`)
    const lines = this.#files.flatMap((file) => readFileSync(file, 'utf8').split('\n').slice(0, -1))
    return lines.map((line) => JSON.parse(line))
  }
}

async function kill(victim: OsProcess): Promise<void> {
  const { signal, stderr } = await victim.end('SIGKILL')
  if (signal !== 'SIGKILL') throw new Error(`a process has ended before it was killed:\n${stderr}`)
}

async function suspend(victim: OsProcess, forMs: number): Promise<void> {
  victim.kill('SIGSTOP')
  await sleep(forMs)
  victim.kill('SIGCONT')
}

function faultsOf(cluster: ProcessCluster): Record<string, () => Promise<void>> {
  return {
    async nodeKills() {
      const name = pick(random, cluster.names)
      await kill(cluster.process(name))
      await cluster.startNode(name)
    },
    nodeSuspensions: () => suspend(cluster.process(pick(random, cluster.names)), FAULT_MS),
    async partitions() {
      cluster.board.isolate(pick(random, cluster.names))
      await sleep(FAULT_MS)
      cluster.board.mend()
    },
  }
}

/** Runs these steps in turn until the time is over, and each at least once. Counts those that do not resolve with false. */
async function repeat(steps: Record<string, () => Promise<unknown>>, counts: Map<string, number>): Promise<void> {
  const end = now() + SECONDS * 1000
  do {
    for (const [name, step] of Object.entries(steps)) {
      await sleep(2 * CALM_MS * random.next())
      if ((await step()) !== false) counts.set(name, (counts.get(name) ?? 0) + 1)
    }
  } while (now() < end)
}

/** Finishes the waiting orders, and compares the accounts with the journal. */
async function audit(troupe: Troupe, events: AccountEvent[]): Promise<readonly string[]> {
  const record = (event: AccountEvent): void => void events.push(event)
  const teller = new Teller({ troupe, name: 'auditor', random, timeout: 60_000, now, book: () => -1, record })
  const worker = teller.work(new AbortController().signal)
  await until(async () => {
    const { waiting, delayed, leased } = await troupe.queue(ORDERS).stats()
    return waiting + delayed + leased === 0
  })
  await worker.drain()
  // Messages may still be on their way between shards.
  let found = await auditBooks(troupe)
  for (const end = now() + 60_000; found.broken.length > 0 && now() < end; await sleep(1000))
    found = await auditBooks(troupe)
  record({ type: 'journal', ids: found.ids })
  for (const id of found.ids) record({ type: 'end', id, at: now(), outcome: 'ok' })
  return found.broken
}

test(
  'transfers between shards keep their total and stay strictly serializable while nodes and programs are killed, suspended and isolated, and keys move',
  { timeout: 900_000 + 3000 * SECONDS },
  staged(async (stage) => {
    const cluster = await stage.cluster({ hasBoard: true })
    const troupe = await cluster.client()
    const tellers = new Tellers(cluster)
    for (let at = 0; at < TELLERS; at++) await tellers.start(at)
    const mover = new Mover(MAPS, cluster.names)
    const counts = new Map<string, number>()
    await Promise.all([
      repeat(faultsOf(cluster), counts),
      repeat({ programKills: () => tellers.kill(), programSuspensions: () => tellers.suspend() }, counts),
      repeat({ moves: async () => (await mover.move(troupe, random)) !== undefined }, counts),
    ])
    const events = await tellers.finish()
    await cluster.healthy()
    const broken = await audit(troupe, events)
    const history = transactionsOf(events)
    const file = optionOf('history') ?? join(cluster.directory, 'history')
    writeFileSync(file, toJsonLines(history))
    counts.set('totals', events.filter(({ type }) => type === 'total').length)
    counts.set('messages', events.find((event) => event.type === 'journal')?.ids.length ?? 0)
    for (const { outcome } of history) counts.set(outcome, (counts.get(outcome) ?? 0) + 1)
    for (const [name, count] of counts) stage.measure(name, count)
    expect([...broken, ...checkAccounts(events)]).toEqual([])
    const { code, stdout, stderr } = await porcupine([file])
    expect(code, `${stdout}${stderr}`).toBe(0)
    for (const name of ['totals', 'messages', 'moves'])
      expect(counts.get(name), `the number of ${name}`).toBeGreaterThan(0)
  }),
)

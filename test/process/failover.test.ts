import { writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest'
import { defineMap } from '../../src/api/data/map/map.ts'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import { required } from '../../src/base/assert.ts'
import { isTroupeError } from '../../src/base/error.ts'
import type { ClusterStatus } from '../../src/contract/contract.ts'
import { HashSharding } from '../../src/native/format/sharding/hash.ts'
import { quantile } from '../../src/tool/cli/command/observe/measure.ts'
import { IS_CAMPAIGN, optionOf, sizeOf } from '../campaign.ts'
import { checkLinearizable } from '../workload/check/linearizability.ts'
import { ProcessCluster } from './cluster.ts'
import { Load, type LoadResult, performOn } from './load.ts'
import { until } from './os-process.ts'
import { RegisterLoad } from './register-load.ts'

/** How many leaders the test kills. */
const KILLS = sizeOf('leader-kills', 2)
/** How many calls on Paxos registers each phase of their test has. */
const PAXOS_CALLS = sizeOf('paxos', 100)
const probes = defineMap<number>('probes')

let cluster: ProcessCluster
beforeAll(async () => {
  cluster = await ProcessCluster.start()
})
afterEach(async () => {
  const ended = cluster.names.filter((name) => !cluster.process(name).isRunning)
  await Promise.all(ended.map((name) => cluster.startNode(name)))
  await cluster.healthy()
})
afterAll(() => cluster.close())

function expectNothingLost(result: LoadResult): void {
  expect(result.lost).toEqual([])
  keepIfRefuted(result)
  expect(result.verdict).toMatchObject({ verdict: 'linearizable' })
  expect(result.acknowledgedWrites).toBeGreaterThan(50)
  expect(result.operations).toBeGreaterThan(50)
}

/** Saves the history of a failed check for debugging. */
function keepIfRefuted({ verdict, history }: LoadResult): void {
  if (verdict.verdict === 'linearizable') return
  const path = join(tmpdir(), `troupe-history-${process.pid}.jsonl`)
  writeFileSync(path, history.toJsonLines())
  console.error(`the history is in ${path}`)
}

/** For each shard that `node` leads, one key of the probes' map. */
function keysLedBy({ groups }: ClusterStatus, node: string): string[] {
  const sharding = new HashSharding(groups.length - 1)
  const wanted = groups.filter((group) => group.leader === node && group.shard !== 'meta').map((group) => group.shard)
  const keys = Array.from({ length: 1000 }, (_, at) => `probe-${at}`)
  return wanted.flatMap((shard) => keys.find((key) => sharding.shardOf('probes', key) === shard) ?? [])
}

/** Writes each key and returns how long after `began` each write was acknowledged. */
function timesToWrite(troupe: Troupe, keys: readonly string[], began: number): Promise<number[]> {
  return Promise.all(
    keys.map(async (key) => {
      await troupe.map(probes).set(key, began, { timeout: 60_000 })
      return performance.now() - began
    }),
  )
}

describe('three nodes under load', () => {
  // This test comes first: after a node has restarted, leaderships return to it, which also raises terms.
  test('if a leader is suspended (SIGSTOP), another node replaces it, and the old leader gives no outdated answer when it resumes', async () => {
    const client = await cluster.client()
    const load = new Load(client)
    const status = await cluster.healthy()
    const victim = leaderOfMost(status)
    cluster.process(victim).kill('SIGSTOP')
    await timesToWrite(client, keysLedBy(status, victim), performance.now())
    cluster.process(victim).kill('SIGCONT')
    const before = load.acknowledgedWrites
    await expect.poll(() => load.acknowledgedWrites).toBeGreaterThan(before + 200)
    // A follower that was suspended starts with a pre-vote, so it raises no group's term.
    const terms = ({ groups }: ClusterStatus) =>
      groups.filter((group) => followed.has(group.group)).map(({ group, leader, term }) => [group, leader, term])
    const followed = new Set(status.groups.filter((group) => group.leader !== victim).map((group) => group.group))
    expect(terms(await cluster.healthy())).toEqual(terms(status))
    expectNothingLost(await load.finish(client))
  })

  test(`after each of ${KILLS} kills of a leader with kill -9, its shards accept writes again, and no acknowledged write is lost`, async () => {
    const client = await cluster.client()
    const load = new Load(client)
    const times: number[] = []
    for (let kill = 0; kill < KILLS; kill++) {
      const status = await cluster.healthy()
      const victim = leaderOfMost(status)
      const keys = keysLedBy(status, victim)
      expect(keys.length).toBeGreaterThan(0)
      const began = performance.now()
      // Writes start only when the victim is certainly dead, so that it cannot have accepted them.
      await cluster.process(victim).end('SIGKILL')
      times.push(...(await timesToWrite(client, keys, began)))
      await cluster.startNode(victim)
    }
    await cluster.healthy()
    const result = await load.finish(client)
    const ascending = times.sort((a, b) => a - b)
    const [p50, p99] = [quantile(ascending, 0.5), quantile(ascending, 0.99)]
    expectNothingLost(result)
    if (!IS_CAMPAIGN) return
    console.log(
      JSON.stringify({
        kills: KILLS,
        killToNextWriteMs: { p50, p99, max: quantile(ascending, 1), samples: times.length },
        acknowledgedWrites: result.acknowledgedWrites,
        lost: result.lost.length,
        operations: result.operations,
        unknown: result.unknown,
        verdict: result.verdict.verdict,
      }),
    )
    // These limits assume a machine and a disk without other load, because votes are synced. Only the campaign checks
    // them.
    expect(p50).toBeLessThan(500)
    expect(p99).toBeLessThan(1_500)
  })

  test('while one node is suspended and then killed, Paxos registers answer through the others, and are linearizable', async () => {
    const registers = defineMap<string>('registers', { consensus: 'paxos' })
    const clients = await Promise.all(['n1', 'n2'].map((name) => cluster.client([cluster.addressOf(name)])))
    const performs = clients.map((client) => performOn(client.map(registers)))
    await clients[0]?.map(registers).get('first', { timeout: 60_000 })
    let calls = 0
    const load = new RegisterLoad((key, call) => required(performs[calls++ % 2], 'a client')(key, call), {
      callsPerSecond: 500,
    })
    /** Returns the p99 of the next calls, in milliseconds. */
    const measure = async (): Promise<number> => {
      const { operations } = load.history
      const first = operations.length
      await until(() => operations.length >= first + PAXOS_CALLS, 600_000)
      const times = operations
        .slice(first)
        .flatMap(({ invokedAt, returnedAt }) => (Number.isFinite(returnedAt) ? (returnedAt - invokedAt) / 1e6 : []))
      return quantile(Float64Array.from(times).sort(), 0.99)
    }
    await measure()
    const usual = await measure()
    cluster.process('n3').kill('SIGSTOP')
    const suspended = await measure()
    await cluster.process('n3').end('SIGKILL')
    const killed = await measure()
    await load.finish()
    expect(checkLinearizable(load.history.operations)).toMatchObject({ verdict: 'linearizable' })
    if (!IS_CAMPAIGN) return
    const history = optionOf('history')
    if (history !== undefined) writeFileSync(history, load.history.toJsonLines())
    console.log(JSON.stringify({ p99Ms: { usual, suspended, killed }, calls, failed: load.failed.length }))
    expect(load.failed).toEqual([])
    expect(Math.max(suspended, killed)).toBeLessThan(2 * usual)
  })

  test('every acknowledged write can be read back after kill -9 of the leader in the middle of ten thousand writes', async () => {
    const client = await cluster.client()
    const victim = leaderOfMost(await cluster.healthy())
    const acknowledged: string[] = []
    let next = 0
    const write = async (): Promise<void> => {
      while (next < 10_000) {
        const key = `w${next++}`
        const isThere = await client
          .map(probes)
          .set(key, next, { timeout: 60_000 })
          .then(
            () => true,
            (error: unknown) => !isTroupeError(error) && Promise.reject(error),
          )
        if (isThere) acknowledged.push(key)
        if (next === 4_000) cluster.process(victim).kill('SIGKILL')
      }
    }
    await Promise.all(Array.from({ length: 64 }, write))
    await cluster.startNode(victim)
    await cluster.healthy()
    const present = new Set<string>()
    for await (const { key } of client.map(probes).scan()) present.add(key)
    expect(acknowledged.length).toBeGreaterThan(9_000)
    expect(acknowledged.filter((key) => !present.has(key))).toEqual([])
  })

  test('three nodes that were killed at once work again after their restart, and no acknowledged write is lost', async () => {
    const client = await cluster.client()
    const load = new Load(client)
    await expect.poll(() => load.acknowledgedWrites).toBeGreaterThan(500)
    await Promise.all(cluster.names.map((name) => cluster.process(name).end('SIGKILL')))
    await Promise.all(cluster.names.map((name) => cluster.startNode(name)))
    const other = await cluster.client()
    const keys = Array.from({ length: 64 }, (_, at) => `after-${at}`)
    await Promise.all(keys.map((key) => other.map(probes).set(key, 1, { timeout: 60_000 })))
    expectNothingLost(await load.finish(other))
  })

  test('a node that gets SIGTERM transfers its leaderships without a failed operation and exits with code 0', async () => {
    const client = await cluster.client()
    const load = new Load(client)
    await expect.poll(() => load.acknowledgedWrites).toBeGreaterThan(200)
    const victim = leaderOfMost(await cluster.healthy())
    const { stderr } = cluster.process(victim)
    const ended = await cluster.process(victim).end('SIGTERM')
    const before = load.acknowledgedWrites
    await expect.poll(() => load.acknowledgedWrites).toBeGreaterThan(before + 200)
    const result = await load.finish(client)
    expectNothingLost(result)
    expect(result.failed).toEqual([])
    expect(result.unknown).toBe(0)
    expect(ended).toMatchObject({ code: 0, stderr })
  })

  test('a node without its two peers refuses calls that need a majority, answers local reads with their age, and recovers with the peers', async () => {
    const client = await cluster.client()
    const map = client.map(probes)
    await map.set('k', 1)
    const [left = '', ...others] = cluster.names
    await expect
      .poll(() =>
        cluster.client([cluster.addressOf(left)]).then((only) => only.map(probes).get('k', { read: 'local' })),
      )
      .toMatchObject({ value: 1 })
    await Promise.all(others.map((name) => cluster.process(name).end('SIGKILL')))
    const lostAt = performance.now()
    const refused = await map.set('k', 2, { timeout: 1_000 }).catch((error: unknown) => error)
    expect(isTroupeError(refused, 'NO_QUORUM', 'OUTCOME_UNKNOWN')).toBe(true)
    const read = () => map.get('k', { timeout: 1_000 }).catch((error: unknown) => error)
    await expect.poll(read).toMatchObject({ code: 'NO_QUORUM' })
    const definite = await map.set('k', 3, { timeout: 1_000 }).catch((error: unknown) => error)
    expect(definite).toMatchObject({ code: 'NO_QUORUM', outcome: 'failed' })
    const leastAge = performance.now() - lostAt
    const local = await map.get('k', { read: 'local' })
    expect(local).toMatchObject({ value: 1, receipt: { guarantee: 'local' } })
    expect(local?.receipt.ageMs).toBeGreaterThan(leastAge)
    await Promise.all(others.map((name) => cluster.startNode(name)))
    await cluster.healthy()
    const isUnknown = isTroupeError(refused, 'OUTCOME_UNKNOWN')
    const asked = isUnknown ? await client.outcome(String(refused.details.operationId)) : 'not-committed'
    expect((await map.get('k'))?.value).toBe(asked === 'committed' ? 2 : 1)
  })
})

function leaderOfMost({ members, groups }: ClusterStatus): string {
  const leads = (node: string): number =>
    groups.filter((group) => group.leader === node && group.shard !== 'meta').length
  const [first] = members.map(({ node }) => node).sort((a, b) => leads(b) - leads(a))
  return first ?? ''
}

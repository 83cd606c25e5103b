import { randomBytes } from 'node:crypto'
import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { defineMap } from '../../src/api/data/map/map.ts'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import { sizeOf } from '../campaign.ts'
import type { ProcessCluster } from './cluster.ts'
import { until } from './os-process.ts'
import { pace } from './pace.ts'
import { probes, staged } from './stage.ts'

const SESSIONS = sizeOf('sessions', 100_000)
const KEYS = sizeOf('mass-expiry', 50_000)
const SESSIONS_PER_SECOND = 10_000
/** A minute. A short run has shorter sessions, so that it sees eight generations of them. */
const SESSION_MS = Math.min(60_000, Math.ceil((1000 * SESSIONS) / SESSIONS_PER_SECOND / 8))
const AT_ONCE = 500
const VALUE = randomBytes(200)
const LONG_TIMEOUT = { timeout: 120_000 }
const LONGEST_WRITE_MS = 250
/** How long nodes may take to remove the keys, and to free their memory and disk. */
const RELEASE_MS = 180_000
/** The memory and the disk of a node vary by this much with its heap and its log, whatever data it has. */
const NOISE_MB = 64
/** The groups of a busy node log this much between two snapshots (decision 13). */
const LOG_MB = 256
const RESOURCES = ['memoryMb', 'diskMb'] as const

type Usage = Readonly<Record<(typeof RESOURCES)[number], number>>

const sessions = defineMap<Uint8Array>('sessions')

/** The usage of the node that uses most. */
function usageOf(cluster: ProcessCluster): Usage {
  const diskMb = (directory: string): number =>
    readdirSync(directory, { recursive: true, encoding: 'utf8' })
      .map((name) => statSync(join(directory, name), { throwIfNoEntry: false })?.size ?? 0)
      .reduce((sum, size) => sum + size / 2 ** 20, 0)
  return highestOf(
    cluster.names.map((name) => ({
      memoryMb: cluster.process(name).memoryMb,
      diskMb: diskMb(cluster.directoryOf(name)),
    })),
  )
}

function highestOf(usages: readonly Usage[]): Usage {
  const highest = (resource: keyof Usage): number => Math.max(...usages.map((usage) => usage[resource]))
  return { memoryMb: highest('memoryMb'), diskMb: highest('diskMb') }
}

/**
 * The highest memory, and the mean size of the disk. The log grows in files of 64 MiB, and shrinks with each round of
 * snapshots. So its peaks differ by whole files, although nothing accumulates.
 */
function levelOf(usages: readonly Usage[]): Usage {
  return { ...highestOf(usages), diskMb: usages.reduce((sum, { diskMb }) => sum + diskMb, 0) / usages.length }
}

/** Writes so many keys. `next` is called before each batch, and resolves with its time to live. */
async function write(troupe: Troupe, count: number, next: () => Promise<number> | number): Promise<void> {
  let writing: Promise<unknown> = Promise.resolve()
  for (let first = 0; first < count; first += AT_ONCE) {
    const keys = Array.from({ length: Math.min(AT_ONCE, count - first) }, (_, at) => `session-${first + at}`)
    const entries = keys.map((key) => [key, VALUE] as const)
    const before = writing
    writing = troupe.map(sessions).setMany(entries, { ttl: await next(), ...LONG_TIMEOUT })
    await before
  }
  await writing
}

/** The number of keys that the nodes store, including those that have expired and are not removed yet. */
async function storedKeys(troupe: Troupe): Promise<number> {
  return (await troupe.cluster.maps(LONG_TIMEOUT)).find(({ name }) => name === sessions.name)?.keys ?? 0
}

function untilRemoved(troupe: Troupe): Promise<void> {
  return until(async () => (await sleep(100).then(() => storedKeys(troupe))) === 0, RELEASE_MS)
}

/** Writes other keys, one at a time and in all shards, until `isOver`. Returns the longest duration of a write. */
async function longestWriteMs(troupe: Troupe, isOver: () => boolean): Promise<number> {
  let longest = 0
  for (let at = 0; !isOver(); at++) {
    const began = performance.now()
    await troupe.map(probes).set(`probe-${at % 128}`, 'now', LONG_TIMEOUT)
    longest = Math.max(longest, performance.now() - began)
    await sleep(2)
  }
  return longest
}

test(
  'while sessions that expire pass through three nodes, their memory and disk stay level',
  { timeout: 900_000 + SESSIONS },
  staged(async (stage) => {
    const cluster = await stage.cluster()
    const troupe = await cluster.client()
    const nextTurn = pace(SESSIONS_PER_SECOND / AT_ONCE)
    const samples: Usage[] = []
    const sampling = setInterval(() => samples.push(usageOf(cluster)), SESSION_MS / 20)
    stage.afterwards(() => clearInterval(sampling))
    const began = performance.now()
    await write(troupe, SESSIONS, () => nextTurn().then(() => SESSION_MS))
    clearInterval(sampling)
    stage.measure('sessionsPerSecond', (1000 * SESSIONS) / (performance.now() - began))
    stage.measure('storedAtEnd', await storedKeys(troupe), (SESSIONS_PER_SECOND * (SESSION_MS + 5000)) / 1000)
    // The nodes fill up in the first quarter.
    const quarter = (number: number): readonly Usage[] =>
      samples.slice(((number - 1) * samples.length) / 4, (number * samples.length) / 4)
    const level = levelOf(quarter(2))
    for (const number of [2, 3, 4]) {
      const own = quarter(number)
      for (const resource of RESOURCES)
        stage.measure(`${resource}InQuarter${number}`, levelOf(own)[resource], 1.1 * level[resource] + NOISE_MB)
      stage.measure('highestDiskMb', highestOf(own).diskMb, level.diskMb + LOG_MB)
    }
    expect(await storedKeys(troupe), 'the sessions that were written last').toBeGreaterThan(0)
    await untilRemoved(troupe)
  }),
)

test(
  'keys that expire in the same second stall no shard, and their memory and disk come back',
  { timeout: 900_000 + 2 * KEYS },
  staged(async (stage) => {
    const cluster = await stage.cluster()
    const troupe = await cluster.client()
    const empty = usageOf(cluster)
    // The first round of writes tells how long the second one takes. It has a `ttl` too, because plain writes are faster.
    const began = performance.now()
    await write(troupe, KEYS, () => 3_600_000)
    const endAt = performance.now() + 2 * (performance.now() - began) + 3000
    await write(troupe, KEYS, () => Math.max(1, endAt - performance.now()))
    const full = usageOf(cluster)
    expect(await storedKeys(troupe), 'the keys before their expiry').toBe(KEYS)
    await sleep(Math.max(0, endAt - performance.now() - 2000))
    stage.measure('longestWriteBeforeMs', await longestWriteMs(troupe, () => performance.now() > endAt - 200))
    let isRemoved = false
    const removal = untilRemoved(troupe).finally(() => {
      isRemoved = true
    })
    const [longest] = await Promise.all([longestWriteMs(troupe, () => isRemoved), removal])
    stage.measure('longestWriteMs', longest, LONGEST_WRITE_MS)
    stage.measure('removalMs', performance.now() - endAt)
    const most = (resource: keyof Usage): number => empty[resource] + (full[resource] - empty[resource]) / 4 + NOISE_MB
    const isBack = (usage: Usage): boolean => RESOURCES.every((resource) => usage[resource] <= most(resource))
    while (!isBack(usageOf(cluster)) && performance.now() < endAt + RELEASE_MS) await sleep(1000)
    stage.measure('releaseMs', performance.now() - endAt)
    for (const resource of RESOURCES) {
      stage.measure(`${resource}Empty`, empty[resource])
      stage.measure(`${resource}Full`, full[resource])
      stage.measure(`${resource}After`, usageOf(cluster)[resource], most(resource))
    }
  }),
)

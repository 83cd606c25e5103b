import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { defineMap, type TroupeMap } from '../../src/api/data/map/map.ts'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import { quantile } from '../../src/tool/cli/command/observe/measure.ts'
import { IS_CAMPAIGN, sizeOf } from '../campaign.ts'
import type { ProcessCluster } from './cluster.ts'
import { pace } from './pace.ts'
import { staged } from './stage.ts'

/** How often keys move. */
const MOVES = sizeOf('moves', 4)
/** During every so many moves, the leader of the old or of the new shard is killed. */
const KILL_EVERY = IS_CAMPAIGN ? 7 : 4
const INCREMENTS_PER_SECOND = IS_CAMPAIGN ? 1000 : 200
const WORKERS = 40
const KEYS_OF_WORKER = 25
const LONG_TIMEOUT = { timeout: 120_000 }

const events = defineMap<number>('events', { sharding: 'range' })
const carts = defineMap<number>('carts', { sharding: 'directory' })

/** Workers that count in keys of their own, so that they know what each key must have. */
class Counters {
  readonly wrong: string[] = []
  sum = 0
  longestMs = 0
  readonly #workers: readonly Promise<void>[]
  #isOver = false

  constructor(troupe: Troupe) {
    this.#workers = Array.from({ length: WORKERS }, (_, worker) =>
      this.#count(troupe.map(worker % 2 === 0 ? events : carts), worker),
    )
  }

  async stop(): Promise<void> {
    this.#isOver = true
    await Promise.all(this.#workers)
  }

  async #count(map: TroupeMap<number>, worker: number): Promise<void> {
    const nextTurn = pace(INCREMENTS_PER_SECOND / WORKERS)
    const counts = new Map<string, number>()
    for (let turn = worker; !this.#isOver; turn++) {
      const key = `${tenantAt(turn % KEYS_OF_WORKER)}/${worker}`
      const expected = (counts.get(key) ?? 0) + 1
      const began = performance.now()
      const { value } = await map.update(key, (count = 0) => count + 1, LONG_TIMEOUT)
      this.longestMs = Math.max(this.longestMs, performance.now() - began)
      if (value !== expected) this.wrong.push(`${key} became ${value} instead of ${expected}`)
      counts.set(key, value)
      this.sum++
      await nextTurn()
    }
  }
}

function tenantAt(number: number): string {
  return `t${10 + number}`
}

/** Splits a range and merges it again, then places a tenant on a node and gives it back. */
async function move(troupe: Troupe, number: number, nodes: readonly string[]): Promise<void> {
  const round = Math.floor(number / 4)
  const tenant = tenantAt(1 + ((7 * round) % (KEYS_OF_WORKER - 1)))
  if (number % 4 === 0) await troupe.cluster.split(events, tenant, LONG_TIMEOUT)
  else if (number % 4 === 1) await troupe.cluster.merge(events, tenant, LONG_TIMEOUT)
  else if (number % 4 === 2) await placeOn(troupe, tenant, nodes[round % nodes.length] ?? '')
  else {
    await troupe.cluster.placeTenant(tenant, LONG_TIMEOUT)
    await troupe.cluster.merge(carts, `${tenant}/`, LONG_TIMEOUT)
  }
}

/** Places a tenant on a node, which is refused while that node is down. */
async function placeOn(troupe: Troupe, tenant: string, on: string): Promise<void> {
  for (;;) {
    try {
      return await troupe.cluster.placeTenant(tenant, { on, ...LONG_TIMEOUT })
    } catch (error) {
      expect(error).toMatchObject({ code: 'CONFLICT' })
      await sleep(100)
    }
  }
}

/** Kills the leader of the first range shard or of the other one, which give and take the keys. */
async function killDuringMove(cluster: ProcessCluster, troupe: Troupe, kill: number): Promise<void> {
  await sleep(Math.random() * 200)
  const { groups } = await troupe.cluster.status(LONG_TIMEOUT)
  const ranges = groups.filter(({ from, isSpare }) => from !== undefined || isSpare === true)
  const victim = ranges.at(kill % 2 === 0 ? 0 : -1)?.leader ?? 'n1'
  await cluster.process(victim).end('SIGKILL')
  await cluster.startNode(victim)
  await cluster.healthy()
}

function p99Of(pauses: readonly number[]): number {
  return quantile(Float64Array.from(pauses).sort(), 0.99)
}

async function sumOf(map: TroupeMap<number>): Promise<number> {
  let sum = 0
  for await (const { value } of map.scan(LONG_TIMEOUT)) sum += value
  return sum
}

test(
  'while keys move by splits, merges and placements, and the leaders of their shards are killed, each increment counts once',
  { timeout: 900_000 + MOVES * 10_000 },
  staged(async (stage) => {
    const cluster = await stage.cluster({ environmentOf: () => ({ TROUPE_BALANCING: 'manual' }) })
    const troupe = await cluster.client()
    await troupe.map(events).get('first', LONG_TIMEOUT)
    const began = performance.now()
    const counters = new Counters(troupe)
    const pauses: Record<'quiet' | 'killed', number[]> = { quiet: [], killed: [] }
    for (let number = 0; number < MOVES; number++) {
      const hasKill = (number + 1) % KILL_EVERY === 0
      counters.longestMs = 0
      const killed = hasKill ? killDuringMove(cluster, troupe, pauses.killed.length) : undefined
      await Promise.all([move(troupe, number, cluster.names), killed])
      // Let the calls end that have waited for the move.
      await sleep(300)
      pauses[hasKill ? 'killed' : 'quiet'].push(counters.longestMs)
    }
    await counters.stop()
    const seconds = (performance.now() - began) / 1000
    expect(counters.wrong).toEqual([])
    expect((await sumOf(troupe.map(events))) + (await sumOf(troupe.map(carts)))).toBe(counters.sum)
    stage.measure('increments', counters.sum)
    stage.measureRate('incrementsPerSecond', counters.sum / seconds, INCREMENTS_PER_SECOND)
    stage.measure('longestPauseWithKillMs', Math.max(...pauses.killed))
    stage.measure('p99PauseMs', p99Of([...pauses.quiet, ...pauses.killed]), 500)
    stage.measure('p99PauseWithoutKillMs', p99Of(pauses.quiet))
  }),
)

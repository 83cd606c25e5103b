/** The isolation of transactions on a simulated cluster, and the protection of ranges while it changes. */

import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest'
import { defineMap, type MapDefinition, type Transaction, type Troupe } from '../../src/entry/index.ts'
import { INTENT_MS } from '../../src/native/format/command/intent.ts'
import { ISOLATION_CASES, scanBusyRange } from '../isolation-cases.ts'
import { keepRoundsInPrograms } from './own-rounds.ts'
import { Scene, type SceneOptions } from './scene.ts'

const LONG_TIMEOUT = { timeout: 60_000 }
const SHARDS = 4
const KINDS = [
  ['a hashed map', {}],
  ['a map with a placement', { placement: 'hotel' }],
  ['a map in one range shard', { sharding: 'range' }],
  ['a map in two range shards', { sharding: 'range' }],
  ['a map with hashed ranges', { sharding: 'hash-range' }],
  ['a map of tenants', { sharding: 'directory' }],
] as const

let scene: Scene

function sleep(duration: number): Promise<void> {
  return new Promise((resolve) => void scene.cluster.queue.at(scene.now + duration, resolve))
}

/** Gives the keys from `bob/` on another shard, or half of all keys of a map with hashed ranges. */
async function divide({ cluster }: Troupe, map: MapDefinition<number>, sharding?: string): Promise<void> {
  if (sharding === 'range') await cluster.split(map, 'bob/', LONG_TIMEOUT)
  if (sharding === 'hash-range') await cluster.resize(map, 2, LONG_TIMEOUT)
  if (sharding === 'directory') await cluster.placeTenant('bob', { on: scene.leader, ...LONG_TIMEOUT })
}

describe.each(KINDS)('%s', (kind, options) => {
  const map = defineMap<number>('rooms', options)
  const sharding = 'sharding' in options ? options.sharding : undefined
  let programs: readonly [Troupe, Troupe]

  beforeAll(async () => {
    scene = await Scene.begin({ shards: SHARDS, delayMs: 2 })
    programs = [scene.application().troupe, scene.application().troupe]
    await scene.settled(programs[0].map(map).set('ann/1', 1))
    if (kind !== 'a map in one range shard') await scene.settled(divide(programs[0], map, sharding))
  })
  afterAll(() => scene.close())

  test.each(ISOLATION_CASES)('%s', async (_, run) => {
    expect.hasAssertions()
    await scene.settled(programs[0].map(map).clear())
    await scene.settled(run({ programs, map, longestKey: sharding === 'hash-range' ? 4093 : 4096, sleep }))
  })
})

describe('a scanned range', () => {
  const rooms = defineMap<number>('rooms', { sharding: 'range' })
  const totals = defineMap<number>('totals')

  async function begin(options: SceneOptions = {}): Promise<readonly [Troupe, Troupe]> {
    scene = await Scene.begin({ shards: SHARDS, delayMs: 5, ...options })
    return [scene.application().troupe, scene.application().troupe]
  }
  afterEach(() => scene.close())

  function claims(): number {
    const groups = scene.cluster.nodes.flatMap((node) => [
      ...(scene.cluster.roster.site(node).running?.node.groups.values() ?? []),
    ])
    const shards = groups.filter(({ isLeader }) => isLeader).flatMap((group) => group.shard(SHARDS) ?? [])
    return shards[0]?.machine.view.intents.size ?? 0
  }

  /** Lets a program die while the range shard holds `ann/` for its transaction. */
  async function abandonRange(): Promise<void> {
    keepRoundsInPrograms()
    const { troupe, computer } = scene.application()
    const count = async (t: Transaction): Promise<void> =>
      t.set(totals, 'ann', (await t.scan(rooms, { prefix: 'ann/' })).length)
    troupe.transaction(count).catch(() => {})
    await scene.until(scene.now + 1000, () => claims() > 0)
    computer.powerOff()
    expect(claims()).toBe(1)
  }

  async function durationOf(call: Promise<unknown>): Promise<number> {
    const started = scene.now
    await call
    return scene.now - started
  }

  test('a held range delays the writes in it, and neither other writes nor reads nor other scans', async () => {
    const [troupe] = await begin()
    const map = troupe.map(rooms)
    await scene.settled(map.set('ann/1', 1))
    await abandonRange()
    const scanning = troupe.transaction((t) => t.scan(rooms))
    expect(await scene.settled(durationOf(scanning))).toBeLessThan(INTENT_MS / 10)
    const calls = [map.get('ann/2'), map.set('ann0', 1), map.set('ann', 1), map.set('ann/', 1), map.delete('ann/1')]
    const durations = await scene.settled(Promise.all(calls.map(durationOf)))
    expect(durations.map((duration) => duration > INTENT_MS / 2)).toEqual([false, false, false, true, true])
  })

  test('a range stays held when all nodes restart', async () => {
    const [troupe] = await begin()
    await scene.settled(troupe.map(rooms).set('ann/1', 1))
    await abandonRange()
    for (const node of scene.cluster.nodes) scene.cluster.crash(node)
    for (const node of scene.cluster.nodes) scene.cluster.restart(node)
    await scene.until(scene.now + 10_000, () => claims() > 0)
    const writing = troupe.map(rooms).set('ann/2', 1, LONG_TIMEOUT)
    await scene.until(scene.now + 10_000, () => claims() !== 1)
    expect(claims()).toBe(2)
    await scene.settled(writing)
  })

  test('nobody sees that a key of a held range has expired before the transaction has ended', async () => {
    const [troupe] = await begin()
    const map = troupe.map(rooms)
    await scene.settled(map.set('bob/1', 1))
    await scene.settled(map.set('ann/1', 1, { ttl: 1000 }))
    await abandonRange()
    await scene.pass(1200)
    expect(await scene.settled(map.get('bob/2'))).toBeUndefined()
    expect(claims()).toBe(1)
    expect(await scene.settled(map.get('ann/1'))).toBeUndefined()
    expect(claims()).toBe(0)
  })

  test.each(['range', 'hash-range', 'directory'] as const)(
    'a move of keys between the scan and the commit hides no new key, and is no conflict: %s',
    async (sharding) => {
      const [one, other] = await begin()
      const map = defineMap<number>('moved', { sharding })
      await scene.settled(other.map(map).setMany(['ann/1', 'bob/1', 'eve/1'].map((key) => [key, 1] as const)))
      const seenDuring = async (disturb: () => Promise<unknown>): Promise<readonly number[]> => {
        const seen: number[] = []
        const count = async (t: Transaction): Promise<void> => {
          if (seen.push((await t.scan(map)).length) === 1) await disturb()
          t.set(map, 'ann/1', 2)
        }
        await scene.settled(one.transaction(count, LONG_TIMEOUT))
        return seen
      }
      expect(await seenDuring(() => divide(other, map, sharding).then(() => other.map(map).set('bob/2', 1)))).toEqual([
        3, 4,
      ])
      const join = async (): Promise<unknown> => {
        if (sharding === 'directory') await other.cluster.placeTenant('bob', LONG_TIMEOUT)
        return sharding === 'hash-range'
          ? other.cluster.resize(map, 1, LONG_TIMEOUT)
          : other.cluster.merge(map, 'bob/', LONG_TIMEOUT)
      }
      expect(await seenDuring(join)).toEqual([4])
    },
  )

  test('the transaction of a tenant scans its keys, and commits with one entry of one shard', async () => {
    const [troupe] = await begin()
    const carts = defineMap<number>('carts', { sharding: 'directory' })
    await scene.settled(troupe.map(carts).set('acme/1', 1))
    const adding = troupe.tenantTransaction('acme', async ({ scan, set }) => {
      set(carts, 'acme/2', (await scan(carts, { prefix: 'acme/' })).length + 1)
    })
    await scene.until(scene.now + 1000, () => claims() > 0)
    expect(claims()).toBe(0)
    await adding
    expect((await scene.settled(troupe.map(carts).get('acme/2')))?.value).toBe(2)
  })

  test('a transaction scans 10,000 keys of all shards, and notices one more', async () => {
    const [one, other] = await begin()
    const entries = Array.from({ length: 10_000 }, (_, at) => [`${at}`, at] as const)
    await scene.settled(other.map(totals).setMany(entries, LONG_TIMEOUT))
    expect(await scene.settled(one.transaction((t) => t.scan(totals)))).toHaveLength(10_000)
    const overtaken = one.transaction(async (t) => {
      await t.scan(totals)
      await other.map(totals).set('more', 1)
    })
    await expect(scene.settled(overtaken)).rejects.toMatchObject({ code: 'TOO_LARGE' })
  })
})

describe.each(KINDS.filter(([kind]) => kind !== 'a map with a placement'))('a busy range of %s', (kind, options) => {
  const map = defineMap<number>('busy', options)

  afterEach(() => scene.close())

  test('transactions that scan it end within three runs, and its writers go on', async () => {
    expect.hasAssertions()
    scene = await Scene.begin({ shards: SHARDS, delayMs: 2 })
    const { troupe } = scene.application()
    await scene.settled(troupe.map(map).set('ann/1', 1))
    if (kind !== 'a map in one range shard')
      await scene.settled(divide(troupe, map, 'sharding' in options ? options.sharding : undefined))
    await scene.settled(scanBusyRange({ open: () => scene.application().troupe, map, sleep }))
  })
})

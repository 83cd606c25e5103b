import { expect, test } from 'vitest'
import { z } from 'zod'
import { createTroupe } from '../../../../../src/api/runtime/open-troupe.ts'
import { ByteWriter } from '../../../../../src/base/binary/bytes.ts'
import { SeededRandom } from '../../../../../src/base/random.ts'
import { defineMap } from '../../../../../src/entry/index.ts'
import { QUERY } from '../../../../../src/native/format/command/command.ts'
import { LEVEL_0_5 } from '../../../../../src/native/format/command/level.ts'
import { MOST_GETS, readGets } from '../../../../../src/native/format/wire/gets.ts'
import { OPERATION } from '../../../../../src/native/format/wire/request.ts'
import { openWith } from '../../../api/message/open-with.ts'
import { World, type WorldOptions } from '../world.ts'

const KEYS = Array.from({ length: 300 }, (_, at) => `k${at}`)

/** Returns the operations of the requests that a `getMany` of these keys makes. */
async function operationsOf(keys: readonly string[], options: WorldOptions): Promise<number[]> {
  const world = new World({ shards: 1, ...options })
  const map = openWith(world.driver()).map(defineMap<string>('m'))
  await world.time.until(map.setMany(keys.map((key) => [key, key])))
  const operations: number[] = []
  world.conduct = (_, { operation }) => {
    operations.push(operation)
    return 'answer'
  }
  expect((await world.time.until(map.getMany(keys))).map((entry) => entry?.value)).toEqual(keys)
  return operations
}

test('`getMany` sends one request for 128 keys of a shard, and an ordinary one for a single key', async () => {
  expect(await operationsOf(KEYS, {})).toEqual([OPERATION.gets, OPERATION.gets, OPERATION.gets])
  expect(await operationsOf(KEYS.slice(0, MOST_GETS + 1), {})).toEqual([OPERATION.gets, OPERATION.query])
})

test('`getMany` reads each key alone while a node of version 0.5.0 may be a member', async () => {
  expect(await operationsOf(KEYS, { level: LEVEL_0_5 })).toEqual(KEYS.map(() => OPERATION.query))
})

test('`getMany` returns the same values while it has a span, also with a schema or beside a cache', async () => {
  const world = new World({ shards: 2 })
  const [{ time }, spans] = [world, { isWanted: true, report(): void {}, collect: () => () => {} }]
  const ports = { clock: time, scheduler: time, random: new SeededRandom(7) }
  const troupe = createTroupe({ ...ports, driver: world.driver(), tracing: { service: 'shop' }, spans })
  await time.until(troupe.map(defineMap<string>('m')).setMany(KEYS.slice(0, 2).map((key) => [key, key])))
  const valuesOf = async (options: object): Promise<unknown> => {
    const entries = await time.until(troupe.map(defineMap('m', options)).getMany(['k1', 'none', 'k0']))
    return entries.map((entry) => entry?.value)
  }
  expect(await valuesOf({})).toEqual(['k1', undefined, 'k0'])
  expect(await valuesOf({ schema: z.string().toUpperCase() })).toEqual(['K1', undefined, 'K0'])
  troupe.map(defineMap('m', { cache: true }))
  expect(await valuesOf({})).toEqual(['k1', undefined, 'k0'])
})

test.each([
  ['no query', []],
  ['another kind of query', [QUERY.get, QUERY.scan]],
  ['too many queries', Array<number>(MOST_GETS + 1).fill(QUERY.get)],
])('a request for several keys with %s is malformed', (_, kinds) => {
  const writer = new ByteWriter()
  for (const kind of kinds) writer.blob(Uint8Array.of(kind))
  expect(() => readGets(writer.copy())).toThrow('malformed')
})

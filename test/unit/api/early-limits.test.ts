/** A call stops reading and encoding its input at the limit. */

import { afterEach, beforeEach, expect, test } from 'vitest'
import { createTroupe } from '../../../src/api/runtime/open-troupe.ts'
import { SeededRandom } from '../../../src/base/random.ts'
import { defineMap, defineQueue, defineTopic, type Troupe } from '../../../src/entry/index.ts'
import { memoryDriver } from '../../../src/entry/testing/memory.ts'
import { RealClock, RealScheduler } from '../../../src/platform/system/clock.ts'

let troupe: Troupe
/** The numbers of the values that were read. */
const seen = new Set<number>()
beforeEach(() => {
  const clock = new RealClock()
  const ports = { clock, scheduler: new RealScheduler(clock), random: new SeededRandom(1) }
  troupe = createTroupe({ driver: memoryDriver(), ...ports })
  seen.clear()
})
afterEach(() => troupe.close())

const BYTES = new Uint8Array(1_000_000)
const LARGE = Array.from({ length: 100 }, (_, at) => ({
  get bytes(): Uint8Array {
    seen.add(at)
    return BYTES
  },
}))
const ENTRIES = LARGE.map((value, at) => [`${at}`, value] as const)
const LATE = { '~standard': { version: 1, vendor: 'test', validate: async (value: unknown) => ({ value }) } } as const
const [map, queue, topic] = [defineMap('m'), defineQueue('q'), defineTopic('t')]
const json = defineMap('json', { values: 'json' })

test.each<[string, () => Promise<unknown>]>([
  ['setMany', () => troupe.map(map).setMany(ENTRIES)],
  ['setMany with an asynchronous schema', () => troupe.map(defineMap('m', { schema: LATE })).setMany(ENTRIES)],
  ['a transaction that writes', () => troupe.transaction((t) => ENTRIES.map(([key, value]) => t.set(map, key, value)))],
  ['a transaction that sends', () => troupe.transaction((t) => LARGE.map((value) => t.emit(queue, value)))],
  ['a transaction that publishes', () => troupe.transaction((t) => LARGE.map((value) => t.publish(topic, value)))],
  [
    'a flow',
    () => troupe.queue(queue).sendFlow(1, (children) => void LARGE.map((value) => children.send(queue, value))),
  ],
])('%s stops at the value that exceeds 32 MiB', { tags: 'long' }, async (_, call) => {
  await expect(call()).rejects.toMatchObject({ code: 'TOO_LARGE', message: expect.stringContaining('33554432') })
  expect(seen.size).toBe(34)
})

test('a key that a transaction writes again counts once', async () => {
  await troupe.transaction((t) => LARGE.slice(0, 40).map(() => t.set(map, 'k', BYTES)))
  expect((await troupe.map(map).get('k'))?.value).toHaveLength(BYTES.length)
})

test('sendAll encodes only 32 MiB ahead', async () => {
  await expect(troupe.queue(queue).sendAll([() => 1, ...LARGE])).rejects.toMatchObject({ code: 'UNSERIALIZABLE' })
  expect(seen.size).toBe(34)
})

test('an array with more holes than the limit has bytes is refused before its JSON is written', async () => {
  const sparse = Object.assign(LARGE.slice(0, 1), { 2000000: 1 })
  await expect(troupe.map(json).set('k', sparse)).rejects.toMatchObject({ code: 'TOO_LARGE' })
  expect(seen.size).toBe(0)
})

test('JSON repeats a shared object only up to the limit', async () => {
  let value: unknown = 'x'.repeat(1000)
  for (let level = 0; level < 60; level++) value = [value, value]
  await expect(troupe.map(json).set('k', value)).rejects.toMatchObject({ code: 'TOO_LARGE' })
})

test.each([map, json])('a value of the map $name may have 128 levels, and no more', async (definition) => {
  const nested = (levels: number): unknown => JSON.parse('['.repeat(levels) + ']'.repeat(levels))
  await troupe.map(definition).set('k', nested(128))
  await expect(troupe.map(definition).set('k', nested(129))).rejects.toThrow('128 levels')
})

test.each(['1,'.repeat(2100), '\u2003'.repeat(1400)])('a cron expression above 4 KiB is refused', async (start) => {
  const scheduled = troupe.schedule(queue, 'hourly', { cron: `${start}1 * * * *` }, { value: 1 })
  await expect(scheduled).rejects.toMatchObject({ code: 'INVALID_ARGUMENT', message: expect.stringContaining('4096') })
})

test('a search for a deduplication id above 4 KiB is refused', async () => {
  await expect(troupe.queue(queue).inspect({ deduplicate: 'x'.repeat(4097) })).rejects.toMatchObject({
    code: 'TOO_LARGE',
  })
})

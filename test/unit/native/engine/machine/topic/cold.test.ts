import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { ByteWriter } from '../../../../../../src/base/binary/bytes.ts'
import { hashBytes } from '../../../../../../src/base/binary/hash.ts'
import { SHARD_LIMITS, Shard } from '../../../../../../src/native/engine/machine/shard/shard.ts'
import { Partition } from '../../../../../../src/native/engine/machine/topic/partition.ts'
import {
  encodePublish,
  encodeTopicConfigure,
  TOPIC_COMMAND,
} from '../../../../../../src/native/format/command/topic.ts'
import { testRuns } from '../../../../../seeds.ts'
import { MemoryCold } from '../../records/cold.ts'
import { apply, command } from '../operations.ts'

const RULES = { partitions: 1, keepMs: Number.POSITIVE_INFINITY, keepBytes: 3_000_000, keepCount: 10_000 }

function publish(partition: Partition, time: number, key: string): void {
  const content = new ByteWriter()
  content.text(key)
  content.u32(0)
  content.blob(new Uint8Array(40_000).fill(time))
  partition.publish(time, content.take())
}

function digestOf(frozen: ReturnType<Partition['log']['freeze']>): number {
  const digest = [...frozen.chunks()].reduce((hash, chunk) => hashBytes(chunk, hash), 0)
  frozen.release()
  return digest
}

const step = fc.record({
  what: fc.constantFrom('publish', 'publish', 'publish', 'evict', 'read', 'drop', 'freeze', 'release'),
  number: fc.nat(30),
})

testRuns(
  'a partition whose segments move to the cold store behaves like one in memory, and leaves nothing there',
  20,
  async (numRuns) => {
    let moved = 0
    const property = fc.property(fc.array(step, { minLength: 30, maxLength: 60 }), fc.boolean(), (steps, compact) => {
      const store = new MemoryCold()
      const both = [
        new Partition({ ...RULES, compact }, { topic: 't', partition: 0 }),
        new Partition({ ...RULES, compact }, { topic: 't', partition: 0 }),
      ] as const
      const same = (ask: (partition: Partition) => unknown): void => expect(ask(both[1])).toEqual(ask(both[0]))
      let frozen = new Map(both.map((partition) => [partition, partition.log.freeze()]))
      const release = (): void => same((partition) => digestOf(frozen.get(partition) ?? partition.log.freeze()))
      let time = 0
      for (const { what, number } of steps) {
        if (what === 'publish')
          for (let left = 6; left > 0; left--, time++)
            for (const one of both) publish(one, time, `${(number + left) % 9}`)
        else if (what === 'evict')
          moved +=
            both[1].log.evict(number * 100_000, store) + both[1].log.evictLast(store) + both[1].log.evictLast(store)
        else if (what === 'drop') for (const one of both) one.dropBefore(one.log.first + number)
        else if (what === 'read')
          same(({ log }) => [hashBytes(log.read(log.first + number, 99_000).records), log.offsetAt(number)])
        else {
          release()
          frozen = new Map(what === 'freeze' ? both.map((partition) => [partition, partition.log.freeze()]) : [])
        }
        same(({ log }) => [log.first, log.firstTime, log.last, log.count, log.bytes])
      }
      same(({ log }) => digestOf(log.freeze()))
      if (frozen.size > 0) both[1].log.discard()
      release()
      both[1].log.discard()
      expect(store.blocks.size).toBe(0)
    })
    await fc.assert(property, { numRuns })
    expect(moved).toBeGreaterThan(0)
  },
)

test('a reader of a cold partition loads only a few segments at a time', () => {
  const store = new MemoryCold()
  const { log } = new Partition({ ...RULES, compact: false }, { topic: 't', partition: 0 })
  const content = new ByteWriter()
  for (const field of [0, 0, 60_000]) content.blob(new Uint8Array(field))
  for (let time = 0; time < 100; time++) log.append(time, content.bytes.subarray(0, content.length))
  const moved = log.evict(Number.POSITIVE_INFINITY, store)
  expect(moved).toBeGreaterThan(5_000_000)
  for (let offset = 0; offset < 100;) offset = log.read(offset, 1).next
  expect(log.evict(Number.POSITIVE_INFINITY, store)).toBeLessThan(moved / 5)
})

test('the last segment of a partition leaves the memory only if it has got no record since the last search', () => {
  const store = new MemoryCold()
  const partition = new Partition({ ...RULES, compact: false }, { topic: 't', partition: 0 })
  const moved = [1, 2, undefined].map((time) => {
    if (time !== undefined) publish(partition, time, 'key')
    return partition.log.evictLast(store) > 0
  })
  expect(moved).toEqual([false, false, true])
})

test('the newest records of many small topics leave the memory if nothing else can', () => {
  const shard = new Shard(SHARD_LIMITS, undefined, undefined, new MemoryCold())
  const payload = new Uint8Array(10_000)
  for (let at = 0; at < 100; at++) {
    const topic = `room${at}`
    const rules = { ...RULES, keepMs: 3_600_000, compact: false }
    apply(
      shard,
      1,
      command(TOPIC_COMMAND.topicConfigure, (writer) => encodeTopicConfigure(writer, topic, rules)),
      command(TOPIC_COMMAND.publish, (writer) =>
        encodePublish(writer, { topic, partition: 0, key: '', headers: {}, payload }),
      ),
    )
  }
  const before = shard.digest()
  expect(shard.evict(Number.POSITIVE_INFINITY)).toBe(0)
  expect(shard.evict(Number.POSITIVE_INFINITY, true)).toBeGreaterThan(100 * 10_000)
  expect(shard.digest()).toBe(before)
})

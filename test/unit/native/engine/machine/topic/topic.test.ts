import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { ByteReader, type ByteWriter } from '../../../../../../src/base/binary/bytes.ts'
import { hashBytes } from '../../../../../../src/base/binary/hash.ts'
import { Shard } from '../../../../../../src/native/engine/machine/shard/shard.ts'
import { TopicTable } from '../../../../../../src/native/engine/machine/topic/topic.ts'
import { COMMAND, encodeHead } from '../../../../../../src/native/format/command/command.ts'
import { FIRST_LEVEL } from '../../../../../../src/native/format/command/level.ts'
import {
  encodeSchedulePlan,
  encodeScheduleSet,
  SCHEDULE_COMMAND,
  SCHEDULE_QUERY,
  type ScheduleDefinition,
} from '../../../../../../src/native/format/command/schedule.ts'
import {
  encodeCommit,
  encodeJoin,
  encodePublish,
  encodeTopicConfigure,
  encodeYield,
  TOPIC_COMMAND,
  TOPIC_QUERY,
} from '../../../../../../src/native/format/command/topic.ts'
import { encodeTransaction, type Part } from '../../../../../../src/native/format/command/transaction.ts'
import { testRuns } from '../../../../../seeds.ts'
import { anyone, apply, bytes, command } from '../operations.ts'
import { configure, give, offsetsOf, publish, readAll, recordedServices, restored, sectionsOf } from './operations.ts'

const payload = (value: number, length = 1) => new Uint8Array(length).fill(value)
const everySecond: ScheduleDefinition = {
  rule: 'every',
  spec: '',
  timeZone: '',
  everyMs: 1000,
  at: 0,
  until: 0,
  missed: 'all',
  overlap: 'queue',
  headers: payload(0, 0),
  payload: payload(1),
}
const hashes = (sections: Uint8Array[]) => sections.map((section) => hashBytes(section))
const table = () => new TopicTable(recordedServices())
const offsets = (topics: TopicTable) => readAll(topics).map(({ offset }) => offset)

describe('a partition', () => {
  test('a partition gives each record the next offset, and returns it as it was published', () => {
    const topics = table()
    expect(publish(topics, 5, payload(1), 'a')).toEqual({ status: 'ok', revision: 0 })
    expect(publish(topics, 7, payload(2), 'ü')).toEqual({ status: 'ok', revision: 1 })
    const empty = new Uint8Array(0)
    expect(readAll(topics)).toEqual([
      { offset: 0, time: 5, key: 'a', headers: empty, payload: payload(1) },
      { offset: 1, time: 7, key: 'ü', headers: empty, payload: payload(2) },
    ])
  })

  test('reading a partition returns whole records from any offset on, up to a limit of bytes', async () => {
    const topics = table()
    const sizes = fc.array(fc.oneof(fc.nat(300), fc.constantFrom(70_000, 200_000, 300_000)), { maxLength: 12 })
    await fc.assert(
      fc.property(sizes, fc.nat(14), fc.nat(100_000), (lengths, from, limit) => {
        const before = offsetsOf(topics).next
        for (const length of lengths) publish(topics, 1, payload(length % 256, length))
        const records = readAll(topics, before + from, limit)
        expect(records.map(({ payload: bytes }) => [bytes.length, bytes[0]])).toEqual(
          lengths.slice(from).map((length) => [length, length === 0 ? undefined : length % 256]),
        )
      }),
      { numRuns: 30 },
    )
  })

  test('a subscription from a given time begins at the first record of that time or later', { tags: 'long' }, () => {
    const topics = table()
    for (let at = 0; at < 20_000; at++) publish(topics, Math.floor(at / 3) * 10, payload(1, 20))
    for (const time of [0, 1, 10, 11, 9_990, 33_333, 66_660]) {
      expect(offsetsOf(topics, time).at).toBe(Math.ceil(time / 10) * 3)
    }
    expect(offsetsOf(topics, 66_661).at).toBe(20_000)
  })

  test('publishing to a missing partition fails with CONFLICT, and the error tells the number of partitions', () => {
    const topics = table()
    configure(topics, { partitions: 2 })
    const record = { topic: 't', partition: 2, key: '', headers: {}, payload: payload(1) }
    const reply = give(topics, 1, TOPIC_COMMAND.publish, (writer) => encodePublish(writer, record))
    expect(reply).toEqual({ status: 'conflict', revision: 2 })
    expect(configure(topics, { partitions: 1 })).toEqual({ status: 'conflict', revision: 2 })
  })
})

test('until all nodes support command level 3, a shard has at most 10,000 topics, and existing ones can still be used at the limit', {
  tags: 'long',
}, () => {
  const topics = table()
  publish(topics, 1, payload(1))
  for (let n = 1; n < 10_000; n++) configure(topics, {}, `t${n}`)
  expect(configure(topics, {}, 'more').status).toBe('full')
  expect(configure(topics, { partitions: 3 }).status).toBe('ok')
  expect(publish(topics, 1, payload(1)).status).toBe('ok')
})

describe('retention', () => {
  test('`keepCount` of a topic keeps the newest records, and reading from an older offset begins at the first of them', () => {
    const topics = table()
    configure(topics, { keepCount: 3 })
    for (let at = 0; at < 10; at++) publish(topics, at, payload(at))
    expect(offsets(topics)).toEqual([7, 8, 9])
    expect(offsetsOf(topics)).toMatchObject({ first: 7, next: 10, count: 3 })
  })

  test('`keepBytes` of a topic keeps the newest records that fit, and always at least one', () => {
    const topics = table()
    configure(topics, { keepBytes: 1000 })
    for (let at = 0; at < 10; at++) publish(topics, at, payload(at, 300))
    expect(offsets(topics)).toEqual([7, 8, 9])
    expect(offsetsOf(topics).bytes).toBe(3 * (16 + 12 + 300))
    publish(topics, 10, payload(1, 5000))
    expect(offsets(topics)).toEqual([10])
  })

  test('`keepMs` of a topic deletes old records without any call, late by at most an eighth of that time', () => {
    const topics = table()
    configure(topics, { keepMs: 8000 })
    for (let second = 1; second <= 20; second++) publish(topics, second * 1e6, payload(second))
    const kept = () => readAll(topics).map(({ time }) => time / 1e6)
    expect(kept()[0]).toBeGreaterThanOrEqual(11)
    expect(topics.dueAt).toBeLessThanOrEqual(21e6)
    topics.advance(topics.dueAt, FIRST_LEVEL)
    expect(kept()[0]).toBeGreaterThanOrEqual(12)
    let wakes = 0
    for (; topics.dueAt < Number.POSITIVE_INFINITY; wakes++) topics.advance(topics.dueAt, FIRST_LEVEL)
    expect(wakes).toBeLessThanOrEqual(9)
    expect(offsetsOf(topics)).toMatchObject({ first: 20, next: 20, count: 0, bytes: 0, lastTime: 20e6 })
    expect(publish(topics, 40e6, payload(1)).revision).toBe(20)
  })
})

describe('compaction', () => {
  const keys = (topics: TopicTable) => readAll(topics).map(({ key, payload: bytes }) => [key, bytes[0]])

  test('compaction of a topic reduces 100,000 updates of 1,000 keys to at most 2,000 records, with the newest of each key', {
    tags: 'long',
  }, () => {
    const topics = table()
    configure(topics, { compact: true })
    const latest = new Map<string, number>()
    for (let at = 0; at < 100_000; at++) {
      const key = `k${(at * 31 + (at >> 3)) % 1000}`
      latest.set(key, at % 251)
      publish(topics, at, payload(at % 251, 30), key)
    }
    const { count } = offsetsOf(topics)
    expect(count).toBeLessThanOrEqual(2000)
    expect(readAll(topics)).toHaveLength(count)
    expect(new Map(keys(topics) as [string, number][])).toEqual(latest)
  })

  testRuns(
    'compaction never removes the newest record of a key or a record without a key, and keeps the order',
    60,
    async (numRuns) => {
      const step = fc.record({ key: fc.constantFrom('', 'a', 'b', 'c', 'd'), length: fc.constantFrom(0, 1, 9_000) })
      await fc.assert(
        fc.property(fc.array(step, { minLength: 60, maxLength: 400 }), (steps) => {
          const topics = table()
          configure(topics, { compact: true })
          steps.forEach(({ key, length }, at) => {
            publish(topics, at, payload(1, length), key)
          })
          const present = new Set(offsets(topics))
          expect([...present]).toEqual([...present].sort((a, b) => a - b))
          const newest = steps.flatMap(({ key }, at) => {
            return key === '' || !steps.slice(at + 1).some((later) => later.key === key) ? [at] : []
          })
          expect(newest.filter((offset) => !present.has(offset))).toEqual([])
          expect(restored(sectionsOf(topics), table()).read('t', 0, 0, 1).next).toBe(topics.read('t', 0, 0, 1).next)
        }),
        { numRuns },
      )
    },
  )

  test('compaction knows the newest record of each key after a snapshot', () => {
    const first = table()
    configure(first, { compact: true })
    publish(first, 1, payload(1), 'rare')
    for (let at = 0; at < 100; at++) publish(first, 2, payload(2), 'x')
    const topics = restored(sectionsOf(first), table())
    for (let at = 0; at < 300; at++) publish(topics, 3, payload(3), 'y')
    expect(offsetsOf(topics).count).toBeLessThan(300)
    expect(new Map(keys(topics) as [string, number][])).toEqual(
      new Map([
        ['rare', 1],
        ['x', 2],
        ['y', 3],
      ]),
    )
  })

  test('if a key of a compacted topic is deleted by an empty record, compaction removes that record a day later', () => {
    const topics = table()
    configure(topics, { compact: true })
    publish(topics, 1, payload(1), 'gone')
    publish(topics, 2, payload(0, 0), 'gone')
    const fill = (time: number) => {
      for (let at = 0; at < 300; at++) publish(topics, time, payload(2), `k${at % 5}`)
    }
    fill(3)
    expect(keys(topics)).toContainEqual(['gone', undefined])
    expect(keys(topics)).not.toContainEqual(['gone', 1])
    fill(25 * 3600e6)
    expect(keys(topics).map(([key]) => key)).not.toContain('gone')
  })
})

describe('an empty record', () => {
  test('if a key is deleted by an empty record during a compaction, the empty record stays until the old record of the key is gone', () => {
    const topics = table()
    configure(topics, { compact: true })
    const find = () => readAll(topics, 0, 300_000).filter(({ key }) => key === 'gone')
    publish(topics, 1, payload(1), 'gone')
    for (let at = 1; at < 64; at++) publish(topics, 1, payload(2, 60_000), 'x')
    publish(topics, 2, payload(0, 0), 'gone')
    for (let at = 0; at < 18; at++) publish(topics, 25 * 3600e6, payload(2, 60_000), 'x')
    expect(offsetsOf(topics).count).toBeLessThan(30)
    expect(find().map(({ payload: bytes }) => bytes.length)).toEqual([1, 0])
    for (let at = 0; at < 300; at++) publish(topics, 25 * 3600e6, payload(2, 60_000), 'x')
    expect(find()).toEqual([])
  })
})

describe('topics in a shard', () => {
  const record = (key: string, partition = 0) => ({
    topic: 't',
    partition,
    key,
    headers: {},
    payload: payload(1),
  })
  const publishPart = (partition: number): Part => ({
    kind: TOPIC_COMMAND.publish,
    encode: (writer) => encodePublish(writer, record('k', partition)),
  })
  const publishing = () =>
    bytes((writer) => {
      encodeHead(writer, TOPIC_COMMAND.publish, anyone)
      encodePublish(writer, record('k'))
    })
  const configuring = bytes((writer) => {
    encodeHead(writer, TOPIC_COMMAND.topicConfigure, anyone)
    encodeTopicConfigure(writer, 't', { partitions: 2, keepMs: 1, keepBytes: 1e9, keepCount: 1e9, compact: true })
  })
  const transaction = (...parts: Part[]) => command(COMMAND.transaction, (writer) => encodeTransaction(writer, parts))
  const count = (shard: Shard) => shard.view.topics.read('t', 0, 0, 1e6).count

  test('records of a transaction are published together or not at all', () => {
    const shard = new Shard()
    apply(shard, 1, configuring)
    expect(apply(shard, 2, transaction(publishPart(0), publishPart(2)))).toEqual([{ status: 'conflict', revision: 2 }])
    expect(count(shard)).toBe(0)
    expect(apply(shard, 3, transaction(publishPart(0), publishPart(0)))).toEqual([{ status: 'ok', revision: 1 }])
    expect(count(shard)).toBe(2)
  })

  test('a snapshot contains the topics, and the restored shard still drops their old records', () => {
    const shard = new Shard()
    apply(shard, 1, configuring, publishing(), publishing())
    const copy = new Shard()
    copy.restore(shard.freeze().chunks())
    expect([copy.digest(), count(copy), copy.dueAt]).toEqual([shard.digest(), 2, shard.dueAt])
    apply(copy, copy.dueAt)
    expect([count(copy), copy.dueAt]).toEqual([0, Number.POSITIVE_INFINITY])
  })

  test('a shard answers malformed commands and queries for topics and schedules, and its state stays valid', {
    tags: 'long',
  }, async () => {
    const bodies: ((writer: ByteWriter) => void)[] = [
      (writer) => encodePublish(writer, record('k')),
      (writer) => encodeCommit(writer, { topic: 't', group: 'g', lease: 0, partition: 1, offset: 2, generation: 3 }),
      (writer) => encodeJoin(writer, { topic: 't', group: 'g', lease: 1 }, 2),
      (writer) => encodeYield(writer, { topic: 't', group: 'g', lease: 1 }, 2),
      (writer) => encodeScheduleSet(writer, { queue: 'q', id: 's' }, everySecond),
      (writer) => encodeSchedulePlan(writer, { queue: 'q', id: 's' }, 1, [2, 3]),
    ]
    const kinds = [...Object.values(TOPIC_COMMAND), ...Object.values(SCHEDULE_COMMAND)]
    const hostile = fc.record({
      kind: fc.constantFrom(...kinds),
      body: fc.nat(bodies.length - 1),
      at: fc.nat(200),
      value: fc.nat(255),
      isDamaged: fc.boolean(),
    })
    await fc.assert(
      fc.property(fc.array(hostile, { maxLength: 12 }), (list) => {
        const shard = new Shard()
        const commands = list.map(({ kind, body, at, value, isDamaged }) => {
          const command = bytes((writer) => {
            encodeHead(writer, kind, anyone)
            bodies[body]?.(writer)
          })
          const from = 25
          if (isDamaged) command[from + (at % (command.length - from))] = value
          return command
        })
        expect(apply(shard, 10, ...commands)).toHaveLength(commands.length)
        for (const kind of [...Object.values(TOPIC_QUERY), ...Object.values(SCHEDULE_QUERY)]) {
          expect(shard.query(Uint8Array.of(kind)).length).toBeGreaterThan(0)
          for (const body of bodies) {
            const query = bytes((writer) => {
              writer.u8(kind)
              body(writer)
            })
            expect(shard.query(query).length).toBeGreaterThan(0)
          }
        }
        const copy = new Shard()
        copy.restore(shard.freeze().chunks())
        expect([copy.digest(), copy.dueAt]).toEqual([shard.digest(), shard.dueAt])
      }),
    )
  })
})

describe('a frozen table of topics', () => {
  const step = fc.record({ key: fc.constantFrom('a', 'b', 'c'), length: fc.constantFrom(1, 0, 20_000, 70_000) })
  const steps = fc.array(step, { maxLength: 100 })
  const settings = fc.record({
    compact: fc.boolean(),
    keepCount: fc.constantFrom(Number.POSITIVE_INFINITY, 5, 100),
    keepMs: fc.constantFrom(Number.POSITIVE_INFINITY, 50),
  })

  test('a frozen copy of the topics does not change when they change, and topics that are restored from it behave the same', async () => {
    await fc.assert(
      fc.property(settings, steps, steps, (rules, before, after) => {
        const first = table()
        configure(first, rules)
        let time = 1000
        const run = (topics: TopicTable, list: typeof before) => {
          for (const { key, length } of list) {
            time += 1000
            publish(topics, time, payload(1, length), key)
          }
        }
        run(first, before)
        const frozen = first.freeze()
        const expected = hashes(sectionsOf(first))
        const start = time
        run(first, after)
        const sections = [...frozen.sections()]
        expect(hashes(sections)).toEqual(expected)
        frozen.release()
        const second = restored(sections, table())
        expect(hashes(sectionsOf(second))).toEqual(expected)
        time = start
        run(second, after)
        expect(hashes(sectionsOf(second))).toEqual(hashes(sectionsOf(first)))
        for (const section of sections) expect(section.length).toBeLessThanOrEqual(71_000)
      }),
      { numRuns: 40 },
    )
  })

  test('a snapshot of topics is refused if its bytes are damaged', () => {
    const topics = table()
    publish(topics, 1, payload(1), 'a')
    const [topic = payload(0), partition = payload(0), records = payload(0)] = sectionsOf(topics)
    const load = (...sections: Uint8Array[]) => restored(sections, table())
    expect(() => load(partition)).toThrow('after its topic')
    expect(() => load(records)).toThrow('a partition before its records')
    expect(() => load(topic, topic)).toThrow('only once')
    expect(() => load(topic, partition, records, records)).toThrow('ascending offsets')
    expect(() => load(topic.slice(0, -1))).toThrow('malformed')
    expect(() => table().load(new ByteReader(Uint8Array.of(9, 1)))).toThrow('version')
  })
})

import { expect, test } from 'vitest'
import { ByteReader } from '../../../../../../src/base/binary/bytes.ts'
import { SeededRandom } from '../../../../../../src/base/random.ts'
import { LEVEL, LEVEL_0_4, LEVEL_0_5 } from '../../../../../../src/native/format/command/level.ts'
import {
  decodeSettings,
  decodeSettingsAnswer,
  encodeHold,
  encodeMove,
  encodePause,
  encodeQueueQuery,
  QUEUE_COMMAND,
  QUEUE_QUERY,
} from '../../../../../../src/native/format/command/queue.ts'
import { WorkCounter } from '../../../../../simulation/work-counter.ts'
import { bytes, command } from '../operations.ts'
import { configuring, QUEUE, redriving, removing, sending, TestShard } from './operations.ts'

const holding = (key: string, durationMs: number) =>
  command(QUEUE_COMMAND.hold, (writer) => encodeHold(writer, QUEUE, key, durationMs))

test.each([
  [LEVEL_0_4, 'small', 'malformed', 'unsupported'],
  [LEVEL, 'large', 'ok', 'ok'],
])('at level %i, a full queue drops from the %s key, a limit of keys is %s and a hold is %s', (level, ...wanted) => {
  const machine = new TestShard(level)
  machine.ok(configuring({ limit: 3, overflow: 'drop-oldest' }))
  for (const key of ['small', 'large', 'large', 'large']) machine.send('x', { key })
  const statuses = machine.do(configuring({ keyLimit: 1 }), holding('', 1)).map(({ status }) => status)
  expect([machine.peek('dead')[0]?.key, ...statuses]).toEqual(wanted)
})

test('a full queue drops the oldest message of its largest key, whatever came before, and so does a new replica', {
  tags: 'long',
}, () => {
  const random = new SeededRandom(1)
  const pick = (): string => ['', 'a', 'b', 'c', 'd', 'e'][random.below(1 + random.below(6))] ?? ''
  let machine = new TestShard(LEVEL)
  machine.ok(configuring({ limit: 8, overflow: 'drop-oldest' }))
  for (let round = 0; round < 400; round++) {
    const { id } = machine.peek('waiting')[random.below(8)] ?? { id: 1 }
    const moving = command(QUEUE_COMMAND.move, (writer) => encodeMove(writer, { queue: QUEUE, id }, pick(), 0))
    machine.do([removing(id), redriving(1), moving][random.below(6)] ?? sending('x', { key: pick() }))
    if (round % 50 === 49) machine = machine.copy()
    const [left, key] = [[...machine.peek('waiting')], pick()]
    const sizeOf = (of: string): number => left.filter((each) => each.key === of).length + Number(of === key)
    while (left.length >= 8) {
      const sizes = left.map((each) => sizeOf(each.key))
      left.splice(sizes.indexOf(Math.max(...sizes)), 1)
    }
    const sent = machine.send('x', { key })
    expect(machine.peek('waiting').map((each) => each.id)).toEqual([...left.map((each) => each.id), sent])
  }
})

test('dropping a message costs the same beside few and many keys', { tags: 'long' }, async () => {
  const counter = await WorkCounter.start()
  const costBeside = async (keys: number): Promise<number> => {
    const machine = new TestShard(LEVEL)
    machine.ok(configuring({ limit: 2 * keys, overflow: 'drop-oldest' }))
    machine.do(...Array.from({ length: keys }, (_, at) => sending('x', { key: `${at}` })))
    machine.do(...Array.from({ length: keys + 1 }, () => sending('x', { key: 'flood' })))
    return counter.of(async () => {
      for (let sent = 0; sent < 10; sent++) machine.send('x', { key: 'flood' })
    })
  }
  await costBeside(100)
  const growth = (await costBeside(5000)) - (await costBeside(100))
  counter.stop()
  // One pass over the keys for each message would add 49,000.
  expect(growth).toBeLessThan(5000)
})

test('a snapshot keeps the limit of keys, and a client of 0.4.0 can read the other rules', () => {
  const machine = new TestShard(LEVEL)
  machine.ok(configuring({ keyLimit: 1, limit: 7 }))
  machine.send('x', { key: 'a' })
  const copy = machine.copy()
  expect(copy.do(sending('x', { key: 'a' }))[0]?.status).toBe('full')
  const answer = copy.shard.query(bytes((writer) => encodeQueueQuery(writer, QUEUE_QUERY.settings, QUEUE)))
  const rules = decodeSettingsAnswer(answer)
  expect([rules.keyLimit, rules.attemptMs]).toEqual([1, undefined])
  expect(decodeSettings(new ByteReader(answer, 9), true, false).limit).toBe(7)
})

test.each([
  ['a', ['b']],
  ['', []],
])("a hold of the key '%s' outlasts a shorter one and a snapshot, and leaves nothing behind", (key, meanwhile) => {
  const machine = new TestShard(LEVEL)
  machine.do(holding(key, 1000), holding(key, 10))
  for (const each of [machine, machine.copy()]) {
    for (const own of ['a', 'b']) each.send(own, { key: own })
    each.pass(999)
    expect(each.work()).toEqual(meanwhile)
    expect(each.shard.view.queues.nextAt(QUEUE, each.ms * 1000)).toBe((each.ms + 1) * 1000)
    each.pass(1)
    expect([...each.work(), ...meanwhile]).toEqual(['a', 'b'])
    expect(each.shard.dueAt).toBe(Number.POSITIVE_INFINITY)
  }
})

const pausing = (isPaused: boolean, key: string) =>
  command(QUEUE_COMMAND.pause, (writer) => encodePause(writer, QUEUE, isPaused, key))

test('a paused key outlasts a snapshot, and leaves nothing behind once it is resumed', () => {
  const machine = new TestShard(LEVEL)
  machine.ok(pausing(true, 'a'))
  for (const each of [machine, machine.copy()]) {
    for (const key of ['a', 'b']) each.send(key, { key })
    each.pass(1000 * 86_400_000)
    expect(each.work()).toEqual(['b'])
    each.ok(pausing(false, 'a'))
    expect(each.work()).toEqual(['a'])
    expect(each.shard.dueAt).toBe(Number.POSITIVE_INFINITY)
  }
})

test('in a log of version 0.5.0, resuming ends no hold, and a pause has no key', () => {
  const machine = new TestShard(LEVEL_0_5)
  machine.send('a')
  const statuses = machine.do(holding('', 1000), pausing(false, ''), pausing(true, 'a')).map(({ status }) => status)
  expect([statuses, machine.work()]).toEqual([['ok', 'ok', 'malformed'], []])
})

test('the counts of a key take no more work beside 2,000 other messages than beside 20', { tags: 'long' }, async () => {
  const counter = await WorkCounter.start()
  const workBeside = (others: number): Promise<number> => {
    const machine = new TestShard(LEVEL)
    for (let at = 0; at < others; at++) machine.send('x', { key: `other ${at % 10}` })
    for (const due of [0, 0, 3_600_000_000]) machine.send('x', { key: 'ann', due })
    return counter.of(async () => expect(machine.stats('ann')).toMatchObject({ waiting: 2, delayed: 1 }))
  }
  const [few, many] = [await workBeside(20), await workBeside(2000)]
  counter.stop()
  expect(many).toBeLessThanOrEqual(1.5 * few)
})

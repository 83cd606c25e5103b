import { expect, test } from 'vitest'
import { ByteReader } from '../../../../../../src/base/binary/bytes.ts'
import { FIRST_LEVEL, LEVEL_0_2, type Level } from '../../../../../../src/native/format/command/level.ts'
import {
  decodeScheduleStatuses,
  encodeScheduleName,
  encodeSchedulePut,
  encodeScheduleSet,
  SCHEDULE_COMMAND,
  SCHEDULE_QUERY,
  type ScheduleDefinition,
  type ScheduleStatus,
} from '../../../../../../src/native/format/command/schedule.ts'
import { bytes, command } from '../operations.ts'
import { acknowledging, configuring, QUEUE, retrying, TestShard } from '../queue/operations.ts'

const NAME = { queue: QUEUE, id: 's' }

/** A shard with a schedule that fires every second. */
function begin(overlap: ScheduleDefinition['overlap'], level: Level = LEVEL_0_2): TestShard {
  const machine = new TestShard(level)
  put(machine, overlap)
  return machine
}

function put(machine: TestShard, overlap: ScheduleDefinition['overlap'], value = 'tick'): void {
  const definition: ScheduleDefinition = {
    rule: 'every',
    spec: '',
    timeZone: '',
    everyMs: 1000,
    at: 0,
    until: 0,
    missed: 'skip',
    overlap,
    headers: new Uint8Array(0),
    payload: new TextEncoder().encode(value),
  }
  const [kind, encode] =
    overlap === 'queue'
      ? [SCHEDULE_COMMAND.scheduleSet, encodeScheduleSet]
      : [SCHEDULE_COMMAND.schedulePut, encodeSchedulePut]
  machine.ok(command(kind, (writer) => encode(writer, NAME, definition)))
}

function statusOf(machine: TestShard): ScheduleStatus | undefined {
  const query = bytes((writer) => {
    writer.u8(SCHEDULE_QUERY.schedule)
    encodeScheduleName(writer, NAME.queue, NAME.id)
  })
  return decodeScheduleStatuses(new ByteReader(machine.shard.query(query).slice(), 9), 1)[0]
}

const hold = (machine: TestShard): number => {
  const held = machine.hold()
  if (held === undefined) throw new Error('no message is ready')
  return held.id
}

test('a schedule with `overlap: skip` fires again once its last message is done, also on a restored replica', () => {
  const machine = begin('skip')
  machine.pass(1000)
  const first = hold(machine)
  machine.pass(1000)
  const copy = machine.copy()
  expect(copy.shard.digest()).toBe(machine.shard.digest())
  for (const replica of [machine, copy]) {
    replica.pass(1000)
    expect(statusOf(replica)).toMatchObject({ skippedCount: 2, missedCount: 0, definition: { overlap: 'skip' } })
    replica.ok(acknowledging(first))
    replica.pass(1000)
    expect(hold(replica)).toBeGreaterThan(first)
  }
})

test('a schedule with `overlap: skip` skips its times as long as its last message exists, even if the deduplication window of the message is over', () => {
  const machine = begin('skip')
  machine.shard.view.queues.lead(0)
  machine.pass(1000)
  machine.pass(2 * 3_600_000)
  machine.pass(1000)
  expect(machine.shard.view.queues.count(QUEUE)?.sent).toBe(1)
})

test('in a full queue, a schedule with `overlap: replace` replaces its own last message, and no other one is dropped', () => {
  const machine = begin('replace')
  machine.shard.view.queues.lead(0)
  machine.pass(1000)
  machine.send('other')
  machine.ok(configuring({ limit: 1 }))
  const first = hold(machine)
  machine.pass(1000)
  expect(machine.shard.view.queues.takeRevoked()).toEqual([first])
  expect(machine.shard.view.queues.count(QUEUE)).toMatchObject({ waiting: 2, sent: 3 })
})

test('messages of a schedule do not wait for the retry of an earlier one, except while the cluster uses log entries of version 0.1.0', () => {
  for (const level of [FIRST_LEVEL, LEVEL_0_2]) {
    const machine = begin('queue', level)
    machine.pass(1000)
    const first = hold(machine)
    machine.ok(retrying(first, 5000))
    machine.pass(1000)
    const next = machine.hold()
    expect(next?.id !== undefined).toBe(level === LEVEL_0_2)
    if (next === undefined) continue
    machine.ok(acknowledging(next.id))
    machine.pass(4000)
    expect(hold(machine)).toBe(first)
    expect(machine.hold()).toBeUndefined()
  }
})

test('with `overlap: ordered`, messages of a schedule wait for the retry of a failed one', () => {
  const machine = begin('ordered')
  machine.pass(1000)
  const first = hold(machine)
  machine.ok(retrying(first, 5000))
  machine.pass(1000)
  expect(machine.hold()).toBeUndefined()
  machine.pass(4000)
  expect(hold(machine)).toBe(first)
})

test('if only the option `overlap` of a schedule changes, the schedule fires at the same times as before', () => {
  const machine = begin('queue')
  machine.pass(700)
  put(machine, 'ordered')
  machine.pass(300)
  expect(machine.holdAll()).toHaveLength(1)
})

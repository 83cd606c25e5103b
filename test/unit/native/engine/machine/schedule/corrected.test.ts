import { expect, test } from 'vitest'
import { ByteReader } from '../../../../../../src/base/binary/bytes.ts'
import { ScheduleTable } from '../../../../../../src/native/engine/machine/schedule/schedule.ts'
import { LEVEL_0_2 } from '../../../../../../src/native/format/command/level.ts'
import { encodeSend, QUEUE_COMMAND } from '../../../../../../src/native/format/command/queue.ts'
import {
  decodeScheduleStatuses,
  encodeScheduleName,
  encodeSchedulePause,
  encodeScheduleSet,
  SCHEDULE_COMMAND,
  SCHEDULE_QUERY,
  type ScheduleDefinition,
  type ScheduleStatus,
} from '../../../../../../src/native/format/command/schedule.ts'
import { bytes, command } from '../operations.ts'
import { outgoing, TestShard } from '../queue/operations.ts'
import { giveAt, type RecordedServices, recordedServices } from '../topic/operations.ts'

const SECOND = 1_000_000
const START = 1_800_000_000 * SECOND
const plain = {
  spec: '',
  timeZone: '',
  everyMs: 0,
  at: 0,
  until: 0,
  overlap: 'queue',
  headers: new Uint8Array(0),
} as const
const every = (seconds: number, value = 1): ScheduleDefinition => ({
  ...plain,
  rule: 'every',
  everyMs: seconds * 1000,
  missed: 'skip',
  payload: Uint8Array.of(value),
})
const at = (second: number, missed: ScheduleDefinition['missed'] = 'latest'): ScheduleDefinition => ({
  ...plain,
  rule: 'at',
  at: START + second * SECOND,
  missed,
  payload: Uint8Array.of(1),
})

/** A table of schedules whose time is given in seconds. */
class Scene {
  readonly services: RecordedServices = recordedServices()
  readonly table: ScheduleTable = new ScheduleTable(this.services)

  pass(second: number): void {
    const time = START + second * SECOND
    if (this.table.dueAt <= time) this.table.advance(time, LEVEL_0_2)
  }

  set(second: number, definition: ScheduleDefinition, id = 's'): void {
    this.#give(second, SCHEDULE_COMMAND.scheduleSet, (writer) =>
      encodeScheduleSet(writer, { queue: 'q', id }, definition),
    )
  }

  pause(second: number, isPaused: boolean): void {
    this.#give(second, SCHEDULE_COMMAND.schedulePause, (writer) => encodeSchedulePause(writer, 'q', 's', isPaused))
  }

  #give(second: number, kind: number, encode: Parameters<typeof bytes>[0]): void {
    this.pass(second)
    giveAt(LEVEL_0_2, this.table, START + second * SECOND, { kind, encode })
  }

  /** The seconds at which the schedule `s` has fired. */
  get fired(): readonly number[] {
    const ids = this.services.sent.map(({ deduplicationId }) => deduplicationId.split('@'))
    return ids.filter(([id]) => id === 's').map(([, time]) => (Number(time) - START) / SECOND)
  }

  get status(): ScheduleStatus {
    const reply = bytes((writer) => {
      const name = bytes((to) => encodeScheduleName(to, 'q', 's'))
      this.table.query(SCHEDULE_QUERY.schedule, new ByteReader(name), writer)
    })
    const [status] = decodeScheduleStatuses(new ByteReader(reply, 9), 1)
    if (status === undefined) throw new Error('no status')
    return status
  }
}

test('if only the value of a schedule with an interval changes, the schedule fires at the same times as before', () => {
  const scene = new Scene()
  for (let second = 0; second < 40; second += 7) scene.set(second, every(10, second + 1))
  expect(scene.fired).toEqual([10, 20, 30])
  expect(scene.services.sent.map(({ payload }) => payload[0])).toEqual([8, 15, 29])
  scene.set(41, every(20))
  scene.pass(61)
  expect(scene.fired).toEqual([10, 20, 30, 40, 61])
})

test('a schedule fires late if its leader was suspended at that time', () => {
  const scene = new Scene()
  scene.set(0, every(3600))
  scene.pass(3600 + 300)
  expect(scene.fired).toEqual([3600])
  scene.pass(7200 + 1800)
  expect(scene.fired).toEqual([3600])
  expect(scene.status.missedCount).toBe(1)
})

test('a time at which the schedule is paused counts as missed, even if the schedule is resumed right after it', () => {
  const scene = new Scene()
  scene.set(0, every(60))
  scene.pause(50, true)
  scene.pause(70, false)
  scene.pass(119)
  expect(scene.fired).toEqual([])
  expect(scene.status.missedCount).toBe(1)
  scene.pass(120)
  expect(scene.fired).toEqual([120])
})

test('if a schedule has ended and is paused, it does not fire when it gets a new time', () => {
  const scene = new Scene()
  scene.set(0, at(10))
  scene.pass(11)
  scene.pause(12, true)
  scene.set(13, at(20))
  scene.pass(30)
  expect(scene.fired).toEqual([10])
  expect(scene.status.isPaused).toBe(true)
})

test('a schedule for a single time that has passed fires only if that was less than a minute ago', () => {
  const scene = new Scene()
  scene.set(1000, at(970, 'skip'))
  scene.pass(1001)
  expect(scene.fired).toEqual([970])
  scene.set(1002, at(500))
  scene.pass(1003)
  expect(scene.fired).toEqual([970])
  expect(scene.status).toMatchObject({ missedCount: 0, nextAt: undefined })
})

test('a schedule for a single time that has fired does not fire again when it is set again, however many others have ended since', {
  tags: 'long',
}, () => {
  const scene = new Scene()
  for (const [second, count] of [
    [10, 1100],
    [100_000, 1100],
  ] as const) {
    scene.set(second, at(10))
    for (let id = 0; id < count; id++) scene.set(second, at(second + 1), `${id}`)
    scene.pass(second + 2)
    scene.set(second + 30, at(10))
    scene.pass(second + 31)
    expect(scene.fired).toEqual([10])
  }
  scene.pass(200_000)
  scene.set(200_001, at(200_002), 'one more')
  scene.pass(200_003)
  expect([...scene.table.freeze().sections()].length).toBeLessThanOrEqual(1001)
})

test('a schedule id is refused as malformed if the id of its messages, which has the time in it, would be too long', () => {
  expect(() => new Scene().set(0, every(10), 'x'.repeat(4096))).toThrow('malformed')
})

test('after a schedule has created a queue by its message, the next sender is asked to set the options of the queue', () => {
  const machine = new TestShard(LEVEL_0_2)
  const name = { queue: 'other', id: 's' }
  machine.ok(command(SCHEDULE_COMMAND.scheduleSet, (writer) => encodeScheduleSet(writer, name, every(1))))
  machine.pass(1500)
  const send = command(QUEUE_COMMAND.send, (writer) => encodeSend(writer, { ...outgoing('m'), queue: 'other' }))
  expect(machine.do(send)[0]?.status).toBe('unruled')
})

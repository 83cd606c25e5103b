import { expect, test } from 'vitest'
import { ScheduleTable } from '../../../../../../src/native/engine/machine/schedule/schedule.ts'
import { LEVEL_0_4 } from '../../../../../../src/native/format/command/level.ts'
import {
  encodeSchedulePlan,
  encodeScheduleSet,
  SCHEDULE_COMMAND,
  type ScheduleDefinition,
} from '../../../../../../src/native/format/command/schedule.ts'
import { giveAt, recordedServices, restored, sectionsOf } from '../topic/operations.ts'

const SECOND = 1_000_000
const NAME = { queue: 'q', id: 's' }
const CRON: ScheduleDefinition = {
  rule: 'cron',
  spec: '* * * * * *',
  timeZone: '',
  everyMs: 0,
  at: 0,
  until: 0,
  missed: 'all',
  overlap: 'queue',
  headers: new Uint8Array(0),
  payload: Uint8Array.of(1),
}

function plan(table: ScheduleTable, now: number, seconds: readonly number[]): void {
  const [{ generation } = { generation: 0 }] = table.unplanned()
  const times = seconds.map((second) => second * SECOND)
  giveAt(LEVEL_0_4, table, now * SECOND, {
    kind: SCHEDULE_COMMAND.schedulePlan,
    encode: (writer) => encodeSchedulePlan(writer, NAME, generation, times),
  })
}

/** Loads the snapshot of a cron that had planned the seconds 2 and 3, and has waited for a plan since second 10. */
function loadBehind() {
  const first = new ScheduleTable(recordedServices())
  giveAt(LEVEL_0_4, first, SECOND, {
    kind: SCHEDULE_COMMAND.scheduleSet,
    encode: (writer) => encodeScheduleSet(writer, NAME, CRON),
  })
  plan(first, 1, [2, 3])
  first.advance(10 * SECOND, LEVEL_0_4)
  const services = recordedServices()
  const fired = () => services.sent.map(({ deduplicationId }) => Number(deduplicationId.slice(2)) / SECOND)
  return { table: restored(sectionsOf(first), new ScheduleTable(services)), fired }
}

test.each([
  ['a plan reaches the present', [4, 11], [2, 3, 4]],
  ['the cron has no further times', [], [2, 3]],
])('a cron whose plan has run out waits, also after a snapshot, until %s', (_, seconds, expected) => {
  const { table, fired } = loadBehind()
  expect(table.dueAt).toBe(Number.POSITIVE_INFINITY)
  plan(table, 10, seconds)
  table.advance(10 * SECOND, LEVEL_0_4)
  expect(fired()).toEqual(expected)
})

test('a cron that waited for a plan during a backup fires only once after the restoration', () => {
  const { table, fired } = loadBehind()
  table.reopen(20 * SECOND, LEVEL_0_4)
  expect(fired()).toEqual([3])
  expect([...table.unplanned()]).toMatchObject([{ after: 20 * SECOND }])
})

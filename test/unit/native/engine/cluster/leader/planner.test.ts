import { expect, test } from 'vitest'
import { Planner, type PlannerPorts } from '../../../../../../src/native/engine/cluster/leader/planner.ts'
import type { ReplyTarget } from '../../../../../../src/native/engine/cluster/stream/source.ts'

test.each([
  ['schedules with different times are planned four at a time', (at: number) => at, 4, 13],
  ['schedules with the same times are planned all at once', () => 0, 50, 1],
])('a leader computes the next times of many cron schedules in steps: %s', (_, minuteOf, most, expected) => {
  const unplanned = new Set(Array.from({ length: 50 }, (_, at) => `s${at}`))
  const underWay: ReplyTarget[] = []
  const planner = new Planner({
    isActive: () => true,
    time: { date: () => 0 } as unknown as PlannerPorts['time'],
    schedules: () => ({
      version: 1,
      *unplanned() {
        for (const id of unplanned) {
          const cron = `${minuteOf(Number(id.slice(1)))} 3 * * *`
          yield { id, queue: 'q', generation: 1, cron, timeZone: 'UTC', after: 0 }
        }
      },
    }),
    propose: (target) => underWay.push(target),
  })
  let turns = 0
  for (; unplanned.size > 0 && turns < 100; turns++) {
    planner.advance()
    expect(underWay.length).toBeGreaterThan(0)
    expect(underWay.length).toBeLessThanOrEqual(most)
    for (const target of underWay.splice(0)) {
      const [first = ''] = unplanned
      unplanned.delete(first)
      target.reply(0, 0, new Uint8Array(0))
    }
  }
  expect([unplanned.size, turns]).toEqual([0, expected])
})

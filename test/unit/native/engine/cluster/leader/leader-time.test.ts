import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import type { Clock, Millis } from '../../../../../../src/base/time.ts'
import { LeaderTime } from '../../../../../../src/native/engine/cluster/leader/leader-time.ts'
import { MajorityClock } from '../../../../../../src/native/engine/cluster/leader/majority-clock.ts'
import { ON_TIME } from '../../../../../../src/native/engine/machine/table/calendar.ts'
import { DOUBT } from '../../../../../../src/native/format/command/batch.ts'

const START: Millis = 1_900_000_000_000
const HOUR: Millis = 3_600_000
const MINUTE: Millis = 60_000

/** A computer's monotonic clock and wall clock, moved by hand. */
class Computer implements Clock {
  #now: Millis
  #calendar: Millis

  constructor(uptime: Millis, calendar: Millis = START) {
    this.#now = uptime
    this.#calendar = calendar
  }

  now(): Millis {
    return this.#now
  }

  wallTime(): Millis {
    return this.#calendar
  }

  pass(millis: Millis): void {
    this.#now += millis
    this.#calendar += millis
  }

  step(millis: Millis): void {
    this.#calendar += millis
  }
}

/** The time of a shard on a single node, whose log ends at `applied`. */
function timeOn(clock: Computer, applied: number, calendar = ON_TIME): LeaderTime {
  const majority = new MajorityClock({ clock, members: () => [], jumped: () => {} })
  return new LeaderTime({ clock, majority, machine: { time: applied, calendar }, voters: () => [] })
}

const millis = (time: LeaderTime) => time.next() / 1000

/** A node that has led for a while, with a correct wall clock. */
function leading(computer: Computer): LeaderTime {
  const time = timeOn(computer, 0)
  time.next()
  return time
}

/** How long a delay takes on the monotonic clock, if the leader checks the time as a group's timer does. */
function delay(computer: Computer, time: LeaderTime, length: Millis, meanwhile: (passed: Millis) => void): Millis {
  const began = computer.now()
  const due = time.next() + length * 1000
  while (time.next() < due) {
    computer.pass(Math.max(1, Math.min(1000, time.when(due) - computer.now())))
    meanwhile(computer.now() - began)
  }
  return computer.now() - began
}

describe('a delay of 30 s', () => {
  test.each([HOUR, -HOUR, 900, -900, 10 * 365 * 24 * HOUR])(
    'a delay of 30 s takes 30 s if the wall clock jumps by %d ms',
    (step) => {
      const computer = new Computer(5)
      const time = leading(computer)
      let stepped = false
      const took = delay(computer, time, 30_000, (passed) => {
        if (!stepped && passed > 7000) computer.step(step)
        stepped ||= passed > 7000
      })
      expect(Math.abs(took - 30_000)).toBeLessThan(250)
    },
  )

  test("a delay of 30 s takes 30 s however the wall clock jumps, and the leader's time never goes back", async () => {
    const steps = fc.array(fc.record({ at: fc.nat(30_000), by: fc.integer({ min: -2 * HOUR, max: 2 * HOUR }) }))
    await fc.assert(
      fc.property(steps, (plan) => {
        const computer = new Computer(5)
        const time = leading(computer)
        const pending = [...plan].sort((a, b) => b.at - a.at)
        let last = 0
        const took = delay(computer, time, 30_000, (passed) => {
          while ((pending.at(-1)?.at ?? Number.POSITIVE_INFINITY) <= passed) computer.step(pending.pop()?.by ?? 0)
          const present = time.next()
          expect(present).toBeGreaterThanOrEqual(last)
          last = present
        })
        expect(Math.abs(took - 30_000)).toBeLessThan(250)
      }),
    )
  })

  test.each([HOUR, -HOUR])(
    'a delay of 30 s takes 30 s if the leader fails and the wall clock of the next one differs by %d ms',
    (away) => {
      const [first, second] = [new Computer(5), new Computer(77, START + away)]
      const old = leading(first)
      const follower = timeOn(second, 0)
      const due = old.next() + 30_000_000
      follower.observe(old.next(), true)
      for (const computer of [first, second]) computer.pass(10_000)
      follower.observe(old.next(), true)
      second.pass(5000)
      const began = second.now()
      while (follower.next() < due) second.pass(Math.max(1, follower.when(due) - second.now()))
      expect(Math.abs(second.now() - began - 15_000)).toBeLessThan(250)
    },
  )
})

describe('the calendar of a shard', () => {
  /** Returns what the next batch says about the calendar. */
  function told(time: LeaderTime): number | undefined {
    time.next()
    return time.correction()
  }

  test.each([
    [HOUR, DOUBT.jumped],
    [-HOUR, undefined],
  ])('the calendar follows a step of %d ms after ten minutes, and the time does not', (step, doubt) => {
    const computer = new Computer(5)
    const time = timeOn(computer, 0)
    expect(told(time)).toBeUndefined()
    computer.step(step)
    expect(told(time)).toBe(doubt)
    computer.pass(10 * MINUTE - 1)
    expect(told(time)).toBe(doubt)
    computer.pass(1)
    expect([told(time), millis(time)]).toEqual([computer.wallTime() * 1000, START + 10 * MINUTE])
  })

  test('the calendar follows a step back of more than three hours at once', () => {
    const computer = new Computer(5)
    const time = timeOn(computer, 0)
    told(time)
    computer.step(-4 * HOUR)
    expect(told(time)).toBe(computer.wallTime() * 1000)
  })

  test.each([
    ['that is still a day behind the log adds the stop', START + 24 * HOUR - MINUTE, START + 24 * HOUR],
    ['that has caught up with the log does not add the lead', START - MINUTE, START],
    ['that is just before the log does not add the lead', START + 5, START + 5],
  ])('with a lead of a day, a clock %s', (_, logged, expected) => {
    const calendar = { ...ON_TIME, lead: 24 * HOUR * 1000 }
    expect(millis(timeOn(new Computer(5), logged * 1000, calendar))).toBe(expected)
  })
})

describe('the wall clock of a single node', () => {
  test('if the wall clock of a leader is right again for a moment, the ten minutes until the calendar follows it begin anew', () => {
    const computer = new Computer(5)
    const time = leading(computer)
    for (const step of [HOUR, -HOUR]) {
      computer.step(step)
      time.next()
      time.correction()
    }
    computer.pass(20 * MINUTE)
    computer.step(HOUR)
    time.next()
    expect(time.correction()).toBe(DOUBT.jumped)
  })

  test('if another node has led meanwhile, the ten minutes until the calendar follows the wall clock begin anew', () => {
    const [computer, other] = [new Computer(5), new Computer(9)]
    const time = leading(computer)
    const successor = leading(other)
    time.correction()
    computer.step(HOUR)
    time.next()
    time.correction()
    for (const each of [computer, other]) each.pass(20 * MINUTE)
    time.observe(successor.next(), true)
    time.next()
    expect(time.correction()).toBe(DOUBT.jumped)
  })

  test('while the wall clock of a leader is behind, the time of the leader runs slower, by at most 1/256', () => {
    const computer = new Computer(5)
    const time = leading(computer)
    computer.step(-800)
    const began = millis(time)
    for (let second = 0; second < 128; second++) {
      computer.pass(1000)
      time.next()
    }
    expect(millis(time) - began).toBeCloseTo(127_500, -1)
    computer.pass(10 * MINUTE)
    expect(millis(time)).toBeCloseTo(computer.wallTime(), 0)
  })

  test('a leader that knows of no earlier leader takes the time of its wall clock at once, unless that would set the time back', () => {
    const computer = new Computer(5)
    expect(millis(timeOn(computer, (START - 24 * HOUR) * 1000))).toBe(START)
    expect(millis(timeOn(computer, (START + HOUR) * 1000))).toBe(START + HOUR)
  })

  test('a leader that knows of an earlier leader does not take the time of its wall clock at once', () => {
    const computer = new Computer(5, START + HOUR)
    const time = timeOn(computer, 0)
    time.observe((START - 5000) * 1000, false)
    time.observe(START * 1000, true)
    computer.pass(1000)
    expect(millis(time)).toBeLessThan(START + 1100)
  })
})

test("`when` returns the moment at which the leader's time reaches a due time", async () => {
  await fc.assert(
    fc.property(fc.integer({ min: 1, max: 40 * HOUR }), fc.integer({ min: -HOUR, max: 1000 }), (length, step) => {
      const computer = new Computer(5)
      const time = leading(computer)
      computer.step(step)
      const due = time.next() + length * 1000
      const at = time.when(due)
      computer.pass(at - computer.now())
      // One microsecond less, for rounding at a magnitude of 10^12 ms.
      expect(time.next()).toBeGreaterThanOrEqual(due - 1)
    }),
  )
})

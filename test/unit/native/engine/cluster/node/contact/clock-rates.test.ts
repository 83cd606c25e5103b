import { expect, test } from 'vitest'
import type { NodeId } from '../../../../../../../src/base/identity.ts'
import { ClockRates } from '../../../../../../../src/native/engine/cluster/node/contact/clock-rates.ts'
import type { ClockEvent } from '../../../../../../../src/native/engine/cluster/node/shared/ports.ts'

const PEER = 'n2' as NodeId

/** A node that asks one peer for its time every 200 ms. */
class Comparison {
  now = 0
  readonly events: ClockEvent[] = []
  readonly rates = new ClockRates({
    clock: { now: () => this.now, wallTime: () => this.now },
    observe: (event) => void this.events.push(event),
  })
  #peerTime = 77_000

  /** Makes one reading, whose question and answer are under way for so long. */
  read(rate: number, there = 1, back = 1): void {
    const asked = this.now
    const time = this.#peerTime + there * rate
    this.now += there + back
    this.rates.read(PEER, asked, time)
    this.now = Math.max(this.now, asked + 200)
    this.#peerTime += (this.now - asked) * rate
  }

  run(ms: number, rate: number): void {
    for (const end = this.now + ms; this.now < end;) this.read(rate)
  }

  get agrees(): boolean {
    return this.rates.agrees(PEER)
  }
}

test('clocks agree only after a second of readings, and no longer when the readings end', () => {
  const comparison = new Comparison()
  comparison.run(1000, 1)
  expect(comparison.agrees).toBe(false)
  comparison.run(400, 1)
  expect(comparison.agrees).toBe(true)
  comparison.now += 1000
  expect(comparison.agrees).toBe(false)
})

test.each([1.15, 0.85])('a clock that changes to the rate %d is reported once, and again when it is back', (rate) => {
  const comparison = new Comparison()
  comparison.run(60_000, 1)
  comparison.run(400, rate)
  expect(comparison.agrees).toBe(false)
  comparison.run(10_000, rate)
  expect(comparison.agrees).toBe(false)
  comparison.run(2000, 1)
  expect(comparison.agrees).toBe(true)
  expect(comparison.events).toEqual([
    { type: 'clock-drift', node: PEER, rate: expect.closeTo(rate) },
    { type: 'clock-back', node: PEER },
  ])
})

test('frames that are late in one direction do not look like a drift', () => {
  const comparison = new Comparison()
  for (let at = 0; at < 50; at++) comparison.read(1, at % 2 === 0 ? 150 : 1, at % 2 === 0 ? 1 : 150)
  expect(comparison.events).toEqual([])
  expect(comparison.agrees).toBe(true)
})

test('a drift that slow round trips hide does not count as agreement', () => {
  const comparison = new Comparison()
  for (let at = 0; at < 50; at++) {
    comparison.read(1.12, at % 2 === 0 ? 150 : 1, at % 2 === 0 ? 1 : 150)
    expect(comparison.agrees).toBe(false)
  }
})

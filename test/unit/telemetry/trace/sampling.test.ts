import { expect, test } from 'vitest'
import { Tracer } from '../../../../src/telemetry/trace/tracer.ts'

test('tracing takes calls again a second after a burst', () => {
  let now = 0
  const clock = { now: () => now, wallTime: () => now }
  const tracer = new Tracer({ clock, exporter: { isWanted: true } } as never)
  expect(Array.from({ length: 25 }, () => tracer.takesCall()).filter(Boolean)).toHaveLength(20)
  now = 1000
  expect(tracer.takesCall()).toBe(true)
})

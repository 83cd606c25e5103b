import { expect, test } from 'vitest'
import { CatchUpEstimates } from '../../../../src/api/runtime/catch-up-estimates.ts'

/** Estimates every 15 s, as Prometheus asks, while a group reads `read` records a second and `published` arrive. */
function estimates(backlog: number, { read, published }: { readonly read: number; readonly published: number }) {
  let now = 0
  const remaining = new CatchUpEstimates({ now: () => now, wallTime: () => now })
  const found: { readonly estimate: number | undefined; readonly truth: number }[] = []
  for (let records = backlog; records > 0 && now <= 600_000; now += 15_000) {
    // Consumers commit in batches, so the backlog is never exactly on the line.
    const seen = Math.ceil(records / 100) * 100
    found.push({ estimate: remaining.update('clicks/mails', seen), truth: (records / (read - published)) * 1000 })
    records -= (read - published) * 15
  }
  return found
}

test('the estimate of when a slow consumer group has caught up is within 20 % of the truth', () => {
  const [first, ...others] = estimates(50_000, { read: 250, published: 100 })
  expect(first?.estimate).toBeUndefined()
  expect(others.length).toBeGreaterThan(10)
  for (const { estimate = 0, truth } of others) expect(Math.abs(estimate / truth - 1)).toBeLessThan(0.2)
})

test('if a consumer group falls further behind, the estimate says that it never catches up', () => {
  const [, ...others] = estimates(1_000, { read: 100, published: 150 })
  expect(new Set(others.map(({ estimate }) => estimate))).toEqual(new Set([Number.POSITIVE_INFINITY]))
})

test('a consumer group has an estimate even if Prometheus asks only every two minutes', () => {
  let now = 0
  const remaining = new CatchUpEstimates({ now: () => now, wallTime: () => now })
  remaining.update('clicks/mails', 3_000)
  now += 120_000
  expect(remaining.update('clicks/mails', 2_000)).toBeCloseTo(240_000)
})

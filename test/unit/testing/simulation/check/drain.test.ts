import { describe, expect, test } from 'vitest'
import type { GroupId } from '../../../../../src/base/identity.ts'
import {
  checkDrains,
  type DrainEvent,
  type DrainRecord,
  type JobRecord,
  type RunRecord,
} from '../../../../../src/testing/simulation/check/drain.ts'
import type { Election } from '../../../../../src/testing/simulation/check/ledger.ts'

const shard = 1 as GroupId
const other = 2 as GroupId
const job = (more: Partial<JobRecord> = {}): JobRecord => ({ type: 'job', content: 'a', outcome: 'ok', ...more })
const run = (at: number, returnedAt: number, more: Partial<RunRecord> = {}): RunRecord => ({
  type: 'run',
  worker: 'w',
  content: 'a',
  group: shard,
  attempt: 1,
  at,
  returnedAt,
  ...more,
})
const drain = (more: Partial<DrainRecord> = {}): DrainRecord => ({
  type: 'drain',
  worker: 'w',
  concurrency: 2,
  timeoutMs: 100,
  invokedAt: 50,
  returnedAt: 60,
  finished: 0,
  abandoned: 0,
  ...more,
})
const check = (...history: readonly DrainEvent[]): string => checkDrains(history, []).join('\n')
const endless = Number.POSITIVE_INFINITY
const cut = drain({ returnedAt: 150, abandoned: 1 })

describe('checkDrains accepts', () => {
  const cases: readonly (readonly [string, DrainEvent[]])[] = [
    ['a handler that finished before the drain', [job(), run(10, 20), drain()]],
    ['a handler that finishes during the drain', [job(), run(10, 55), drain({ finished: 1 })]],
    [
      'a message that runs elsewhere after its handler was abandoned',
      [job(), run(10, 300), cut, run(200, 210, { worker: 'v' })],
    ],
    ['a drain that has not ended', [job(), run(10, 20), drain({ returnedAt: endless })]],
  ]
  test.each(cases)('after a simulation, the checker of draining nodes accepts %s', (_, history) =>
    expect(check(...history)).toBe(''),
  )
})

describe('checkDrains reports', () => {
  const again = run(200, 210, { worker: 'v' })
  const cases: readonly (readonly [string, RegExp, DrainEvent[]])[] = [
    ['a message without a handler run', /never handled/, [job()]],
    ['a message whose handler never finished', /never handled/, [job(), run(10, endless)]],
    ['a message that was not sent', /was not sent/, [run(10, 20)]],
    ['a message whose send had failed', /was not sent/, [job({ outcome: 'failed' }), run(10, 20)]],
    [
      'a handler that starts during the drain',
      /began a while it drained/,
      [job(), run(55, 56), drain({ finished: 1 })],
    ],
    ['a running handler that the drain does not count', /1 handlers were running/, [job(), run(10, 55), drain()]],
    [
      'more counted handlers than can run at once',
      /with a concurrency of 2/,
      [job(), run(10, 20), drain({ finished: 3 })],
    ],
    [
      'a running handler that counts as finished',
      /1 handlers had not returned/,
      [job(), run(10, 70), drain({ finished: 1 })],
    ],
    [
      'a handler that is abandoned before the timeout',
      /after 10 of 100 ms/,
      [job(), run(10, 70), drain({ abandoned: 1 })],
    ],
    ['a drain that takes too long', /took 1950 ms/, [job(), run(10, 20), drain({ returnedAt: 2000 })]],
    ['a finished message that is delivered again', /although w had finished/, [job(), run(10, 20), drain(), again]],
    ['an attempt that the drain costs', /delivered as attempt 2/, [job(), run(10, 300), cut, { ...again, attempt: 2 }]],
  ]
  test.each(cases)('after a simulation, the checker of draining nodes reports %s', (_, broken, history) =>
    expect(check(...history)).toMatch(broken),
  )
})

describe('a second delivery after the handler has finished', () => {
  const history = [job(), run(5000, 5100), run(9000, 9010)]
  const checkWith = (...elections: readonly Election[]): string => checkDrains(history, elections).join('\n')

  test('`checkDrains` accepts a second delivery if the shard got a new leader, which does not know the leases', () => {
    expect(checkWith({ group: shard, at: 5050 })).toBe('')
  })

  test('`checkDrains` accepts a second delivery if a new leader was elected during the acknowledgement', () => {
    expect(checkWith({ group: shard, at: 5110 })).toBe('')
  })

  const excuses: readonly (readonly [string, Election])[] = [
    ['long before', { group: shard, at: 1000 }],
    ['long after it was acknowledged', { group: shard, at: 8000 }],
    ['in another shard', { group: other, at: 5050 }],
  ]
  test.each(excuses)('`checkDrains` reports a second delivery although a new leader began %s', (_, election) => {
    expect(checkWith(election)).toMatch(/delivered again to w although w had finished it/)
  })

  test('`checkDrains` reports a second delivery if a new leader began only after it', () => {
    const soon = [job(), run(5000, 5100), run(5200, 5210)]
    expect(checkDrains(soon, [{ group: shard, at: 5205 }]).join('\n')).toMatch(/delivered again to w/)
  })

  test('`checkDrains` reports a second delivery that counts as an attempt, even after a new leader', () => {
    const counted = [job(), run(5000, 5100), run(5200, 5210, { attempt: 2 })]
    expect(checkDrains(counted, [{ group: shard, at: 5110 }]).join('\n')).toMatch(/delivered as attempt 2/)
  })
})

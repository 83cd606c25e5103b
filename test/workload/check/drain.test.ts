import { describe, expect, test } from 'vitest'
import { checkDrains, type DrainEvent, type DrainRecord, type JobRecord, type RunRecord } from './drain.ts'

const job = (more: Partial<JobRecord> = {}): JobRecord => ({ type: 'job', content: 'a', outcome: 'ok', ...more })
const run = (at: number, returnedAt: number, more: Partial<RunRecord> = {}): RunRecord => ({
  type: 'run',
  worker: 'w',
  content: 'a',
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
const check = (...history: readonly DrainEvent[]): string => checkDrains(history, true).join('\n')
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

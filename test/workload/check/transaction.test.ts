import { describe, expect, test } from 'vitest'
import { checkTransactions, type TransactionEvent } from './transaction.ts'

const order = (outcome: 'ok' | 'failed' | 'unknown' = 'ok'): TransactionEvent => ({
  type: 'order',
  order: 'o',
  outcome,
})
const entry = (run: string | undefined): TransactionEvent => ({ type: 'entry', order: 'o', run })
const emission = (place: string, id: string, run: string): TransactionEvent => ({
  type: 'emission',
  place,
  id,
  order: 'o',
  run,
})
const dead: TransactionEvent = { type: 'dead', order: 'o' }
const both = (run: string): TransactionEvent[] => [emission('p', '1', run), emission('q', '1', run)]
const check = (history: readonly TransactionEvent[]): string => checkTransactions(history, ['p', 'q']).join('\n')

describe('checkTransactions accepts', () => {
  const cases: readonly (readonly [string, TransactionEvent[]])[] = [
    ['an entry and one emission to each place', [order(), entry('r'), ...both('r')]],
    ['an emitted message that is delivered twice', [order(), entry('r'), ...both('r'), ...both('r')]],
    ['an order of unknown outcome that had no effect', [order('unknown'), entry(undefined)]],
    ['a dead order without any effect', [order(), dead, entry(undefined)]],
    ['a failed run before a successful one', [order(), { type: 'failed-run', run: 'x' }, entry('r'), ...both('r')]],
  ]
  test.each(cases)('after a simulation, the checker of transactions accepts %s', (_, history) => {
    expect(check(history)).toBe('')
  })
})

describe('checkTransactions reports', () => {
  const cases: readonly (readonly [string, RegExp, TransactionEvent[]])[] = [
    ['an accepted order without any effect', /had no effect/, [order(), entry(undefined)]],
    ['a missing emission', /emitted nothing to q/, [order(), entry('r'), emission('p', '1', 'r')]],
    [
      'an emission without an entry',
      /and the entry of o of undefined/,
      [order('unknown'), entry(undefined), ...both('r')],
    ],
    [
      'an emission of another run',
      /is of x, and the entry/,
      [order(), entry('r'), emission('p', '1', 'x'), emission('q', '1', 'r')],
    ],
    [
      'two emissions to one queue',
      /emitted 2 times to p/,
      [order(), entry('r'), ...both('r'), emission('p', '2', 'r')],
    ],
    [
      'effects of a failed run',
      /failed and has left/,
      [order(), { type: 'failed-run', run: 'r' }, entry('r'), ...both('r')],
    ],
    ['a dead order with effects', /is dead and was worked off/, [order(), dead, entry('r'), ...both('r')]],
    ['effects of a refused order', /although its send had failed/, [order('failed'), entry('r'), ...both('r')]],
  ]
  test.each(cases)('after a simulation, the checker of transactions reports %s', (_, reason, history) => {
    expect(check(history)).toMatch(reason)
  })
})

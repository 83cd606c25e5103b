/** Small histories of transactions, on which Troupe's checker and Porcupine must agree. */

import type { Transacted } from './serializability.ts'

type Histories = Readonly<Record<string, readonly Transacted[]>>

/** Creates a transaction that has succeeded. It writes each letter of `written` as a key. */
function ok(
  id: string,
  [invokedAt, returnedAt]: [number, number],
  reads: Transacted['reads'],
  written = '',
): Transacted {
  const writes = Object.fromEntries(written.split('').map((key) => [key, id]))
  return { id, reads, writes, invokedAt, returnedAt, outcome: 'ok' }
}

function unknown(transaction: Transacted): Transacted {
  return { ...transaction, outcome: 'unknown', returnedAt: Number.POSITIVE_INFINITY }
}

const transfer = ok('t', [1, 4], { a: '', b: '' }, 'ab')

export const SERIALIZABLE: Histories = {
  'readers see the state before and after a concurrent transfer': [
    transfer,
    ok('r', [2, 6], { a: '', b: '' }),
    ok('s', [2, 3], { a: 't', b: 't' }),
  ],
  'a transfer of unknown outcome happens late': [
    unknown(transfer),
    ok('r', [5, 6], { a: '' }),
    ok('s', [7, 8], { b: 't' }),
  ],
  'a transfer of unknown outcome never happens': [unknown(transfer), ok('u', [5, 6], { a: '' }, 'a')],
  'only another transfer of unknown outcome has read one of unknown outcome': [
    unknown(transfer),
    unknown(ok('u', [5, 6], { a: 't', c: '' }, 'ac')),
    ok('r', [7, 8], { c: 'u' }),
  ],
  'the first of two concurrent blind writes wins': [
    ok('v', [1, 4], {}, 'a'),
    ok('w', [2, 5], {}, 'a'),
    ok('r', [6, 7], { a: 'v' }),
  ],
}

export const NOT_SERIALIZABLE: Histories = {
  'a reader sees half of a transfer': [transfer, ok('r', [2, 3], { a: 't', b: '' })],
  'a reader misses a transfer that has returned': [transfer, ok('r', [5, 6], { a: '', b: '' })],
  'two reads of single keys see one half of a transfer, and then miss the other': [
    unknown(transfer),
    ok('r', [2, 3], { a: 't' }),
    ok('s', [5, 6], { b: '' }),
  ],
  'two transfers overwrite the same value': [transfer, ok('u', [2, 5], { a: '', c: '' }, 'ac')],
  'each of two transactions writes a key that the other has read': [
    ok('v', [1, 4], { a: '' }, 'b'),
    ok('w', [2, 5], { b: '' }, 'a'),
  ],
  'two blind writes of two keys each win one key': [
    ok('v', [1, 4], {}, 'ab'),
    ok('w', [2, 5], {}, 'ab'),
    ok('r', [6, 7], { a: 'v', b: 'w' }),
  ],
  'a reader sees a transfer that has failed': [{ ...transfer, outcome: 'failed' }, ok('r', [5, 6], { a: 't' })],
  'a reader sees a transfer before its call': [ok('r', [0, 0.5], { a: 't' }), transfer],
}

import { expect, test } from 'vitest'
import { type AccountEvent, checkAccounts } from './accounts.ts'
import { NOT_SERIALIZABLE, SERIALIZABLE } from './histories.ts'
import { checkSerializable } from './serializability.ts'

test.each(Object.entries(SERIALIZABLE))('a history is strictly serializable if %s', (_, history) => {
  expect(checkSerializable(history)).toEqual([])
})

test.each(Object.entries(NOT_SERIALIZABLE))('a history is not strictly serializable if %s', (_, history) => {
  expect(checkSerializable(history)).toEqual([expect.stringMatching(/^no serial order|which has failed/)])
})

const transfer: AccountEvent = { type: 'call', id: 't', at: 1, reads: { a: '' }, writes: { a: 't' }, emits: true }
const read = (value: string): AccountEvent[] => [
  { type: 'call', id: 'r', at: 5, reads: { a: value }, writes: {}, emits: false },
  { type: 'end', id: 'r', at: 6, outcome: 'ok' },
]
const end = (outcome: 'ok' | 'failed', at: number): AccountEvent => ({ type: 'end', id: 't', at, outcome })

test.each<[string, AccountEvent[], RegExp]>([
  ['a total other than 0', [{ type: 'total', id: 'r', total: 7 }], /add up to 7/],
  ['a message of a failed transfer', [transfer, end('failed', 2), end('ok', 3)], /although that call has failed/],
  ['a read that misses a transfer whose message has arrived', [transfer, end('ok', 3), ...read('')], /no serial/],
  ['a visible transfer without its message', [transfer, ...read('t'), { type: 'journal', ids: [] }], /has not arrived/],
])('the check of accounts reports %s', (_, events, sentence) => {
  expect(checkAccounts(events)).toEqual([expect.stringMatching(sentence)])
})

test('the check of accounts accepts a transfer without an answer, whose keys and message have arrived', () => {
  expect(checkAccounts([transfer, ...read('t'), { type: 'journal', ids: ['t'] }, end('ok', 9)])).toEqual([])
})

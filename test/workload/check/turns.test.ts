import { expect, test } from 'vitest'
import { checkTurns, type Line, type Note, type NotedCall } from './turns.ts'

function call(id: string, begun: number, ended: number, more: Partial<NotedCall> = {}): NotedCall {
  return { type: 'call', id, lines: ['k'], begun, ended, runs: 1, isCalm: true, ...more }
}

const line = (...notes: Note[]): Line => ({ type: 'line', name: 'k', notes })
const [A, B] = [{ by: 'a' }, { by: 'b' }]
const IN_TURN = [call('a', 0, 1), call('b', 2, 3)]
const AT_ONCE = [call('a', 0, 3), call('b', 1, 2)]

test('the check of turns accepts concurrent calls in any order, and many runs during faults', () => {
  expect(checkTurns(IN_TURN, [line(A, B)])).toEqual([])
  expect(checkTurns(AT_ONCE, [line(B, A)])).toEqual([])
  expect(checkTurns([call('a', 0, 1, { runs: 7, isCalm: false })], [line(A)])).toEqual([])
})

test.each<[string, NotedCall[], Line, RegExp]>([
  ['a note that overtakes that of an earlier call', IN_TURN, line(B, A), /had ended before/],
  ['a note that overtakes that of an awaited call', [call('a', 0, 1), call('b', 1, 2)], line(B, A), /had ended before/],
  ['notes against the order of a conflict', AT_ONCE, line({ ...A, place: 4 }, { ...B, place: 3 }), /used the counter/],
  ['a lost note', IN_TURN, line(A), /lacks the note of b/],
  ['a repeated note', IN_TURN, line(A, B, B), /twice/],
  ['a call that runs too often', [call('a', 0, 1, { runs: 7 })], line(A), /has run 7 times/],
  ['a call that times out', [call('a', 0, Number.POSITIVE_INFINITY, { code: 'TIMEOUT' })], line(), /timed out/],
])('the check of turns finds %s', (_, calls, notes, message) => {
  expect(checkTurns(calls, [notes])).toEqual([expect.stringMatching(message)])
})

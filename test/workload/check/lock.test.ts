import { describe, expect, test } from 'vitest'
import { checkLocks, type FencedRecord, type GrantRecord, type LockEvent } from './lock.ts'

const grant = (token: bigint, askedAt: number, heldAt: number, more: Partial<GrantRecord> = {}): GrantRecord => ({
  type: 'grant',
  lock: 'l',
  holder: `holder of ${token}`,
  token,
  permits: 1,
  of: 1,
  askedAt,
  grantedAt: askedAt + 1,
  heldAt,
  releasedAt: Number.POSITIVE_INFINITY,
  ...more,
})

const write = (token: bigint, position: bigint | undefined, more: Partial<FencedRecord> = {}): FencedRecord => ({
  type: 'fenced',
  lock: 'l',
  place: 'register l',
  token,
  count: undefined,
  invokedAt: 0,
  returnedAt: 1,
  outcome: position === undefined ? 'fenced' : 'ok',
  position,
  ...more,
})

const verify = (token: bigint, invokedAt: number, isHeld: boolean): LockEvent => ({
  type: 'verify',
  lock: 'l',
  token,
  invokedAt,
  isHeld,
})

const share = (token: bigint, heldAt: number, permits: number): LockEvent =>
  grant(token, Number(token), heldAt, { permits, of: 3 })
const handover = (token: bigint, candidate: string): LockEvent => ({ type: 'handover', lock: 'l', token, candidate })
const attached = (isKept: boolean, isThere: boolean): LockEvent => ({ type: 'attached', key: 'k', isKept, isThere })
const final = (count: number): LockEvent => ({ type: 'final', place: 'register l', count })
const check = (history: readonly LockEvent[]): string => checkLocks(history).join('\n')

describe('checkLocks accepts', () => {
  const cases: readonly (readonly [string, LockEvent[]])[] = [
    ['one holder after the other', [grant(5n, 0, 10), grant(7n, 4, 30, { grantedAt: 11 })]],
    ['holders of two different locks at once', [grant(5n, 0, 30), grant(6n, 1, 30, { lock: 'm' })]],
    [
      'a refused write under an older token',
      [grant(5n, 0, 3), grant(7n, 4, 9), write(7n, 10n), write(5n, undefined, { returnedAt: 8 })],
    ],
    ['a write under an older token before the first write of the newer one', [write(5n, 8n), write(7n, 10n)]],
    ['as many holders as there are permits', [share(1n, 30, 1), share(2n, 30, 1), share(3n, 30, 1), share(40n, 50, 3)]],
    ['an office that was handed over', [grant(5n, 0, 3), handover(5n, 'holder of 7'), grant(7n, 4, 9)]],
    [
      'a write of an older reader after a newer one',
      [share(1n, 30, 1), share(2n, 30, 1), write(2n, 5n), write(1n, 9n)],
    ],
    ['a verified token that is held', [grant(5n, 0, 10), verify(5n, 5, true)]],
    ['a key that its lease has deleted, and one that it no longer had', [attached(false, false), attached(true, true)]],
    ['increments by several holders', [write(5n, 8n, { count: 1 }), write(7n, 10n, { count: 2 }), final(2)]],
    [
      'an increment of unknown outcome that happened',
      [write(5n, 8n, { count: 1 }), write(7n, undefined, { count: 2, outcome: 'unknown' }), final(2)],
    ],
  ]
  test.each(cases)('after a simulation, the checker of locks accepts %s', (_, history) => {
    expect(check(history)).toBe('')
  })
})

describe('checkLocks reports', () => {
  const cases: readonly (readonly [string, RegExp, LockEvent[]])[] = [
    ['two holders at once', /held by two/, [grant(5n, 0, 30), grant(7n, 4, 30)]],
    ['more holders than permits', /held 4 times of 3/, [share(1n, 30, 2), share(2n, 30, 1), share(3n, 30, 1)]],
    ['a writer and a reader at once', /held by two/, [share(1n, 30, 1), share(2n, 30, 3)]],
    [
      'an office that another candidate got than the one of the handover',
      /handed over to holder of 8 by 5, and holder of 7 got it/,
      [grant(5n, 0, 3), handover(5n, 'holder of 8'), grant(7n, 4, 9), grant(8n, 10, 12)],
    ],
    ['a key that survives its lease', /survived its lease/, [attached(false, true)]],
    [
      'a key that is deleted with a lease to which it no longer belonged',
      /no longer belonged/,
      [attached(true, false)],
    ],
    ['one token for two holders', /got l as 5/, [grant(5n, 0, 1), grant(5n, 4, 9)]],
    ['a new token that is not higher', /after it had been given as 7/, [grant(7n, 0, 1), grant(5n, 4, 9)]],
    ['a write under an older token after a newer one', /accepted token 5/, [write(7n, 10n), write(5n, 12n)]],
    [
      'a write of an older reader after a writer',
      /accepted token 1 at 12, after 40/,
      [share(1n, 3, 1), share(40n, 50, 3), write(40n, 10n), write(1n, 12n)],
    ],
    [
      'a refused write of the current holder',
      /refused token 5 at 8, which was held until 30/,
      [grant(5n, 0, 30), write(5n, undefined, { invokedAt: 7, returnedAt: 8 })],
    ],
    [
      'a refused write of an older reader',
      /refused token 1/,
      [share(1n, 30, 1), share(2n, 30, 1), write(2n, 5n), write(1n, undefined, { returnedAt: 8 })],
    ],
    [
      'an accepted write after the release',
      /accepted token 5 at 20, which was released by 12/,
      [grant(5n, 0, 10, { releasedAt: 12 }), write(5n, 9n, { invokedAt: 20, returnedAt: 21 })],
    ],
    [
      'an accepted write after the lock has passed on, although the next holder has not written',
      /accepted token 5 at 20, after 7 was granted/,
      [grant(5n, 0, 3), grant(7n, 10, 30), write(5n, 9n, { invokedAt: 20, returnedAt: 21 })],
    ],
    ['a lost update', /an update was lost/, [write(5n, 8n, { count: 1 }), write(7n, 10n, { count: 1 }), final(1)]],
    [
      'a token that verifies although a newer one was granted',
      /reported as held/,
      [grant(5n, 0, 2), grant(7n, 4, 9), verify(5n, 8, true)],
    ],
    ['a lost increment at the end', /had been counted to 2/, [write(5n, 8n, { count: 2 }), final(1)]],
    ['a final value that nobody wrote', /nobody wrote/, [write(5n, 8n, { count: 2 }), final(3)]],
  ]
  test.each(cases)('after a simulation, the checker of locks reports %s', (_, reason, history) => {
    expect(check(history)).toMatch(reason)
  })
})

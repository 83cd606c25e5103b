import { describe, expect, test } from 'vitest'
import {
  checkDeletions,
  type DeletionEvent,
  type DeletionRecord,
  type MadeRecord,
  type ReaderRecord,
  type SightRecord,
} from './deletion.ts'

const DEFAULT_MS = 30_000
const made = (more: Partial<MadeRecord> = {}): MadeRecord => ({
  type: 'made',
  content: 'a',
  leaseMs: 1501,
  invokedAt: 10,
  returnedAt: 20,
  outcome: 'ok',
  ...more,
})
const sight = (more: Partial<SightRecord> = {}): SightRecord => ({
  type: 'sight',
  content: 'a',
  since: 15,
  at: 30,
  leaseMs: 1502,
  ownLeaseMs: 1502,
  end: 'kept',
  askedAt: 40,
  ...more,
})
const deletion = (more: Partial<DeletionRecord> = {}): DeletionRecord => ({
  type: 'deletion',
  invokedAt: 100,
  returnedAt: 110,
  outcome: 'ok',
  count: 0,
  ...more,
})
const reader = (leaseMs: number, arrivedAt: number): ReaderRecord => ({ type: 'reader', leaseMs, arrivedAt })
const lost = made({ content: 'b' })
const check = (...history: readonly DeletionEvent[]): string => checkDeletions(history, DEFAULT_MS).join('\n')

describe('checkDeletions accepts', () => {
  const cases: readonly (readonly [string, DeletionEvent[]])[] = [
    ['an acknowledged message without any deletion', [made(), sight()]],
    ['a deleted message that the deletion counts', [made(), sight(), lost, deletion({ count: 1 })]],
    ['a deleted message that was perhaps acknowledged', [made(), sight({ end: 'unknown' }), deletion({ count: 1 })]],
    ['a deleted record, which is not counted', [made({ leaseMs: 0 }), deletion()]],
    [
      'a deleted message that a reader got which had started before the deletion',
      [made(), sight({ at: 120, askedAt: 130, end: 'refused' }), deletion({ count: 1 })],
    ],
    [
      'a missing message while a deletion may still happen',
      [lost, deletion({ outcome: 'unknown', returnedAt: Number.POSITIVE_INFINITY })],
    ],
    [
      'a message after the deletion whose send got no answer',
      [made({ outcome: 'unknown' }), deletion(), sight({ since: 120, at: 130, askedAt: 140 })],
    ],
    ['a delivery by newer rules of another client', [made(), sight({ leaseMs: 1503 }), reader(1503, 16)]],
    ['a delivery by the default rules after a deletion', [made(), sight({ leaseMs: DEFAULT_MS }), deletion()]],
  ]
  test.each(cases)('after a simulation, the checker of deletions accepts %s', (_, history) =>
    expect(check(...history)).toBe(''),
  )
})

describe('checkDeletions reports', () => {
  const cases: readonly (readonly [string, RegExp, DeletionEvent[]])[] = [
    ['a missing message without any deletion', /without a later deletion/, [lost]],
    [
      'a missing message that was sent after the last deletion',
      /without a later deletion/,
      [lost, deletion({ invokedAt: 1, returnedAt: 2 })],
    ],
    [
      'a missing message after a refused deletion',
      /without a later deletion/,
      [lost, deletion({ outcome: 'refused' })],
    ],
    [
      'a message that is delivered after its deletion',
      /delivered at 130.0, deleted at 110.0/,
      [made(), deletion({ count: 1 }), sight({ since: 120, at: 130, end: 'refused' })],
    ],
    [
      'an acknowledgement of a deleted message',
      /acknowledged at 130.0, deleted at 110.0/,
      [made(), deletion(), sight({ askedAt: 130 })],
    ],
    ['a message that was not sent', /nobody sent b/, [sight({ content: 'b' })]],
    ['a message whose send had failed', /although its send had failed/, [made({ outcome: 'failed' }), sight()]],
    ['a deletion that counts too many messages', /report 2 deleted/, [made(), sight(), lost, deletion({ count: 2 })]],
    ['a deletion that counts too few messages', /report 0 deleted/, [made(), sight(), lost, deletion()]],
    ['a delivery by outdated rules', /delivered for 1503 ms/, [made(), sight({ leaseMs: 1503 }), reader(1503, 14)]],
    [
      'a delivery by the default rules without any deletion',
      /delivered for 30000 ms/,
      [made(), sight({ leaseMs: DEFAULT_MS })],
    ],
    [
      'a delivery by the default rules if the deletion was before the reader started',
      /delivered for 30000 ms/,
      [made(), deletion({ invokedAt: 1, returnedAt: 2 }), sight({ leaseMs: DEFAULT_MS })],
    ],
  ]
  test.each(cases)('after a simulation, the checker of deletions reports %s', (_, broken, history) =>
    expect(check(...history)).toMatch(broken),
  )
})

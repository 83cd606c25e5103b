import { describe, expect, test } from 'vitest'
import { SHARD_LIMITS, Shard } from '../../../../../../src/native/engine/machine/shard/shard.ts'
import { apply, deleting, from, get, resolve, resolving, setting } from '../operations.ts'

const HOUR = 3_600_000_000

describe('a session', () => {
  test('a repeated command of a session runs once and gets the same reply', () => {
    const shard = new Shard()
    const once = setting('k', 1, from(9, 1))
    const first = apply(shard, 10, once, setting('k', 2, from(9, 2)))
    expect(apply(shard, 20, once, once)).toEqual([first[0], first[0]])
    expect(get(shard, 'k').value).toEqual(Uint8Array.of(2))
  })

  test('a session executes its commands in whatever order they arrive', () => {
    const shard = new Shard()
    const replies = apply(shard, 10, ...[30, 2, 17, 1].map((sequence) => setting('k', sequence, from(9, sequence))))
    expect(apply(shard, 20, ...[30, 2, 17, 1].map((sequence) => setting('k', 0, from(9, sequence))))).toEqual(replies)
  })

  test('if a client repeats a command that has failed with a conflict, it gets the same reply again', () => {
    const shard = new Shard()
    const [, conflict] = apply(shard, 10, setting('k', 1, from(9, 1)), setting('k', 2, from(9, 2), 5))
    apply(shard, 11, deleting('k'))
    expect(apply(shard, 12, setting('k', 2, from(9, 2), 0))).toEqual([conflict])
  })

  test('if a client has acknowledged the reply to a command, a late copy of the command is not executed again', () => {
    const shard = new Shard()
    apply(shard, 10, setting('k', 1, from(9, 1)), setting('k', 2, from(9, 2, 2)))
    expect(apply(shard, 20, setting('k', 1, from(9, 1)))).toEqual([{ status: 'expired', revision: 0 }])
  })

  test('a shard executes a command of a session that it does not know only if the client has not acknowledged any reply yet', () => {
    const shard = new Shard()
    expect(apply(shard, 10, setting('k', 1, from(9, 2, 2)))).toEqual([{ status: 'expired', revision: 0 }])
    expect(apply(shard, 10, setting('k', 1, from(9, 2, 1)))[0]?.status).toBe('ok')
  })

  test('a session may have 4,096 commands under way, and more are `overloaded`', () => {
    const shard = new Shard()
    expect(apply(shard, 10, setting('k', 1, from(9, 4096)), setting('k', 1, from(9, 4097)))).toEqual([
      { status: 'ok', revision: 10 },
      { status: 'overloaded', revision: 0 },
    ])
    expect(apply(shard, 10, setting('k', 1, from(9, 4097, 2)))[0]?.status).toBe('ok')
  })

  test('a session expires after an idle hour and never begins again', () => {
    const shard = new Shard()
    apply(shard, 10, setting('k', 1, from(9, 1)))
    apply(shard, 10 + HOUR, setting('k', 2, from(10, 1)))
    expect(apply(shard, 20 + HOUR, setting('k', 1, from(9, 1)))).toEqual([{ status: 'expired', revision: 0 }])
    expect(get(shard, 'k').value).toEqual(Uint8Array.of(2))
  })

  test('if a shard has too many sessions, the one that was idle for longest expires, unless one of its commands could then run twice', () => {
    const limits = { ...SHARD_LIMITS, changes: 10, changeBytes: 1000, sessions: 2, expiredSessions: 1 }
    const shard = new Shard(limits)
    const second = 1_000_000
    apply(shard, 0, setting('k', 1, from(1, 1)), setting('k', 1, from(2, 1)))
    apply(shard, 2 * second, setting('k', 2, from(1, 2)))
    const third = (session: number, time: number) => apply(shard, time, setting('k', 3, from(session, 1)))[0]?.status
    expect(third(3, 3 * second)).toBe('ok')
    expect(third(2, 4 * second)).toBe('expired')
    expect(third(4, 5 * second)).toBe('overloaded')
    expect(third(4, 6 * second + HOUR)).toBe('ok')
  })

  test.each([
    ['no sequence', 0, 0],
    ['nothing acknowledged', 1, 0],
    ['more acknowledged than sent', 1, 2],
  ])('a shard refuses a command as malformed if it has %s', (_, sequence, acknowledged) => {
    const replies = apply(new Shard(), 1, setting('k', 1, from(9, sequence, acknowledged)))
    expect(replies).toEqual([{ status: 'malformed', revision: 0 }])
  })
})

describe('resolve', () => {
  test('the command `resolve` says whether an earlier command has been executed', () => {
    const shard = new Shard()
    apply(shard, 10, setting('k', 1, from(9, 1)), setting('k', 1, from(9, 2), 999), deleting('none', from(9, 3)))
    expect([1, 2, 3].map((sequence) => resolve(shard, 11, 9, sequence))).toEqual([
      'committed',
      'not-committed',
      'committed',
    ])
  })

  test('the command `resolve` cancels an earlier command that was not executed, so that it never will be', () => {
    const shard = new Shard()
    apply(shard, 10, setting('k', 1, from(9, 1)))
    expect(resolve(shard, 11, 9, 2)).toBe('not-committed')
    expect(apply(shard, 12, setting('k', 2, from(9, 2)))).toEqual([{ status: 'cancelled', revision: 0 }])
    expect(resolve(shard, 13, 9, 2)).toBe('not-committed')
    expect(get(shard, 'k').value).toEqual(Uint8Array.of(1))
  })

  test('`resolve` cancels even the first command of a session', () => {
    const shard = new Shard()
    expect(resolve(shard, 11, 9, 1)).toBe('not-committed')
    expect(apply(shard, 12, setting('k', 2, from(9, 1)))).toEqual([{ status: 'cancelled', revision: 0 }])
  })

  test('after `resolve` has cancelled a command of a session, the session still executes later commands', () => {
    const shard = new Shard()
    apply(shard, 10, setting('k', 1, from(9, 1)), resolving(9, 1, from(8, 2)))
    expect(apply(shard, 11, setting('k', 2, from(9, 2)))).toEqual([{ status: 'ok', revision: 11 }])
    expect(get(shard, 'k').value).toEqual(Uint8Array.of(2))
  })

  test('the command `resolve` says whether a command of another session was executed, even if that session has executed later ones', () => {
    const shard = new Shard()
    apply(shard, 10, setting('k', 1, from(9, 1)), setting('k', 2, from(9, 5000, 5000)))
    expect(apply(shard, 11, resolving(9, 1, from(8, 2)))).toEqual([{ status: 'ok', revision: 0 }])
  })

  test('the command `resolve` is answered even if its own session expires because of it', () => {
    const limits = { ...SHARD_LIMITS, sessions: 1, expiredSessions: 10 }
    const shard = new Shard(limits)
    expect(apply(shard, 10, resolving(9, 1, from(8, 1)))).toEqual([{ status: 'ok', revision: 2 }])
  })

  test('the command `resolve` answers `unknown` if the shard has forgotten the session or the reply', () => {
    const shard = new Shard()
    apply(shard, 10, setting('k', 1, from(9, 1)), setting('k', 1, from(9, 2, 2)))
    expect([0, 1, 5000].map((sequence) => resolve(shard, 11, 9, sequence))).toEqual(['unknown', 'unknown', 'unknown'])
    apply(shard, 10 + HOUR, setting('k', 2, from(10, 1)))
    expect(resolve(shard, 20 + HOUR, 9, 3)).toBe('unknown')
  })
})

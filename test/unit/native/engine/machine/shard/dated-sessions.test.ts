import { describe, expect, test } from 'vitest'
import type { SessionId } from '../../../../../../src/base/identity.ts'
import { SHARD_LIMITS, Shard } from '../../../../../../src/native/engine/machine/shard/shard.ts'
import {
  COMMAND,
  type CommandReply,
  decodeCommandReply,
  encodeEndSession,
  encodeResolve,
  sequenceAt,
} from '../../../../../../src/native/format/command/command.ts'
import { batchOf, command, from, get, setting } from '../operations.ts'

const SECOND = 1_000_000
const HOUR = 3_600 * SECOND
const LIMITS = { ...SHARD_LIMITS, sessions: 2, expiredSessions: 1 }

function apply(shard: Shard, time: number, ...commands: Uint8Array[]): CommandReply[] {
  const replies: CommandReply[] = []
  shard.apply(batchOf(time, commands, 3), (_, reply) => replies.push(decodeCommandReply(reply)))
  return replies
}

/** The first write of a session that began at this time, or a later one if `more` is given. */
function write(session: number, began: number, value = 1, more = 0): Uint8Array {
  return setting('k', value, from(session, sequenceAt(began) + more, sequenceAt(began) + more))
}

function restored(shard: Shard): Shard {
  const other = new Shard(LIMITS)
  other.restore([...shard.freeze().chunks()])
  expect(other.digest()).toBe(shard.digest())
  return other
}

describe('a dated session', () => {
  test('if a session numbers its commands from its start time on, each of them is executed once, even after a snapshot', () => {
    const shard = new Shard(LIMITS)
    const [first] = apply(shard, 10, write(9, 10, 1))
    apply(shard, 11, setting('k', 2))
    expect(apply(restored(shard), 12, write(9, 10, 1))).toEqual([first])
    expect(apply(shard, 12, write(9, 10, 1))).toEqual([first])
    expect(get(shard, 'k').value).toEqual(Uint8Array.of(2))
  })

  test('a shard can forget sessions that begin at their start time, always accepts new ones, and still executes no old command again', () => {
    const shard = new Shard(LIMITS)
    for (let client = 1; client <= 100; client++) {
      expect(apply(shard, client * SECOND, write(client, client * SECOND))[0]?.status).toBe('ok')
    }
    const [late] = apply(restored(shard), 101 * SECOND, write(1, SECOND, 7))
    expect(late?.status).toBe('expired')
    expect(get(shard, 'k').value).toEqual(Uint8Array.of(1))
  })

  test('if a shard has forgotten the session of a client, the client begins a new one at the sequence number that the shard returns', () => {
    const shard = new Shard(LIMITS)
    for (let client = 1; client <= 9; client++) apply(shard, client * SECOND, write(client, client * SECOND))
    const [{ status, revision } = { status: '', revision: 0 }] = apply(shard, 10 * SECOND, write(1, SECOND, 5, 1))
    expect(status).toBe('expired')
    expect(apply(shard, 10 * SECOND, setting('k', 5, from(99, revision, revision)))[0]?.status).toBe('ok')
  })

  test('a replica that was restored from a snapshot forgets the same sessions as the others', () => {
    const shard = new Shard(LIMITS)
    const began = sequenceAt(SECOND)
    const unanswered = Array.from({ length: 100 }, (_, at) => setting('k', 1, from(1, began + at, began)))
    apply(shard, SECOND, ...unanswered, setting('k', 1, from(1, began + 100, began + 100)))
    const copy = restored(shard)
    for (const replica of [shard, copy]) {
      for (const client of [2, 3]) apply(replica, client * SECOND, write(client, client * SECOND))
    }
    expect(copy.digest()).toBe(shard.digest())
  })

  test('a replica that was restored from a snapshot executes no command again, whatever numbers a client has used', () => {
    const shard = new Shard(LIMITS)
    const began = sequenceAt(SECOND)
    const odd = setting('k', 1, from(9, began, 1))
    const early = command(COMMAND.resolve, (writer) =>
      encodeResolve(writer, { session: 8 as SessionId, sequence: sequenceAt(0) }),
    )
    expect(
      apply(shard, SECOND, setting('k', 0, from(1, began, began)), odd, early).map(({ status }) => status),
    ).toEqual(['ok', 'malformed', 'ok'])
    apply(shard, HOUR, setting('k', 0, from(1, began + 1, began)))
    restored(shard)
  })

  test('ending a session that counts from its start time removes all its state', () => {
    const shard = new Shard(LIMITS)
    apply(shard, 0)
    const before = shard.digest()
    apply(shard, 0, setting('k', 1, from(9, sequenceAt(0), sequenceAt(0)), 99))
    expect(shard.digest()).not.toBe(before)
    const end = command(COMMAND.endSession, (writer) => encodeEndSession(writer, 9 as SessionId))
    expect(apply(shard, 0, end, end).map(({ status }) => status)).toEqual(['ok', 'absent'])
    expect(shard.digest()).toBe(before)
  })

  test('a shard tells the present time to a client whose clock is more than an hour ahead', () => {
    const [reply] = apply(new Shard(), 5 * SECOND, write(9, 5 * SECOND + 2 * HOUR))
    expect(reply).toEqual({ status: 'expired', revision: sequenceAt(5 * SECOND) })
  })

  test('for sessions that begin at their start time, `resolve` knows whether a command was executed, and cancels one that was not', () => {
    const shard = new Shard(LIMITS)
    const ask = (session: number, sequence: number) =>
      command(COMMAND.resolve, (writer) => encodeResolve(writer, { session: session as SessionId, sequence }))
    apply(shard, SECOND, write(1, SECOND))
    const [one, two] = [sequenceAt(SECOND), sequenceAt(SECOND) + 1]
    expect(apply(shard, SECOND, ask(1, one), ask(1, two), ask(8, one)).map(({ revision }) => revision)).toEqual([
      1, 2, 2,
    ])
    expect(apply(shard, SECOND, setting('k', 2, from(1, two, one)))[0]?.status).toBe('cancelled')
    for (let client = 11; client <= 19; client++) apply(shard, client * SECOND, write(client, client * SECOND))
    expect(apply(shard, 20 * SECOND, ask(1, one))).toEqual([{ status: 'ok', revision: 0 }])
  })
})

test('in log entries below command level 3, a session whose sequence numbers begin at a time counts as expired', () => {
  const replies: CommandReply[] = []
  new Shard().apply(batchOf(10, [write(9, 10)], 2), (_, reply) => replies.push(decodeCommandReply(reply)))
  expect(replies).toEqual([{ status: 'expired', revision: 0 }])
})

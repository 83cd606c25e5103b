/** Builds the errors of refused and unanswered operations. Each says whether its operation may have had an effect. */

import { ByteReader } from '../../../base/binary/bytes.ts'
import { ERROR_CODES, type ErrorCode, isTroupeError, TroupeError } from '../../../base/error.ts'
import { isRanged } from '../../../base/key/ranged-name.ts'
import { UNKNOWABLE_OPERATION } from '../../../contract/convention/known-outcome.ts'
import { closed } from '../../../contract/errors.ts'
import type { Status } from '../../format/command/command.ts'
import { FEED_IS_FULL } from '../../format/command/feed.ts'
import { FORGOTTEN } from '../../format/command/lease.ts'
import { type Level, LOWEST_LEVEL } from '../../format/command/level.ts'
import { BARRED } from '../../format/command/map-mark.ts'
import { MIGRATING, MIGRATION_PAUSE } from '../../format/command/migration.ts'
import { Busy, Migrating, Moved, type Operation, RANGES_READY, SendAgain } from './operation.ts'

export interface Reach {
  readonly isConnected: boolean
  readonly addresses: readonly string[]
  readonly lastFailure: unknown
  readonly lowLevel?: Level | undefined
}

export function timeoutError(operation: Operation<unknown>, reach: Reach): unknown {
  const timeout = operation.timeout + operation.spent
  if (operation.mayHaveHappened) {
    return unknownOutcome(operation, `no answer within ${timeout} ms`, undefined)
  }
  const when = `within ${timeout} ms`
  // A write that waits in a lane has the same trouble as the one before it.
  const setback = operation.laneEntries?.[0]?.lane.setback
  const delay = operation.delay ?? setback?.delay
  const isLeaderless = operation.isLeaderless || setback?.isLeaderless === true
  if (delay === NO_ROOM) return noRoomError(operation.map)
  if (delay !== undefined) return lateError(operation, `${when}: ${delay}`)
  if (isLeaderless && operation.shard < 0) {
    if (reach.lowLevel !== undefined) return lowLevelError(reach.lowLevel)
    return new TroupeError(
      'NO_QUORUM',
      `the cluster has not started ${when}: its first start needs all nodes that \`join\` names. ` +
        'Start the missing ones, or let `open` wait for them with `waitForCluster`',
    )
  }
  if (isLeaderless) {
    return new TroupeError(
      'NO_QUORUM',
      `${nameOf(operation)} has had no leader for ${timeout} ms, because too few of its nodes can be reached: start missing nodes, or repair the network`,
      { details: { shard: operation.shard } },
    )
  }
  if (!reach.isConnected) {
    const { lastFailure } = reach
    const isRefused = isTroupeError(lastFailure, 'UNAUTHENTICATED', 'VERSION_SKEW')
    return new TroupeError(
      'UNREACHABLE',
      isRefused
        ? lastFailure.message
        : `no node answers at ${reach.addresses.join(', ') || 'any address'}: check that one is running`,
      {
        details: { addresses: reach.addresses },
        cause: lastFailure,
      },
    )
  }
  if (operation.ordered !== undefined && (operation.state === 'behind' || operation.laneEntries === undefined))
    return lateError(operation, `${when}: an earlier write to the same key is still under way`)
  if (operation.shard < 0 && (isRanged(operation.map) || operation.verb === RANGES_READY))
    return new TroupeError('TIMEOUT', 'the cluster has not created its first range shard yet: try again')
  return lateError(operation, `${when}: try again, or allow more time`)
}

function lowLevelError(level: Level): TroupeError {
  return new TroupeError(
    'VERSION_SKEW',
    `the cluster has level ${level}, and this client needs at least level ${LOWEST_LEVEL}. If its nodes run version 0.5.0, run ` +
      '`troupe activate` of that version. If they are older, stop them all, and start them with this version',
    { details: { level } },
  )
}

function lateError(operation: Operation<unknown>, rest: string): TroupeError {
  const details = { shard: operation.shard }
  return new TroupeError('TIMEOUT', `${nameOf(operation)} gave no answer ${rest}`, { details })
}

/** The `delay` of a message that waits for room. */
export const NO_ROOM = 'its queue is full'

export function noRoomError(queue: string, cause?: unknown): TroupeError {
  return new TroupeError(
    'TIMEOUT',
    `queue '${queue}' stayed full until the timeout, and the message was not sent: try again later, or add workers`,
    { cause },
  )
}

/** The error of an operation whose signal has aborted. */
export function abortError(operation: Operation<unknown>): unknown {
  const reason: unknown = operation.signal?.reason
  return operation.mayHaveHappened ? unknownOutcome(operation, 'aborted while under way', reason) : reason
}

/** The error of an operation that was under way when the driver closed. */
export function closeError(operation: Operation<unknown>, reason: unknown): unknown {
  return operation.mayHaveHappened
    ? unknownOutcome(operation, 'this Troupe was closed during the write', reason, ASK_ANOTHER)
    : closedError(reason)
}

const ASK = '`troupe.outcome(error.details.operationId)` tells'
const ASK_ANOTHER = 'open another one, and call its `outcome(error.details.operationId)`'

/**
 * The error of a write without an answer.
 *
 * @param remedy how the caller finds out whether the write has happened
 */
export function unknownOutcome(
  operation: Operation<unknown>,
  why: string,
  cause: unknown,
  remedy: string = ASK,
): TroupeError {
  const { isSentOnce = false } = operation.verb
  const { id, shard } = operation
  const advice = isSentOnce ? 'read the key to find out' : remedy
  return new TroupeError('OUTCOME_UNKNOWN', `${why}: the write may have happened, or may still happen; ${advice}`, {
    details: isSentOnce ? { operationId: UNKNOWABLE_OPERATION } : { operationId: id, shard },
    cause,
  })
}

/**
 * The error of calls on a closed driver.
 *
 * @param reason why the engine has ended by itself, if it did
 */
export function closedError(reason: unknown): TroupeError {
  if (isTroupeError(reason)) return reason
  return closed()
}

/** The error of a write after which another cluster has taken the place of the one that got it. */
export function replacedCluster(operation: Operation<unknown>): TroupeError {
  const why = 'another cluster answers now at the addresses of the one that got the write'
  return unknownOutcome(operation, why, undefined, 'read the data to find out')
}

export function overloadedError(limit: string): TroupeError {
  return new TroupeError(
    'OVERLOADED',
    `too many calls wait for an answer (at most ${limit}): wait until some have finished`,
  )
}

/** Reads the body of a refusal: an error code and a message. */
export function readRefusal(bytes: Uint8Array): TroupeError {
  const reader = new ByteReader(bytes)
  const code = reader.text()
  return new TroupeError(isErrorCode(code) ? code : 'INTERNAL', reader.text())
}

function isErrorCode(code: string): code is ErrorCode {
  return Object.hasOwn(ERROR_CODES, code)
}

function nameOf(operation: Operation<unknown>): string {
  return operation.shard < 0 ? 'the cluster' : `shard ${operation.shard}`
}

/** The error for a reply whose status reports no success. */
export function refusal(status: Status, revision: number): unknown {
  switch (status) {
    case 'conflict':
      return conflict(revision)
    case 'fenced':
      return fenced(revision)
    case 'full':
      if (revision === FEED_IS_FULL)
        return new TroupeError(
          'FULL',
          "the target of the map's feed is full, or takes no records: try again later, or add workers",
        )
      return new TroupeError(
        'FULL',
        'the queue has reached its `limit` or `perKey.limit`, or its shard one of its own limits: try again later, or add workers',
      )
    case 'expired':
      return new SendAgain(true, revision)
    case 'overloaded':
      if (revision === MIGRATING.paused) return new SendAgain(false, 0, MIGRATION_PAUSE)
      if (revision !== FORGOTTEN) return new SendAgain(false)
      return new TroupeError('OVERLOADED', FORGOTTEN_MESSAGE, { details: { fence: 'forgotten' } })
    case 'moved':
      return new Moved()
    case 'busy':
      return new Busy()
    case 'cancelled':
      return new TroupeError(
        'ABORTED',
        'this write was cancelled, because `troupe.outcome` asked about it before it arrived: write again if you still need it',
      )
    case 'unsupported':
      if (revision >= BARRED.filling) return barred(revision)
      if (revision >= MIGRATING.paused) return new Migrating()
      return new TroupeError(
        'UNSUPPORTED',
        'not every member of the cluster is known to support this operation: upgrade old nodes, start those that are ' +
          'down, and replace those that are lost',
      )
    default:
      return new TroupeError(
        'INTERNAL',
        `the cluster answered with the unexpected status '${status}': please report this bug`,
      )
  }
}

function barred(number: number): TroupeError {
  if (number === BARRED.filling) {
    const message = '`troupe map convert` is filling this map: try again when it has ended, which `troupe doctor` shows'
    return new TroupeError('OVERLOADED', message, { details: { isFilling: true } })
  }
  const remedy = 'define the map as `troupe maps` lists it, once the conversion has ended'
  return new TroupeError(
    'CONVERTED',
    `\`troupe map convert\` has given the keys of this map another definition: ${remedy}`,
  )
}

const FORGOTTEN_MESSAGE =
  'too many locks are in use to check that this one is still valid: acquire it again, and pass the new lock as `fence`'

function fenced(token: number): TroupeError {
  const details = { token: BigInt(token) }
  if (token > 0)
    return new TroupeError(
      'FENCED',
      `the lock has a newer holder, with token ${token}: stop the work that relies on the old token`,
      { details },
    )
  return new TroupeError(
    'FENCED',
    'the lock, lease or message that this call relied on is no longer held: stop the work that relies on it',
    { details },
  )
}

function conflict(revision: number): TroupeError {
  const state = revision === 0 ? 'is absent' : `has revision ${revision}`
  return new TroupeError(
    'CONFLICT',
    `\`ifRevision\` does not match, because the key ${state}: read the key again and repeat the write`,
    { details: { revision: BigInt(revision) } },
  )
}

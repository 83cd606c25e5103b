/** Turns the statuses by which the state machine refuses a command into errors. */

import { TroupeError } from '../../../base/error.ts'
import type { Status } from '../../format/command/command.ts'
import { FORGOTTEN } from '../../format/command/lease.ts'
import { Moved, SendAgain } from './operation.ts'

/** The error for a reply whose status reports no success. */
export function refusal(status: Status, revision: number): unknown {
  switch (status) {
    case 'conflict':
      return conflict(revision)
    case 'fenced':
      return fenced(revision)
    case 'full':
      return new TroupeError(
        'FULL',
        'the queue has reached its `limit`, or its shard one of its own limits: try again later, or add workers',
      )
    case 'expired':
      return new SendAgain(true, revision)
    case 'overloaded':
      return revision === FORGOTTEN ? new TroupeError('OVERLOADED', FORGOTTEN_MESSAGE) : new SendAgain(false)
    case 'moved':
      return new Moved()
    case 'cancelled':
      return new TroupeError(
        'ABORTED',
        'this write was cancelled, because `troupe.outcome` asked about it before it arrived: write again if you still need it',
      )
    case 'unsupported':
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

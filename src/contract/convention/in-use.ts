/** Refuses calls that are impossible while a name is in use, in the same words for every driver. */

import { TroupeError } from '../../base/error.ts'
import { LOCK_SHARES } from '../../base/limit.ts'

/** Throws `CONFLICT` when any count is above 0. The keys of `users` are plural nouns, such as `workers`. */
export function checkUnused(what: string, users: Readonly<Record<string, number>>): void {
  const present = Object.entries(users).flatMap(([kinds, count]) =>
    count > 0 ? [`${count} ${count === 1 ? kinds.slice(0, -1) : kinds}`] : [],
  )
  if (present.length === 0) return
  throw new TroupeError('CONFLICT', `${what} is in use: stop or remove its ${present.join(' and ')} first`, {
    details: users,
  })
}

export function groupInUse(topic: string, group: string, members: number): TroupeError {
  return new TroupeError(
    'CONFLICT',
    `group '${group}' of topic '${topic}' has ${members} ${members === 1 ? 'member' : 'members'}: end their subscriptions first, or delete it with \`force\``,
    { details: { members } },
  )
}

/** The refusal of a commit, because another member has the partition now. */
export function batchLost({ topic, partition }: { readonly topic: string; readonly partition: number }): TroupeError {
  return new TroupeError(
    'FENCED',
    `this subscription has lost partition ${partition} of '${topic}': stop handling this batch`,
  )
}

/** The end of a subscription whose consumer group was deleted. */
export function groupDeleted(topic: string, group: string): TroupeError {
  return new TroupeError(
    'CLOSED',
    `group '${group}' of topic '${topic}' was deleted: subscribe again to begin a new group of this name`,
  )
}

/**
 * The error for a name that is used with another number of permits. All holders of a name must use it with the same
 * number of permits: as a lock, a leader election or a semaphore.
 */
export function otherPermits(name: string, permits: number, cause?: unknown): TroupeError {
  const kind =
    permits === LOCK_SHARES ? 'a lock' : permits === 1 ? 'a leader election' : `a semaphore with ${permits} permits`
  return new TroupeError('CONFLICT', `'${name}' is in use as ${kind}: use it in the same way, or choose another name`, {
    cause,
    details: { permits },
  })
}

export function otherPartitions(topic: string, present: number): TroupeError {
  return new TroupeError(
    'CONFLICT',
    `topic '${topic}' has ${present} partitions, and the number cannot change: define it with ${present}, or delete the topic`,
  )
}

/** The errors and warnings that every driver gives in the same words. */

import { badArgument, invalidArgument } from '../base/argument.ts'
import { isTroupeError, TroupeError } from '../base/error.ts'
import { CHILD_RESULT_LIMIT_BYTES, LOCK_SHARES, PAYLOAD_LIMIT_BYTES } from '../base/limit.ts'
import type { InspectedMessage, OutgoingMessage } from './contract.ts'
import type { Fence, Revision } from './facet/call.ts'

export function closed(): TroupeError {
  return new TroupeError('CLOSED', 'this Troupe has been closed: open another one')
}

/**
 * The error of a write whose condition does not hold.
 *
 * @param present the revision of the key; 0 if it is absent
 */
export function wrongRevision(ifRevision: Revision, present: Revision): TroupeError {
  const state = present === 0n ? 'is absent' : `has revision ${present}`
  return new TroupeError(
    'CONFLICT',
    `\`ifRevision\` is ${ifRevision}, but the key ${state}: read it again and repeat the write`,
    { details: { revision: present } },
  )
}

/** The error of a commit whose `RangeExpectation` does not hold. */
export function changedRange(map: string): TroupeError {
  const message = `a range of '${map}' has changed since the transaction scanned it: run the transaction again`
  return new TroupeError('CONFLICT', message, { details: { revision: 0n } })
}

export function fenced({ name, token }: Fence): TroupeError {
  return new TroupeError(
    'FENCED',
    `token ${token} of '${name}' is outdated, because the lock was released or has another holder: stop the work that relies on it`,
    { details: { name, token } },
  )
}

/**
 * The error of a driver whose client is not installed, or does not load.
 *
 * @param client the package with the version to install, such as `pg@8`
 */
export function missingClient(engine: string, client: string, cause: unknown): TroupeError {
  const { code = '', message = '' } = cause as { readonly code?: string; readonly message?: string }
  if (code.endsWith('MODULE_NOT_FOUND'))
    return new TroupeError('UNSUPPORTED', `the driver for ${engine} needs a package: run \`npm install ${client}\``, {
      cause,
    })
  return new TroupeError(
    'UNSUPPORTED',
    `the driver for ${engine} cannot load the package ${client} (${message}): if a bundler has made this program, mark the package as external`,
    { cause },
  )
}

/** The refusal of a settlement, because the consumer no longer has the message. */
export function staleDelivery(id: string): TroupeError {
  return new TroupeError(
    'FENCED',
    `this worker no longer has message ${id}: it is settled already, or its lease is over. Stop handling it`,
  )
}

/** The error for a cursor that does not belong to a watch of this cluster. */
export function invalidCursor(given: string): TroupeError {
  return badArgument('from', 'the cursor of a change from this cluster', given)
}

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

export function noKeys(driver: string): TroupeError {
  return new TroupeError(
    'UNSUPPORTED',
    `the driver '${driver}' cannot count, pause or purge the messages of one key: use \`peek({ key })\` and \`remove\`, or Troupe's own engine or PostgreSQL`,
  )
}

export function queueFull(queue: string): TroupeError {
  return new TroupeError(
    'FULL',
    `the queue '${queue}' has reached its limit, or that of the message's key: send more slowly, or add workers`,
  )
}

export function deadLetter(queue: string, { id, death, lastError }: InspectedMessage): TroupeError {
  return new TroupeError(
    'DEAD_LETTER',
    `message ${id} of '${queue}' has become a dead letter, for the reason '${death}': see \`details.failure\`, then redrive it or send a new one`,
    {
      details: {
        message: id,
        death,
        failure: lastError === undefined ? undefined : new TextDecoder().decode(lastError),
      },
    },
  )
}

export function removedMessage(queue: string, id: string): TroupeError {
  return new TroupeError(
    'NOT_FOUND',
    `message ${id} of '${queue}' was removed before it was done, so it has no result: send a new one if you still need the work`,
    { details: { message: id } },
  )
}

export function movedBeyondTtl(queue: string, id: string): TroupeError {
  return new TroupeError(
    'INVALID_ARGUMENT',
    `the \`ttl\` of message ${id} of '${queue}' ends before \`at\`, so it would never be delivered: choose an earlier time, or send a new message`,
  )
}

/**
 * Refuses payloads that are too large for the options of their message.
 *
 * @param whole the length up to which a payload fits into a command
 */
export function checkLargePayload(
  { payload, deduplication }: Pick<OutgoingMessage, 'payload' | 'deduplication'>,
  whole: number,
): void {
  const { length } = payload
  if (length <= whole) return
  if (length > PAYLOAD_LIMIT_BYTES) {
    throw new TroupeError(
      'TOO_LARGE',
      `a payload may have at most ${PAYLOAD_LIMIT_BYTES} bytes, got ${length}: store the data elsewhere, and send its address`,
      { details: { bytes: length, limit: PAYLOAD_LIMIT_BYTES } },
    )
  }
  if (deduplication?.maxDelay !== undefined)
    throw invalidArgument(
      `a message of more than ${whole} bytes cannot have a \`maxDelay\`, got ${length}: store the data elsewhere, and send its address`,
    )
  if (deduplication?.mode !== 'requeue') return
  throw invalidArgument(
    `the payload must have at most ${whole} bytes with \`deduplicate.mode\` 'requeue', got ${length}: choose another mode`,
  )
}

/** Refuses a child's result that is too large for its flow. */
export function checkChildResult({ length }: Uint8Array): void {
  if (length <= CHILD_RESULT_LIMIT_BYTES) return
  const message = `the result of a child must have at most ${CHILD_RESULT_LIMIT_BYTES} bytes, got ${length}`
  throw new TroupeError('TOO_LARGE', message)
}

/**
 * Returns the text of the warning `RULES_REPLACED`: a definition has replaced the rules of another one.
 *
 * @param what such as `queue 'orders'`
 * @param changed the names of the rules that were different
 */
export function replacedRules(what: string, rules: object, changed: readonly string[]): string {
  const said = new Map<string, unknown>(Object.entries(rules))
  const now = changed.map((rule) => `${rule} ${JSON.stringify(said.get(rule)) ?? 'none'}`)
  return (
    `two definitions of ${what} differ, and this process has replaced the other one: ` +
    `its rules are now ${now.join(', ')}. Share one definition.`
  )
}

/** The refusal of a call in a transaction of the application, which a rollback could not undo. */
export function outsideOnly(what: string): TroupeError {
  return new TroupeError(
    'UNSUPPORTED',
    `${what} cannot take part in a transaction of the application: begin this call outside of \`within\``,
  )
}

export function cannotFind(driver: string): TroupeError {
  const message = `the driver '${driver}' finds no messages by \`deduplicate\`: pass the id from \`send\``
  return new TroupeError('UNSUPPORTED', message)
}

/** The error of a call that a cluster with older nodes cannot do. */
export function tooOld(what: string, version: string): TroupeError {
  const rule = `a cluster ${what} only once all nodes run version ${version} or later`
  return new TroupeError('UNSUPPORTED', `${rule}: upgrade them, and start those that are down`)
}

/** Resolves with `otherwise` if the driver lacks what `ask` needs, such as a kind of map or a look into its queues. */
export async function ifSupported<Result>(otherwise: Result, ask: () => Promise<Result>): Promise<Result> {
  try {
    return await ask()
  } catch (error) {
    if (isTroupeError(error, 'UNSUPPORTED')) return otherwise
    throw error
  }
}

/**
 * Checks deduplication in the history of a queue. A *name* is a deduplication id; it belongs to one message at a time,
 * its owner. A send under a name that is taken must become a duplicate, and any other send must not.
 */

import type { Millis } from '../../../src/base/time.ts'
import type { DeduplicationMode } from '../../../src/contract/contract.ts'
import {
  byName,
  idOf,
  type Life,
  type LifePromises,
  type LifeRedrive,
  type LifeSend,
  mayBeAcknowledged,
  numberOf,
  redrivesOf,
  TOLERANCE,
} from './lifetime-events.ts'

export interface NamePromises extends LifePromises {
  readonly kind: DeduplicationMode
  readonly redrives: readonly LifeRedrive[]
}

/** All messages that were sent with the same deduplication id. */
interface Owners {
  readonly name: string
  readonly all: readonly Life[]
  /** The messages that a client saw, in the order of their ids. */
  readonly seen: readonly Life[]
  /** Sends of unknown outcome whose message was never seen. */
  readonly unseen: readonly Life[]
}

/** Checks all deduplication ids of a history. Returns a sentence for each broken promise. */
export function checkNames(lives: readonly Life[], promises: NamePromises): readonly string[] {
  const names = [...byName(lives)].map(([name, all]) => ownersOf(name, all))
  return names.flatMap((owners) => [
    ...checkEnds(owners, promises),
    ...(promises.clocksLie ? [] : checkDelays(owners, promises)),
    ...(owners.name === '' ? [] : checkOwner(owners, promises)),
  ])
}

function checkOwner(owners: Owners, promises: NamePromises): string[] {
  const { kind } = promises
  return [
    ...(kind === 'drop' ? checkDropped(owners) : kind === 'requeue' ? checkFollowers(owners) : checkReplaced(owners)),
    ...checkFresh(owners, promises),
    ...(promises.clocksLie ? [] : checkDuplicates(owners, promises)),
  ]
}

function ownersOf(name: string, all: readonly Life[]): Owners {
  const seen = all.filter((life) => idOf(life) !== undefined)
  // A duplicate has the id of the message that it duplicates, replaces or follows.
  seen.sort(
    (one, other) => orderOf(one) - orderOf(other) || Number(one.send.isDuplicate) - Number(other.send.isDuplicate),
  )
  return { name, all, seen, unseen: all.filter((life) => life.send.outcome === 'unknown' && idOf(life) === undefined) }
}

function orderOf(life: Life): number {
  return numberOf(idOf(life) ?? '')
}

/**
 * Checks that accepted messages were acknowledged. A message may be missing only if a later send superseded it, and
 * each send supersedes at most one.
 */
function checkEnds({ name, all }: Owners, { kind }: NamePromises): string[] {
  const missing = all.flatMap((life) => (life.send.outcome === 'ok' && !mayBeAcknowledged(life) ? [life.send] : []))
  const superseding = all.flatMap(({ send }) => (mayHaveSuperseded(send) ? [send] : []))
  const lost =
    kind === 'drop'
      ? missing.filter(({ isDuplicate }) => !isDuplicate)
      : withoutLater(missing, name === '' ? [] : superseding)
  return lost.map(({ content, id }) => `${content} (${id}) was never acknowledged, and no later message superseded it`)
}

/**
 * Returns the missing messages that no later send can have superseded.
 *
 * Each send explains at most one missing message: the one that it superseded. If that message had superseded an earlier
 * one, its own send can then explain the earlier one. The latest messages come first, because a send that may have
 * superseded one of them may also have superseded any earlier one.
 */
function withoutLater(missing: readonly LifeSend[], superseding: readonly LifeSend[]): readonly LifeSend[] {
  /** The latest times at which the sends that are not used up can have superseded a message. */
  const free = superseding.filter((send) => !missing.includes(send)).map(happenedBy)
  const passing = superseding.filter((send) => missing.includes(send))
  const others = missing.filter((send) => !superseding.includes(send))
  const latestFirst = (one: LifeSend, other: LifeSend): number => other.invokedAt - one.invokedAt
  return [...passing.sort(latestFirst), ...others.sort(latestFirst)].filter((send) => {
    const later = Math.min(...free.filter((time) => time > send.invokedAt))
    if (!free.includes(later)) return true
    free.splice(free.indexOf(later), 1)
    if (passing.includes(send)) free.push(Math.min(later, happenedBy(send)))
    return false
  })
}

function mayHaveSuperseded({ outcome, isDuplicate }: LifeSend): boolean {
  return outcome === 'unknown' || (outcome === 'ok' && isDuplicate)
}

function happenedBy({ outcome, returnedAt }: LifeSend): Millis {
  return outcome === 'unknown' ? Number.POSITIVE_INFINITY : returnedAt
}

/** Checks that dropped duplicates are not delivered. */
function checkDropped({ all }: Owners): string[] {
  return all.flatMap(({ send, deliveries, deaths }) =>
    isDuplicate(send) && deliveries.length + deaths.length > 0
      ? [`${send.content} was delivered although its send was answered as a duplicate of ${send.id}`]
      : [],
  )
}

/** Checks that replaced messages are not acknowledged, because their worker has seen the old content. */
function checkReplaced({ seen }: Owners): string[] {
  return seen.flatMap((life) => {
    const { send, deliveries } = life
    if (mayHaveDied(life)) return []
    // Find the replacements of this message: a replacement has the id of the replaced message. Of two concurrent sends,
    // either may have been first.
    const after = seen.filter((other) => isDuplicate(other.send) && other.send.id === idOf(life))
    const replacing = after.filter((other) => other.send.invokedAt > send.returnedAt)
    const late = deliveries.find(({ asked, end, askedAt }) => {
      const isDone = asked === 'acknowledge' && end === 'ok'
      return isDone && replacing.some((other) => other.send.returnedAt < askedAt)
    })
    return late === undefined ? [] : [`${send.content} was acknowledged at ${late.askedAt}, after it was replaced`]
  })
}

/**
 * The message that had the deduplication id before; undefined if that may be a message that was never seen, because the
 * outcome of its send is unknown.
 */
function replacedBy(life: Life, { seen, unseen }: Owners): Life | undefined {
  if (unseen.some(({ send }) => send.invokedAt < life.send.returnedAt)) return undefined
  return seen[seen.indexOf(life) - 1]
}

/** Checks that a message which follows another one is not delivered before the other has ended. */
function checkFollowers({ all }: Owners): string[] {
  return all.flatMap(({ send, deliveries }) => {
    const first = Math.min(...deliveries.map(({ at }) => at))
    if (!send.isDuplicate || !Number.isFinite(first)) return []
    const followed = all.find((other) => other.send !== send && cameAs(other, send.id))
    if (followed === undefined || Number.isFinite(followed.send.ttlMs)) return []
    const hasEnded = followed.deliveries.some(
      ({ asked, askedAt, end }) => asked !== undefined && asked !== 'retry' && end !== 'fenced' && askedAt <= first,
    )
    return hasEnded ? [] : [`${send.content} was delivered at ${first}, before ${followed.send.content} had ended`]
  })
}

function cameAs({ deliveries, deaths }: Life, id: string | undefined): boolean {
  return [...deliveries, ...deaths].some((event) => event.id === id)
}

/** Checks that a send creates no new message while another message certainly owns its deduplication id. */
function checkFresh({ name, all }: Owners, promises: NamePromises): string[] {
  const fresh = all.filter(({ send }) => send.outcome === 'ok' && !send.isDuplicate)
  return fresh.flatMap(({ send }) => {
    const owner = all.find(
      (other) => other.send.returnedAt < send.invokedAt && send.returnedAt < ownsUntil(other, promises),
    )
    if (owner === undefined) return []
    return [`${send.content} was accepted as new at ${send.returnedAt} although ${owner.send.content} had ${name}`]
  })
}

/** The time until which a message certainly owns its deduplication id. */
function ownsUntil(life: Life, { kind, windowMs, clocksLie, lagMs }: NamePromises): Millis {
  const { send, deliveries } = life
  const isKnown = send.outcome === 'ok' && !(send.isDuplicate && kind !== 'debounce')
  if (!isKnown || (windowMs > 0 && clocksLie)) return Number.NEGATIVE_INFINITY
  const windowEnd = windowMs === 0 ? Number.POSITIVE_INFINITY : send.invokedAt + windowMs * TOLERANCE - lagMs
  const alive = mayHaveDied(life) ? Number.NEGATIVE_INFINITY : lastAlive(deliveries)
  return windowMs > 0 && kind === 'drop' ? Math.max(windowEnd, alive) : Math.min(windowEnd, alive)
}

/** When a consumer last settled the message successfully. Until then the message certainly existed. */
function lastAlive(deliveries: Life['deliveries']): Millis {
  return Math.max(...deliveries.map(({ end, askedAt }) => (end === 'ok' ? askedAt : Number.NEGATIVE_INFINITY)))
}

/**
 * Checks that a send does not count as a duplicate once the message that owned its deduplication id is done and that
 * message's window has certainly passed.
 */
function checkDuplicates(owners: Owners, { kind, windowMs, lagMs, mayLoseTime = false }: NamePromises): string[] {
  const { all, unseen, name } = owners
  return all.flatMap((life) => {
    const { send } = life
    if (!isDuplicate(send)) return []
    const owner = kind === 'drop' || kind === 'requeue' ? ownerOf(send, owners) : windowOf(life, owners, kind)
    if (owner === undefined)
      return unseen.length > 0 ? [] : [`${send.content} was answered as a duplicate, and no message had ${name}`]
    // A message that `requeue` sent after another one keeps the deduplication id until it ends.
    const isFirst = owner.send.outcome === 'ok' && (!owner.send.isDuplicate || kind === 'debounce')
    const mayFollow = (other: LifeSend): boolean => mayHaveSuperseded(other) && (other.id ?? send.id) === send.id
    const isFollowed = kind === 'requeue' && all.some((other) => other !== life && mayFollow(other.send))
    const until = mayLoseTime ? Number.POSITIVE_INFINITY : owner.send.returnedAt + windowMs / TOLERANCE + lagMs
    const isGone = all.some((other) => idOf(other) === send.id && isDoneBy(other, send.invokedAt))
    if (windowMs === 0 || !isFirst || isFollowed || !isGone || send.invokedAt <= until) return []
    return [
      `${send.content} was answered as a duplicate at ${send.returnedAt}, and ${owner.send.content} had ${name} until ${until}`,
    ]
  })
}

function isDoneBy({ deliveries }: Life, time: Millis): boolean {
  return deliveries.some(({ asked, end, answeredAt }) => asked === 'acknowledge' && end === 'ok' && answeredAt < time)
}

/**
 * Returns the earlier message whose window can make this one a duplicate: the one that had the deduplication id before.
 * With the mode `replace`, a replacement inherits the window of the replaced message, so the first of them counts.
 */
function windowOf(life: Life, owners: Owners, kind: DeduplicationMode): Life | undefined {
  const before = replacedBy(life, owners)
  const isInherited = kind === 'replace' && before !== undefined && isDuplicate(before.send)
  return isInherited ? windowOf(before, owners, kind) : before
}

function ownerOf({ id, content }: LifeSend, { seen }: Owners): Life | undefined {
  return (
    seen.find((life) => life.send.content !== content && idOf(life) === id && !isDuplicate(life.send)) ??
    seen.find((life) => life.send.content !== content && cameAs(life, id))
  )
}

function isDuplicate({ outcome, isDuplicate: isSaid }: LifeSend): boolean {
  return outcome === 'ok' && isSaid
}

/** Whether the message may have been a dead letter. Another message may have taken its deduplication id meanwhile. */
function mayHaveDied({ send, deliveries, deaths }: Life): boolean {
  return Number.isFinite(send.ttlMs) || deaths.length > 0 || deliveries.some(({ asked }) => asked === 'reject')
}

/**
 * Checks that no message is delivered before it is due. A replacement inherits the due time of the replaced message.
 */
function checkDelays(owners: Owners, { kind, lagMs, redrives }: NamePromises): string[] {
  const isInherited = kind === 'replace' && owners.name !== ''
  const dues = isInherited ? inheritedDues(owners, redrives) : new Map(owners.all.map((life) => [life, dueOf(life)]))
  return [...dues].flatMap(([{ send, deliveries }, due]) => {
    const first = Math.min(...deliveries.map(({ at }) => at))
    // Skip messages that may have become a dead letter before they were due, because a redrive delivers them at once.
    const isRevived = isInherited && Number.isFinite(send.ttlMs)
    if (isRevived || first >= due - lagMs) return []
    const { content, invokedAt, delayMs } = send
    const [after, late] = [first - invokedAt, due - invokedAt]
    return [
      `${content} was delivered ${after} ms after its send, and was due after ${late} (its own delay was ${delayMs})`,
    ]
  })
}

function dueOf({ send: { invokedAt, delayMs } }: Life): Millis {
  return invokedAt + delayMs * TOLERANCE
}

/**
 * Returns the earliest time at which each message can be due. A message inherits the due time of the message that it
 * replaced: the previous one, or one that no consumer has seen.
 */
function inheritedDues({ seen, unseen }: Owners, redrives: readonly LifeRedrive[]): Map<Life, Millis> {
  const dues = new Map<Life, Millis>()
  let before = Number.NEGATIVE_INFINITY
  for (const life of seen) {
    const { send } = life
    const replaceable = unseen.filter((other) => other.send.invokedAt < send.returnedAt).map(dueOf)
    const inherited = Math.min(before, ...replaceable)
    before = isDuplicate(send) ? inherited : send.outcome === 'ok' ? dueOf(life) : Math.min(dueOf(life), inherited)
    dues.set(life, before)
    // A redrive makes a dead letter due at once, and so also the message that replaces it.
    const revivals = life.deaths.flatMap((death) => redrivesOf(death, redrives))
    before = Math.min(before, ...revivals.map(({ invokedAt }) => invokedAt))
  }
  return dues
}

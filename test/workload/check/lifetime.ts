/**
 * Checks messages that do not simply end with an acknowledgement: they are replaced, expire, are dropped by a full
 * queue, or are redriven.
 */

import type { Millis } from '../../../src/base/time.ts'
import type { DeduplicationMode } from '../../../src/contract/contract.ts'
import { checkNames } from './deduplication.ts'
import {
  idOf,
  type Life,
  type LifeEvent,
  type LifePromises,
  type LifeRedrive,
  type LifetimeKind,
  mayBeAcknowledged,
  numberOf,
  redrivesOf,
  shardOf,
  TOLERANCE,
} from './lifetime-events.ts'

/** How long after its time to live a message may expire, in a run without faults. */
const PROMPT_MS: Millis = 500

/**
 * Checks the lives of all messages of a queue. Returns a sentence for each broken promise. At the end, all messages
 * must be acknowledged, and all dead letters redriven, except those that a full queue dropped.
 */
export function checkLifetimes(history: readonly LifeEvent[], promises: LifePromises): readonly string[] {
  const { kind, clocksLie, limit, shards } = promises
  const sends = history.filter((event) => event.type === 'send')
  const lives = new Map<string, Life>(sends.map((send) => [send.content, { send, deliveries: [], deaths: [] }]))
  const strange = history.filter((event) => {
    if (event.type === 'delivery') lives.get(event.content)?.deliveries.push(event)
    if (event.type === 'death') lives.get(event.content)?.deaths.push(event)
    return (event.type === 'delivery' || event.type === 'death') && !lives.has(event.content)
  })
  const all = [...lives.values()]
  const redrives = history.filter((event) => event.type === 'redrive')
  const crowded = history.filter((event) => event.type === 'stats' && event.living > limit * shards)
  return [
    ...strange.map((event) => `${JSON.stringify(event)} was never sent`),
    ...all.flatMap((life) => checkIdentity(life)),
    ...(isBounded(kind) ? checkBounded(all, promises) : checkNames(all, { ...promises, kind, redrives })),
    ...(isBounded(kind)
      ? crowded.map((event) => `${JSON.stringify(event)}: no shard has room for more than ${limit}`)
      : []),
    ...redrives.flatMap((redrive) => checkCount(redrive, redrives)),
    ...all.flatMap((life) => checkRevival(life, redrives)),
    ...(clocksLie ? [] : all.flatMap((life) => checkExpiry(life, promises, redrives))),
  ]
}

export function isBounded(kind: LifetimeKind): kind is Exclude<LifetimeKind, DeduplicationMode> {
  return kind === 'reject' || kind === 'drop-oldest' || kind === 'block'
}

/** Checks that a refused message is never delivered, that a message has one id, and that it is acknowledged once. */
function checkIdentity({ send, deliveries, deaths }: Life): string[] {
  const { content, outcome, id, isDuplicate } = send
  const broken: string[] = []
  const ids = new Set([...deliveries, ...deaths].map((event) => event.id))
  if (ids.size > 0 && (outcome === 'failed' || outcome === 'full'))
    broken.push(`${content} was delivered although it was refused`)
  if (ids.size > 1) broken.push(`${content} was delivered as ${[...ids].join(' and as ')}`)
  if (id !== undefined && !isDuplicate && ids.size > 0 && !ids.has(id)) {
    broken.push(`${content} was accepted as ${id} and delivered as ${[...ids].join(', ')}`)
  }
  const settled = deliveries.filter(({ asked, end }) => asked === 'acknowledge' && end === 'ok')
  if (settled.length > 1) broken.push(`${content} was acknowledged ${settled.length} times`)
  return broken
}

function checkBounded(lives: readonly Life[], { kind, limit }: LifePromises): string[] {
  const stored = lives.flatMap((life) => {
    const id = idOf(life)
    return id === undefined ? [] : [{ shard: shardOf(id), number: numberOf(id), key: life.send.key }]
  })
  const unknown = lives.filter(({ send }) => send.outcome === 'unknown').length
  return lives.flatMap((life) => {
    const { content, id, key, outcome } = life.send
    if (outcome === 'full')
      return kind === 'reject' ? checkRefusal(life, lives, limit) : [`${content} was refused by '${kind}'`]
    if (outcome !== 'ok' || id === undefined || mayBeAcknowledged(life)) return []
    if (kind !== 'drop-oldest') return [`${content} was accepted as ${id} and never acknowledged`]
    const beside = stored.filter(({ shard }) => shard === shardOf(id))
    const younger = beside.filter(({ number }) => number > numberOf(id))
    // A full queue drops from its largest key, which has at least an equal share. Below level 6, it drops its oldest.
    const share = Math.floor(limit / new Set(beside.map((each) => each.key)).size)
    const isLargest =
      beside.length + unknown > limit && younger.filter((each) => each.key === key).length + unknown >= share
    if (isLargest || younger.length + unknown >= limit) return []
    return [`${content} (${id}) was dropped, but only ${younger.length} were sent after it`]
  })
}

/** Checks that a queue refuses messages only if it is full. */
function checkRefusal({ send }: Life, lives: readonly Life[], limit: number): string[] {
  const living = lives.filter(({ send: { outcome, invokedAt }, deliveries }) => {
    const mayHaveCome = (outcome === 'ok' || outcome === 'unknown') && invokedAt < send.returnedAt
    const isOver = deliveries.some(({ asked, end, answeredAt }) => {
      return asked === 'acknowledge' && end === 'ok' && answeredAt < send.invokedAt
    })
    return mayHaveCome && !isOver
  })
  return living.length >= limit
    ? []
    : [`${send.content} was refused with at most ${living.length} of ${limit} messages`]
}

/** Checks that a redrive returns as many dead letters as its limit allows. */
function checkCount(redrive: LifeRedrive, redrives: readonly LifeRedrive[]): string[] {
  const { reason, ids, limit, count } = redrive
  const seen = redrive.seen - takenLate(redrive, redrives)
  const what = ids === undefined ? `dead letters (${reason ?? 'all'})` : 'named dead letters'
  if (count === undefined || (count <= limit && count >= Math.min(limit, seen))) return []
  return [`${count} ${what} were redriven, with a limit of ${limit} and at least ${seen} present`]
}

/**
 * Returns how many of the dead letters that a redrive names may be gone before it takes effect. An earlier redrive
 * with an unknown outcome may take them at any time, for example after a disk has hung.
 */
function takenLate({ ids = [], invokedAt }: LifeRedrive, redrives: readonly LifeRedrive[]): number {
  const open = redrives.filter((other) => other.invokedAt < invokedAt && other.returnedAt === Number.POSITIVE_INFINITY)
  return ids.filter((id) => open.some((other) => other.ids?.includes(id))).length
}

/** Checks that a dead letter is delivered again only after a redrive. */
function checkRevival({ send, deliveries, deaths }: Life, redrives: readonly LifeRedrive[]): string[] {
  return deaths.flatMap((death) => {
    const { reason, at } = death
    const again = deliveries.find(({ end, askedAt }) => end === 'ok' && askedAt > at)
    if (again === undefined) return []
    return redrivesOf(death, redrives).some(({ invokedAt }) => invokedAt < again.answeredAt)
      ? []
      : [`${send.content} was a dead letter (${reason}) at ${at}, and was delivered at ${again.at} without a redrive`]
  })
}

/** Checks that a message does not expire too early, and is not delivered after it has expired. */
function checkExpiry(life: Life, { lagMs, isQuiet }: LifePromises, redrives: readonly LifeRedrive[]): string[] {
  const { send, deliveries, deaths } = life
  const { content, ttlMs, invokedAt, returnedAt } = send
  const broken: string[] = []
  const early = deaths.find(({ reason, at }) => reason === 'expired' && at < invokedAt + ttlMs * TOLERANCE - lagMs)
  if (early !== undefined)
    broken.push(`${content} had expired at ${early.at}, with a time to live of ${ttlMs} ms from ${invokedAt}`)
  const last = returnedAt + ttlMs / TOLERANCE + PROMPT_MS
  const late = deliveries.find(({ at, end, askedAt }) => at > last || (end === 'ok' && askedAt > last))
  if (isQuiet && late !== undefined && !mayHaveComeBack(life, late.askedAt, redrives)) {
    broken.push(`${content} was delivered at ${late.at} and settled at ${late.askedAt}, and had to expire by ${last}`)
  }
  return broken
}

/** Whether the message may have been redriven, after which it does not expire any more. */
function mayHaveComeBack({ send, deaths }: Life, by: Millis, redrives: readonly LifeRedrive[]): boolean {
  if (deaths.length > 0) return true
  const expires = send.invokedAt + send.ttlMs * TOLERANCE
  return redrives.some(
    ({ reason, invokedAt, returnedAt }) => reason === 'expired' && returnedAt > expires && invokedAt < by,
  )
}

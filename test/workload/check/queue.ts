/** Checks a queue by what its senders and consumers saw: no lost or invented messages, order by key, leases, delays. */

import { appendTo } from '../../../src/base/collection/lists.ts'
import type { Millis } from '../../../src/base/time.ts'

/** The send of a message. Contents are unique in a history. */
export interface SendRecord {
  readonly type: 'send'
  readonly content: string
  readonly key: string
  /** `''` for none. */
  readonly deduplication: string
  readonly delayMs: Millis
  readonly invokedAt: Millis
  returnedAt: Millis
  outcome: 'ok' | 'failed' | 'unknown'
  /** The send that the same program called just before, without awaiting it. */
  readonly after: SendRecord | undefined
  /** The id of the message, as `shard.number`. If this message is a duplicate, the id is that of the first one. */
  id: string | undefined
  isDuplicate: boolean
}

/** How a delivery ended. `'open'`: its consumer died. `'unknown'`: it may have been settled. */
export type DeliveryEnd =
  'open' | 'unknown' | 'acknowledged' | 'retried' | 'rejected' | 'released' | 'abandoned' | 'fenced'

/** One delivery of a message to a consumer. */
export interface DeliveryRecord {
  readonly type: 'delivery'
  readonly id: string
  /** The content of the message, with a remark if its payload in pieces is wrong. */
  content: string
  readonly key: string
  /** The token of the lease, which grows with every delivery of a shard. */
  readonly token: number
  readonly attempt: number
  readonly at: Millis
  readonly leaseMs: Millis
  end: DeliveryEnd
  /** When the consumer settled the message; Infinity for never. */
  settledAt: Millis
  /** How the consumer tried to settle the message. */
  asked: 'acknowledge' | 'retry' | 'reject' | 'release' | undefined
}

/** A dead letter at the end. */
export interface DeathRecord {
  readonly type: 'death'
  readonly id: string
  readonly content: string
  readonly reason: string
  readonly attempts: number
}

export type QueueEvent = SendRecord | DeliveryRecord | DeathRecord

export interface QueuePromises {
  readonly order: 'key' | 'none'
  readonly maxAttempts: number
  /** Whether leader time may have jumped, so that delays and deduplication windows cannot be checked. */
  readonly clocksLie: boolean
  /**
   * How far leader time may jump ahead when the leader changes: replicas learn the time from messages, with a delay.
   */
  readonly lagMs: Millis
  /** Whether there were no faults, so that a second delivery needs a reason that its consumer knows. */
  readonly isQuiet: boolean
}

const TERM = 2 ** 32
/** On a node's clock, a duration may pass in this share of its true length: clocks are slewed by 1/256 at most. */
const TOLERANCE = 0.98
/** How long before the arrival of a delivery its lease may have started. */
const ON_ITS_WAY_MS: Millis = 500

/** All events in the life of one message. */
interface Life {
  readonly id: string
  readonly shard: number
  readonly number: number
  /** All deliveries of the message, in the order of their tokens. */
  readonly deliveries: DeliveryRecord[]
  death: DeathRecord | undefined
}

/** Checks the history of a queue. Returns a sentence for each broken promise. The queue must be empty at the end. */
export function checkQueue(history: readonly QueueEvent[], promises: QueuePromises): readonly string[] {
  const lives = livesOf(history)
  const sends = history.filter((event) => event.type === 'send')
  return [
    ...checkTotal(sends, lives),
    ...checkLeases(lives, promises),
    ...(promises.order === 'key' ? checkOrder(sends, lives) : []),
    ...(promises.clocksLie ? [] : [...checkDelays(sends, lives, promises.lagMs), ...checkDeduplication(sends)]),
  ]
}

/**
 * Checks that every accepted message is delivered under one id, and no other message is (the "total queue" of Jepsen).
 */
function checkTotal(sends: readonly SendRecord[], lives: ReadonlyMap<string, Life>): string[] {
  const broken: string[] = []
  for (const { outcome, id, content } of sends) {
    if (outcome !== 'ok' || id === undefined) continue
    const life = lives.get(id)
    if (life === undefined) broken.push(`${content} was accepted as ${id}, but never delivered`)
  }
  const sent = new Map(sends.map((send) => [send.content, send]))
  const named = new Map<string, string>()
  for (const { id, deliveries, death } of lives.values()) {
    const contents = new Set([...deliveries, ...(death === undefined ? [] : [death])].map(({ content }) => content))
    const [content] = contents
    if (contents.size > 1) broken.push(`${id} was delivered as ${[...contents].join(' and as ')}`)
    if (content === undefined) continue
    const send = sent.get(content)
    if (send === undefined) broken.push(`${id} was delivered as ${content}, which nobody sent`)
    else if (send.outcome === 'failed') broken.push(`${content} was delivered as ${id} although its send had failed`)
    else if (send.isDuplicate)
      broken.push(`${content} was delivered as ${id} although its send was answered as a duplicate`)
    else if (send.id !== undefined && send.id !== id)
      broken.push(`${content} was accepted as ${send.id} and delivered as ${id}`)
    const other = named.get(content)
    if (other !== undefined) broken.push(`${content} was delivered both as ${other} and as ${id}`)
    named.set(content, id)
    if (death === undefined && deliveries.every((delivery) => !mayHaveEnded(delivery))) {
      broken.push(`${content} (${id}) was delivered, not settled, and is gone: ${listed(deliveries)}`)
    }
  }
  return broken
}

/** Checks that a message is settled once, and not delivered after that. Each further delivery must have a reason. */
function checkLeases(lives: ReadonlyMap<string, Life>, { maxAttempts, isQuiet }: QueuePromises): string[] {
  const broken: string[] = []
  const tokens = new Map<string, string>()
  for (const { id, shard, deliveries, death } of lives.values()) {
    const done = deliveries.filter(({ end }) => end === 'acknowledged' || end === 'rejected')
    if (done.length > 1) broken.push(`${id} was settled ${done.length} times: ${listed(deliveries)}`)
    if (done[0] !== undefined && done[0] !== deliveries.at(-1)) {
      broken.push(`${id} was delivered again after it was settled: ${listed(deliveries)}`)
    }
    if (done[0]?.end === 'acknowledged' && death !== undefined) broken.push(`${id} was acknowledged and is dead`)
    let retries = 0
    for (const [at, delivery] of deliveries.entries()) {
      const name = `${shard} ${delivery.token}`
      if (tokens.has(name)) broken.push(`${id} and ${tokens.get(name)} were delivered under one token`)
      tokens.set(name, id)
      if (delivery.attempt > maxAttempts)
        broken.push(`${id} was delivered as attempt ${delivery.attempt} of ${maxAttempts}`)
      if (delivery.attempt <= retries)
        broken.push(`${id} was delivered as attempt ${delivery.attempt} after ${retries} retries`)
      if (delivery.end === 'retried') retries++
      const next = deliveries[at + 1]
      if (next !== undefined && !isExplained(delivery, next, isQuiet)) {
        broken.push(`${id} was with two consumers at once: ${listed([delivery, next])}`)
      }
    }
    if (death?.reason === 'attempts' && death.attempts < maxAttempts) {
      broken.push(`${id} is dead after ${death.attempts} of ${maxAttempts} attempts`)
    }
  }
  return broken
}

/** Whether a second delivery has a reason. A change of leader is one: its term is part of the token. */
function isExplained(one: DeliveryRecord, next: DeliveryRecord, isQuiet: boolean): boolean {
  if (Math.floor(one.token / TERM) !== Math.floor(next.token / TERM)) return true
  if (one.end === 'acknowledged') return false
  if (!isQuiet || one.end === 'retried' || one.end === 'released' || one.end === 'unknown') return true
  // A consumer that ends returns its unsettled messages without settling each.
  if (one.end === 'abandoned' && Number.isFinite(one.settledAt)) return true
  return next.at - one.at >= one.leaseMs * TOLERANCE - ON_ITS_WAY_MS
}

/**
 * Checks that a key's messages are delivered one after the other, each with all retries: delivery tokens do not
 * interleave.
 */
function checkOrder(sends: readonly SendRecord[], lives: ReadonlyMap<string, Life>): string[] {
  const broken: string[] = []
  for (const [key, line] of linesOf(lives)) {
    for (const [at, life] of line.entries()) {
      const next = line[at + 1]
      const [first] = next?.deliveries ?? []
      const last = life.deliveries.at(-1)
      if (next === undefined || first === undefined) continue
      const late = life.deliveries.find(({ token }) => token > first.token)
      if (late !== undefined) broken.push(`${next.id} of ${key} overtook ${life.id}: ${listed([first, late])}`)
      const isOver = life.death !== undefined || life.deliveries.some((each) => mayHaveEnded(each, first.at))
      if (!isOver && last !== undefined) {
        broken.push(`${next.id} of ${key} was delivered before ${life.id} was settled: ${listed([last, first])}`)
      }
    }
  }
  return [...broken, ...checkSendOrder(sends)]
}

/**
 * Checks that messages of a key have the order of their sends, unless these were concurrent calls of different
 * programs.
 */
function checkSendOrder(sends: readonly SendRecord[]): string[] {
  const accepted = sends.filter(({ outcome, isDuplicate, key }) => outcome === 'ok' && !isDuplicate && key !== '')
  const overtaken = accepted.filter(({ after, id }) => {
    return after?.outcome === 'ok' && !after.isDuplicate && numberOf(after.id) > numberOf(id)
  })
  const byReturn = [...accepted].sort((a, b) => a.returnedAt - b.returnedAt)
  const newest = new Map<string, SendRecord>()
  const broken = overtaken.map(({ content, after }) => `${content} overtook ${after?.content}, which was sent before`)
  let returned = 0
  for (const send of accepted.sort((a, b) => a.invokedAt - b.invokedAt)) {
    for (
      let next = byReturn[returned];
      next !== undefined && next.returnedAt <= send.invokedAt;
      next = byReturn[++returned]
    ) {
      if (numberOf(next.id) > numberOf(newest.get(next.key)?.id)) newest.set(next.key, next)
    }
    const earlier = newest.get(send.key)
    if (earlier !== undefined && numberOf(earlier.id) >= numberOf(send.id)) {
      broken.push(`${send.content} was sent after ${earlier.content} and has a lower id: ${send.id}, ${earlier.id}`)
    }
  }
  return broken
}

function checkDelays(sends: readonly SendRecord[], lives: ReadonlyMap<string, Life>, lagMs: Millis): string[] {
  return sends.flatMap(({ content, id, delayMs, invokedAt, isDuplicate }) => {
    const first = Math.min(...(lives.get(id ?? '')?.deliveries ?? []).map(({ at }) => at))
    if (isDuplicate || first >= invokedAt + delayMs * TOLERANCE - lagMs) return []
    return [`${content} was delivered ${first - invokedAt} ms after its send, with a delay of ${delayMs}`]
  })
}

/** Checks that all sends with the same deduplication id get the same message id. */
function checkDeduplication(sends: readonly SendRecord[]): string[] {
  const ids = new Map<string, string>()
  const broken: string[] = []
  for (const { deduplication, id, content } of sends) {
    if (deduplication === '' || id === undefined) continue
    const other = ids.get(deduplication)
    if (other !== undefined && other !== id)
      broken.push(`${content} became ${id} although ${other} has the deduplication id ${deduplication}`)
    ids.set(deduplication, id)
  }
  return broken
}

/** Whether the message was, or may have been, acknowledged or rejected before `until`. */
function mayHaveEnded({ end, asked, settledAt }: DeliveryRecord, until = Number.POSITIVE_INFINITY): boolean {
  if (settledAt > until) return false
  if (end === 'acknowledged' || end === 'rejected') return true
  return (end === 'unknown' || end === 'open') && (asked === 'acknowledge' || asked === 'reject')
}

function livesOf(history: readonly QueueEvent[]): Map<string, Life> {
  const lives = new Map<string, Life>()
  for (const event of history) {
    if (event.type === 'send') continue
    const [shard = 0, number = 0] = event.id.split('.').map(Number)
    const life = lives.get(event.id) ?? { id: event.id, shard, number, deliveries: [], death: undefined }
    lives.set(event.id, life)
    if (event.type === 'delivery') life.deliveries.push(event)
    else life.death = event
  }
  for (const { deliveries } of lives.values()) deliveries.sort((a, b) => a.token - b.token)
  return lives
}

/** Returns the delivered messages of each key, oldest first. */
function linesOf(lives: ReadonlyMap<string, Life>): Map<string, Life[]> {
  const lines = new Map<string, Life[]>()
  for (const life of lives.values()) {
    const key = life.deliveries[0]?.key ?? ''
    if (key === '') continue
    appendTo(lines, key, life)
  }
  for (const line of lines.values()) line.sort((a, b) => a.number - b.number)
  return lines
}

function numberOf(id: string | undefined): number {
  return id === undefined ? -1 : Number(id.slice(id.indexOf('.') + 1))
}

function listed(deliveries: readonly DeliveryRecord[]): string {
  const text = ({ content, token, at, end, settledAt }: DeliveryRecord): string =>
    `${content} at ${at.toFixed(1)} under ${Math.floor(token / TERM)}/${token % TERM} ${end} at ${settledAt.toFixed(1)}`
  return deliveries.map(text).join(', ')
}

/** The events of single messages, from their send to their end, for `lifetime.ts` and `deduplication.ts` to check. */

import type { Millis } from '../../../src/base/time.ts'
import type { DeathReason, DeduplicationMode, Overflow } from '../../../src/contract/contract.ts'

/** The subject of a history of messages: a mode of deduplication, or a reaction to a full queue. */
export type LifetimeKind = DeduplicationMode | Overflow

/** The send of a message. Contents are unique in a history. */
export interface LifeSend {
  readonly type: 'send'
  readonly content: string
  readonly key: string
  /** The message's deduplication id; `''` for none. */
  readonly name: string
  readonly delayMs: Millis
  /** How long the message may wait before it expires; Infinity for a message that does not expire. */
  readonly ttlMs: Millis
  readonly invokedAt: Millis
  returnedAt: Millis
  /** The result of the send. `'full'`: refused because the queue was full. */
  outcome: 'ok' | 'failed' | 'unknown' | 'full'
  /** The id of the message, as `shard.number`. */
  id: string | undefined
  isDuplicate: boolean
}

/** The delivery of a message, with the way in which its consumer settled it. */
export interface LifeDelivery {
  readonly type: 'delivery'
  readonly id: string
  readonly content: string
  readonly at: Millis
  asked: 'acknowledge' | 'retry' | 'reject' | undefined
  /** When the consumer settled the message, and when it got the answer; Infinity for never. */
  askedAt: Millis
  answeredAt: Millis
  end: 'open' | 'ok' | 'unknown' | 'fenced'
}

/** A dead letter as a program saw it. A dead letter that was seen several times has several of these. */
export interface LifeDeath {
  readonly type: 'death'
  readonly id: string
  readonly content: string
  readonly reason: string
  readonly at: Millis
}

/** The number of messages in all shards, without dead letters. */
export interface LifeStats {
  readonly type: 'stats'
  readonly living: number
}

/** A redrive of dead letters, by their ids or by their reason. */
export interface LifeRedrive {
  readonly type: 'redrive'
  readonly ids: readonly string[] | undefined
  readonly reason: DeathReason | undefined
  readonly limit: number
  /** How many dead letters matched just before the redrive. */
  readonly seen: number
  readonly invokedAt: Millis
  /** Infinity for never. */
  returnedAt: Millis
  /** How many dead letters were sent back; undefined if unknown. */
  count: number | undefined
}

export type LifeEvent = LifeSend | LifeDelivery | LifeDeath | LifeStats | LifeRedrive

export interface LifePromises {
  readonly kind: LifetimeKind
  /** How long a deduplication id belongs to a message; 0 for as long as the message exists. */
  readonly windowMs: Millis
  /** The most messages in each shard. */
  readonly limit: number
  readonly shards: number
  /** Whether leader time may have jumped, so that delays and times to live cannot be checked. */
  readonly clocksLie: boolean
  /** Whether a full stop may not count, so that a deduplication window may last longer. */
  readonly mayLoseTime?: boolean
  /** How far the time of one leader may be behind that of the next. */
  readonly lagMs: Millis
  /** Whether there were no faults, so that nothing may be late. */
  readonly isQuiet: boolean
}

/** On a node's clock, a duration may pass in this share of its true length: clocks are slewed by 1/256 at most. */
export const TOLERANCE = 0.98

/** All events in the life of one message. */
export interface Life {
  readonly send: LifeSend
  readonly deliveries: LifeDelivery[]
  readonly deaths: LifeDeath[]
}

export function byName(lives: readonly Life[]): ReadonlyMap<string, readonly Life[]> {
  return Map.groupBy(lives, ({ send }) => send.name)
}

/** Returns the id with which the message was accepted or delivered. */
export function idOf({ send, deliveries, deaths }: Life): string | undefined {
  return send.id ?? deliveries[0]?.id ?? deaths[0]?.id
}

export function mayBeAcknowledged({ deliveries }: Life): boolean {
  return deliveries.some(({ asked, end }) => asked === 'acknowledge' && end !== 'fenced')
}

export function shardOf(id: string): string {
  return id.slice(0, id.indexOf('.'))
}

export function numberOf(id: string): number {
  return Number(id.slice(id.indexOf('.') + 1))
}

/** Returns the redrives that may have brought back this dead letter. */
export function redrivesOf({ id, reason, at }: LifeDeath, redrives: readonly LifeRedrive[]): readonly LifeRedrive[] {
  return redrives.filter((redrive) => {
    const isMeant = redrive.ids?.includes(id) ?? (redrive.reason === undefined || redrive.reason === reason)
    return isMeant && redrive.returnedAt >= at
  })
}

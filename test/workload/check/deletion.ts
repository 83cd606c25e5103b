/**
 * Checks the deletion of queues and topics: messages and records from before a deletion are gone, and no others. It
 * also checks by which rules messages are delivered after a deletion.
 */

import type { Millis } from '../../../src/base/time.ts'

/** A message that was sent, or a record that was published. Contents are unique in a history. */
export interface MadeRecord {
  readonly type: 'made'
  readonly content: string
  /** The lease time of the sender's rules, which is unique and so identifies them; 0 for a topic. */
  readonly leaseMs: Millis
  readonly invokedAt: Millis
  returnedAt: Millis
  outcome: 'ok' | 'failed' | 'unknown'
}

export interface DeletionRecord {
  readonly type: 'deletion'
  readonly invokedAt: Millis
  /** When the deletion had ended; Infinity while it may still happen. */
  returnedAt: Millis
  /** The result of the deletion. `'refused'`: the queue or topic was in use. */
  outcome: 'ok' | 'refused' | 'unknown'
  /** The number of messages that the deletion reported. */
  count: number
}

/** A message or record that a reader got. */
export interface SightRecord {
  readonly type: 'sight'
  readonly content: string
  /** When the reader started. */
  readonly since: Millis
  readonly at: Millis
  /**
   * The lease time of the rules that applied to the delivery, which is unique and so identifies them; 0 for a record.
   */
  readonly leaseMs: Millis
  /** The lease that the reader's own rules set; 0 for a record of a topic. */
  readonly ownLeaseMs: Millis
  /** The end of the message or record. `'kept'`: the message was acknowledged, or the record exists at the end. */
  end: 'open' | 'unknown' | 'kept' | 'refused'
  /** When the reader acknowledged the message; Infinity for never. */
  askedAt: Millis
}

/** The start of a consumer. Before it gets messages, it sends the rules of the queue as it defines them. */
export interface ReaderRecord {
  readonly type: 'reader'
  readonly leaseMs: Millis
  /** When the cluster certainly had the consumer's rules; Infinity while that is not known. */
  arrivedAt: Millis
}

export type DeletionEvent = MadeRecord | DeletionRecord | SightRecord | ReaderRecord

/**
 * Checks the history of a queue or topic that was deleted. Returns a sentence for each broken promise. At the end, the
 * queue must be empty, and all records read.
 */
export function checkDeletions(history: readonly DeletionEvent[], defaultLeaseMs: Millis): readonly string[] {
  const made = new Map(history.flatMap((event) => (event.type === 'made' ? [[event.content, event]] : [])))
  const known = history.filter((event) => event.type === 'deletion').filter(({ outcome }) => outcome !== 'refused')
  const sights = history.filter((event) => event.type === 'sight')
  return [
    ...checkLost(made, known, sights),
    ...sights.flatMap((sight) => checkSight(sight, made.get(sight.content), known)),
    ...checkCounts([...made.values()], known, sights),
    ...checkRules(
      lastSends(history),
      sights.filter(
        ({ leaseMs, since }) => leaseMs !== defaultLeaseMs || known.every(({ returnedAt }) => returnedAt < since),
      ),
    ),
  ]
}

/** Checks that accepted messages and records are kept, unless a deletion may have followed. */
function checkLost(
  made: ReadonlyMap<string, MadeRecord>,
  deletions: readonly DeletionRecord[],
  sights: readonly SightRecord[],
): string[] {
  const ended = new Set(sights.filter(({ end }) => end === 'kept' || end === 'unknown').map(({ content }) => content))
  return [...made.values()].flatMap(({ content, outcome, invokedAt }) => {
    if (outcome !== 'ok' || ended.has(content) || deletions.some(({ returnedAt }) => returnedAt >= invokedAt)) return []
    return [`${content} was accepted at ${invokedAt.toFixed(1)} and is gone, without a later deletion`]
  })
}

/** Checks that readers get nothing from before a deletion after it has ended. */
function checkSight(
  { content, since, at, end, askedAt }: SightRecord,
  made: MadeRecord | undefined,
  deletions: readonly DeletionRecord[],
): string[] {
  if (made === undefined) return [`nobody sent ${content}`]
  if (made.outcome === 'failed') return [`${content} was delivered although its send had failed`]
  // A send without an answer may still happen after the deletion.
  const madeAt = made.outcome === 'ok' ? made.returnedAt : Number.POSITIVE_INFINITY
  const over = deletions.find((each) => each.outcome === 'ok' && madeAt < each.invokedAt && each.returnedAt < since)
  if (over !== undefined)
    return [`${content} was delivered at ${at.toFixed(1)}, deleted at ${over.returnedAt.toFixed(1)}`]
  const under = deletions.find((each) => each.outcome === 'ok' && at < each.invokedAt && each.returnedAt < askedAt)
  if (under === undefined || end !== 'kept' || !Number.isFinite(askedAt)) return []
  return [`${content} was acknowledged at ${askedAt.toFixed(1)}, deleted at ${under.returnedAt.toFixed(1)}`]
}

/** Checks that deletions report as many messages as were not acknowledged. Deletions of topics report no number. */
function checkCounts(
  made: readonly MadeRecord[],
  deletions: readonly DeletionRecord[],
  sights: readonly SightRecord[],
): string[] {
  if (made.every(({ leaseMs }) => leaseMs === 0) || deletions.some(({ outcome }) => outcome !== 'ok')) return []
  const contents = (end: SightRecord['end']): Set<string> =>
    new Set(sights.filter((sight) => sight.end === end).map(({ content }) => content))
  const acknowledged = contents('kept')
  const uncertain = [...contents('unknown')].filter((content) => !acknowledged.has(content))
  const gone = deletions.reduce((sum, { count }) => sum + count, 0)
  const accepted = made.filter(({ outcome }) => outcome === 'ok').length
  const perhaps = made.filter(({ outcome }) => outcome === 'unknown').length
  const least = accepted - acknowledged.size - uncertain.length
  const most = accepted + perhaps - acknowledged.size
  if (gone >= least - perhaps && gone <= most) return []
  return [`deletions report ${gone} deleted messages instead of ${least} to ${most}`]
}

/** Checks that messages are delivered by the rules of their reader, or by newer rules of another client. */
function checkRules(lastSent: ReadonlyMap<Millis, Millis>, sights: readonly SightRecord[]): string[] {
  return sights.flatMap(({ content, leaseMs, ownLeaseMs, since }) => {
    if (leaseMs === ownLeaseMs || (lastSent.get(leaseMs) ?? 0) >= since) return []
    return [
      `${content} was delivered for ${leaseMs} ms to a reader that asked for ${ownLeaseMs} ms, and no newer rules explain it`,
    ]
  })
}

/** Returns for each set of rules the last time at which a client may have sent them. */
function lastSends(history: readonly DeletionEvent[]): Map<Millis, Millis> {
  const lastSent = new Map<Millis, Millis>()
  const note = (leaseMs: Millis, at: Millis): void =>
    void lastSent.set(leaseMs, Math.max(lastSent.get(leaseMs) ?? 0, at))
  for (const event of history) {
    if (event.type === 'reader') note(event.leaseMs, event.arrivedAt)
    if (event.type === 'made') note(event.leaseMs, event.outcome === 'ok' ? event.returnedAt : Number.POSITIVE_INFINITY)
  }
  return lastSent
}

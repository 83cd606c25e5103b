/** Encodes the score of a node, which it appends to its answers to questions for its time (decision 120). */

import type { ByteReader, ByteWriter } from '../../../base/binary/bytes.ts'
import type { NodeId } from '../../../base/identity.ts'
import type { Millis } from '../../../base/time.ts'

/** How well a node suits as a leader. A lower number is better. */
export const STANDING = { good: 0, outsideZone: 1, wasSlow: 2, slow: 3 } as const

export interface Score {
  /** How long a sync of the node's disk takes. Infinite while the disk is idle, because nobody knows. */
  readonly syncMs: Millis
  /** How long the node and its nearest voters take to store an entry. Infinite if it reaches too few, or is not ready. */
  readonly commitMs: Millis
  /** How long a write of the farthest healthy node would take if this node led. Infinite if `commitMs` is. */
  readonly ms: Millis
  readonly standing: number
  /**
   * The other end of the link that makes a slow node slow, if its disk and its other links are fast. Any node names a link
   * whose round trip exceeds the election timeout.
   */
  readonly farPeer: NodeId | undefined
}

/** The score of a node that has not measured itself yet. */
export const NO_SCORE: Score = {
  syncMs: Infinity,
  commitMs: Infinity,
  ms: Infinity,
  standing: STANDING.good,
  farPeer: undefined,
}

/** A score as a peer has told it. */
export interface ToldScore extends Score {
  /** The round trip between the two nodes, as the peer measures it. Infinite if the link is broken. */
  readonly linkMs: Millis
}

/** A smaller change of a time is no news. */
const STEP_MS: Millis = 4
/** A score without news is part of one answer in so many. A peer ignores it until it trusts this node. */
const ANSWERS_PER_REPEAT = 16

/** Tells one peer the score of this node. It leaves out what the peer knows, so that an idle cluster stays quiet. */
export class ScoreTeller {
  #told = ''
  #answers = 0

  write(writer: ByteWriter, score: Score, linkMs: Millis): void {
    const times = [linkMs, score.syncMs, score.commitMs, score.ms]
    const news = [...times.map((ms) => Math.floor(ms / STEP_MS)), score.standing, score.farPeer].join()
    if (news === this.#told && ++this.#answers % ANSWERS_PER_REPEAT !== 0) return
    this.#told = news
    for (const ms of times) writer.f64(ms)
    writer.u8(score.standing)
    writer.text(score.farPeer ?? '')
  }
}

export function readScore(reader: ByteReader): ToldScore {
  return {
    linkMs: reader.f64(),
    syncMs: reader.f64(),
    commitMs: reader.f64(),
    ms: reader.f64(),
    standing: reader.u8(),
    farPeer: (reader.text() as NodeId) || undefined,
  }
}

/** Whether a node is slow for all others, and not because of one link. */
export function isSlowItself({ standing, farPeer }: Score): boolean {
  return standing === STANDING.slow && farPeer === undefined
}

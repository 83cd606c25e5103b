/** Counts the calls of a range shard on its leader, and keeps a sample of their keys. */

import { ByteReader } from '../../base/bytes.ts'
import { isTroupeError } from '../../base/error.ts'
import { hashNumber } from '../../base/hash.ts'
import { comparePoints, type KeyPoint, pointOf } from '../../base/key-interval.ts'
import { KEY_LIMIT_BYTES } from '../../base/limit.ts'
import { COMMAND, COMMAND_HEAD_BYTES, QUERY, readCondition } from '../../command/command.ts'

const SAMPLED_KEYS = 128

/** The calls of a period. */
export interface Calls {
  readonly count: number
  /** The keys of some calls, in order. Each call had the same chance. */
  readonly points: readonly KeyPoint[]
}

/** Samples with a reservoir (Vitter 1985), so a busy shard reads the keys of very few calls. */
export class Traffic {
  #count = 0
  #points: KeyPoint[] = []
  #periods = 0

  command(bytes: Uint8Array): void {
    const kind = bytes[0]
    if (kind === COMMAND.set || kind === COMMAND.delete || kind === COMMAND.splice) this.#note(bytes, true)
  }

  query(bytes: Uint8Array): void {
    if (bytes[0] === QUERY.get || bytes[0] === QUERY.scan) this.#note(bytes, false)
  }

  /** Ends the period. */
  take(): Calls {
    const calls = { count: this.#count, points: this.#points.sort(comparePoints) }
    this.#count = 0
    this.#points = []
    this.#periods++
    return calls
  }

  #note(bytes: Uint8Array, isCommand: boolean): void {
    const count = ++this.#count
    const place = count <= SAMPLED_KEYS ? count - 1 : hashNumber(count, this.#periods) % count
    if (place >= SAMPLED_KEYS) return
    const reader = new ByteReader(bytes, isCommand ? COMMAND_HEAD_BYTES : 1)
    try {
      if (isCommand) readCondition(reader)
      this.#points[Math.min(place, this.#points.length)] = pointOf(
        reader.text(KEY_LIMIT_BYTES),
        reader.text(KEY_LIMIT_BYTES),
      )
    } catch (error) {
      // The state machine tells the program that its call is malformed.
      if (!isTroupeError(error, 'DATA_DAMAGED')) throw error
    }
  }
}

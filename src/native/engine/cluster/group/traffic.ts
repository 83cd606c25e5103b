/** Counts the calls of a range shard on its leader, and keeps a sample of their keys. */

import { ByteReader } from '../../../../base/binary/bytes.ts'
import { hashNumber } from '../../../../base/binary/hash.ts'
import { isTroupeError } from '../../../../base/error.ts'
import { comparePoints, type KeyPoint, pointOf } from '../../../../base/key/key-interval.ts'
import { KEY_LIMIT_BYTES } from '../../../../base/limit.ts'
import { COMMAND, QUERY, readCondition } from '../../../format/command/command.ts'
import { isKeyed } from '../../../format/command/key.ts'
import { forEachBody } from '../../../format/command/transaction.ts'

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

  /** Counts each change as a call, because a driver sends the `set`s of a busy key as one transaction. */
  command(bytes: Uint8Array): void {
    forEachBody(bytes, (kind, at) => {
      if (kind !== undefined && kind !== COMMAND.expect && isKeyed(kind)) this.#note(bytes, at, true)
    })
  }

  query(bytes: Uint8Array): void {
    if (bytes[0] === QUERY.get || bytes[0] === QUERY.scan) this.#note(bytes, 1, false)
  }

  /** Ends the period. */
  take(): Calls {
    const calls = { count: this.#count, points: this.#points.sort(comparePoints) }
    this.#count = 0
    this.#points = []
    this.#periods++
    return calls
  }

  #note(bytes: Uint8Array, at: number, isCommand: boolean): void {
    const count = ++this.#count
    const place = count <= SAMPLED_KEYS ? count - 1 : hashNumber(count, this.#periods) % count
    if (place >= SAMPLED_KEYS) return
    const reader = new ByteReader(bytes, at)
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

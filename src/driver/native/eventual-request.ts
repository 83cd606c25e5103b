/** The request of a write of an eventually consistent map. It is encoded straight into its frame. */

import type { ByteWriter } from '../../base/bytes.ts'
import { DEFAULT_TIMEOUT_MS, type Millis } from '../../base/time.ts'
import type { Dot } from '../../protocol/causality/dot.ts'
import { type Stamp, stampAt } from '../../protocol/causality/hybrid-clock.ts'
import type { Write } from '../../protocol/eventual/step.ts'
import { type Condition, writeEventualRequest } from '../../wire/eventual.ts'
import type { EventualOptions } from '../contract.ts'
import type { LazyRequest } from './route/operation.ts'

/** How much earlier than the call a node gives up waiting for changes, so that its answer arrives in time. */
const ANSWER_MS: Millis = 100
/** About how many bytes a step has beside its path and its value, and how many a dot has. */
const PART_BYTES = 16
const NO_DOTS: readonly Dot[] = Object.freeze([])

/** The last time that a node has told, and when it came; 0 before the first. They tell the nodes' later times. */
export interface ToldTime {
  readonly time: Stamp
  readonly at: Millis
}

export class WriteRequest implements LazyRequest {
  readonly #write: Write
  readonly #condition: Condition
  readonly #told: ToldTime
  readonly #freshMs: Millis

  /** @param freshMs how long the write may be under way */
  constructor(write: Write, options: EventualOptions, told: ToldTime, freshMs: Millis) {
    this.#write = write
    this.#condition = conditionOf(options)
    this.#told = told
    this.#freshMs = freshMs
  }

  get length(): number {
    const { steps, context } = this.#write
    let length = PART_BYTES * (steps.length + context.length)
    for (const step of steps) {
      if ('path' in step) length += step.path.length
      if ('value' in step) length += step.value?.length ?? 0
    }
    return length
  }

  /** The latest time at which a node executes the write; 0 for no limit. */
  until(startedAt: Millis): Stamp {
    const { time, at } = this.#told
    return time === 0 ? 0 : time + stampAt(startedAt - at + this.#freshMs)
  }

  encode(writer: ByteWriter, startedAt: Millis): void {
    writeEventualRequest(writer, { type: 'write', write: this.#write, until: this.until(startedAt) }, this.#condition)
  }
}

export function conditionOf({ after = NO_DOTS, timeout = DEFAULT_TIMEOUT_MS }: EventualOptions): Condition {
  return { after, waitMs: Math.max(0, timeout - ANSWER_MS) }
}

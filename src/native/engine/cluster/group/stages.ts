/** Measures how long each stage of a log entry takes, for the traced requests in it. */

import type { Millis } from '../../../../base/time.ts'
import { REPLY } from '../../../format/wire/request.ts'
import { type TracedKey, writeStageTimes } from '../../../format/wire/trace.ts'
import type { LogIndex } from '../../protocol/core.ts'
import { NO_BYTES } from '../stream/refusal.ts'
import type { ReplyTarget } from '../stream/source.ts'

/** Answers a request of the kind `trace` without durations, because they are not known. */
export function answerUntraced(target: ReplyTarget, id: number): void {
  target.reply(id, REPLY.answered, NO_BYTES)
}

export class Stages {
  /** The traced writes of keys, by their positions in the entry. */
  readonly keys: Map<number, TracedKey> = new Map()
  readonly #begun: Millis
  readonly #requests: { readonly target: ReplyTarget; readonly id: number }[] = []
  #index: LogIndex = Number.POSITIVE_INFINITY
  #placed: Millis = 0
  #synced: Millis = Number.POSITIVE_INFINITY
  #committed: Millis = 0

  constructor(now: Millis) {
    this.#begun = now
  }

  add(target: ReplyTarget, id: number): void {
    this.#requests.push({ target, id })
  }

  /** Notes that the entry has a place in the log, and is on its way to the disk and to the followers. */
  placed(index: LogIndex, now: Millis): void {
    this.#index = index
    this.#placed = now
  }

  /** Notes that this node's disk has confirmed the log up to `index`. */
  synced(index: LogIndex, now: Millis): void {
    if (index >= this.#index) this.#synced = Math.min(this.#synced, now)
  }

  /** Notes that a majority has the entry, and that its execution begins. */
  committed(now: Millis): void {
    this.#committed = now
  }

  /** Notes that the entry is executed, and tells the requesters how long each stage took. */
  executed(now: Millis): void {
    // This node's disk may confirm an entry only after the followers have made it committed. Then no time counts for
    // the replication.
    const synced = Math.min(this.#synced, this.#committed)
    const times = writeStageTimes({
      gatherMs: this.#placed - this.#begun,
      syncMs: synced - this.#placed,
      replicateMs: this.#committed - synced,
      executeMs: now - this.#committed,
    })
    for (const { target, id } of this.#requests) target.reply(id, REPLY.answered, times)
  }

  /** Answers the requesters without saying how long the stages took, because the entry was refused or this node no longer leads. */
  abandon(): void {
    for (const { target, id } of this.#requests) answerUntraced(target, id)
  }
}

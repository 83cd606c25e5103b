/** The requests that this node sends for itself, such as those of its groups, and the receivers of the replies. */

import { ByteReader } from '../../../../../base/binary/bytes.ts'
import { isTroupeError } from '../../../../../base/error.ts'
import { REPLY, readReply } from '../../../../format/wire/request.ts'
import { type ReplyTarget, Source } from '../../stream/source.ts'

/** A component of this node that waits for a reply. */
interface Waiter {
  readonly target: ReplyTarget
  readonly id: number
}

const NO_BYTES = new Uint8Array(0)

export class OwnRequests {
  readonly source: Source
  readonly #waiters = new Map<number, Waiter>()
  #lastId = 0

  /** @param dirty collects the sources that have replies to send at the end of the turn of the event loop */
  constructor(dirty: Source[]) {
    this.source = new Source(false, (view) => this.#receive(view.slice()), dirty)
  }

  /** Remembers the receiver of a reply. Returns the id for this node's request. */
  await(target: ReplyTarget, id: number): number {
    this.#lastId = (this.#lastId + 1) >>> 0
    this.#waiters.set(this.#lastId, { target, id })
    return this.#lastId
  }

  #receive(frame: Uint8Array): boolean {
    const reader = new ByteReader(frame, 1)
    while (reader.remaining > 0) {
      const { id, status, bytes } = readReply(reader)
      const waiter = this.#waiters.get(id)
      this.#waiters.delete(id)
      this.#settle(waiter, status, bytes)
    }
    return true
  }

  /** Passes a reply to its receiver. A malformed one, which a faulty node may send, counts as a lost one. */
  #settle(waiter: Waiter | undefined, status: number, bytes: Uint8Array): void {
    try {
      waiter?.target.reply(waiter.id, status, bytes)
    } catch (error) {
      if (!isTroupeError(error, 'DATA_DAMAGED')) throw error
      waiter?.target.reply(waiter.id, REPLY.leaderLost, NO_BYTES)
    }
  }
}

/** Knows the consumers of this program, for engines that do not tell who consumes a queue. */

import type { ConsumeOptions } from '../../../contract/contract.ts'
import type { ConsumerStatus } from '../../../contract/model/status.ts'
import type { MessageFeed } from './consumers.ts'

interface Member extends Pick<ConsumeOptions, 'consumer' | 'credit'> {
  readonly queue: string
  readonly feed: MessageFeed
}

export class Members {
  readonly #members = new Set<Member>()

  /** Counts a consumer until it ends. */
  add(queue: string, { consumer, credit }: ConsumeOptions, feed: MessageFeed): void {
    const member = { queue, consumer, credit, feed }
    this.#members.add(member)
    feed.signal.addEventListener('abort', () => this.#members.delete(member), { once: true })
  }

  of(name: string): readonly ConsumerStatus[] {
    return Array.from(this.#members).flatMap(({ queue, consumer, credit, feed }) =>
      queue === name ? [{ consumer, unsettled: credit - feed.room, lastPollMs: 0, oldestUnsettledMs: 0 }] : [],
    )
  }
}

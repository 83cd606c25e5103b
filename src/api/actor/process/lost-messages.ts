/** Remembers which messages of a program's actors were lost, for people and tools. It keeps no content. */

import { required } from '../../../base/assert.ts'
import type { WallMillis } from '../../../base/time.ts'

/** Messages for actors that were lost for the same reason, also called dead letters. */
export interface LostMessages {
  /** The name of the definition of the actors that should have got the messages. */
  readonly type: string
  /** The handler that the messages were for; `''` for messages of `send`. */
  readonly handler: string
  /** Why the messages were lost, such as `'its mailbox is full'`. */
  readonly reason: string
  /** How many such messages were lost. */
  readonly count: number
  /** When the last of them was lost, in milliseconds since 1970. */
  readonly lastAt: WallMillis
}

/** How many kinds of losses are kept. Beyond that, the kind whose last loss is the oldest is forgotten. */
const MOST_KINDS = 50
/** The longest handler and reason that are kept, because both can come from another program. */
const MOST_CHARACTERS = 200

export class Losses {
  /** How many messages were lost, also of the kinds that are forgotten. */
  count = 0
  /** The kinds of losses, the latest first. */
  readonly #kinds: LostMessages[] = []

  add(type: string, name: string, why: string, lastAt: WallMillis): void {
    this.count += 1
    const [handler, reason] = [name.slice(0, MOST_CHARACTERS), why.slice(0, MOST_CHARACTERS)]
    const kinds = this.#kinds
    const at = kinds.findIndex((kind) => kind.type === type && kind.handler === handler && kind.reason === reason)
    const [former] = kinds.splice(at < 0 ? MOST_KINDS - 1 : at, 1)
    kinds.unshift({ type, handler, reason, count: at < 0 ? 1 : required(former, 'a known kind').count + 1, lastAt })
  }

  get latest(): readonly LostMessages[] {
    return [...this.#kinds]
  }
}

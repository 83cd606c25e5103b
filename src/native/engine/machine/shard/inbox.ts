/** The inbox of a shard remembers which commands of other shards it has executed, as long as they may be sent again. */

import type { Lane } from '../table/leader-view.ts'

/** The commands of one sending shard that the inbox has executed. */
interface Sender {
  /** The sequence up to which the sender knows that everything has been executed. */
  settled: number
  /** The last executed sequence of each lane, by the lane's name; the most recently used lane is last. */
  readonly lanes: Map<string, number>
}

/**
 * A lane has the commands that one shard sends for one queue or topic of this shard. Sequences grow over all lanes of a
 * sender. Each command names the previous one on its lane: 0 if nothing else was pending there. Each command also says
 * up to which sequence the sender's commands are settled. Lanes whose last sequence is not above that are forgotten,
 * and a command that arrives late is still recognised.
 *
 * Invariant: a lane that is not here has executed everything that was sent on it up to `settled`, and nothing beyond.
 */
export class Inbox {
  readonly #limit: number
  readonly #senders: Map<number, Sender> = new Map()

  /** @param limit how many lanes are remembered for each sender; a new lane waits until others are settled */
  constructor(limit: number) {
    this.#limit = limit
  }

  /**
   * Returns the sequence of the last command that was executed or settled on this lane (the commands of one shard for
   * one queue or topic).
   */
  lastOf({ shard, name }: Lane): number {
    const sender = this.#senders.get(shard)
    return sender?.lanes.get(name) ?? sender?.settled ?? 0
  }

  /** Whether the command is new, and all earlier commands of its lane have been executed. */
  isNext(lane: Lane, { sequence, previous }: { readonly sequence: number; readonly previous: number }): boolean {
    const last = this.lastOf(lane)
    const lanes = this.#senders.get(lane.shard)?.lanes
    const isKnown = lanes?.has(lane.name) === true
    // The limit of lanes does not apply to the lane without a name, whose commands empty queues.
    if (!isKnown && lane.name !== '' && (lanes?.size ?? 0) >= this.#limit) return false
    return sequence > last && (previous === 0 || (isKnown ? previous === last : previous <= last))
  }

  admit({ shard, name }: Lane, sequence: number): void {
    const { lanes } = this.#senderOf(shard)
    lanes.delete(name)
    lanes.set(name, sequence)
  }

  settle(shard: number, settled: number): void {
    const sender = this.#senderOf(shard)
    sender.settled = Math.max(sender.settled, settled)
    for (const [name, last] of sender.lanes) {
      if (last > sender.settled) return
      sender.lanes.delete(name)
    }
  }

  /** Yields each sender with its settled sequence, then its lanes, for a snapshot. */
  *records(): Iterable<readonly [lane: Lane | undefined, shard: number, sequence: number]> {
    for (const [shard, { settled, lanes }] of this.#senders) {
      yield [undefined, shard, settled]
      for (const [name, last] of lanes) yield [{ shard, name }, shard, last]
    }
  }

  #senderOf(shard: number): Sender {
    let sender = this.#senders.get(shard)
    if (sender === undefined) {
      sender = { settled: 0, lanes: new Map() }
      this.#senders.set(shard, sender)
    }
    return sender
  }
}

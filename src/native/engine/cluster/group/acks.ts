/**
 * Answers commands earlier or later than at their commit: once the leader's own disk has them (`ack: 'leader'`), or once
 * the disks of all voters have them (`ack: 'all'`). The log and the machine treat them like any other command.
 */

import { NO_BYTES } from '../../../../base/binary/bytes.ts'
import { isCommitted, unconditionalHead } from '../../../format/command/command.ts'
import type { WillTake } from '../../../format/command/predecessor.ts'
import { REPLY } from '../../../format/wire/request.ts'
import type { LogIndex, LogPosition } from '../../protocol/core.ts'
import type { Raft } from '../../protocol/raft/raft.ts'
import { refusal } from '../stream/refusal.ts'
import type { ReplyTarget } from '../stream/source.ts'

/** How many replies of one shard may wait for a replica. */
const MOST_HELD = 16_384

export const TOO_MANY_HELD: Uint8Array = refusal(
  'OVERLOADED',
  `${MOST_HELD} writes of this shard with \`ack: 'all'\` wait for a replica that is down or slow: ` +
    "start or replace its node, or write with `ack: 'quorum'`",
)

/** Passes on only the first reply to a command: that of the leader's disk, or that of the log. */
class FirstReply implements ReplyTarget {
  #target: ReplyTarget | undefined
  readonly id: number
  /** Whether the entry of the command was proposed, and may still be refused. */
  isInDoubt = false

  constructor(target: ReplyTarget, id: number) {
    this.#target = target
    this.id = id
  }

  reply(id: number, status: number, bytes: Uint8Array): void {
    this.#target?.reply(id, status, bytes)
    this.#target = undefined
  }
}

/** The machine's reply to a command, which waits until all voters have the log up to `index`. */
interface Held {
  readonly index: LogIndex
  readonly target: ReplyTarget
  readonly id: number
  readonly reply: Uint8Array
}

export class Acks {
  readonly #core: Raft
  /** The early replies to the commands of the next entry, of proposed entries, and of entries in the log. */
  #gathering: FirstReply[] = []
  readonly #submitted = new Map<number, readonly FirstReply[]>()
  readonly #placed = new Map<LogPosition, readonly FirstReply[]>()
  /** The same replies until the log has answered, by the sessions and sequences of their commands. */
  readonly #promised = new Map<string, FirstReply>()
  /** In the order of the log. */
  readonly #held = new Set<Held>()
  /** Whether a command of the next entry waits for all voters. */
  needsAll = false

  constructor(core: Raft) {
    this.#core = core
  }

  /** Whether too many replies wait for all voters. */
  get isFull(): boolean {
    return this.#held.size >= MOST_HELD
  }

  /** Returns the target for a command of the next entry, which gets an empty answer once this node's disk has it. */
  early(target: ReplyTarget, id: number, command: Uint8Array): ReplyTarget {
    const first = new FirstReply(target, id)
    const head = unconditionalHead(command)
    const name = `${head?.session} ${head?.sequence}`
    this.#gathering.push(first)
    this.#promised.set(name, first)
    return {
      reply: (request, status, bytes) => {
        if (this.#promised.get(name) === first) this.#promised.delete(name)
        first.reply(request, status, bytes)
      },
    }
  }

  /** A command that gets an early answer will run. So the command after it need not wait for its commit either. */
  readonly willTake: WillTake = (session, sequence) => this.#promised.get(`${session} ${sequence}`)?.isInDoubt === false

  /**
   * Returns the target for a command whose success is told only once all voters have it.
   *
   * @param applied the last entry before the one that gives a reply
   */
  late(target: ReplyTarget, applied: () => LogIndex): ReplyTarget {
    this.needsAll = true
    return {
      reply: (id, status, bytes) => {
        if (status !== REPLY.answered || !isCommitted(bytes[0] ?? 0)) target.reply(id, status, bytes)
        else this.#held.add({ index: applied() + 1, target, id, reply: new Uint8Array(bytes) })
      },
    }
  }

  /** Notes that the next entry was proposed under this number. */
  taken(number: number): void {
    this.needsAll = false
    if (this.#gathering.length === 0) return
    for (const first of this.#gathering) first.isInDoubt = true
    this.#submitted.set(number, this.#gathering)
    this.#gathering = []
  }

  /** Notes the position of a proposed entry in the log; undefined if the entry was refused. */
  placed(number: number, position: LogPosition | undefined): void {
    const replies = this.#submitted.get(number)
    this.#submitted.delete(number)
    if (replies === undefined || position === undefined) return
    for (const first of replies) first.isInDoubt = false
    this.#placed.set(position, replies)
  }

  /** Sends the replies whose entries are on enough disks now. */
  review(): void {
    if (this.#core.role !== 'leader') return
    if (this.#placed.size > 0) this.#answerEarly()
    if (this.#held.size > 0) this.#answerLate()
  }

  /** Ends the waiting, because this replica no longer leads. Clients send their commands to the next leader. */
  abandon(): void {
    this.#placed.clear()
    this.#promised.clear()
    for (const { target, id } of this.#held) target.reply(id, REPLY.leaderLost, NO_BYTES)
    this.#held.clear()
  }

  #answerEarly(): void {
    const core = this.#core
    for (const [position, replies] of this.#placed) {
      if (position.index > core.persistedIndex) return
      this.#placed.delete(position)
      // A committed entry is about to be executed, and that reply promises more.
      if (position.index <= core.commit || position.term !== core.term) continue
      for (const first of replies) first.reply(first.id, REPLY.answered, NO_BYTES)
    }
  }

  #answerLate(): void {
    const { incoming, outgoing } = this.#core.configuration
    const voters = new Set([...incoming, ...outgoing])
    const followers = this.#core.progress().filter(({ node }) => voters.has(node))
    const everywhere = Math.min(this.#core.persistedIndex, ...followers.map(({ match }) => match))
    for (const held of this.#held) {
      if (held.index > everywhere) return
      this.#held.delete(held)
      held.target.reply(held.id, REPLY.answered, Uint8Array.of(...held.reply, followers.length + 1))
    }
  }
}

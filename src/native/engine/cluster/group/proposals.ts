/**
 * A leader's proposals: the commands of one turn of the event loop share a log entry, until that is full. Each is
 * answered once its entry is applied, or at its commit if the reply was foreseen.
 */

import { assert, required } from '../../../../base/assert.ts'
import { ByteWriter, NO_BYTES } from '../../../../base/binary/bytes.ts'
import { Ring } from '../../../../base/collection/ring.ts'
import type { Clock, Millis } from '../../../../base/time.ts'
import { BatchWriter, type LeaderMicros } from '../../../format/command/batch.ts'
import { ANSWER_HEAD_BYTES, decodeCommandReply, STATUS } from '../../../format/command/command.ts'
import { FEED_COMMAND } from '../../../format/command/feed.ts'
import { INTENT_COMMAND } from '../../../format/command/intent.ts'
import type { Level } from '../../../format/command/level.ts'
import { MARK_COMMAND } from '../../../format/command/map-mark.ts'
import { MIGRATION_COMMAND } from '../../../format/command/migration.ts'
import { REPLY } from '../../../format/wire/request.ts'
import { type TracedKey, writeStageTimes } from '../../../format/wire/trace.ts'
import type { ReplySink } from '../../machine/machine.ts'
import { writeOutcome } from '../../machine/shard/bundle.ts'
import type { LogIndex, LogPosition } from '../../protocol/core.ts'
import type { RaftOutput } from '../../protocol/raft/message.ts'
import type { IntentKeeper } from '../leader/intents.ts'
import { leaderHint, refusal } from '../stream/refusal.ts'
import type { ReplyTarget } from '../stream/source.ts'
import type { Watches } from '../stream/watches.ts'

/** The clients that wait for the replies to one log entry's commands, in the order of the commands. */
export interface Waiters {
  readonly sources: readonly ReplyTarget[]
  readonly ids: readonly number[]
  /** The measured stages of the entry. Undefined unless the entry has a traced command. */
  readonly stages: Stages | undefined
  /** When the entry was proposed, by the monotonic clock. */
  readonly at: Millis
  /** The number under which the entry was proposed. */
  readonly number: number
  /** The position of the entry; 0 until it has a place in the log. */
  index: LogIndex
  term: number
  /** The revisions that the clients have got before the execution of the entry, if they have. */
  told: readonly number[] | undefined
}

/** Encodes a foreseen reply. It holds nothing between two calls. */
const FORESEEN = new ByteWriter(ANSWER_HEAD_BYTES)

const OVERLOADED = refusal(
  'OVERLOADED',
  'too many writes of this shard wait for the confirmation of a majority; slow down and try again',
)

export class Proposals {
  #writer = new BatchWriter()
  #sources: ReplyTarget[] = []
  #ids: number[] = []
  /** Raft places or refuses entries in their order. A `Map` would allocate a table each time it becomes empty. */
  readonly #submitted = new Ring<Waiters>(Number.POSITIVE_INFINITY)
  readonly #placed = new Ring<Waiters>(Number.POSITIVE_INFINITY)
  /** The `ids` of the entries that have a `mark`, a `prepare` or a feed, until they are applied. */
  readonly #barring = new Set<readonly number[]>()
  /** The stages of the next log entry, if one of its commands is traced. */
  #stages: Stages | undefined
  /** Whether an entry with a traced command waits for the disk. */
  isTraced = false

  /** The size of the commands of the next log entry. */
  get bytes(): number {
    return this.#writer.size
  }

  add(source: ReplyTarget, id: number, command: Uint8Array): void {
    this.#writer.add(command)
    this.#sources.push(source)
    this.#ids.push(id)
    const kind = command[0]
    if (
      kind === MARK_COMMAND.mark ||
      kind === MIGRATION_COMMAND.mark ||
      kind === INTENT_COMMAND.prepare ||
      kind === FEED_COMMAND
    )
      this.#barring.add(this.#ids)
  }

  /** Whether a command that the state machine has not seen yet may bar later ones, or hold them until they are barred. */
  get mayBar(): boolean {
    return this.#barring.size > 0
  }

  get isEmpty(): boolean {
    return this.#ids.length === 0
  }

  /** Measures the stages of the next log entry for a trace. */
  trace(target: ReplyTarget, id: number, now: Millis, written: TracedKey | undefined): void {
    if (this.isEmpty) {
      answerUntraced(target, id)
      return
    }
    this.#stages ??= new Stages(now)
    this.#stages.add(target, id)
    if (written !== undefined && this.#sources.at(-1) === target) this.#stages.keys.set(this.#ids.length - 1, written)
  }

  /** Returns the next log entry, which may be empty. Its outcome is reported under `number`. */
  take(number: number, time: { readonly micros: LeaderMicros; readonly at: Millis }, level: Level): Uint8Array {
    this.#submitted.push({
      number,
      index: 0,
      sources: this.#sources,
      ids: this.#ids,
      stages: this.#stages,
      at: time.at,
      term: 0,
      told: undefined,
    })
    this.#stages = undefined
    this.#sources = []
    this.#ids = []
    return this.#writer.finish(time.micros, level)
  }

  /** Notes the position of an entry in the log. Returns false if the entry was not proposed here. */
  placed(number: number, position: LogPosition, clock: Clock): boolean {
    const waiters = this.#takeSubmitted(number)
    if (waiters === undefined) return false
    const { stages } = waiters
    waiters.term = position.term
    waiters.index = position.index
    this.#placed.push(waiters)
    if (stages !== undefined) {
      stages.placed(position.index, clock.now())
      this.isTraced = true
    }
    return true
  }

  #takeSubmitted(number: number): Waiters | undefined {
    return this.#submitted.at(0)?.number === number ? this.#submitted.shift() : undefined
  }

  /** Notes that this node's disk has confirmed the log up to `index`. */
  synced(index: LogIndex, now: Millis): void {
    this.isTraced = false
    for (const { index: at, stages } of this.#placed.toArray()) {
      stages?.synced(index, now)
      if (stages !== undefined && at > index) this.isTraced = true
    }
  }

  refused({ id, reason, leader }: Extract<RaftOutput, { type: 'refused' }>): void {
    const waiters = this.#takeSubmitted(id)
    if (waiters === undefined) return
    this.#barring.delete(waiters.ids)
    if (reason === 'overloaded') replyToAll(waiters, REPLY.refused, OVERLOADED)
    else replyToAll(waiters, REPLY.notLeader, leaderHint(leader))
  }

  /** Returns the clients that wait for the entry that is applied next. */
  waitersOf(index: LogIndex): Waiters | undefined {
    const first = this.#placed.at(0)
    return first?.index === index ? first : undefined
  }

  /** Returns the waiting clients of the entry that is being applied. */
  applied(position: LogPosition): Waiters | undefined {
    const waiters = this.waitersOf(position.index)
    if (waiters === undefined) return undefined
    this.#placed.shift()
    if (this.mayBar) this.#barring.delete(waiters.ids)
    return waiters.term === position.term ? waiters : undefined
  }

  /**
   * Answers all waiting clients, because this replica no longer leads. The next leader may or may not commit the
   * entries that are in the log.
   */
  abandon(): void {
    for (let waiters = this.#placed.shift(); waiters !== undefined; waiters = this.#placed.shift()) {
      this.#barring.delete(waiters.ids)
      replyToAll(waiters, REPLY.leaderLost, NO_BYTES)
    }
  }
}

/** Passes each command's reply to its client, and the traces of written keys to the watches. */
export function replyTo(
  waiters: Waiters | undefined,
  watches: Pick<Watches, 'trace'>,
  intents: Pick<IntentKeeper, 'keep'>,
): ReplySink {
  if (waiters === undefined) return ignoreReply
  const { sources, ids, stages, told } = waiters
  if (told !== undefined) return (position, reply) => expectForeseen(reply, told[position])
  return (position, reply) => {
    const written = stages?.keys.get(position)
    if (written !== undefined && reply[0] === STATUS.ok) watches.trace(decodeCommandReply(reply).revision, written)
    const source = sources[position]
    if (source === undefined) return
    if (reply[0] === STATUS.held) intents.keep(source, required(ids[position], 'the id of a request'), reply)
    else source.reply(required(ids[position], 'the id of a request'), REPLY.answered, reply)
  }
}

function ignoreReply(): void {}

/** Tells the clients of a committed entry the revisions that its execution will give. */
export function replyAhead(waiters: Waiters, revisions: readonly number[]): void {
  waiters.told = revisions
  for (let at = 0; at < revisions.length; at++) {
    FORESEEN.length = 0
    writeOutcome(FORESEEN, { status: STATUS.ok, revision: required(revisions[at], 'a revision'), extra: undefined })
    waiters.sources[at]?.reply(required(waiters.ids[at], 'the id of a request'), REPLY.answered, FORESEEN.bytes)
  }
}

function expectForeseen(reply: Uint8Array, revision: number | undefined): void {
  assert(reply[0] === STATUS.ok && decodeCommandReply(reply).revision === revision, 'a command has its foreseen result')
}

export function replyToAll(waiters: Waiters, status: number, bytes: Uint8Array): void {
  if (waiters.told !== undefined) return
  for (let at = 0; at < waiters.ids.length; at++)
    waiters.sources[at]?.reply(required(waiters.ids[at], 'the id of a request'), status, bytes)
  waiters.stages?.abandon()
}

/** Answers a request of the kind `trace` without durations, because they are not known. */
function answerUntraced(target: ReplyTarget, id: number): void {
  target.reply(id, REPLY.answered, NO_BYTES)
}

/** Measures how long each stage of a log entry takes, for the traced requests in it. */
class Stages {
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

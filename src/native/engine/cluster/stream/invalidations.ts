/**
 * Tells the caches of programs which keys have changed in a shard. A question arrives as a linearizable read, so its
 * answer covers every write that was acknowledged before it was sent. The leader keeps nothing about a cache but its
 * open question. See decision 64.
 */

import { unlessMalformed } from '../../../../base/binary/bytes.ts'
import type { Millis, TimePorts, Timer } from '../../../../base/time.ts'
import { encodeChangedKeys, readChangedKeysQuery } from '../../../format/command/changed-keys.ts'
import { REPLY } from '../../../format/wire/request.ts'
import type { Machine, VisitedChange } from '../../machine/machine.ts'
import { leaderHint, refusal } from './refusal.ts'
import type { ReplyTarget } from './source.ts'

/** The most questions that wait for a change. Further ones are answered at once. */
const HELD_LIMIT = 65_536
const LONGEST_WAIT_MS: Millis = 10_000
/** About the most bytes of the keys in an answer. With more, the answer says that any key may have changed. */
const ANSWER_BYTES = 128 * 1024
const KEY_OVERHEAD_BYTES = 12
const MALFORMED = refusal(
  'INVALID_ARGUMENT',
  'the client sent an invalid query for changed keys: please report this bug',
)

export interface InvalidationPorts extends TimePorts {
  term(): number
  /** Tells the host that there is something to send. */
  touch(): void
}

interface Question {
  readonly source: ReplyTarget
  readonly id: number
  readonly timer: Timer
}

/**
 * A period in which the log of changes tells all that happens to the shard's keys. A move, a restoration and a recovery
 * change keys without it, and each of them ends the epoch.
 */
interface Epoch {
  readonly name: string
  readonly term: number
  readonly view: Machine['view']
  readonly intervals: number
}

/** The newest revision of each changed key of one map. */
class Changed {
  /** Undefined if any key may have changed. */
  keys: Map<string, number> | undefined = new Map()
  #bytes = 0

  add(change: VisitedChange): void {
    const { keys } = this
    if (keys === undefined) return
    const { key } = change
    if (!keys.has(key)) this.#bytes += key.length + KEY_OVERHEAD_BYTES
    keys.set(key, change.isRemoval ? 0 : change.revision)
    if (this.#bytes > ANSWER_BYTES) this.keys = undefined
  }
}

/** Invariant: the map of each held question has not changed between the question's revision and `#through`. */
export class Invalidations {
  readonly #machine: Machine
  readonly #ports: InvalidationPorts
  readonly #held = new Map<string, Set<Question>>()
  #heldCount = 0
  #through = 0
  #epoch: Epoch | undefined
  #epochs = 0

  constructor(machine: Machine, ports: InvalidationPorts) {
    this.#machine = machine
    this.#ports = ports
  }

  /** Answers a question that a majority has confirmed: now if keys have changed, or else at the next change or in time. */
  answer(source: ReplyTarget, id: number, bytes: Uint8Array): void {
    const query = unlessMalformed(() => readChangedKeysQuery(bytes))
    if (query === undefined) {
      source.reply(id, REPLY.refused, MALFORMED)
      return
    }
    const { map, epoch, revision, wait } = query
    this.advance()
    this.#epoch ??= this.#newEpoch()
    this.#through = this.#machine.revision
    const isKnown = epoch === this.#epoch.name && revision <= this.#through
    const keys = isKnown ? this.#keysAfter(revision, map) : undefined
    if (keys?.size === 0 && wait > 0 && this.#heldCount < HELD_LIMIT) this.#hold(source, id, map, wait)
    else source.reply(id, REPLY.answered, this.#encode(keys))
  }

  /** Answers the questions about the maps that have changed. */
  advance(): void {
    if (this.#epoch === undefined) return
    if (!this.#lasts(this.#epoch)) this.stepDown()
    const before = this.#through
    this.#through = this.#machine.revision
    if (this.#heldCount === 0 || this.#through === before) return
    const changed = this.#changesAfter(before, this.#held)
    for (const map of (changed ?? this.#held).keys()) {
      const answer = this.#encode(changed?.get(map)?.keys)
      for (const question of this.#held.get(map) ?? []) this.#reply(map, question, REPLY.answered, answer)
    }
  }

  /** Ends the epoch. The caches ask again, and then forget their keys of this shard. */
  stepDown(): void {
    this.#epoch = undefined
    for (const [map, questions] of this.#held) {
      for (const question of questions) this.#reply(map, question, REPLY.notLeader, leaderHint(undefined))
    }
  }

  #newEpoch(): Epoch {
    const { view } = this.#machine
    const term = this.#ports.term()
    // Another cluster at the same address, such as a restored one, can have the same term.
    const name = `${term}.${++this.#epochs}.${this.#ports.clock.wallTime()}`
    return { name, term, view, intervals: view.intervals.version }
  }

  #lasts(epoch: Epoch): boolean {
    const { view, isClosed } = this.#machine
    if (isClosed || view !== epoch.view) return false
    return view.intervals.version === epoch.intervals && this.#ports.term() === epoch.term
  }

  #keysAfter(revision: number, map: string): ReadonlyMap<string, number> | undefined {
    const changed = this.#changesAfter(revision, new Map([[map, true]]))
    return changed && (changed.get(map) ?? new Changed()).keys
  }

  /** Returns the changes of these maps; undefined if the log of changes does not reach back so far. */
  #changesAfter(revision: number, maps: ReadonlyMap<string, unknown>): ReadonlyMap<string, Changed> | undefined {
    const byMap = new Map<string, Changed>()
    const isComplete = this.#machine.changes.visit(revision, maps, (change) => {
      const changed = byMap.get(change.map) ?? new Changed()
      byMap.set(change.map, changed)
      changed.add(change)
    })
    return isComplete ? byMap : undefined
  }

  #hold(source: ReplyTarget, id: number, map: string, wait: Millis): void {
    const { clock, scheduler } = this.#ports
    const timer = scheduler.at(clock.now() + Math.min(wait, LONGEST_WAIT_MS), () => {
      this.advance()
      this.#reply(map, question, REPLY.answered, this.#encode(new Map()))
      this.#ports.touch()
    })
    const question: Question = { source, id, timer }
    this.#held.set(map, (this.#held.get(map) ?? new Set<Question>()).add(question))
    this.#heldCount++
  }

  /** Answers a held question, unless it has its answer. */
  #reply(map: string, question: Question, status: number, answer: Uint8Array): void {
    const questions = this.#held.get(map)
    if (questions?.delete(question) !== true) return
    if (questions.size === 0) this.#held.delete(map)
    this.#heldCount--
    question.timer.cancel()
    question.source.reply(question.id, status, answer)
  }

  #encode(keys: ReadonlyMap<string, number> | undefined): Uint8Array {
    return encodeChangedKeys({ epoch: this.#epoch?.name ?? '', revision: this.#through, keys })
  }
}

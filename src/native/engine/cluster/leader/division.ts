/**
 * Hands an interval of a shard's keys over to another shard. The shard serves while its keys are copied; only the last
 * changes are copied after it has sealed the interval.
 */

import { required } from '../../../../base/assert.ts'
import { type Pauses, pauseLength } from '../../../../base/backoff.ts'
import { ByteWriter } from '../../../../base/binary/bytes.ts'
import { FIRST_POINT, includesPoint, pointOf } from '../../../../base/key/key-interval.ts'
import type { Millis, Timer } from '../../../../base/time.ts'
import { STATUS } from '../../../format/command/command.ts'
import {
  copyCommand,
  type Handover,
  INTERVAL_COMMAND,
  LAST_ATTEMPT,
  receiveCommand,
  sealCommand,
  sealedCommand,
  type Tally,
  writeTaking,
} from '../../../format/command/interval.ts'
import { marksCommand } from '../../../format/command/map-mark.ts'
import { markingCommand } from '../../../format/command/migration.ts'
import { REPLY } from '../../../format/wire/request.ts'
import type { Machine, VisitedChange } from '../../machine/machine.ts'
import type { MapKey } from '../../machine/table/leader-view.ts'
import type { CopyPace } from '../../protocol/raft/config.ts'
import { lacksMemory } from '../stream/refusal.ts'
import type { LeaderPorts } from './leader-time.ts'
import type { ShardSender } from './outbox-relay.ts'

/**
 * The part is sealed when at most this many changed keys are left to copy. One more is allowed after each portion of
 * changed keys, so that the copy ends however fast the keys change.
 */
const FEW_KEYS = 64
/** How long to wait for an answer before a command is repeated. Slow answers lengthen the wait. */
const LEAST_TIMEOUT_MS: Millis = 1000
const MOST_TIMEOUT_MS: Millis = 16_000
/** The pause before a command that has failed is sent again. */
const RETRY_DELAY_MS: Millis = 50
/** The pause after a copy that did not fit into the target's memory. It doubles each time. */
const RESTS: Pauses = { firstMs: 5000, longestMs: 60_000 }
/** After so many copies that did not fit, the cluster may give the move up. */
const UNFIT_COPIES = 4
/** Attempts of one term have numbers below this distance, so that each later leader has higher ones. */
const ATTEMPTS = 2 ** 24

/** Receives the status of a reply, and the lowest byte of its number. */
type Reply = (status: number, number: number) => void

/** The count and digest of the moved keys, or why the shard repeats the copy: it was wrong, or did not fit. */
export type MoveOutcome = Tally | 'differs' | 'no-memory'

/** The operator's rules for a move, and the receivers of its reports. */
export interface MoveOrders {
  readonly pace: CopyPace
  isPaused(): boolean
  isCancelled(): boolean
  report(outcome: MoveOutcome): void
  /** Called for each copy that does not fit, once several have not. The move goes on until it is cancelled. */
  unfit(): void
  /** Called when a cancelled move is rolled back. */
  kept(): void
}

interface Attempt {
  readonly number: number
  step: number
  /** `IntervalView.postponed` at the beginning. If that grows, the copied keys have outdated ends. */
  readonly postponed: number
  /** How many changed keys may be left when the part is sealed. */
  fewKeys: number
  /** The changes up to this revision are copied, or in `changed`. */
  seen: number
  /** The keys that have changed since they were copied, by map and key. */
  readonly changed: Map<string, MapKey>
}

class EveryMap extends Map<string, unknown> {
  override has(): boolean {
    return true
  }
}
const EVERY_MAP = new EveryMap()

export interface DivisionPorts extends Omit<LeaderPorts, 'time'> {
  readonly machine: Machine
  readonly shards: ShardSender
}

export class Division {
  readonly #ports: DivisionPorts
  #isRunning = false
  #handover: Handover = { number: 0, shard: 0, from: FIRST_POINT, until: undefined }
  #given: MoveOrders | undefined
  #attempt: Attempt | undefined
  #attempts = 0
  /** The number of the request whose answer is awaited. */
  #request = 0
  #timeoutMs = LEAST_TIMEOUT_MS
  /** How many copies of this move did not fit into the memory, and when the pause after the last one ends. */
  #rest: { readonly copies: number; readonly until: Millis } | undefined
  #timer: Timer | undefined

  constructor(ports: DivisionPorts) {
    this.#ports = ports
  }

  /** Begins to hand an interval over to another shard, or to finish what an earlier leader has begun. */
  begin({ number, shard, from, until }: Handover, orders: MoveOrders): void {
    if (this.#isRunning || !this.#ports.isActive()) return
    this.#isRunning = true
    if (number !== this.#handover.number) this.#attempts = 0
    this.#handover = { number, shard, from, until }
    this.#given = orders
    this.#rest = undefined
    this.#receive()
  }

  /** Notes the changes of the last log entries. */
  advance(): void {
    const attempt = this.#attempt
    const { machine } = this.#ports
    if (attempt === undefined || machine.revision <= attempt.seen) return
    const note = ({ map, key }: VisitedChange): void => {
      if (includesPoint(this.#handover, pointOf(map, key))) attempt.changed.set(`${map}\0${key}`, { map, key })
    }
    if (!machine.changes.visit(attempt.seen, EVERY_MAP, note)) this.#receive()
    else attempt.seen = machine.revision
  }

  stepDown(): void {
    this.#timer?.cancel()
    this.#isRunning = false
    this.#attempt = undefined
    this.#request++
  }

  get #orders(): MoveOrders {
    return required(this.#given, 'the orders for a move')
  }

  /** Begins an attempt. From then on, the target shard refuses the commands of earlier attempts. */
  #receive(): void {
    const { machine } = this.#ports
    this.#attempts++
    const number = this.#ports.term() * ATTEMPTS + this.#attempts
    this.#attempt = undefined
    this.#send(
      receiveCommand({ handover: this.#handover.number, attempt: number }, this.#handover),
      (status, hasOldKeys) => {
        const { sealed } = machine.view.intervals
        if (status === STATUS.duplicate) this.#release()
        else if (status === STATUS.ok && hasOldKeys > 0) this.#receive()
        else if (status !== STATUS.conflict && this.#orders.isCancelled()) this.#cancel()
        else if (status !== STATUS.ok) this.#later(() => this.#receive())
        // Serve the part again until the new copy is nearly complete.
        else if (sealed !== undefined)
          this.#propose(sealedCommand(INTERVAL_COMMAND.reopen, sealed.number), () => this.#copy(number))
        else this.#copy(number)
      },
    )
  }

  /**
   * Rolls the move back, unless the target has taken the interval. First the target refuses all attempts for good, so
   * that no leader with outdated orders can complete the move. Then this shard serves the interval again.
   */
  #cancel(): void {
    const { number } = this.#handover
    this.#send(receiveCommand({ handover: number, attempt: LAST_ATTEMPT }, this.#handover), (status) => {
      if (status === STATUS.duplicate) this.#release()
      else if (status === STATUS.conflict) this.#later(() => this.#cancel())
      else
        this.#propose(sealedCommand(INTERVAL_COMMAND.reopen, number), () => {
          this.#orders.kept()
          this.stepDown()
        })
    })
  }

  /** Whether the move must not take its next step now. Then it is rolled back, or calls `again` later. */
  #isHeld(isWaiting: boolean, again: () => void): boolean {
    if (this.#orders.isCancelled()) this.#receive()
    else if (isWaiting) this.#later(again)
    return isWaiting || this.#orders.isCancelled()
  }

  #copy(number: number): void {
    const { machine } = this.#ports
    if (!machine.view.intervals.owns(this.#handover)) {
      this.stepDown()
      return
    }
    const { postponed } = machine.view.intervals
    this.#attempt = { number, postponed, step: 0, fewKeys: FEW_KEYS, seen: machine.revision, changed: new Map() }
    this.#copyFrom()
  }

  #copyFrom(start?: MapKey): void {
    const { pace } = this.#orders
    const isResting = this.#rest !== undefined && this.#ports.clock.now() < this.#rest.until
    if (this.#isHeld(isResting || !pace.isOpen, () => this.#copyFrom(start))) return
    const { records, next } = this.#ports.machine.view.intervals.read(this.#handover, start)
    pace.spend(records.length)
    this.#load(INTERVAL_COMMAND.load, records, () => (next === undefined ? this.#catchUp() : this.#copyFrom(next)))
  }

  /** Copies the keys that have changed since they were copied. Seals the part once few of them are left. */
  #catchUp(): void {
    const attempt = this.#attempt
    if (attempt === undefined) return
    this.advance()
    // If the machine has already forgotten some changes, `advance` has begun another attempt.
    if (this.#attempt !== attempt) return
    const { sealed } = this.#ports.machine.view.intervals
    // Once the part is sealed, its callers wait, so the move ends in any case.
    if (sealed === undefined && this.#isHeld(this.#orders.isPaused(), () => this.#catchUp())) return
    if (sealed === undefined && attempt.changed.size <= attempt.fewKeys) {
      this.#propose(sealCommand(this.#handover), (status) => {
        if (status === STATUS.conflict) this.stepDown()
        else if (status === STATUS.waiting) this.#later(() => this.#catchUp())
        else this.#catchUp()
      })
      return
    }
    if (attempt.changed.size === 0) {
      this.#sendMarks(() => this.#sendSessions(this.#ports.machine.sessions()))
      return
    }
    attempt.fewKeys++
    const keys = [...attempt.changed.values()]
    const { records, count } = this.#ports.machine.view.intervals.readKeys(keys)
    for (const { map, key } of keys.slice(0, count)) attempt.changed.delete(`${map}\0${key}`)
    this.#load(INTERVAL_COMMAND.load, records, () => this.#catchUp())
  }

  /** Keys that a conversion or a migration has barred stay barred in the target. */
  #sendMarks(done: () => void): void {
    const { marks, migration } = this.#ports.machine.view
    const commands = marks.all.length === 0 ? [] : [marksCommand(marks.all)]
    const mark = migration.engineMark
    if (mark !== undefined) commands.push(markingCommand({ subjects: ['engine'], mark }))
    this.#sendAll(commands, done)
  }

  #sendAll(commands: readonly Uint8Array[], done: () => void): void {
    const [first, ...rest] = commands
    if (first === undefined) done()
    else
      this.#send(first, (status) =>
        status === STATUS.unsupported ? this.#later(() => this.#sendAll(commands, done)) : this.#sendAll(rest, done),
      )
  }

  #sendSessions([part, ...rest]: readonly Uint8Array[]): void {
    if (part === undefined) this.#sendGuards(this.#ports.machine.view.intervals.guardsOf(this.#handover))
    else this.#load(INTERVAL_COMMAND.sessions, part, () => this.#sendSessions(rest))
  }

  #sendGuards([part, ...rest]: readonly Uint8Array[]): void {
    if (part === undefined) this.#open()
    else this.#load(INTERVAL_COMMAND.guards, part, () => this.#sendGuards(rest))
  }

  #open(): void {
    const writer = new ByteWriter()
    const { revision: newest, view, time, calendar } = this.#ports.machine
    if (this.#attempt !== undefined && this.#attempt.postponed !== view.intervals.postponed) {
      this.#receive()
      return
    }
    const tally = view.intervals.tally(this.#handover)
    writeTaking(writer, {
      ...tally,
      sealed: view.intervals.sealed?.revision ?? newest,
      newest,
      interval: this.#handover,
      source: { time, lead: calendar.lead },
    })
    this.#load(INTERVAL_COMMAND.take, writer.take(0), () => {
      this.#orders.report(tally)
      this.#release()
    })
  }

  /** Deletes the keys that the target has taken. */
  #release(): void {
    this.#attempt = undefined
    this.#propose(sealedCommand(INTERVAL_COMMAND.release, this.#handover.number), (status, more) => {
      if (status === STATUS.ok && more > 0) this.#release()
      else this.stepDown()
    })
  }

  /** Sends the next step of the attempt. The target executes it once. */
  #load(kind: number, content: Uint8Array, done: () => void): void {
    const attempt = this.#attempt
    if (attempt === undefined) return
    const { number, step } = attempt
    attempt.step++
    this.#send(copyCommand(kind, { handover: this.#handover.number, attempt: number, step }, content), (status) => {
      if (status === STATUS.conflict) this.#orders.report('differs')
      if (status === STATUS.ok || status === STATUS.duplicate) done()
      else this.#receive()
    })
  }

  /**
   * Gives up an attempt that does not fit into the target's memory. The next one deletes the copy and reopens a sealed
   * part, so that callers do not suffer while the move waits for room.
   */
  #backOff(): void {
    const copies = (this.#rest?.copies ?? 0) + 1
    if (copies === 1) this.#orders.report('no-memory')
    if (copies >= UNFIT_COPIES) this.#orders.unfit()
    this.#rest = { copies, until: this.#ports.clock.now() + pauseLength(RESTS, copies - 1) }
    this.#receive()
  }

  /** Sends a command to the leader of the target until it is answered. */
  #send(command: Uint8Array, done: Reply): void {
    const { shards } = this.#ports
    this.#ask((reply, id) => shards.send(this.#handover.shard, command, { reply }, id), done)
  }

  /** Proposes a command for this shard until it is executed. */
  #propose(command: Uint8Array, done: Reply): void {
    this.#ask((reply, id) => this.#ports.propose({ reply }, id, command), done)
  }

  /** Repeats a command until it is answered. The first answer counts, to whichever repetition it belongs. */
  #ask(ask: (reply: (id: number, status: number, bytes: Uint8Array) => void, id: number) => void, done: Reply): void {
    const { clock } = this.#ports
    const request = ++this.#request
    const backoff = { firstMs: this.#timeoutMs, longestMs: MOST_TIMEOUT_MS }
    const send = (timeouts: number): void => {
      const sentAt = clock.now()
      this.#later(() => send(timeouts + 1), pauseLength(backoff, timeouts))
      ask((id, status, bytes) => {
        if (id !== this.#request) return
        const isFull = status === REPLY.refused && lacksMemory(bytes)
        if (status !== REPLY.answered && !isFull) {
          this.#later(() => send(timeouts))
          return
        }
        const [outcome = 0, number = 0] = bytes
        this.#request++
        // On a slow link, each needless repetition would delay the next step further.
        this.#timeoutMs = Math.min(Math.max(2 * (clock.now() - sentAt), LEAST_TIMEOUT_MS), MOST_TIMEOUT_MS)
        // Continue in a later turn, because the state machine may still be executing the log entry of this reply.
        this.#later(() => (isFull ? this.#backOff() : done(outcome, number)), 0)
      }, request)
    }
    send(0)
  }

  #later(task: () => void, pause: Millis = RETRY_DELAY_MS): void {
    const { clock, scheduler } = this.#ports
    this.#timer?.cancel()
    this.#timer = scheduler.at(clock.now() + pause, () => {
      if (!this.#isRunning || !this.#ports.isActive()) return
      task()
      this.#ports.touch()
    })
  }
}

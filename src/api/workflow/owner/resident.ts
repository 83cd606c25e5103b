/** A run in the memory of the program that owns its shard: its log, and the execution of its code. */

import { TroupeError } from '../../../base/error.ts'
import type { WallMillis } from '../../../base/time.ts'
import { SUSPECT_LOSSES } from '../../../contract/convention/message.ts'
import type { RunState } from '../definition/handle.ts'
import { type End, halt } from '../history/changes.ts'
import { changeFor, signalRecord, tooLate } from '../history/commands.ts'
import type { Draft } from '../history/draft.ts'
import { type Head, hasEnded } from '../history/head.ts'
import type { Command } from '../history/mail.ts'
import { isInert } from '../history/record.ts'
import { type CodeView, RunLog, type Writer } from '../history/run-log.ts'
import type { Replay } from '../replay/replay.ts'
import { activate } from '../run/activation.ts'
import { Execution } from '../run/execution.ts'
import type { RunHost } from '../run/host.ts'
import type { FinishedRuns } from './finished-runs.ts'
import { type Asked, answerQuery, isTooNew, offerUpdate } from './questions.ts'
import { RunPermit } from './run-permit.ts'

/** How often a call lets a deadline come first. In a loop of short sleeps, one is always due. */
const MOST_POSTPONED = 8

export interface Home extends RunHost {
  readonly writer: Writer
  readonly finished: FinishedRuns
  /** Offers the shard to the programs with a newer version, from now on. */
  yieldToNewer(): void
  /** Called when a run has changed, or has nothing to do for now. */
  changed(resident: Resident): void
}

interface Caller {
  readonly isOver: boolean
}

export class Resident {
  readonly log: RunLog
  readonly #home: Home
  #execution: Execution | undefined
  /** Set while the run is a suspect. */
  #permit: RunPermit | undefined
  /** The nonce of the run if this program has started or woken it, so that no other one has begun its next steps. */
  #woken: number | undefined
  /** The latest alarm that has woken the run here. */
  #rung: WallMillis = 0
  /** Whether this program has recorded its takeover of the run. */
  #isRecorded = false
  #isHalting = false
  /** Whether the code should get another try, although the run is paused or stuck. */
  #isRetried = false
  #isDropped = false
  /** The state in which this program last saw the run. */
  #state: RunState | undefined

  constructor(home: Home, id: string) {
    this.#home = home
    this.log = new RunLog(home.store, id, home.writer, () => this.#changed())
  }

  get isIdle(): boolean {
    return this.log.isIdle && !this.#isHalting && this.#execution?.isIdle !== false
  }

  /** Whether a step executes. */
  get hasAttempts(): boolean {
    return this.#execution?.hasAttempts === true
  }

  /** Whether the run has code in memory that a record may continue. */
  get isLive(): boolean {
    return this.#execution?.isOver === false
  }

  /** Resolves when the command is committed, with whether it has applied. */
  command(command: Command, caller: Caller): Promise<boolean> {
    const sent = 'signal' in command ? command.signal : undefined
    const signal = sent && signalRecord(sent)
    let postponed = 0
    const change = changeFor(command, this.#home.store, (draft) => {
      this.#isRetried ||= command.type === 'cancel' || command.type === 'resume'
      if (command.type === 'wake') this.#rung = Math.max(this.#rung, command.alarm)
      this.#activate(draft)
    })
    const plan = (draft: Draft): boolean => {
      this.#see(draft)
      if (command.type === 'wake' && command.alarm === 0) this.#isRetried = true
      if (signal !== undefined && draft.head !== undefined && !draft.has(signal)) {
        if (this.#replay?.isDeaf === true) throw tooLate(signal, this.#home.store.nameOf(draft.id), draft.head)
        if (postponed++ < MOST_POSTPONED && this.#postpones(draft, 'sentAt' in command ? command.sentAt : undefined))
          return false
      }
      return change.plan(draft)
    }
    const code = signal && this.#view()
    // Another program may have killed and deleted the run, and a repeated start has no commit that would show it.
    const reads = command.type === 'start' && !signal && this.log.head !== undefined ? 'again' : change.reads
    return this.log.write({ ...change, plan, reads, caller, code })
  }

  /** Resolves with undefined when the update is stored; see `offerUpdate`. */
  async update(asked: Asked, caller: Caller): Promise<End | Head | undefined> {
    let permit = undefined as RunPermit | undefined
    const offered = await this.#ask(caller, (draft) => {
      permit = this.#permit?.hasBegun === false ? this.#permit : undefined
      if (permit !== undefined) return undefined
      const { length } = draft.records
      const outcome = offerUpdate(this.#home, asked, draft, this.#replay)
      if (draft.records.length > length) this.#activate(draft)
      return outcome
    })
    if (permit === undefined) return offered
    await permit.awaited
    if (this.#isDropped)
      throw new TroupeError('LEASE_LOST', `${this.#home.store.nameOf(this.log.id)} has left this program`)
    return this.update(asked, caller)
  }

  async query(asked: Asked, caller: Caller): Promise<End | undefined> {
    // The log would drop a rejected promise if it planned the change again.
    const [outcome] =
      (await this.#ask(caller, (draft) => Promise.allSettled([answerQuery(this.#home, asked, draft, this.#replay)]))) ??
      []
    if (outcome?.status === 'rejected') throw outcome.reason
    return outcome?.value
  }

  /** Plans a change when the code has seen everything that any program has stored. */
  #ask<Result>(caller: Caller, answer: (draft: Draft) => Result): Promise<Result | undefined> {
    let postponed = 0
    const plan = (draft: Draft): Result | undefined => {
      const { head } = draft
      this.#see(draft)
      if (head?.state === 'queued') this.#activate(draft)
      draft.isPartial = draft.head !== head
      return draft.isPartial || (postponed++ < MOST_POSTPONED && this.#postpones(draft)) ? undefined : answer(draft)
    }
    return this.log.write({ plan, reads: 'again', caller, code: this.#view() })
  }

  /** Lets a deadline that has passed come first. Returns whether the change must be planned again after that. */
  #postpones(draft: Draft, at: WallMillis = draft.now): boolean {
    draft.isPartial = this.isLive && this.#execution?.addOverdue(draft, at) === true
    if (draft.isPartial) this.#activate(draft)
    return draft.isPartial
  }

  /** Signals share their commits. One that follows the signal that ends the code stays unread. */
  #view(): CodeView {
    return {
      catchUp: async () => {
        this.#follow(true)
        await this.#execution?.catchUp()
      },
      mayJoin: ({ records }) =>
        this.#execution?.isCurrent !== false && records.every((record) => record.type === 'signal' || isInert(record)),
    }
  }

  get #replay(): Replay | undefined {
    return this.isLive ? this.#execution?.replay : undefined
  }

  /** Continues a run that was running or paused when this program took over its shard. */
  recover(): Promise<void> {
    const plan = (draft: Draft): void => {
      this.#see(draft)
      this.#isRetried = true
      if (draft.head?.state !== 'running' || this.isLive || draft.history.recoveries >= SUSPECT_LOSSES) return
      draft.add({ type: 'recovered', id: draft.history.records.length })
      this.#isRecorded = true
    }
    return this.log.write({ plan, reads: 'again' })
  }

  noteStop(): void {
    if (this.log.history.recoveries > 0) this.#execution?.noteStop()
  }

  drop(reason: unknown): void {
    this.#isDropped = true
    this.#permit?.end()
    this.#execution?.stop(reason)
  }

  #see({ head }: Draft): void {
    this.#state ??= head?.state
  }

  #activate(draft: Draft): void {
    if (draft.head?.state === 'queued' || draft.head?.state === 'waiting') this.#woken = draft.head.nonce
    activate(draft, this.#home.definition, this.#home.store.values)
  }

  #changed(): void {
    if (this.#isDropped) return
    const { head } = this.log
    if (head !== undefined && head.state !== (this.#state ?? head.state)) this.#home.observer.changed(this.log.id, head)
    this.#state = head?.state
    this.#follow(false)
    this.#home.changed(this)
  }

  /** @param isAsked whether a caller needs the code, although the run waits */
  #follow(isAsked: boolean): void {
    const { head, history } = this.log
    const isActive = head !== undefined && !hasEnded(head) && !this.#isDropped
    if (this.#awaitsPermit(isActive && head.state === 'running' && history.recoveries >= SUSPECT_LOSSES)) return
    if (this.isLive && (!isActive || this.#execution?.history !== history))
      this.#execution?.stop(this.#execution.isIdle ? undefined : hasEndedError(this.#home.store.nameOf(this.log.id)))
    if (isAsked && head !== undefined && isTooNew(this.#home, head)) this.#home.yieldToNewer()
    else if (this.isLive) this.#execution?.poke()
    else if (isActive && !this.#isHalting && (this.#needsCode(head) || (isAsked && head.state === 'waiting')))
      this.#execute(head)
  }

  #awaitsPermit(isSuspect: boolean): boolean {
    if (!isSuspect) {
      this.#permit?.end()
      this.#permit = undefined
    } else if (this.#execution === undefined)
      this.#permit ??= new RunPermit(this.#home, this.log, this.#isRecorded, () => this.#changed())
    return this.#permit?.hasBegun === false
  }

  #needsCode({ state }: Head): boolean {
    return state === 'running' || (this.#isRetried && (state === 'paused' || state === 'stuck'))
  }

  #execute(head: Head): void {
    const home = this.#home
    const { version = 1 } = home.definition.options
    const isRecovery =
      this.#execution === undefined ? this.#woken !== head.nonce : this.#execution.history === this.log.history
    this.#isRetried = false
    if (head.version <= version) {
      this.#execution = new Execution(home, this.log, head, {
        isRecovery: isRecovery && head.state !== 'waiting',
        rung: () => this.#rung,
        done: () => home.changed(this),
        halted: (state, cause) => this.#halt(state, cause),
      })
      this.#execution.poke()
      return
    }
    home.yieldToNewer()
    const message = `the run has version ${head.version}, and this program has only version ${version}: deploy the newer code`
    this.#halt('paused', new TroupeError('VERSION_SKEW', message))
  }

  #halt(state: 'paused' | 'stuck', cause: unknown): void {
    const home = this.#home
    const halted = (): void => {
      this.#isHalting = false
      this.#changed()
    }
    this.#isHalting = true
    this.log
      .write({ plan: (draft) => halt(draft, state, cause, home.store.values), isAlone: true })
      .then(halted, (error: unknown) => home.broke(this.log, error))
  }
}

function hasEndedError(name: string): TroupeError {
  return new TroupeError('CANCELLED', `${name} has ended`)
}

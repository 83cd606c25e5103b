/** A run in the memory of the program that owns its shard: its log, and the execution of its code. */

import { TroupeError } from '../../../base/error.ts'
import type { RunState } from '../definition/handle.ts'
import { halt } from '../history/changes.ts'
import { changeFor } from '../history/commands.ts'
import type { Draft } from '../history/draft.ts'
import { type Head, hasEnded } from '../history/head.ts'
import type { Command } from '../history/mail.ts'
import { RunLog, type Writer } from '../history/run-log.ts'
import { activate } from '../run/activation.ts'
import { Execution } from '../run/execution.ts'
import type { RunHost } from '../run/host.ts'

export interface Home extends RunHost {
  readonly writer: Writer
  /** Offers the shard to the programs with a newer version, from now on. */
  yieldToNewer(): void
  /** Called when a run has changed, or has nothing to do for now. */
  changed(resident: Resident): void
}

export class Resident {
  readonly log: RunLog
  readonly #home: Home
  #execution: Execution | undefined
  /** The nonce of the run if this program has started or woken it, so that no other one has begun its next steps. */
  #woken: number | undefined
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

  /** Whether the run has code in memory that a record may continue. */
  get isLive(): boolean {
    return this.#execution?.isOver === false
  }

  /** Resolves when the command is committed, with whether it has applied. */
  command(command: Command, caller: { readonly isOver: boolean }): Promise<boolean> {
    const change = changeFor(command, this.#home.store, (draft) => {
      this.#isRetried ||= command.type === 'cancel' || command.type === 'resume'
      this.#activate(draft)
    })
    const plan = (draft: Draft): boolean => {
      this.#see(draft)
      if (command.type === 'wake' && command.alarm === 0) this.#isRetried = true
      return change.plan(draft)
    }
    return this.log.write({ plan, reads: change.reads, isAlone: change.isAlone === true, caller })
  }

  /** Continues a run that was running or paused when this program took over its shard. */
  recover(): Promise<void> {
    const plan = (draft: Draft): void => {
      this.#see(draft)
      this.#isRetried = true
      if (draft.head?.state === 'running' && !this.isLive)
        draft.add({ type: 'recovered', number: draft.history.records.length })
    }
    return this.log.write({ plan, reads: 'again' })
  }

  drop(reason: unknown): void {
    this.#isDropped = true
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
    const { head, history } = this.log
    if (head !== undefined && head.state !== (this.#state ?? head.state)) this.#home.observer.changed(this.log.id, head)
    this.#state = head?.state
    const isActive = head !== undefined && !hasEnded(head)
    if (this.isLive && (!isActive || this.#execution?.history !== history))
      this.#execution?.stop(this.#execution.isIdle ? undefined : hasEndedError(this.#home.store.nameOf(this.log.id)))
    if (this.isLive) this.#execution?.poke()
    else if (isActive && !this.#isHalting && this.#needsCode(head)) this.#execute(head)
    this.#home.changed(this)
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
        isRecovery,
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

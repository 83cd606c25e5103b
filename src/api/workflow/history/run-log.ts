/**
 * The log of one run. Any program may append to it: a commit succeeds only if the head is still the one that the program
 * has read. Otherwise the log reads the run again, and plans its changes anew.
 */

import { isTroupeError, TroupeError } from '../../../base/error.ts'
import { deniedRepeat, isDenial } from '../../../call/denial.ts'
import { pause } from '../../../call/pause.ts'
import { isOutage, isTransient, retryDelay } from '../../../call/retry.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { isKeyConflict } from '../../message/settlement.ts'
import { Draft } from './draft.ts'
import { type Head, hasEnded } from './head.ts'
import { RunHistory } from './history.ts'
import { NOT_STORED, type RunStore, type StoredHead } from './store.ts'

/** The right of a log to write. */
export interface Writer {
  /** Whether the log goes on trying. */
  readonly isHeld: () => boolean
  readonly options: CallOptions
  /** Whether the log leaves out the pages that are lost. Only a kill may do that. */
  readonly skipsDamage?: boolean
  /** The way of the owner's commits. */
  readonly commit?: RunStore['commit']
}

export interface Change<Result> {
  /**
   * Adds the change to a draft, or throws before it has changed anything. It may be called several times.
   *
   * @param isInDoubt whether an earlier commit may have made the change
   */
  readonly plan: (draft: Draft, isInDoubt?: boolean) => Result
  /** Whether the change needs a commit of its own: it has the effects of a step, or ends the history. */
  readonly isAlone?: boolean
  /** Whether the change stops the run. It overtakes the changes for which the engine has no room. */
  readonly isRelief?: boolean
  /** Whether the change must see the stored run. Without this, the first change guesses that the run does not exist. */
  readonly reads?: 'once' | 'again' | undefined
  /** The caller, who may have given up. */
  readonly caller?: { readonly isOver: boolean }
  /** Set if the plan looks at the code of the run, which must have seen the records before this change. */
  readonly code?: CodeView | undefined
}

export interface CodeView {
  /** Resolves when the code has seen the committed records. */
  catchUp(): Promise<void>
  /** Whether the change may follow the others in this draft. */
  mayJoin(draft: Draft): boolean
}

interface Pending {
  readonly change: Change<unknown>
  readonly resolve: (result: unknown) => void
  readonly reject: (error: unknown) => void
  result: unknown
  /** The error of a commit that may have made this change. The change is then repeated until that is known. */
  doubt: unknown
}

const rankOf = ({ change }: Pending): number => (change.isRelief === true ? 0 : 1)

export class RunLog {
  readonly workflow: string
  readonly id: string
  /** The same object as long as the run has the same history. */
  history: RunHistory = new RunHistory()
  /** The time of the records that are being committed. */
  draftAt: number = Number.POSITIVE_INFINITY
  readonly #store: RunStore
  readonly #writer: Writer
  readonly #changed: () => void
  #stored = NOT_STORED
  #isKnown = false
  #pending: Pending[] = []
  #isWriting = false
  /** The failures since the last successful write. */
  #failures = 0
  /** Whether the engine had no room for the last commit. */
  #lacksRoom = false

  /** @param changed called after each commit or attempt of one, before its callers learn of it */
  constructor(store: RunStore, id: string, writer: Writer, changed: () => void = () => {}) {
    this.workflow = store.workflow
    this.id = id
    this.#store = store
    this.#writer = writer
    this.#changed = changed
  }

  get head(): Head | undefined {
    return this.#stored.head
  }

  get deleted(): number | undefined {
    return this.#stored.deleted
  }

  get isHeld(): boolean {
    return this.#writer.isHeld()
  }

  get isIdle(): boolean {
    return !this.#isWriting
  }

  /** Resolves with the result of the change's `plan` when the change is committed. */
  write<Result>(change: Change<Result>): Promise<Result> {
    return new Promise((resolve, reject) => {
      this.#pending.push({
        change,
        resolve: resolve as Pending['resolve'],
        reject,
        result: undefined,
        doubt: undefined,
      })
      if (!this.#isWriting) void this.#writeAll()
    })
  }

  async #writeAll(): Promise<void> {
    this.#isWriting = true
    // Let the other changes of this moment join the commit.
    await Promise.resolve()
    while (this.#pending.length > 0) {
      const taken: Pending[] = []
      if (this.#lacksRoom) this.#pending.sort((a, b) => rankOf(a) - rankOf(b))
      this.#lacksRoom = false
      try {
        if (await this.#writeSome(taken)) {
          this.#failures = 0
          for (const { resolve, result } of taken) resolve(result)
        } else this.#pending.unshift(...taken)
      } catch (error) {
        await this.#failed(error, taken)
      }
      this.draftAt = Number.POSITIVE_INFINITY
      this.#isWriting = this.#pending.length > 0
      this.#changed()
    }
  }

  /** Commits the first changes, which it moves to `taken`. Returns false if they must be planned again. */
  async #writeSome(taken: Pending[]): Promise<boolean> {
    const { engineClock } = this.#store.parts
    const shards = this.#store.shards ?? (await this.#store.learnShards())
    const { reads, code } = this.#pending[0]?.change ?? {}
    if (reads === 'again' || (reads === 'once' && !this.#isKnown)) await this.#read()
    if (engineClock.isStale) await engineClock.compare(this.#store.map, this.id, this.#writer.options)
    if (code !== undefined) await code.catchUp()
    const former = this.#stored
    const draft = new Draft(this, Math.floor(engineClock.wallTime()))
    this.#plan(draft, taken)
    if (draft.head === undefined || (draft.head === former.head && draft.records.length === 0)) return true
    // Once this version adds records to a run of an earlier one, they no longer show which version has begun it.
    const lacksRules = draft.history.namedRules === undefined && draft.head.version > 0
    if (lacksRules && draft.records.length > 0 && !hasEnded(draft.head))
      draft.add({ type: 'rules', version: draft.history.rules })
    const { effects, head, bytes } = this.#store.seal(former, draft, draft.head, shards)
    const { commit, options } = this.#writer
    this.draftAt = draft.now
    try {
      const revision = await (commit?.(this.id, effects, options) ?? this.#store.commit(this.id, effects, options))
      this.#stored = { head, bytes, revision }
    } catch (error) {
      this.#lacksRoom = isTroupeError(error, 'OVERLOADED')
      if (isTroupeError(error) && error.outcome === 'unknown') for (const pending of taken) pending.doubt = error
      await this.#afterRefusal(error, draft.effects.length > 0)
      return false
    }
    this.#isKnown = true
    this.history = draft.history
    for (const record of draft.records) this.history.add(record)
    this.history.note(head.notes)
    return !draft.isPartial
  }

  #plan(draft: Draft, taken: Pending[]): void {
    let count = 0
    for (const pending of this.#pending) {
      const { plan, isAlone = false, caller } = pending.change
      if (count > 0 && !this.#mayJoin(pending.change, draft)) break
      count++
      try {
        if (caller?.isOver === true && pending.doubt === undefined)
          throw new TroupeError('TIMEOUT', 'the command has waited longer than its `timeout`: try again')
        pending.result = plan(draft, pending.doubt !== undefined)
        taken.push(pending)
      } catch (error) {
        // A refusal may follow from a change in this draft that is not committed yet.
        if (taken.length > 0) count--
        // A run that is gone no longer shows whether it has got the change.
        else pending.reject(isTroupeError(error, 'NOT_FOUND') ? (pending.doubt ?? error) : error)
        break
      }
      if (isAlone) break
    }
    this.#pending.splice(0, count)
  }

  #mayJoin({ isAlone, reads, code }: Change<unknown>, draft: Draft): boolean {
    if (isAlone === true || draft.isFull || draft.isPartial) return false
    return reads !== 'again' && (reads !== 'once' || this.#isKnown) && code?.mayJoin(draft) !== false
  }

  /** Reads the run again, because it may have changed. Throws if the same commit would fail again. */
  async #afterRefusal(error: unknown, hasEffects: boolean): Promise<void> {
    if (!isKeyConflict(error)) {
      if (!isTransient(error) || !this.#writer.isHeld() || (hasEffects && isTroupeError(error, 'FULL'))) throw error
      await pause(this.#store.parts, retryDelay(this.#store.parts, this.#failures++))
    }
    const { revision } = this.#stored
    await this.#read()
    const isOfStep = hasEffects && isKeyConflict(error) && this.#stored.revision === revision
    if (isOfStep || (!this.#writer.isHeld() && this.#stored.revision === revision)) throw error
  }

  /** An outage delays all changes, until the writer gives up. */
  async #failed(error: unknown, taken: readonly Pending[]): Promise<void> {
    if (isOutage(error) && this.#writer.isHeld()) {
      this.#pending.unshift(...taken)
      return pause(this.#store.parts, retryDelay(this.#store.parts, this.#failures++))
    }
    const keepsDoubt = isOutage(error) || isTroupeError(error, 'NOT_FOUND') || !this.#writer.isHeld()
    for (const { reject, doubt } of taken.length > 0 ? taken : this.#pending.splice(0)) {
      if (doubt !== undefined && isDenial(error)) reject(deniedRepeat(error))
      else reject(keepsDoubt ? (doubt ?? error) : error)
    }
  }

  async #read(): Promise<void> {
    const { options } = this.#writer
    const stored = await this.#store.readHead(this.id, options)
    if (stored.revision !== this.#stored.revision) await this.#adopt(stored)
    this.#isKnown = true
  }

  async #adopt(stored: StoredHead): Promise<void> {
    const { head } = stored
    const { options, skipsDamage } = this.#writer
    const records = head === undefined ? [] : await this.#store.readRecords(this.id, head, options, skipsDamage)
    const isContinued = head?.nonce === this.head?.nonce && records.length >= this.history.records.length
    if (!isContinued) this.history = new RunHistory()
    for (const record of records.slice(this.history.records.length)) this.history.add(record)
    if (head !== undefined) this.history.note(head.notes)
    // Another program may have noticed a jump of the calendar first.
    this.#store.parts.engineClock.reached(records.at(-1)?.at ?? 0)
    this.#stored = stored
  }
}

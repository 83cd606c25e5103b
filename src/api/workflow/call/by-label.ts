/** Cancels, kills, resumes or deletes the runs that have some labels. */

import { badArgument } from '../../../base/argument.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import type { Millis } from '../../../base/time.ts'
import { isTransient } from '../../../call/retry.ts'
import { allEnded } from '../../../call/steps.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { refuseWithin } from '../../../contract/middleware/within.ts'
import { CALL_OPTIONS, callOf, checkedCall, refuseUndefined } from '../../data/call.ts'
import { endOfPrefix } from '../../data/key.ts'
import type { DeletedRuns, RunSelection, RunState, RunSummary } from '../definition/handle.ts'
import { type Head, hasEnded } from '../history/head.ts'
import { indexPrefix } from '../history/index-entry.ts'
import type { WorkflowParts } from '../run/host.ts'
import type { Commander } from './commander.ts'
import { WorkflowHandle } from './handle.ts'
import { checkEngine, checkedSearch, hasLabels, type Search, scanRuns, workflowNames } from './list.ts'

export type RunAction = 'cancel' | 'kill' | 'resume' | 'delete'

const SELECTING = ['workflow', 'state', 'from', 'until']
const OPTIONS: ReadonlySet<string> = new Set([...CALL_OPTIONS, 'labels', ...SELECTING])
const AT_ONCE = 32
/** The clocks of two programs differ by at most this time. */
const SKEW_MS: Millis = 2000

type Place = Pick<RunSummary, 'workflow' | 'id'>

/** One call. It reads the index again until it finds no further run, because a run moves there when its state changes. */
export class ByLabel {
  readonly #parts: WorkflowParts
  readonly #commanderOf: (workflow: string) => Commander
  readonly #action: RunAction
  readonly #search: Search
  readonly #call: CallOptions
  readonly #workflows = new Map<string, WorkflowHandle>()
  /** The runs that were visited, and whether they have changed. */
  readonly #seen = new Map<string, boolean>()
  /** Later starts are left alone, so that a flood of them cannot keep the call from ending. */
  #until: number | undefined
  #changed = 0
  #failure: { readonly run: Place; readonly error: TroupeError } | undefined

  constructor(parts: WorkflowParts, commanderOf: (name: string) => Commander, action: RunAction, given: RunSelection) {
    const options = checkedCall(`workflows.${action}`, given, OPTIONS)
    refuseUndefined(`workflows.${action}`, options, SELECTING)
    this.#search = checkedSearch(options)
    if (this.#search.labels.length === 0)
      throw badArgument('labels', "at least one label, such as { customer: 'ann' }", options.labels)
    checkEngine(parts)
    refuseWithin(parts.driver, `\`workflows.${action}\``)
    this.#parts = parts
    this.#commanderOf = commanderOf
    this.#action = action
    this.#call = callOf(options)
  }

  /** Resolves with the number of changed runs. */
  async order(): Promise<number> {
    const isOpen = (state: RunState): boolean =>
      this.#action === 'resume' ? state === 'paused' || state === 'stuck' : !hasEnded({ state })
    const states = this.#search.states.filter(isOpen)
    await this.#reporting(async () => {
      for (let known = -1; known < this.#seen.size; ) {
        known = this.#seen.size
        await this.#each(states, async (run) => this.#seen.has(keyOf(run)) || this.#order(run, states))
      }
    })
    return this.#changed
  }

  async delete(): Promise<DeletedRuns> {
    const { states } = this.#search
    const finished = states.filter((state) => hasEnded({ state }))
    // The scan meets a run again if its state changes meanwhile.
    const remaining = new Set<string>()
    await this.#reporting(async () => {
      await this.#each(finished, async (run) => {
        if ((await this.#selected(run, finished)) !== undefined && (await this.#change(run))) this.#changed++
      })
      await this.#each(states, async (run) => (await this.#selected(run, states)) && remaining.add(keyOf(run)))
    })
    return { deleted: this.#changed, remaining: remaining.size }
  }

  /**
   * Stops a selected parent before its child, whose end would otherwise let the parent's code go on.
   *
   * @param nonce that of the parent, if the order is for the sake of its child
   */
  async #order(run: Place, states: readonly RunState[], nonce?: number): Promise<void> {
    const key = keyOf(run)
    if (nonce === undefined) this.#seen.set(key, false)
    const head = await this.#selected(run, states)
    if (head === undefined || (nonce ?? head.nonce) !== head.nonce) return
    const { parent } = head
    if (parent !== undefined && this.#action !== 'resume' && this.#seen.get(keyOf(parent)) !== true)
      await this.#order(parent, states, parent.nonce)
    if (!(await this.#change(run)) || this.#seen.get(key) === true) return
    this.#seen.set(key, true)
    this.#changed++
  }

  #change({ workflow, id }: Place): Promise<boolean> {
    const run = this.#workflowOf(workflow).run(id)
    return run[this.#action](this.#call).catch((error) => !isTroupeError(error, 'NOT_FOUND') && Promise.reject(error))
  }

  /** Reads the head of a run, if the run is selected. */
  async #selected({ workflow, id }: Place, states: readonly RunState[]): Promise<Head | undefined> {
    const { head } = await this.#workflowOf(workflow).commander.store.readHead(id, this.#call)
    if (head === undefined || !hasLabels(head, this.#search.labels)) return undefined
    return this.#fits({ workflow, state: head.state, startedAt: head.startedAt }, states) ? head : undefined
  }

  #fits(run: Pick<RunSummary, 'workflow' | 'state' | 'startedAt'>, states: readonly RunState[]): boolean {
    const { workflow = run.workflow, from = 0, until = Number.POSITIVE_INFINITY } = this.#search
    const isInTime = run.startedAt >= from && run.startedAt < Math.min(until, this.#until ?? until)
    return isInTime && run.workflow === workflow && states.includes(run.state)
  }

  /** A run that is refused, such as a damaged one, does not spare the others. An outage ends the call. */
  async #each(states: readonly RunState[], use: (run: Place) => Promise<unknown>): Promise<void> {
    const runs = this.#scan(states)
    const work = async (): Promise<void> => {
      for await (const run of runs)
        await use(run).catch((error: unknown) => {
          if (!isTroupeError(error) || isTransient(error) || error.code === 'CLOSED') throw error
          this.#failure ??= { run, error }
        })
    }
    await allEnded(Array.from({ length: AT_ONCE }, work))
  }

  /** One range covers all the states, so that a run cannot slip from one range into another. */
  async *#scan(states: readonly RunState[]): AsyncGenerator<Place> {
    const { workflow, index } = this.#search
    const [first, last] = [states.toSorted()[0], states.toSorted().at(-1)]
    if (first === undefined || last === undefined) return
    const options = { ...this.#call, reverse: false, limit: Number.POSITIVE_INFINITY }
    for (const name of workflow === undefined ? await workflowNames(this.#parts, this.#call, index) : [workflow]) {
      const { commander } = this.#workflowOf(name)
      this.#until ??= (await commander.store.time(name, this.#call)) + SKEW_MS
      const range = { from: indexPrefix(name, first), until: endOfPrefix(indexPrefix(name, last)) }
      for await (const run of scanRuns(this.#parts, index, range, options)) if (this.#fits(run, states)) yield run
    }
  }

  /** Rejects unless the work has reached every run. */
  async #reporting(work: () => Promise<void>): Promise<void> {
    const failed = (cause: TroupeError, why: string): TroupeError => {
      const changed = this.#changed
      const message = `the ${this.#action} has changed ${changed} of the runs, and ${why}: ${cause.message}`
      const outcome = changed > 0 ? 'unknown' : cause.outcome
      return new TroupeError(cause.code, message, { cause, outcome, details: { ...cause.details, changed } })
    }
    await work().catch((error: unknown) => {
      throw isTroupeError(error) && error !== this.#call.signal?.reason
        ? failed(error, 'must be repeated for the rest')
        : error
    })
    if (this.#failure === undefined) return
    const { run, error } = this.#failure
    throw failed(error, `has failed for at least run '${run.id}' of workflow '${run.workflow}'`)
  }

  #workflowOf(name: string): WorkflowHandle {
    const handle = this.#workflows.get(name) ?? new WorkflowHandle(this.#commanderOf(name), undefined)
    this.#workflows.set(name, handle)
    return handle
  }
}

function keyOf({ workflow, id }: Place): string {
  return `${workflow} ${id}`
}

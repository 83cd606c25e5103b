/** Cancels, kills, resumes, retries or deletes the runs of a selection. */

import { badArgument, checkFunction, invalidArgument } from '../../../base/argument.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import type { Millis, WallMillis } from '../../../base/time.ts'
import { pause } from '../../../call/pause.ts'
import { isTransient } from '../../../call/retry.ts'
import { allEnded } from '../../../call/steps.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { refuseWithin } from '../../../contract/middleware/within.ts'
import { CALL_OPTIONS, callOf, checkedCall, refuseUndefined } from '../../data/call.ts'
import { endOfPrefix } from '../../data/key.ts'
import { decodeFailure } from '../../message/failure-record.ts'
import { rateOf } from '../../message/queue.ts'
import type { DeletedRuns, RunRetryOptions, RunState, RunSummary } from '../definition/handle.ts'
import { checkLabel } from '../definition/limits.ts'
import { type Head, hasEnded, RUN_STATES } from '../history/head.ts'
import { indexPrefix } from '../history/index-entry.ts'
import type { WorkflowParts } from '../run/host.ts'
import type { Commander } from './commander.ts'
import { WorkflowHandle } from './handle.ts'
import { checkEngine, checkedSearch, hasLabels, type Search, scanRuns, workflowNames } from './list.ts'
import { isAdopted, retryRun } from './retry.ts'

export type RunAction = 'cancel' | 'kill' | 'resume' | 'delete'
export type Action = RunAction | 'retry'

const SELECTING = ['workflow', 'state', 'from', 'until', 'labels']
const OPTIONS: ReadonlySet<string> = new Set([...CALL_OPTIONS, ...SELECTING])
const RETRY_OPTIONS: ReadonlySet<string> = new Set([...OPTIONS, 'code', 'rate', 'onProgress'])
const OPEN = RUN_STATES.filter((state) => !hasEnded({ state }))
/** The states of the runs that each action changes. */
export const ACTION_STATES: Readonly<Record<Action, readonly RunState[]>> = {
  cancel: OPEN,
  kill: OPEN,
  resume: ['paused', 'stuck'],
  delete: RUN_STATES.filter((state) => hasEnded({ state })),
  retry: ['failed', 'running', 'waiting'],
}
const AT_ONCE = 32
/** The clocks of two programs differ by at most this time. */
const SKEW_MS: Millis = 2000

/** The key of the options that only tools give. */
export const OF_TOOL: unique symbol = Symbol('options of a tool')

export interface ToolOptions {
  /** With `fitBefore`, the action leaves the runs that have come to fit since that time. */
  readonly [OF_TOOL]?: Pick<RunRetryOptions, 'onProgress'> & { readonly fitBefore?: WallMillis | undefined }
}

/** Since when a run fits an action, as far as its state tells. A run that is under way changes its state at each attempt. */
export function fitsSince(action: Action, run: Pick<RunSummary, 'state' | 'startedAt' | 'changedAt'>): WallMillis {
  const isFromStart = action === 'cancel' || action === 'kill' || run.state === 'running' || run.state === 'waiting'
  return isFromStart ? run.startedAt : run.changedAt
}

type Place = Pick<RunSummary, 'workflow' | 'id'>

/** One call. It reads the index again until it finds no further run, because a run moves there when its state changes. */
export class ManyRuns {
  readonly #parts: WorkflowParts
  readonly #commanderOf: (workflow: string) => Commander
  readonly #action: Action
  readonly #search: Search & Pick<RunRetryOptions, 'code'>
  readonly #call: CallOptions
  readonly #rate: ReturnType<typeof rateOf>
  readonly #fitBefore: WallMillis
  readonly #onProgress: RunRetryOptions['onProgress']
  readonly #workflows = new Map<string, WorkflowHandle>()
  /** The runs that were visited, and whether they have changed. */
  readonly #seen = new Map<string, boolean>()
  /** Later starts are left alone, so that a flood of them cannot keep the call from ending. */
  #until: number | undefined
  #changed = 0
  /** When the `rate` admits the next run. */
  #nextAt: Millis = 0
  #failure: { readonly run: Place; readonly error: TroupeError } | undefined

  constructor(
    parts: WorkflowParts,
    commanderOf: (name: string) => Commander,
    action: Action,
    given: RunRetryOptions & ToolOptions,
  ) {
    const options = checkedCall(`workflows.${action}`, given, action === 'retry' ? RETRY_OPTIONS : OPTIONS)
    refuseUndefined(`workflows.${action}`, options, [...SELECTING, 'code'])
    this.#search = checkedSearch(options)
    const { workflow, labels, from, until, code } = this.#search
    if (code !== undefined) checkLabel('code', code)
    if (labels.length === 0 && action !== 'retry')
      throw badArgument('labels', "at least one label, such as { customer: 'ann' }", options.labels)
    if (labels.length === 0 && (workflow ?? from ?? until ?? code) === undefined)
      throw invalidArgument('a retry needs a selection: give a workflow, a label, a time or an error code')
    checkEngine(parts)
    refuseWithin(parts.driver, `\`workflows.${action}\``)
    this.#parts = parts
    this.#commanderOf = commanderOf
    this.#action = action
    this.#call = callOf(options)
    this.#rate = rateOf(options.rate)
    this.#fitBefore = given[OF_TOOL]?.fitBefore ?? Number.POSITIVE_INFINITY
    this.#onProgress = given[OF_TOOL]?.onProgress ?? given.onProgress
    if (this.#onProgress !== undefined) checkFunction('onProgress', this.#onProgress)
  }

  /** Resolves with the number of changed runs. */
  async order(): Promise<number> {
    const states = this.#search.states.filter((state) => ACTION_STATES[this.#action].includes(state))
    await this.#reporting(async () => {
      const report = await this.#reporter(states)
      for (let known = -1; known < this.#seen.size;) {
        known = this.#seen.size
        await this.#each(states, async (run) => {
          if (this.#seen.has(keyOf(run))) return
          await this.#order(run, states)
          report()
        })
      }
    })
    return this.#changed
  }

  async delete(): Promise<DeletedRuns> {
    const { states } = this.#search
    const finished = states.filter((state) => ACTION_STATES.delete.includes(state))
    // The scan meets a run again if its state changes meanwhile.
    const remaining = new Set<string>()
    await this.#reporting(async () => {
      const report = await this.#reporter(finished)
      await this.#each(finished, async (run) => {
        const head = await this.#selected(run, finished)
        if (head !== undefined && (await this.#change(run, head))) this.#changed++
        report()
      })
      await this.#each(states, async (run) => (await this.#selected(run, states)) && remaining.add(keyOf(run)))
    })
    return { deleted: this.#changed, remaining: remaining.size }
  }

  /** Counts the runs, if somebody follows the progress, and returns the function that reports it. */
  async #reporter(states: readonly RunState[]): Promise<() => void> {
    let total = 0
    if (this.#onProgress !== undefined) for await (const _ of this.#scan(states)) total++
    return () => this.#onProgress?.({ changed: this.#changed, total: Math.max(total, this.#changed) })
  }

  /**
   * Stops a selected parent before its child, whose end would otherwise let the parent's code go on. A retried parent
   * takes up its failed child itself, when it has repeated the steps before it.
   *
   * @param nonce that of the parent, if the order is for the sake of its child
   */
  async #order(run: Place, states: readonly RunState[], nonce?: number): Promise<void> {
    const key = keyOf(run)
    if (nonce === undefined) this.#seen.set(key, false)
    const head = await this.#selected(run, states)
    if (head === undefined || (nonce ?? head.nonce) !== head.nonce) return
    if (this.#action === 'retry' && nonce !== undefined && this.#seen.has(key)) return
    if (!this.#seen.has(key)) this.#seen.set(key, false)
    const { parent, state } = head
    if (parent !== undefined && this.#action !== 'resume' && this.#seen.get(keyOf(parent)) !== true)
      await this.#order(parent, states, parent.nonce)
    const isChild = state === 'failed' && parent !== undefined
    if (isChild && this.#seen.has(keyOf(parent))) return
    if (isChild && (await isAdopted(this.#commanderOf(parent.workflow), parent, this.#call))) return
    if (!(await this.#change(run, head)) || this.#seen.get(key) === true) return
    this.#seen.set(key, true)
    this.#changed++
  }

  async #change({ workflow, id }: Place, head: Head): Promise<boolean> {
    if (fitsSince(this.#action, head) >= this.#fitBefore) return false
    const [action, call, runs] = [this.#action, this.#call, this.#workflowOf(workflow)]
    const now = this.#parts.clock.now()
    const waitMs = Math.max(0, this.#nextAt - now)
    this.#nextAt = now + waitMs + this.#rate.per / this.#rate.limit
    if (waitMs > 0) await pause(this.#parts, waitMs, call.signal)
    const changing = action === 'retry' ? retryRun(runs.commander, id, head, call) : runs.run(id)[action](call)
    return changing.catch((error) => !isTroupeError(error, 'NOT_FOUND') && Promise.reject(error))
  }

  /** Reads the head of a run, if the run is selected. */
  async #selected({ workflow, id }: Place, states: readonly RunState[]): Promise<Head | undefined> {
    const { head } = await this.#workflowOf(workflow).commander.store.readHead(id, this.#call)
    if (head === undefined || !hasLabels(head, this.#search.labels)) return undefined
    return this.#fits({ ...head, workflow, error: decodeFailure(head.error) }, states) ? head : undefined
  }

  #fits(run: Omit<RunSummary, 'id'>, states: readonly RunState[]): boolean {
    const { workflow = run.workflow, from = 0, until = Number.POSITIVE_INFINITY, code } = this.#search
    if (this.#action === 'retry' && run.error === undefined) return false
    if (code !== undefined && code !== run.error?.code && code !== run.error?.status?.toString()) return false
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
    return this.#workflows.getOrInsertComputed(name, () => new WorkflowHandle(this.#commanderOf(name), undefined))
  }
}

function keyOf({ workflow, id }: Place): string {
  return `${workflow} ${id}`
}

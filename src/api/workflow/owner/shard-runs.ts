/** The runs of a workflow in one shard, while this program owns it. */

import { withJitter } from '../../../base/backoff.ts'
import { TurnoverMap } from '../../../base/collection/turnover.ts'
import { TroupeError } from '../../../base/error.ts'
import type { Millis } from '../../../base/time.ts'
import { onAbort } from '../../../call/aborts.ts'
import { pause } from '../../../call/pause.ts'
import { LONG_PAUSES } from '../../../call/retry.ts'
import type { TransactionEffect } from '../../../contract/contract.ts'
import { NO_OPTIONS } from '../../data/call.ts'
import type { OwnedShard, Residents } from '../../entity/owner/owned-shard.ts'
import { isFencedOut } from '../../entity/run/group-commit.ts'
import type { Request } from '../../entity/run/request.ts'
import type { WorkflowDefinition } from '../definition/workflow.ts'
import { notFound } from '../history/commands.ts'
import { type Head, hasEnded } from '../history/head.ts'
import type { RunHistory } from '../history/history.ts'
import type { Command, Outcome, Start } from '../history/mail.ts'
import type { RunLog, Writer } from '../history/run-log.ts'
import { endOf, type RunStore } from '../history/store.ts'
import { checked } from '../run/checked.ts'
import type { WorkflowParts } from '../run/host.ts'
import type { RunObserver } from '../run/observer.ts'
import type { FinishedRuns } from './finished-runs.ts'
import type { Parking } from './parking.ts'
import { type Asked, answerAgain, answerTo, type Question } from './questions.ts'
import { Recovery } from './recovery.ts'
import { type Home, Resident } from './resident.ts'

/** The calls that the owner of a shard answers. Both can be repeated. A question follows `NO_COMMAND` as a second argument. */
export const COMMAND = 'command'
export const AWAIT_END = 'result'
const OFFER_EVERY_MS: Millis = 1000

/** Ends a call that waits for a change of its run. Returns false if the call goes on waiting. */
type Look = (head: Head, history?: RunHistory) => boolean

export interface ShardPorts {
  readonly runsOf: Home['runsOf']
  readonly definition: WorkflowDefinition
  readonly store: RunStore
  readonly parts: WorkflowParts
  readonly observer: RunObserver
  readonly parking: Parking<Resident>
  readonly finished: FinishedRuns
}

export class ShardRuns implements Residents, Home {
  readonly movesSingly = true
  readonly definition: WorkflowDefinition
  readonly store: RunStore
  readonly parts: WorkflowParts
  readonly observer: RunObserver
  readonly runsOf: Home['runsOf']
  readonly finished: FinishedRuns
  readonly writer: Writer
  isRecovering = true
  readonly #recovery: Recovery
  readonly #shard: OwnedShard
  readonly #parking: Parking<Resident>
  readonly #residents = new TurnoverMap<string, Resident>()
  /** The calls that wait for a change of a run. */
  readonly #waiting = new TurnoverMap<string, Map<Request, Look>>()
  readonly #unlisten: readonly (() => void)[]
  #isYielding = false

  constructor({ definition, store, parts, observer, parking, finished, runsOf }: ShardPorts, shard: OwnedShard) {
    this.finished = finished
    this.runsOf = runsOf
    this.definition = definition
    this.store = store
    this.parts = parts
    this.observer = observer
    this.#parking = parking
    this.#shard = shard
    this.writer = {
      isHeld: () => shard.isHeld && !parts.closed.aborted,
      options: NO_OPTIONS,
      commit: (id, effects) => this.#commit(id, effects),
    }
    const leave = (): void => {
      for (const resident of this.#residents.values()) resident.noteStop()
    }
    this.#unlisten = [onAbort(parts.closed, () => this.close()), onAbort(parts.ending, leave)]
    this.#recovery = new Recovery(this, shard.number % shard.division.wholes, {
      has: (id) => this.#has(id) && shard.division.covers(shard.number, id),
      load: (id) => this.#residentOf(id).recover(),
    })
    void this.#recovery.all().then(() => {
      this.isRecovering = false
    })
  }

  get isIdle(): boolean {
    for (const { isIdle } of this.#residents.values()) if (!isIdle) return false
    return true
  }

  get busy(): readonly string[] {
    return [...this.#residents].filter(([, { isIdle }]) => !isIdle).map(([id]) => id)
  }

  add(request: Request): void {
    this.#answer(request).catch((error: unknown) => {
      this.#forget(request)
      if (this.#has(request.id)) request.reject(error)
      else request.moved()
    })
  }

  close(): void {
    for (const unlisten of this.#unlisten) unlisten()
    this.keepOnly(new Set())
  }

  keepOnly(ids: ReadonlySet<string>): void {
    for (const [id, resident] of this.#residents) if (!ids.has(id)) this.#drop(resident, this.#moved(id))
    for (const [id, waiting] of this.#waiting) {
      if (ids.has(id)) continue
      this.#waiting.delete(id)
      for (const request of waiting.keys()) request.moved()
    }
  }

  arrived(id: string): void {
    void this.#recovery.one(id)
  }

  #has(id: string): boolean {
    return this.writer.isHeld() && this.#shard.has(id)
  }

  /** A straggler that must stay for one step goes on with its others. */
  mayBegin(id: string): boolean {
    const shard = this.#shard
    const stays = shard.isOpen || (shard.keeps(id) && shard.isHeld && !shard.isEnding() && this.#hasAttempts(id))
    return stays && !this.parts.ending.aborted
  }

  #hasAttempts(id: string): boolean {
    return this.#residents.get(id)?.hasAttempts === true
  }

  /** The newer program may start later, or fail to get the shard at first. */
  yieldToNewer(): void {
    const offer = async (): Promise<void> => {
      for (; this.writer.isHeld(); await pause(this.parts, OFFER_EVERY_MS)) this.#shard.yields()
    }
    if (!this.#isYielding) void offer()
    this.#isYielding = true
  }

  broke(log: RunLog, error: unknown): void {
    const { id } = log
    const resident = this.#residents.get(id)
    if (resident?.log !== log || !this.writer.isHeld()) return
    const why = this.parts.log?.explain(error)
    this.observer.warn(id, 'RUN_INTERRUPTED', `a commit has failed, and the run tries again: ${why}`)
    this.#drop(resident, error)
    const delay = withJitter(LONG_PAUSES.longestMs, this.parts.random)
    // Wait for the commands that the log still commits.
    void Promise.allSettled([log.write({ plan: () => {} }), pause(this.parts, delay)]).then(() =>
      this.#recovery.one(id),
    )
  }

  changed(resident: Resident): void {
    const { id, head, history } = resident.log
    if (this.#residents.get(id) !== resident) return
    if (head !== undefined)
      for (const [request, look] of this.#waiting.get(id) ?? []) if (look(head, history)) this.#forget(request)
    this.#parking.delete(resident)
    if (!resident.isIdle || head?.state === 'running') return
    if (resident.isLive) this.#parking.add(resident, history.bytes + history.largest, () => this.#evict(resident))
    else this.#evict(resident)
  }

  /** A run that has work again stays, and is parked when that is done. */
  #evict(resident: Resident): void {
    if (resident.isIdle && resident.log.head?.state !== 'running') this.#drop(resident, undefined)
  }

  #drop(resident: Resident, reason: unknown): void {
    resident.drop(reason)
    this.#parking.delete(resident)
    this.#residents.delete(resident.log.id)
  }

  #moved(id: string): TroupeError {
    return new TroupeError('LEASE_LOST', `${this.store.nameOf(id)} has left this program, and goes on in another one`)
  }

  #residentOf(id: string): Resident {
    if (!this.#has(id)) throw this.#moved(id)
    const resident = this.#residents.get(id) ?? new Resident(this, id)
    this.#residents.set(id, resident)
    this.parts.activity?.touch(this.store.workflow, id)
    return resident
  }

  async #answer(request: Request): Promise<void> {
    const { id, handler } = request
    // Calls alone must not keep a straggler here.
    if (this.#shard.keeps(id) && !this.#hasAttempts(id)) return request.moved()
    if (handler === AWAIT_END)
      return this.#await(request, (head, history) => (hasEnded(head) ? endOf(head, history) : undefined))
    const [given, question] = request.input as [Command, Question?]
    if (question?.type === 'entry')
      return this.#await(request, (head) => hasEnded(head) || (head.stream?.length ?? 0) > question.offset || undefined)
    if (question?.type === 'update') return this.#update(request, question)
    if (question?.type === 'query') return this.#query(request, question)
    if (question?.type === 'outcomes') return this.#outcomes(request, [given as Outcome, ...question.more])
    const command = 'isUnchecked' in given ? await checked(this.definition, given, this.store.values) : given
    request.resolve(await this.#residentOf(id).command(command, request))
  }

  async #outcomes(request: Request, outcomes: readonly Outcome[]): Promise<void> {
    const resident = this.#residentOf(request.id)
    await Promise.all(outcomes.map((outcome) => resident.command(outcome, request)))
    request.resolve(resident.log.history.children.size)
  }

  async #query(request: Request, asked: Asked): Promise<void> {
    const { id } = request
    const known = this.finished.has(id) ? await answerAgain(this, asked, id) : undefined
    request.resolve(known ?? (await this.#residentOf(id).query(asked, request)))
  }

  async #update(request: Request, asked: Asked): Promise<void> {
    const start =
      asked.start?.isUnchecked && ((await checked(this.definition, asked.start, this.store.values)) as Start)
    const resident = this.#residentOf(request.id)
    const outcome = await resident.update(start ? { ...asked, start } : asked, request)
    const { head, history } = resident.log
    if (outcome !== undefined && 'value' in outcome) return request.resolve(outcome)
    if (!this.#has(request.id)) throw this.#moved(request.id)
    if (head === undefined) throw notFound(this.store.nameOf(request.id))
    const again: Look = ({ nonce, state }) => {
      const isOver = nonce !== outcome?.nonce || state !== outcome.state
      if (isOver) void Promise.resolve().then(() => this.add(request))
      return isOver
    }
    const look = outcome !== undefined ? again : answering(request, (...run) => answerTo(this, asked, ...run))
    if (!look(head, history)) this.#keep(request, look)
  }

  /** Answers a call as soon as `answerOf` has an answer; with undefined if the run does not exist. */
  async #await(request: Request, answerOf: (head: Head, history?: RunHistory) => unknown): Promise<void> {
    const { id } = request
    const look = answering(request, answerOf)
    this.#keep(request, look)
    const head = this.#residents.get(id)?.log.head ?? (await this.store.readHead(id, NO_OPTIONS)).head
    if (this.#waiting.get(id)?.has(request) !== true) return
    if (head === undefined) request.resolve(undefined)
    if (head === undefined || look(head)) this.#forget(request)
  }

  #keep(request: Request, look: Look): void {
    if (request.isOver) return
    this.#waiting.set(request.id, (this.#waiting.get(request.id) ?? new Map<Request, Look>()).set(request, look))
    request.begin({ abort: () => this.#forget(request) })
  }

  #forget(request: Request): void {
    const waiting = this.#waiting.get(request.id)
    if (waiting?.delete(request) === true && waiting.size === 0) this.#waiting.delete(request.id)
  }

  async #commit(id: string, effects: readonly TransactionEffect[]): Promise<bigint> {
    const { commits } = this.#shard
    try {
      return await (effects.length === 1 ? commits.commit(id, effects) : commits.commitOnce(id, effects))
    } catch (error) {
      if (isFencedOut(error)) this.#shard.lose()
      throw error
    }
  }
}

function answering(request: Request, answerOf: (head: Head, history?: RunHistory) => unknown): Look {
  return (head, history) => {
    const answer = answerOf(head, history)
    if (answer !== undefined) request.resolve(answer)
    return answer !== undefined
  }
}

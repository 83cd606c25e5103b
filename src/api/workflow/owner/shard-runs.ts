/** The runs of a workflow in one shard, while this program owns it. */

import { messageOf, TroupeError } from '../../../base/error.ts'
import type { Millis } from '../../../base/time.ts'
import { onAbort } from '../../../call/aborts.ts'
import { pause } from '../../../call/pause.ts'
import type { TransactionEffect } from '../../../contract/contract.ts'
import { NO_OPTIONS } from '../../data/call.ts'
import { endOfPrefix } from '../../data/key.ts'
import type { OwnedShard, Residents } from '../../entity/owner/owned-shard.ts'
import { isFencedOut } from '../../entity/run/group-commit.ts'
import type { Request } from '../../entity/run/request.ts'
import type { WorkflowDefinition } from '../definition/workflow.ts'
import { type Head, hasEnded } from '../history/head.ts'
import { INDEX, indexPrefix, summaryOf } from '../history/index-entry.ts'
import type { Command } from '../history/mail.ts'
import type { RunLog, Writer } from '../history/run-log.ts'
import { endOf, type RunStore } from '../history/store.ts'
import { checked } from '../run/checked.ts'
import type { WorkflowParts } from '../run/host.ts'
import type { RunObserver } from '../run/observer.ts'
import type { Parking } from './parking.ts'
import { type Home, Resident } from './resident.ts'

/** The calls that the owner of a shard answers. Both can be repeated. */
export const COMMAND = 'command'
export const AWAIT_END = 'result'
const AGAIN_MS: Millis = 1000
/** How many interrupted runs are loaded at once. */
const RECOVERED_AT_ONCE = 64

export interface ShardPorts {
  readonly definition: WorkflowDefinition
  readonly store: RunStore
  readonly parts: WorkflowParts
  readonly observer: RunObserver
  readonly parking: Parking<Resident>
}

export class ShardRuns implements Residents, Home {
  readonly definition: WorkflowDefinition
  readonly store: RunStore
  readonly parts: WorkflowParts
  readonly observer: RunObserver
  readonly writer: Writer
  readonly #shard: OwnedShard
  readonly #parking: Parking<Resident>
  readonly #residents = new Map<string, Resident>()
  /** The calls that wait for the end of a run. */
  readonly #waiting = new Map<string, Set<Request>>()
  readonly #unlisten: () => void
  #isYielding = false

  constructor({ definition, store, parts, observer, parking }: ShardPorts, shard: OwnedShard) {
    this.definition = definition
    this.store = store
    this.parts = parts
    this.observer = observer
    this.#parking = parking
    this.#shard = shard
    this.writer = {
      get isHeld() {
        return shard.isHeld && !parts.closed.aborted
      },
      options: NO_OPTIONS,
      commit: (id, effects) => this.#commit(id, effects),
    }
    this.#unlisten = onAbort(parts.closed, () => this.close())
    void this.#recoverAll()
  }

  get isIdle(): boolean {
    for (const { isIdle } of this.#residents.values()) if (!isIdle) return false
    return true
  }

  get busy(): readonly string[] {
    return [...this.#residents].filter(([, { isIdle }]) => !isIdle).map(([id]) => id)
  }

  add(request: Request): void {
    const answer = request.handler === AWAIT_END ? this.#awaitEnd(request) : this.#command(request)
    answer.catch((error: unknown) => {
      this.#forget(request)
      if (this.#has(request.id)) request.reject(error)
      else request.moved()
    })
  }

  close(): void {
    this.#unlisten()
    this.keepOnly(new Set())
  }

  keepOnly(ids: ReadonlySet<string>): void {
    for (const [id, resident] of this.#residents) if (!ids.has(id)) this.#drop(resident, this.#moved(id))
    for (const [id, waiting] of this.#waiting) {
      if (ids.has(id)) continue
      this.#waiting.delete(id)
      for (const request of waiting) request.moved()
    }
  }

  arrived(id: string): void {
    void this.#recover(id)
  }

  #has(id: string): boolean {
    return this.writer.isHeld && this.#shard.has(id)
  }

  mayBegin(): boolean {
    return this.#shard.isOpen && !this.parts.ending.aborted
  }

  /** The newer program may start later, or fail to get the shard at first. */
  yieldToNewer(): void {
    const offer = async (): Promise<void> => {
      for (; this.writer.isHeld; await pause(this.parts, AGAIN_MS)) this.#shard.yields()
    }
    if (!this.#isYielding) void offer()
    this.#isYielding = true
  }

  broke(log: RunLog, error: unknown): void {
    const { id } = log
    const resident = this.#residents.get(id)
    if (resident?.log !== log || !this.writer.isHeld) return
    this.observer.warn(id, 'RUN_INTERRUPTED', `a commit has failed, and the run tries again: ${messageOf(error)}`)
    this.#drop(resident, error)
    // Wait for the commands that the log still commits.
    void Promise.allSettled([log.write({ plan: () => {} }), pause(this.parts, AGAIN_MS)]).then(() => this.#recover(id))
  }

  changed(resident: Resident): void {
    const { id, head, history } = resident.log
    if (this.#residents.get(id) !== resident) return
    if (head !== undefined && hasEnded(head)) this.#ended(id, head)
    this.#parking.delete(resident)
    if (!resident.isIdle || head?.state === 'running') return
    if (resident.isLive) this.#parking.add(resident, history.bytes, () => this.#evict(resident))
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
    return resident
  }

  async #command(request: Request): Promise<void> {
    const [given] = request.input as [Command]
    const command = 'isUnchecked' in given ? await checked(this.definition, given, this.store.values) : given
    request.resolve(await this.#residentOf(request.id).command(command, request))
  }

  async #awaitEnd(request: Request): Promise<void> {
    const { id } = request
    this.#waiting.set(id, (this.#waiting.get(id) ?? new Set()).add(request))
    request.begin({ abort: () => this.#forget(request) })
    const head = this.#residents.get(id)?.log.head ?? (await this.store.readHead(id, NO_OPTIONS)).head
    if (head === undefined) {
      if (this.#forget(request)) request.resolve(undefined)
    } else if (hasEnded(head)) this.#ended(id, head)
  }

  #ended(id: string, head: Head): void {
    for (const request of this.#waiting.get(id) ?? []) request.resolve(endOf(head))
    this.#waiting.delete(id)
  }

  /** Returns whether the call was still waiting. */
  #forget(request: Request): boolean {
    const waiting = this.#waiting.get(request.id)
    const wasWaiting = waiting?.delete(request) === true
    if (waiting?.size === 0) this.#waiting.delete(request.id)
    return wasWaiting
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

  /** Continues the runs that the former owner has left. A paused run gets another try, because this code may fit it. */
  async #recoverAll(): Promise<void> {
    const seen = new Set<string>()
    while (this.writer.isHeld) {
      const isWhole = await this.#recoverListed(seen).catch(() => false)
      if (isWhole) return
      await pause(this.parts, AGAIN_MS)
    }
  }

  /** Returns false if some shard of the index has not answered. */
  async #recoverListed(seen: Set<string>): Promise<boolean> {
    const shards = await this.store.learnShards()
    let isWhole = true
    const onMissing = (): void => {
      isWhole = false
    }
    const options = { reverse: false, limit: Number.POSITIVE_INFINITY, onMissing }
    const loading = new Set<Promise<unknown>>()
    for (const state of ['running', 'paused'] as const) {
      const from = indexPrefix(this.definition.name, state)
      for await (const entry of this.parts.driver.maps.scan(INDEX, { from, until: endOfPrefix(from) }, options)) {
        const { id } = summaryOf(entry)
        if (!this.writer.isHeld) return true
        if (shards.shardOf(id) !== this.#shard.number || seen.has(id)) continue
        seen.add(id)
        const load: Promise<unknown> = this.#recover(id).then(() => loading.delete(load))
        if (loading.add(load).size >= RECOVERED_AT_ONCE) await Promise.race(loading)
      }
    }
    return isWhole
  }

  async #recover(id: string): Promise<void> {
    try {
      await this.#residentOf(id).recover()
    } catch (error) {
      if (!this.#has(id)) return
      this.observer.warn(id, 'RUN_INTERRUPTED', `the run cannot be loaded: ${messageOf(error)}`)
      void pause(this.parts, 60 * AGAIN_MS).then(() => this.#recover(id))
    }
  }
}

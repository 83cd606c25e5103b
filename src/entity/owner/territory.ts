/** The entities of one shard, while this program runs them. */

import type { Millis } from '../../base/time.ts'
import { pause } from '../../data/waiting.ts'
import type { Fence, Hold } from '../../driver/contract.ts'
import type { EntityDefinition } from '../definition/entity.ts'
import { GroupCommit } from '../run/group-commit.ts'
import { type Ground, Instance } from '../run/instance.ts'
import type { Request } from '../run/request.ts'
import type { EntityRun } from '../run/run.ts'

/**
 * How many entities stay in memory after their last use. Beyond that number, those that are idle leave the memory
 * earlier.
 */
const RECENT_LIMIT = 10_000
/** How long handlers may take to finish before the shard is handed over without them. */
const LEAVE_MS: Millis = 10_000
const LEAVE_STEP_MS: Millis = 5

export interface TerritoryParts {
  readonly definition: EntityDefinition
  readonly parts: Ground['parts']
  readonly unanswered: Ground['unanswered']
  /** Finds a program with the handler, or with a newer definition. See {@link Ground.yields}. */
  readonly successorFor: (handler: string | undefined) => string | undefined
  /** Asks another program to take over the entities of a shard. */
  readonly offer: (territory: Territory, successor: string) => void
}

export class Territory implements Ground {
  readonly definition: EntityDefinition
  readonly parts: Ground['parts']
  readonly fence: Fence
  readonly commits: GroupCommit
  /**
   * Resolves when this program has lost the shard or given it up, with the program that should run it next, or `''`.
   */
  readonly ended: Promise<string>
  /** The program that was asked to take over the shard. */
  successor: string | undefined
  readonly #ports: TerritoryParts
  readonly #hold: Hold
  #end: (to: string) => void = () => {}
  #state: 'open' | 'leaving' | 'over' = 'open'
  #leaving: Promise<void> | undefined
  /** Whether a handler waits for another entity. Only a handover updates it. */
  #isCalling = false
  /** When this program began to run the shard. */
  readonly since: Millis
  /** The entities that were used since the last sweep, and those that were used between the last two sweeps. */
  #recent = new Map<string, Instance>()
  #older = new Map<string, Instance>()
  /** How many recent entities there are when the next sweep begins. */
  #limit = RECENT_LIMIT

  constructor(ports: TerritoryParts, hold: Hold) {
    this.#ports = ports
    this.definition = ports.definition
    this.parts = ports.parts
    this.#hold = hold
    this.since = ports.parts.clock.now()
    this.fence = { name: hold.name, token: hold.token }
    this.commits = new GroupCommit(ports.definition.map, this.fence, ports.parts.driver.transactions)
    this.ended = new Promise((resolve) => {
      this.#end = resolve
    })
    hold.lost.addEventListener('abort', () => this.lose(), { once: true })
  }

  get isHeld(): boolean {
    // The lease compares the clock now, so this answer is right even after the process was suspended.
    return this.#state !== 'over' && !this.#hold.lost.aborted
  }

  /**
   * During a handover, calls of other entities are taken as long as a handler here waits for such a call. Otherwise the
   * handover would wait for the handler, and the handler for the handover.
   */
  takes(request: Request): boolean {
    return (this.#state === 'open' || (this.#isCalling && request.callers.length > 0)) && this.isHeld
  }

  get isIdle(): boolean {
    return !this.#some(({ isIdle }) => !isIdle)
  }

  #some(isSo: (instance: Instance) => boolean): boolean {
    for (const instances of [this.#recent, this.#older])
      for (const instance of instances.values()) if (isSo(instance)) return true
    return false
  }

  unanswered(calls: Parameters<Ground['unanswered']>[0]): ReturnType<Ground['unanswered']> {
    return this.#ports.unanswered(calls)
  }

  yields(handler?: string): boolean {
    this.successor = this.#ports.successorFor(handler)
    if (this.successor === undefined) return false
    this.#ports.offer(this, this.successor)
    return true
  }

  add(request: Request): void {
    const { id } = request
    let instance = this.#recent.get(id)
    if (instance === undefined) {
      instance = this.#older.get(id) ?? new Instance(this, id)
      this.#older.delete(id)
      this.#recent.set(id, instance)
      if (this.#recent.size > this.#limit) this.sweep()
    }
    instance.add(request)
  }

  runOf(id: string): EntityRun | undefined {
    return (this.#recent.get(id) ?? this.#older.get(id))?.run
  }

  /** Drops the entities that were not used since the sweep before this one. */
  sweep(): void {
    const kept = [...this.#older].filter(([, instance]) => !instance.isIdle)
    this.#older = this.#recent
    this.#recent = new Map(kept)
    this.#limit = kept.length + RECENT_LIMIT
  }

  /** Takes no new calls, lets handlers finish, and hands the shard over. */
  leave(to: string): Promise<void> {
    this.#leaving ??= this.#leave(to)
    return this.#leaving
  }

  /**
   * Called when the lock of the shard is lost, so that another program may run the entities now. The running handlers
   * can no longer commit.
   */
  lose(): void {
    if (this.#state === 'over') return
    this.#close('')
  }

  async #leave(to: string): Promise<void> {
    if (this.#state !== 'open') return
    this.#state = 'leaving'
    const { clock } = this.parts
    const end = clock.now() + LEAVE_MS
    while (!this.isIdle && this.isHeld && clock.now() < end) {
      this.#isCalling = this.#some(({ run }) => (run?.awaited?.size ?? 0) > 0)
      await pause(this.parts, LEAVE_STEP_MS)
    }
    if (this.isHeld) this.#close(to)
  }

  #close(to: string): void {
    this.#state = 'over'
    const reason = this.#hold.lost.aborted
      ? this.#hold.lost.reason
      : new Error('another program has taken over this entity')
    for (const instances of [this.#recent, this.#older]) for (const { run } of instances.values()) run?.abort(reason)
    this.#end(to)
  }
}

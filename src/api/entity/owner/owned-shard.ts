/** The entities of one shard, while this program runs them. */

import type { Millis } from '../../../base/time.ts'
import { JoinedSignal } from '../../../call/aborts.ts'
import { pause } from '../../../call/pause.ts'
import { retryDelay } from '../../../call/retry.ts'
import type { Fence, Hold } from '../../../contract/contract.ts'
import type { EntityDefinition } from '../definition/entity.ts'
import { GroupCommit } from '../run/group-commit.ts'
import type { EntityShard } from '../run/instance.ts'
import type { Request } from '../run/request.ts'
import type { EntityRun } from '../run/run.ts'
import type { Division } from './division.ts'
import type { Group, Stragglers } from './stragglers.ts'

/** How long a busy shard takes calls after a handover has failed, if the next one is not urgent. */
const OPEN_MS: Millis = 5000
const LEAVE_STEP_MS: Millis = 5
/** The pause between two looks at the stragglers is a share of the time since the move, up to a limit. */
const LOOK = { share: 1 / 200, longestMs: 100 } as const
/** How long a parting program waits for the handlers of a shard. Entities that are still busy then become stragglers. */
const PARTING_MS: Millis = 50

/** The entities or runs of a shard that are in memory. */
export interface Residents {
  /**
   * Whether planned moves leave stragglers too, which share one lock. No fence then separates a straggler from its next
   * owner, so all its changes must be conditional, and all its answers must follow from stored data.
   */
  readonly movesSingly?: boolean
  /** Whether the shard can be handed over without stopping any work. */
  readonly isIdle: boolean
  /** Whether the search for the work that the former owner has left is under way. */
  readonly isRecovering?: boolean
  /** The ids of those that are not idle. */
  readonly busy: readonly string[]
  /** The present runs of handlers. */
  readonly runs?: readonly EntityRun[]
  add(request: Request): void
  runOf?(id: string): EntityRun | undefined
  /** Drops all others, which are idle, because another program runs them from now on. */
  keepOnly(ids: ReadonlySet<string>): void
  /** Called when the former owner of the shard has let a straggler go. */
  arrived?(id: string): void
  /** Drops those that were not used since the sweep before this one. */
  sweep?(): void
  /** Stops all work, because this program does not own the shard any more. */
  close(reason: unknown): void
}

interface OwnedShardParts {
  readonly number: number
  readonly definition: EntityDefinition
  readonly parts: EntityShard['parts'] & {
    readonly closed: AbortSignal
    readonly residentsOf: (shard: OwnedShard) => Residents
  }
  readonly unanswered: EntityShard['unanswered']
  readonly stragglers: Stragglers
  readonly division: Division
  /** Whether this program gives all its shards up. */
  readonly isEnding: () => boolean
  /** Tells the other programs that a straggler stays here, or no longer does. */
  readonly tellKept: (id: string, isKept: boolean) => void
  /** Tells the present owner of the shard that stragglers are free, although their lock is not. */
  readonly tellFreed: (group: Group) => void
  /** Asks the programs with the handler, or with a newer definition, to take over. See {@link EntityShard.yields}. */
  readonly askSuccessors: (handler: string | undefined) => readonly string[]
}

export class OwnedShard implements EntityShard {
  /** The position of the shard in `Shards.keys`, or the number of a part. */
  readonly number: number
  readonly division: Division
  readonly residents: Residents
  readonly definition: EntityDefinition
  readonly parts: OwnedShardParts['parts']
  readonly unanswered: EntityShard['unanswered']
  readonly fence: Fence
  readonly commits: GroupCommit
  readonly isEnding: OwnedShardParts['isEnding']
  readonly stragglers: Stragglers
  /**
   * Resolves when this program has lost the shard or given it up, with the program that should run it next, or `''`.
   */
  readonly ended: Promise<string>
  /** The programs that were asked to take over the shard. */
  readonly successors: Set<string> = new Set()
  readonly #askSuccessors: OwnedShardParts['askSuccessors']
  readonly #hold: Hold
  readonly #tellKept: OwnedShardParts['tellKept']
  readonly #tellFreed: OwnedShardParts['tellFreed']
  /** The label of the lock that stragglers share. */
  readonly #label: string
  /** The stragglers that have left, while others still need that lock. */
  readonly #freed: string[] = []
  /** Ends the wait for the stragglers of earlier owners. */
  readonly #following: JoinedSignal
  /** The entities that stay here while the rest of the shard moves on. */
  #kept: Set<string> | undefined
  /** Their locks, once this program no longer needs that of the shard. */
  #keptHolds: Set<Hold> | undefined
  /** Resolves when no straggler is left here. */
  parted: Promise<void> | undefined
  readonly #ending = Promise.withResolvers<string>()
  #state: 'open' | 'leaving' | 'over' = 'open'
  /** Undefined until the first attempt at a handover. */
  #slow: SlowRuns | undefined
  #failedAt: Millis = Number.NEGATIVE_INFINITY
  /** Whether a handler waits for another entity. Only a handover updates it. */
  #isCalling = false
  /** When this program began to run the shard. */
  readonly since: Millis

  constructor(ports: OwnedShardParts, hold: Hold) {
    this.#askSuccessors = ports.askSuccessors
    this.unanswered = ports.unanswered
    this.definition = ports.definition
    this.parts = ports.parts
    this.number = ports.number
    this.division = ports.division
    this.isEnding = ports.isEnding
    this.#hold = hold
    this.stragglers = ports.stragglers
    this.#label = String(hold.token)
    this.#tellFreed = ports.tellFreed
    this.#tellKept = ports.tellKept
    this.#following = new JoinedSignal([ports.parts.closed])
    this.since = ports.parts.clock.now()
    this.fence = { name: hold.name, token: hold.token }
    this.commits = new GroupCommit(ports.definition.map, this.fence, ports.parts.driver.transactions)
    this.ended = this.#ending.promise
    hold.lost.addEventListener('abort', () => this.#keptHolds ?? this.lose(), { once: true })
    this.residents = ports.parts.residentsOf(this)
    ports.stragglers.follow(this.#following.signal, (id) => this.residents.arrived?.(id))
    // A lock that was lost before this moment has fired no event here.
    if (hold.lost.aborted) this.lose()
  }

  get isHeld(): boolean {
    // The lease compares the clock now, so this answer is right even after the process was suspended.
    return this.#state !== 'over' && this.#lostHold === undefined
  }

  get #lostHold(): Hold | undefined {
    if (this.#keptHolds !== undefined) return [...this.#keptHolds].find(({ lost }) => lost.aborted)
    return this.#hold.lost.aborted ? this.#hold : undefined
  }

  /** The stragglers that stay with this program. */
  get kept(): Iterable<string> {
    return this.#kept ?? []
  }

  keeps(id: string): boolean {
    return this.#kept?.has(id) === true
  }

  /** Whether an entity of the shard belongs here, and not to an earlier or a later owner. */
  has(id: string): boolean {
    const { awaited } = this.stragglers
    return this.#kept?.has(id) ?? (awaited.size === 0 || !awaited.has(id))
  }

  /** Whether the shard is held, and no handover is under way or urgent. */
  get isOpen(): boolean {
    return this.#state === 'open' && this.isHeld && this.#slow?.isUrgent(this.parts.clock.now()) !== true
  }

  /**
   * During a handover, calls of other entities are taken as long as a handler here waits for such a call. Otherwise the
   * handover would wait for the handler, and the handler for the handover.
   */
  takes(request: Request): boolean {
    if (!this.has(request.id)) return false
    if (this.#kept !== undefined) return this.#staysWithStraggler(request) && this.isHeld
    const isOpen = this.#state === 'open' && !this.#holdsBack(request)
    return (isOpen || (this.#isCalling && request.callers.length > 0)) && this.isHeld
  }

  /** A straggler answers queries. Other calls wait behind its handler, and then move on. */
  #staysWithStraggler({ id, handler }: Request): boolean {
    return Object.hasOwn(this.definition.queries, handler) || this.residents.runOf?.(id) !== undefined
  }

  #holdsBack(request: Request): boolean {
    const isHeldBack = this.#slow?.holdsBack(request, this.parts.clock.now()) === true
    return isHeldBack && !Object.hasOwn(this.definition.queries, request.handler)
  }

  get isIdle(): boolean {
    return this.residents.isIdle
  }

  yields(handler?: string): boolean {
    const successors = this.#askSuccessors(handler)
    for (const successor of successors) this.successors.add(successor)
    return successors.length > 0
  }

  /**
   * Tries to hand the shard over: takes no new calls for a moment, in which the running handlers must finish. If they do
   * not, the shard stays here, and the caller tries again later. So no handler is stopped, and none stops the others.
   *
   * @param isUrgent whether calls of slow handlers wait for the next owner, so that the shard becomes quiet
   * @returns whether the shard takes calls again, after it has refused some
   */
  async leave(to: string, isUrgent: boolean): Promise<boolean> {
    if (this.#state !== 'open') return false
    const { clock } = this.parts
    const begun = clock.now()
    this.#slow ??= new SlowRuns()
    if (isUrgent) this.#slow.urge(begun)
    const isTooSoon = begun < this.#failedAt + (isUrgent ? QUIET_MS : OPEN_MS)
    if (this.#look(this.#slow, begun) || (isTooSoon && !this.isIdle)) return false
    this.#state = 'leaving'
    while (!this.isIdle && this.isHeld && clock.now() < begun + (this.#onlyCommits ? COMMIT_MS : QUIET_MS)) {
      await pause(this.parts, LEAVE_STEP_MS)
      this.#look(this.#slow, clock.now())
    }
    if (!this.isHeld) return false
    if (this.isIdle) {
      this.#close(to)
      return false
    }
    this.#state = 'open'
    this.#failedAt = clock.now()
    return true
  }

  /** Whether `part` can begin. */
  get mayPart(): boolean {
    return (
      this.#state === 'open' && this.stragglers.hasRoomFor(this.residents.busy, this.residents.movesSingly === true)
    )
  }

  /** Hands the shard over at once, and each of its busy entities as soon as that is idle. */
  part(to: string): Promise<void> {
    this.#state = 'leaving'
    this.#isCalling = false
    this.#following.abort(undefined)
    this.parted = this.#part(to)
    return this.parted
  }

  async #part(to: string): Promise<void> {
    const { clock } = this.parts
    const end = clock.now() + PARTING_MS
    await this.#until(() => this.isIdle || clock.now() >= end)
    if (this.isHeld && !this.isIdle) await this.#keepBusy(to)
    else this.#close(to)
  }

  async #keepBusy(to: string): Promise<void> {
    const kept = new Set(this.residents.busy)
    this.#kept = kept
    this.residents.keepOnly(kept)
    for (const id of kept) this.#tellKept(id, true)
    const holds = await this.#lock([...kept])
    if (holds !== undefined) {
      this.commits.separate(holds)
      await this.#until(() => !this.commits.needsShard)
      if (this.isHeld) this.#keptHolds = new Set(holds.values())
      this.#ending.resolve(to)
    }
    await this.#until(() => {
      const busy = new Set(this.residents.busy)
      this.residents.keepOnly(busy)
      for (const id of kept) if (!busy.has(id)) this.#letGo(id, holds?.get(id))
      return kept.size === 0
    })
    this.#close(to)
    for (const id of kept) this.#letGo(id, holds?.get(id))
  }

  /** Without their locks, the busy entities keep the whole shard. So this tries until they are idle. */
  async #lock(ids: readonly string[]): Promise<Map<string, Hold> | undefined> {
    const groups: Group[] = this.residents.movesSingly === true ? [[this.#label, ids]] : ids.map((id) => [id, [id]])
    for (let failures = 0; this.isHeld && !this.parts.closed.aborted && !this.isIdle; failures++) {
      const holds = await this.stragglers.keep(groups)
      if (holds !== undefined) return holds
      await pause(this.parts, retryDelay(this.parts, failures))
    }
    return undefined
  }

  #letGo(id: string, hold: Hold | undefined): void {
    this.#kept?.delete(id)
    this.#tellKept(id, false)
    if (this.residents.movesSingly === true && this.#kept?.size !== 0) {
      this.#freed.push(id)
      this.#tellFreed([this.#label, [id]])
    } else if (hold !== undefined) {
      this.#keptHolds?.delete(hold)
      hold.release({}).catch(() => {})
    }
  }

  /** Tells a new owner of the shard which stragglers have left. The stored list still names them. */
  repeatFreed(): void {
    if (this.#freed.length > 0) this.#tellFreed([this.#label, this.#freed])
  }

  /** Waits for a condition, as long as this program has its locks. */
  async #until(isSo: () => boolean): Promise<void> {
    const { clock, closed } = this.parts
    const begun = clock.now()
    while (this.isHeld && !closed.aborted && !isSo())
      await pause(this.parts, Math.min(LOOK.longestMs, Math.max(LEAVE_STEP_MS, (clock.now() - begun) * LOOK.share)))
  }

  /** Whether all handlers have ended, and some wait for their commits. New calls would wait as long for theirs. */
  get #onlyCommits(): boolean {
    const { runs = [] } = this.residents
    return runs.length > 0 && runs.every(({ isOver }) => isOver)
  }

  /** Returns whether a run is slow. */
  #look(slow: SlowRuns, now: Millis): boolean {
    const { runs = [] } = this.residents
    this.#isCalling = runs.some(({ awaited }) => (awaited?.size ?? 0) > 0)
    return slow.look(runs, now)
  }

  /**
   * Called when the lock of the shard is lost, so that another program may run the entities now. The running handlers
   * can no longer commit.
   */
  lose(): void {
    this.#close('')
  }

  #close(to: string): void {
    if (this.#state === 'over') return
    this.#state = 'over'
    this.#following.abort(undefined)
    this.#following.release()
    const reason = this.#lostHold?.lost.reason ?? new Error('another program has taken over this entity')
    this.residents.close(reason)
    this.#ending.resolve(to)
  }
}

/** How long a shard waits for its handlers before a handover, at most. A handler that takes longer is slow. */
const QUIET_MS: Millis = 250
/** The same for a run whose handler has ended, because a distant program needs longer for each commit. */
const COMMIT_MS: Millis = 2000
/** How long a handover stays urgent after the last demand for it. */
const URGENT_MS: Millis = 2000

/** Finds the runs that delay the handover of a shard, and the calls that would delay it further. */
class SlowRuns {
  /** The runs at the last look, each with the time when it was first seen. */
  #seen = new Map<EntityRun, Millis>()
  #urgency: { readonly since: Millis; until: Millis; readonly handlers: Set<string> } | undefined
  /** The entities that had a slow run at the last look. */
  #ids = new Set<string>()

  /** Notes that the handover cannot wait for a quiet moment that may never come. */
  urge(now: Millis): void {
    if (this.#urgency === undefined || now >= this.#urgency.until)
      this.#urgency = { since: now, until: now, handlers: new Set() }
    this.#urgency.until = now + URGENT_MS
  }

  isUrgent(now: Millis): boolean {
    return this.#urgency !== undefined && now < this.#urgency.until
  }

  /** Looks at the present runs. Returns whether one is slow. */
  look(runs: readonly EntityRun[], now: Millis): boolean {
    this.#seen = new Map(runs.map((run) => [run, this.#seen.get(run) ?? now]))
    this.#ids = new Set()
    for (const [{ id, handler, isOver }, since] of this.#seen) {
      if (now - since < (isOver ? COMMIT_MS : QUIET_MS)) continue
      this.#ids.add(id)
      if (this.#urgency !== undefined && since > this.#urgency.since) this.#urgency.handlers.add(handler)
    }
    return this.#ids.size > 0
  }

  /**
   * Whether a call must wait for the next owner. That is so during an urgent handover, if the call would wait behind a
   * slow run anyway, or if its handler has begun another slow run since the handover became urgent.
   */
  holdsBack({ id, handler }: Request, now: Millis): boolean {
    return this.isUrgent(now) && (this.#ids.has(id) || this.#urgency?.handlers.has(handler) === true)
  }
}

/** Decides which shards of a definition this program runs, and holds their locks. */

import { type Pauses, pauseLength, withJitter } from '../../../base/backoff.ts'
import { isTroupeError } from '../../../base/error.ts'
import { type Millis, nextBeat, type TimePorts, type Timer } from '../../../base/time.ts'
import { onAbort } from '../../../call/aborts.ts'
import { pause } from '../../../call/pause.ts'
import { isTransient, retry, retryDelay, SHORT_PAUSES } from '../../../call/retry.ts'
import type { Hold, Shards } from '../../../contract/contract.ts'
import type { EntityDefinition } from '../definition/entity.ts'
import { type EntityNetwork, type OwnerEvents, PAUSE_LIMIT_MS } from '../peer/network.ts'
import type { Offer, OtherProgram } from '../peer/program.ts'
import { type Division, PARTS, withPermit } from './division.ts'
import { OwnedShard } from './owned-shard.ts'
import { planOf, SLOW } from './plan.ts'
import { type Group, lockOf, Stragglers } from './stragglers.ts'

/**
 * How long the owner of a shard may be out of touch before another program takes over. A program that loses its locks
 * because it is overloaded asks for more time, so that its entities do not wander from one busy program to the next.
 */
const TTL_MS: Millis = 1000
const LONGEST_TTL_MS: Millis = 2000
/** How long a program must have kept a lock before it returns to the shorter `TTL_MS`. */
const STEADY_MS: Millis = 60_000
/** The pause before a lock is asked for again that the engine has refused for another reason than an outage. */
const REFUSED_MS: Millis = 1000
/** How many programs wait for the lock of a shard, its owner included. */
const CANDIDATES = 3
/**
 * How long no shard is handed over to a program that did not get the lock of the last one. Such a program may reach the
 * other programs, but not the leader. The time doubles with each failure.
 */
const REFUSAL: Pauses = { firstMs: 1000, longestMs: 60_000 }
/**
 * How long a program keeps a shard whose entities are busy, though another program should run it. So after the loss of
 * a program, each of its entities is loaded once, and not twice.
 */
const KEEP_BUSY_MS: Millis = 5000
/**
 * How long after the loss of a program a new shard counts as busy, even if its entities are idle: the calls that have
 * waited for the shard may be on their way.
 */
const AFTER_LOSS_MS: Millis = LONGEST_TTL_MS + KEEP_BUSY_MS
/** How often a program asks for the shards that it should run. */
const ASK_MS: Millis = 250
/** How often a program that ends tries to hand a shard over. */
const LEAVE_MS: Millis = 50

export interface OwnershipParts {
  readonly definition: EntityDefinition
  readonly parts: OwnedShard['parts']
  readonly network: EntityNetwork
  readonly shards: Shards
  readonly division: Division
  /** Called when this program begins to run a shard, or takes its calls again after a handover has failed. */
  readonly opened: (shard: number) => void
}

interface Acquired {
  readonly hold: Hold
  readonly stragglers: Stragglers
  /** Orders the owners of a shard and of its parts. */
  readonly token: bigint
}

export class Ownership implements OwnerEvents {
  /** The shards that this program runs, by number; undefined for the others. */
  readonly ownedShards: (OwnedShard | undefined)[] = []
  /** The shards that have moved on, while stragglers are still here. Meanwhile, a shard may return and leave again. */
  readonly #parted = new Set<OwnedShard>()
  readonly #definition: EntityDefinition
  readonly #parts: OwnershipParts['parts']
  readonly #network: EntityNetwork
  readonly #division: Division
  /** Whether the plan is for the parts of shards. */
  #isDivided = false
  /** The token with which this program has announced each of its shards. */
  readonly #tokens: bigint[] = []
  readonly #opened: (shard: number) => void
  /** The other programs that can run entities of this definition, by id. */
  readonly #others = new Map<string, Offer>()
  readonly #nearShards: NearShards
  /** The shards that are near each program; see `Shards.isNear`. */
  readonly #near = new Map<string, ReadonlySet<number>>()
  /** For each shard, the programs that can run it, the preferred one first. */
  #plan: readonly (readonly string[])[] = []
  /** The shards that another program has asked this one to take. */
  readonly #taken = new Set<number>()
  /** The program to which each shard was handed over last. */
  readonly #recipients = new Map<number, string>()
  /** The programs that did not take a shard, and how long they are refused. */
  readonly #refused = new Map<string, { readonly until: Millis; readonly failures: number }>()
  /** The controllers that end the wait for the lock of a shard. */
  readonly #waits = new Map<number, AbortController>()
  /** The errors with which the engine has last refused the locks of shards. */
  readonly #failures = new Map<number, { readonly error: unknown }>()
  #ttl: Millis = TTL_MS
  /** When another program that ran this definition was last lost. */
  #lostAt: Millis = Number.NEGATIVE_INFINITY
  #asking: Timer | undefined
  #isUpdateDue = false
  #isBegun = false
  #isLeaving = false
  #isEnding = false

  constructor({ definition, parts, network, shards, division, opened }: OwnershipParts) {
    this.#definition = definition
    this.#parts = parts
    this.#network = network
    this.#division = division
    this.#opened = opened
    this.#nearShards = new NearShards(shards, parts, parts.closed, (near) => {
      for (const program of network.programs) network.tellNear(program, definition.name, near)
      this.moveNear(network.id, near)
    })
    this.#near.set(network.id, this.#nearShards.all)
  }

  /** Returns the shard that an entity has in this program, if any. */
  homeOf(shard: number, id: string): OwnedShard | undefined {
    const owned = this.ownedShards[shard]
    if (this.#parted.size === 0 || owned?.has(id) === true) return owned
    for (const parted of this.#parted) if (parted.has(id)) return parted
    return owned
  }

  freed(shard: number, label: string, ids: readonly string[]): void {
    this.ownedShards[shard]?.stragglers.free([label, ids])
  }

  /** Notes which shards are near a program from now on. */
  moveNear(program: string, shards: ReadonlySet<number>): void {
    this.#near.set(program, shards)
    this.#updateSoon()
  }

  /** Meets the programs that have joined so far, and then asks for the locks of shards. */
  begin(): void {
    const { name } = this.#definition
    for (const program of this.#network.programs) {
      this.announce(program)
      const offer = program.offers.get(name)
      if (offer !== undefined) this.joined(program.id, offer)
      this.moveNear(program.id, program.near.get(name) ?? new Set())
    }
    this.#isBegun = true
    this.#update()
  }

  announce(program: OtherProgram): void {
    const { name } = this.#definition
    this.#network.tellNear(program, name, this.#nearShards.all)
    for (const owned of [...this.ownedShards, ...this.#parted])
      for (const id of owned?.kept ?? []) this.#network.keeps(name, id, true, [program])
    for (const [shard, owned] of this.ownedShards.entries())
      if (owned?.isHeld === true) this.#network.tellOwner(program, name, shard, this.#tokens[shard] ?? 0n)
    this.reviewDivision()
  }

  reviewDivision(): void {
    if (this.#wantsParts !== this.#isDivided) this.#updateSoon()
  }

  get #wantsParts(): boolean {
    if (!this.#division.isWantedBy(this.#others.size + 1)) return false
    return Array.from(this.#network.programs).every(({ knowsParts }) => knowsParts)
  }

  joined(id: string, offer: Offer): void {
    this.#others.set(id, offer)
    if (this.#isLeaving) {
      this.#update()
      this.end()
    } else this.#updateSoon()
  }

  left(id: string): void {
    this.#refused.delete(id)
    this.#near.delete(id)
    if (!this.#others.delete(id)) return
    this.#lostAt = this.#parts.clock.now()
    this.#update()
  }

  /** Handles the news that another program wants to run the shard. */
  wanted(shard: number, by: string): void {
    const offer = this.#others.get(by)
    const owned = this.ownedShards[shard]
    if (owned === undefined || offer === undefined || offer.version < this.#definition.version) return
    const now = this.#parts.clock.now()
    const mayLeave = now - owned.since > KEEP_BUSY_MS || (now - this.#lostAt > AFTER_LOSS_MS && owned.isIdle)
    const isPlanned = this.#plan[shard]?.[0] === by && mayLeave && this.#hasAllHandlers(offer)
    // Stay a moment, so that the calls for which the shard has come here can run before it leaves for other ones.
    const isNeeded = owned.successors.has(by) && now - owned.since >= ASK_MS
    const isRefused = (this.#refused.get(by)?.until ?? 0) > now
    if (!(isPlanned || isNeeded) || isRefused) return
    if (owned.residents.movesSingly === true && this.#mayPart(owned)) void owned.part(by)
    else void this.#leave(shard, owned, by, isNeeded)
  }

  /** Handles the news that a program runs the shard from now on. */
  moved(shard: number, to: string): void {
    this.reviewDivision()
    for (const parted of this.#parted) if (this.#withRivals(parted.number).includes(shard)) parted.repeatFreed()
    if (this.#taken.delete(shard) && to !== this.#network.id) this.#update()
    const recipient = this.#recipients.get(shard)
    if (recipient === undefined) return
    this.#recipients.delete(shard)
    if (recipient === to) {
      this.#refused.delete(recipient)
      return
    }
    const { failures: earlier = 0, until = 0 } = this.#refused.get(recipient) ?? {}
    // Shards that were handed over together count as one failure.
    if (until > this.#parts.clock.now()) return
    this.#refused.set(recipient, {
      until: this.#parts.clock.now() + pauseLength(REFUSAL, earlier),
      failures: earlier + 1,
    })
  }

  /** The shards and parts whose owners may wait for the stragglers of this one. */
  #withRivals(shard: number): readonly number[] {
    return [shard, ...this.#division.rivalsOf(shard)]
  }

  /** Takes a shard that another program has asked this one to run. */
  take(shard: number): void {
    if (this.#taken.has(shard) || !this.#isPlanned(shard)) return
    this.#taken.add(shard)
    this.#update()
  }

  /**
   * Asks the programs that have `handler`, and no older version of the definition, to run a shard. Without `handler`, it
   * asks those with a newer version. Returns their ids.
   */
  #askSuccessors(shard: number, owned: OwnedShard, handler: string | undefined): readonly string[] {
    const { name, version: own } = this.#definition
    const isFit = ({ version, handlers }: Offer): boolean =>
      handler === undefined ? version > own : version >= own && handlers.includes(handler)
    const successors = [...this.#others].filter(([, offer]) => isFit(offer)).map(([id]) => id)
    if (this.ownedShards[shard] === owned) for (const id of successors) this.#network.offer(name, shard, id)
    return successors
  }

  /** Why no program runs the shard: the engine refuses its lock to this program, and there is no other one. */
  failureOf(shard: number): { readonly error: unknown } | undefined {
    return this.#hasOthers ? undefined : this.#failures.get(shard)
  }

  /** Whether this program has nothing left to do here: no handler runs, and after `end`, no shard is left. */
  get isDone(): boolean {
    if (this.#parted.size > 0) return false
    return this.ownedShards.every((owned) => owned === undefined || (!this.#isEnding && owned.isIdle))
  }

  /** Hands all shards over as soon as there is another program that runs the definition. */
  leave(): void {
    this.#isLeaving = true
    if (this.#hasOthers) this.end()
  }

  /** Hands all shards of this program over to other programs. */
  end(): void {
    if (this.#isEnding) return
    this.#isEnding = true
    for (const wait of this.#waits.values()) wait.abort()
    for (const [shard, owned] of this.ownedShards.entries()) if (owned !== undefined) void this.#giveUp(shard, owned)
  }

  /** Stops all work at once. A handler may ignore its signal, and its caller must still learn that the call has moved. */
  abandon(reason: unknown): void {
    for (const owned of [...this.ownedShards, ...this.#parted]) {
      owned?.lose()
      for (const run of owned?.residents.runs ?? []) run.fail(reason)
    }
  }

  async #giveUp(shard: number, owned: OwnedShard): Promise<void> {
    while (owned.isHeld && !this.#parts.closed.aborted) {
      const to = this.#plan[shard]?.find((other) => this.#others.has(other)) ?? ''
      await (this.#mayPart(owned) ? owned.part(to) : this.#leave(shard, owned, to, true))
      if (owned.isHeld) await pause(this.#parts, LEAVE_MS)
    }
  }

  #mayPart(owned: OwnedShard): boolean {
    return this.#hasOthers && owned.mayPart
  }

  async #leave(shard: number, owned: OwnedShard, to: string, isUrgent: boolean): Promise<void> {
    if (await owned.leave(to, isUrgent)) this.#open(shard)
  }

  #open(shard: number): void {
    this.#network.owns(this.#definition.name, shard, this.#tokens[shard] ?? 0n)
    this.#opened(shard)
  }

  get #hasOthers(): boolean {
    return this.#others.size > 0
  }

  /** A program that lacks a handler gets a shard only for a call that needs it. Otherwise the shard would soon return. */
  #hasAllHandlers({ handlers }: Offer): boolean {
    return Object.keys(this.#definition.handlers).every((name) => handlers.includes(name))
  }

  /** Programs that join together lead to one plan, so that no lock is asked for in vain. */
  #updateSoon(): void {
    if (!this.#isBegun || this.#isUpdateDue) return
    this.#isUpdateDue = true
    void Promise.resolve().then(() => {
      this.#isUpdateDue = false
      this.#update()
    })
  }

  #update(): void {
    if (this.#isEnding || !this.#isBegun) return
    const { wholes } = this.#division
    const [programs, wasDivided] = [[this.#network.id, ...this.#others.keys()], this.#isDivided]
    this.#isDivided = this.#wantsParts
    this.#plan = this.#isDivided
      ? [...Array.from({ length: wholes }, () => []), ...planOf(wholes * PARTS, programs)]
      : planOf(wholes, programs, this.#near)
    if (this.#isDivided !== wasDivided) {
      this.#taken.clear()
      for (const [shard, owned] of this.ownedShards.entries()) if (owned !== undefined) void this.#retire(shard, owned)
    }
    for (const shard of new Set([...this.#plan.keys(), ...this.#waits.keys()])) {
      const wait = this.#waits.get(shard)
      if (this.#isCandidate(shard)) {
        if (wait === undefined) void this.#own(shard)
      } else if (this.ownedShards[shard] === undefined) wait?.abort()
    }
    this.#ask()
  }

  /** Whether the plan has this shard or part. */
  #isPlanned(shard: number): boolean {
    return shard >= this.#division.wholes === this.#isDivided
  }

  /** Gives up a shard for its parts, or a part for its shard. This program may be the next owner itself. */
  async #retire(shard: number, owned: OwnedShard): Promise<void> {
    while (!this.#isPlanned(shard) && owned.isHeld && !this.#isEnding && !this.#parts.closed.aborted) {
      await (owned.mayPart ? owned.part('') : this.#leave(shard, owned, '', true))
      await pause(this.#parts, LEAVE_MS)
    }
  }

  #isCandidate(shard: number): boolean {
    if (!this.#isPlanned(shard)) return false
    return this.#taken.has(shard) || this.#plan[shard]?.slice(0, CANDIDATES).includes(this.#network.id) === true
  }

  /** Asks the other programs for the shards that this one should run, as long as there are any. */
  #ask(): void {
    if (this.#asking !== undefined) return
    const { id } = this.#network
    const { clock, scheduler, closed } = this.#parts
    const missing = [...this.#plan.keys()].filter(
      (shard) => this.ownedShards[shard] === undefined && (this.#plan[shard]?.[0] === id || this.#taken.has(shard)),
    )
    if (missing.length === 0 || this.#others.size === 0 || this.#isEnding || closed.aborted) return
    this.#asking = scheduler.at(clock.now() + ASK_MS, () => {
      this.#asking = undefined
      for (const shard of missing)
        if (this.ownedShards[shard] === undefined) this.#network.ask(this.#definition.name, shard)
      this.#ask()
    })
  }

  /** Waits for the lock of a shard, and runs its entities as long as it has the lock. */
  async #own(shard: number): Promise<void> {
    const { closed } = this.#parts
    const wait = new AbortController()
    this.#waits.set(shard, wait)
    const leave = onAbort(closed, () => wait.abort(closed.reason))
    if (closed.aborted) wait.abort(closed.reason)
    try {
      do await this.#hold(shard, await this.#acquire(shard, wait.signal))
      while (!wait.signal.aborted && this.#isCandidate(shard))
    } catch {
      // Ignore the error: the wait for the lock was aborted.
    } finally {
      leave()
      this.#waits.delete(shard)
      this.#failures.delete(shard)
    }
    // This program may have become a candidate again while the wait ended.
    if (!closed.aborted && this.#isCandidate(shard)) this.#update()
  }

  async #hold(shard: number, { hold, stragglers, token }: Acquired): Promise<void> {
    const askSuccessors = (handler?: string): readonly string[] => this.#askSuccessors(shard, owned, handler)
    const ports = {
      number: shard,
      division: this.#division,
      definition: this.#definition,
      parts: this.#parts,
      unanswered: this.#network.unanswered,
      askSuccessors,
      stragglers,
      isEnding: () => this.#isEnding,
      tellKept: (id: string, isKept: boolean) => this.#network.keeps(this.#definition.name, id, isKept),
      tellFreed: (group: Group) => {
        for (const each of this.#withRivals(shard)) this.#network.frees(this.#definition.name, each, ...group)
      },
    }
    const owned: OwnedShard = new OwnedShard(ports, hold)
    this.ownedShards[shard] = owned
    this.#tokens[shard] = token
    this.#open(shard)
    this.#failures.delete(shard)
    void (this.#isEnding ? this.#giveUp(shard, owned) : this.#retire(shard, owned))
    const since = this.#parts.clock.now()
    const to = await owned.ended
    if (this.#parts.clock.now() - since > STEADY_MS) this.#ttl = TTL_MS
    else if (hold.lost.aborted) this.#ttl = LONGEST_TTL_MS
    if (to !== '') this.#recipients.set(shard, to)
    if (owned.isHeld) this.#parted.add(owned)
    void owned.parted?.then(() => this.#parted.delete(owned))
    await hold.release(to === '' ? {} : { to: this.#parts.codec.encode(to) }).catch(() => {})
    this.ownedShards[shard] = undefined
    this.#ask()
  }

  async #acquire(shard: number, signal: AbortSignal): Promise<Acquired> {
    const [parts, division] = [this.#parts, this.#division]
    const options = { permits: 1, of: 1, lockDelay: 0, wait: true, value: parts.codec.encode(this.#network.id) }
    const isPart = shard >= division.wholes
    const covers = isPart ? (id: string) => division.covers(shard, id) : undefined
    for (let round = 0; ; round++) {
      signal.throwIfAborted()
      const placeOf = (each: number) => ({ definition: this.#definition, key: division.keyOf(each), ttl: this.#ttl })
      const [place, whole] = [placeOf(shard), placeOf(shard % division.wholes)]
      const lasting = {
        ...options,
        ttl: this.#ttl,
        pauseLimit: PAUSE_LIMIT_MS,
        signal,
        timeout: Number.POSITIVE_INFINITY,
      }
      let hold: Hold | undefined
      try {
        hold = await parts.driver.locks.acquire(lockOf(place), lasting)
        let { token } = hold
        if (isPart) {
          const ask = () => parts.driver.locks.acquire(lockOf(whole), { ...lasting, of: PARTS, wait: false })
          const permit = await retry(parts, { ...SHORT_PAUSES, isTransient: isRivalled }, signal, ask)
          hold = withPermit(hold, permit)
          // A later owner of the part may have an earlier permit.
          hold.lost.throwIfAborted()
          token = permit.token
        }
        const stragglers = new Stragglers(parts, whole, hold, covers)
        await stragglers.read(signal)
        return { hold, stragglers, token }
      } catch (error) {
        hold?.release({}).catch(() => {})
        signal.throwIfAborted()
        if (isTransient(error) || isRivalled(error)) this.#failures.delete(shard)
        else this.#refusedLock(shard, error)
      }
      const delay = this.#failures.has(shard) ? withJitter(REFUSED_MS, parts.random) : retryDelay(parts, round)
      await pause(parts, delay, signal)
    }
  }

  #refusedLock(shard: number, error: unknown): void {
    const isFirst = this.#failures.size === 0
    this.#failures.set(shard, { error })
    if (!isFirst) return
    const { code, message: why } = isTroupeError(error) ? error : { code: 'INTERNAL', message: String(error) }
    const message = `this program cannot run entity '${this.#definition.name}', because the engine refuses its lock: ${why}`
    this.#parts.log?.add({ level: 'error', module: 'entities', code, message })
  }
}

/** The lock of a shard is refused while its parts have it, and the other way round. */
function isRivalled(error: unknown): boolean {
  return isTroupeError(error, 'CONFLICT', 'LOCKED', 'LEASE_LOST')
}

/**
 * How often the leaders are checked. A leader counts once it was found by two checks in a row, so that entities do not
 * follow every election.
 */
const CHECK_MS: Millis = 5000
/** How often a program looks whether its node is slow. */
const LOOK_MS: Millis = 1000

/** Learns which shards the node of this program leads, whose entities run fastest here, and whether that node is slow. */
class NearShards {
  readonly #shards: Shards
  readonly #time: TimePorts
  readonly #closed: AbortSignal
  readonly #changed: (near: ReadonlySet<number>) => void
  /** For each shard, whether it was near at the last check. */
  #found: readonly (boolean | undefined)[]
  #near: ReadonlySet<number>
  #isSlow = false
  #looks = 0

  /** @param changed called when `all` has changed */
  constructor(shards: Shards, time: TimePorts, closed: AbortSignal, changed: (near: ReadonlySet<number>) => void) {
    this.#shards = shards
    this.#time = time
    this.#closed = closed
    this.#changed = changed
    this.#found = this.#look()
    this.#near = new Set([...this.#found.keys()].filter((shard) => this.#found[shard] === true))
    if (shards.isSettled !== true) this.#checkLater()
  }

  get all(): ReadonlySet<number> {
    return this.#isSlow ? new Set([SLOW]) : this.#near
  }

  #look(): readonly (boolean | undefined)[] {
    return this.#shards.keys.map((_, shard) => this.#shards.isNear(shard))
  }

  #checkLater(): void {
    const { clock, scheduler } = this.#time
    scheduler.at(nextBeat(clock, LOOK_MS), () => {
      if (this.#closed.aborted) return
      if (this.#isSlow !== (this.#shards.isSlow?.() === true)) {
        this.#isSlow = !this.#isSlow
        this.#changed(this.all)
      }
      if (++this.#looks % (CHECK_MS / LOOK_MS) === 0) this.#check()
      this.#checkLater()
    })
  }

  #check(): void {
    const [former, found] = [this.#found, this.#look()]
    this.#found = found
    const isNear = (shard: number): boolean =>
      found[shard] === former[shard] && found[shard] !== undefined ? found[shard] : this.#near.has(shard)
    const near = new Set([...found.keys()].filter(isNear))
    if (near.size === this.#near.size && near.isSubsetOf(this.#near)) return
    this.#near = near
    this.#changed(this.all)
  }
}

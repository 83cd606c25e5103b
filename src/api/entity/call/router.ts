/** All entities of one definition, as this program sees them: brings each call to the program that runs its entity. */

import { LONGEST_MS } from '../../../base/argument.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import type { Millis, Timer } from '../../../base/time.ts'
import { LISTENERS } from '../../../call/aborts.ts'
import { forCaller } from '../../../call/caller-stack.ts'
import { Deadlines } from '../../../call/deadlines.ts'
import { IDEMPOTENT, retry } from '../../../call/retry.ts'
import { outsideOnly } from '../../../contract/errors.ts'
import { requireFacet } from '../../../contract/middleware/complete.ts'
import { unsupported } from '../../../contract/middleware/lacking.ts'
import type { MessageParts } from '../../message/parts.ts'
import type { EntityDefinition } from '../definition/entity.ts'
import { Division } from '../owner/division.ts'
import { Ownership, type OwnershipParts } from '../owner/ownership.ts'
import type { CallReceiver, EntityNetwork } from '../peer/network.ts'
import type { OtherProgram } from '../peer/program.ts'
import { PRESENT } from '../run/context.ts'
import { notChanged } from '../run/lost-commit.ts'
import type { Request } from '../run/request.ts'
import type { EntityRun } from '../run/run.ts'
import { callSpan, traceOfCall } from '../run/trace.ts'
import { argumentsFor, Input } from '../state/copy.ts'
import { EntityCall, NO_SHARD, named, type Route } from './call.ts'
import { type Caller, type HandleMaker, handleMaker } from './handle.ts'

/** How often calls that wait look for the program that runs their entity, unless that program announces itself. */
const SEEK_MS: Millis = 50
/** How long a due timer looks for the program that runs its entity. */
const TIMER_SEEK_MS: Millis = 5000
/** How long a call looks for a program before it asks whether the data has moved away, and how long the answer counts. */
const MIGRATED_MS: Millis = 500

export class EntityRouter implements Route, Caller, CallReceiver {
  readonly definition: EntityDefinition
  readonly entity: string
  /** Makes the handles whose calls this router takes. */
  readonly handle: HandleMaker
  readonly parts: OwnershipParts['parts'] & MessageParts
  readonly network: EntityNetwork
  /** The shards that this program runs. Undefined if this program does not run the definition. */
  ownership: Ownership | undefined
  readonly #deadlines: Deadlines<EntityCall>
  readonly #shards: Promise<Pick<OwnershipParts, 'shards' | 'division'>>
  #division: Division | undefined
  /** Why no entity can be found, for example because the driver lacks a method. */
  #failure: { readonly error: unknown } | undefined
  /** The calls for which no program is known, by shard. */
  readonly #waiting = new Map<number, Set<EntityCall>>()
  /** The arguments of all calls that have none. */
  readonly #noInput: Input
  #hasResigned = false
  #migration: { readonly askedAt: Millis; readonly error?: TroupeError } = { askedAt: Number.NEGATIVE_INFINITY }
  #seeking: Timer | undefined
  #sweeping: Timer | undefined

  constructor(definition: EntityDefinition, parts: EntityRouter['parts'], network: EntityNetwork) {
    this.entity = definition.name
    this.handle = handleMaker(definition, this)
    this.parts = parts
    this.network = network
    this.definition = definition
    this.#deadlines = new Deadlines(parts, (call) => call.late())
    this.#noInput = new Input([], parts.codec)
    checkOwnership(parts.driver)
    this.#shards = this.#learnShards()
    this.#shards.catch((error: unknown) => {
      this.#failure = { error }
      this.#resend(NO_SHARD)
    })
  }

  get isDone(): boolean {
    return this.ownership?.isDone !== false
  }

  call(...[asked, options, run]: Parameters<Caller['call']>): Promise<unknown> {
    const { queries } = this.definition
    const { id, handler, due, order, since, placed } = asked
    if (options.signal?.aborted === true) return Promise.reject(options.signal.reason)
    if (this.parts.driver.isWithin?.() === true) return Promise.reject(outsideOnly('this call of an entity or a run'))
    let input: Input
    try {
      input =
        asked.input.length === 0
          ? this.#noInput
          : new Input(argumentsFor(this.definition, asked.input, this.parts.codec), this.parts.codec)
    } catch (error) {
      this.parts.log?.limits.passed(error, this.entity)
      return forCaller(Promise.reject(named(error, this.entity, id)))
    }
    const isQuery = Object.hasOwn(queries, handler)
    const { tracer, contexts } = this.parts
    const span = callSpan(tracer, this.entity, { handler, due, order })
    const trace = traceOfCall(tracer, span)
    // Capturing a context is slow, and most queries have ended when `send` returns.
    const context = isQuery ? PRESENT : due === undefined ? contexts.capture() : undefined
    const whole = { id, handler, input, due, order, trace, since, placed, context, isQuery }
    const call = new EntityCall(this, whole, options, run)
    this.#deadlines.add(call, call.timeout, call.madeAt)
    if (call.signal !== undefined && call.aborted !== undefined) LISTENERS.add(call.aborted, call.signal)
    if (run?.isBaseCommitted === undefined) this.send(call)
    else void this.#sendIf(run.isBaseCommitted, call)
    if (isQuery && !call.isOver) call.context = contexts.capture()
    return span === undefined ? call.result : span.follow(call.result)
  }

  /** Holds the call of a run back, because its arguments may follow from a state that is not committed yet. */
  async #sendIf(isCommitted: Promise<boolean>, call: EntityCall): Promise<void> {
    if (!(await isCommitted)) call.reject(notChanged(call.name, undefined))
    else if (!call.isOver) this.send(call)
  }

  send(call: EntityCall): void {
    const { closed } = this.parts
    if (closed.aborted || this.#failure !== undefined) {
      call.reject(closed.aborted ? closed.reason : this.#failure?.error)
      return
    }
    call.shard = this.#shardOf(call.id)
    const { shard } = call
    const owned = this.ownership?.homeOf(shard, call.id)
    if (owned?.takes(call) === true) {
      if (call.mayRun()) owned.residents.add(call)
      return
    }
    const { directory } = this.network
    const owner = directory.keeperOf(this.entity, call.id) ?? directory.ownerOf(this.entity, shard)
    const failure = this.ownership?.failureOf(shard)
    if (failure !== undefined) call.reject(failure.error)
    else if (owner === undefined) this.seek(call)
    else if (call.mayLeave()) this.network.send(this.entity, owner, call)
  }

  seek(call: EntityCall): void {
    const { clock, closed } = this.parts
    if (closed.aborted) {
      call.reject(closed.reason)
      return
    }
    if (call.due !== undefined && clock.now() - call.madeAt > TIMER_SEEK_MS) {
      call.reject(unreachable(this.entity))
      return
    }
    const { askedAt, error } = this.#migration
    if (error !== undefined && clock.now() - askedAt < MIGRATED_MS) {
      call.reject(error)
      return
    }
    const place = placeOf(call)
    this.#waiting.getOrInsertComputed(place, () => new Set()).add(call)
    this.#seekLater()
  }

  #seekLater(): void {
    const { clock, scheduler } = this.parts
    this.#seeking ??= scheduler.at(clock.now() + SEEK_MS, () => {
      this.#seeking = undefined
      this.#askIfMigrated()
      // Copy the list first: calls that still find no owner wait again, and must not be visited twice.
      const shards = [...this.#waiting.keys()]
      for (const shard of shards) if (shard === NO_SHARD || this.#isOwned(shard)) this.#resend(shard)
      if (this.#waiting.size > 0) this.#seekLater()
    })
  }

  /** After a migration no program gets a shard, and only a call of the engine tells why. */
  #askIfMigrated(): void {
    const { clock, driver, untraced = driver } = this.parts
    const [call] = this.#waiting.values().next().value ?? []
    if (call === undefined || clock.now() - Math.max(call.madeAt, this.#migration.askedAt) < MIGRATED_MS) return
    this.#migration = { askedAt: clock.now() }
    untraced.maps.get(this.definition.map, call.id, {}).catch((error: unknown) => {
      if (!isTroupeError(error, 'MIGRATED')) return
      this.#migration = { askedAt: clock.now(), error }
      for (const waiting of this.#waiting.values()) for (const each of waiting) each.reject(error)
    })
  }

  ended(call: EntityCall): void {
    const place = placeOf(call)
    const waiting = this.#waiting.get(place)
    if (waiting?.delete(call) === true && waiting.size === 0) this.#waiting.delete(place)
    this.#deadlines.remove(call)
    if (call.number > 0) this.network.ended(call)
    if (call.signal !== undefined && call.aborted !== undefined) LISTENERS.remove(call.aborted, call.signal)
  }

  runOf(id: string): EntityRun | undefined {
    return this.ownership?.homeOf(this.#shardOf(id), id)?.residents.runOf?.(id)
  }

  receive(call: Request): void {
    const owned = this.ownership?.homeOf(this.#shardOf(call.id), call.id)
    if (owned?.takes(call) === true) owned.residents.add(call)
    else call.moved()
  }

  /** Begins to run entities of this definition in this program. */
  async open(): Promise<void> {
    const { parts, network } = this
    const opened = (shard: number): void => {
      this.#resend(shard)
      this.#scheduleSweep()
    }
    this.ownership = new Ownership({ definition: this.definition, parts, network, ...(await this.#shards), opened })
    if (this.#hasResigned) this.ownership.end()
    this.ownership.begin()
  }

  /** Gives up all entities for good, because a reloaded module runs them from now on. */
  resign(): void {
    this.#hasResigned = true
    this.ownership?.end()
  }

  close(reason: unknown): void {
    this.#sweeping?.cancel()
    this.#seeking?.cancel()
    for (const waiting of this.#waiting.values()) for (const call of waiting) call.reject(reason)
    for (const program of this.network.programs) this.#recall(program, () => true)
  }

  /** Sends calls again whose answer this program can no longer expect from another program. */
  #recall(program: OtherProgram, isMeant: (call: EntityCall) => boolean): void {
    const { sent } = program
    for (const [number, call] of sent)
      if (call instanceof EntityCall && call.isOf(this) && isMeant(call) && sent.delete(number)) call.lost(program)
  }

  moved(shard: number, from: OtherProgram | undefined): void {
    const owner = this.network.directory.ownerOf(this.entity, shard)
    this.ownership?.moved(shard, owner?.id ?? this.network.id)
    const hasMoved = (call: EntityCall): boolean =>
      call.shard === shard && this.network.directory.keeperOf(this.entity, call.id) !== from
    if (from !== undefined && from !== owner) this.#recall(from, hasMoved)
    this.#resend(shard)
    for (const rival of this.#division?.rivalsOf(shard) ?? []) this.#resend(rival)
  }

  async division(): Promise<Division> {
    return (await this.#shards).division
  }

  #shardOf(id: string): number {
    return this.#division?.shardOf(id) ?? NO_SHARD
  }

  async #learnShards(): Promise<Pick<OwnershipParts, 'shards' | 'division'>> {
    const { parts } = this
    const shards = await retry(parts, IDEMPOTENT, parts.closed, () =>
      parts.driver.transactions.shards(this.definition.map, { timeout: LONGEST_MS }),
    )
    const division = new Division(shards, (shard) => this.network.directory.tokenOf(this.entity, shard))
    this.#division = division
    this.#resend(NO_SHARD)
    return { shards, division }
  }

  #resend(shard: number): void {
    const waiting = this.#waiting.get(shard)
    this.#waiting.delete(shard)
    for (const call of waiting ?? []) this.send(call)
  }

  /** Whether a program that runs the shard is known, or the reason why there is none. */
  #isOwned(shard: number): boolean {
    const isHere = this.ownership?.ownedShards[shard]?.isHeld === true
    if (isHere || this.ownership?.failureOf(shard) !== undefined) return true
    return this.network.directory.ownerOf(this.entity, shard) !== undefined
  }

  #scheduleSweep(): void {
    const { clock, scheduler } = this.parts
    this.#sweeping ??= scheduler.at(clock.now() + this.definition.idle, () => {
      this.#sweeping = undefined
      const ownedShards = this.ownership?.ownedShards.filter((owned) => owned !== undefined) ?? []
      for (const owned of ownedShards) owned.residents.sweep?.()
      if (ownedShards.length > 0) this.#scheduleSweep()
    })
  }
}

/** Throws `UNSUPPORTED` unless programs can own the shards of this driver. */
export function checkOwnership(driver: MessageParts['driver']): void {
  if (driver.lacks?.includes('maps.entities') === true) unsupported(driver.name, 'maps.entities')
  requireFacet(driver, 'transactions')
  requireFacet(driver, 'locks')
}

/**
 * The shard under which a call waits. Calls of timers wait under no shard: each search for owners sends them again, so
 * that they can be given up.
 */
function placeOf({ due, shard }: EntityCall): number {
  return due === undefined ? shard : NO_SHARD
}

/** Another program may answer the call, and that one cannot join the caller's transaction. */
function unreachable(entity: string): TroupeError {
  return new TroupeError(
    'UNREACHABLE',
    `no program that runs entity '${entity}' could be reached: check the network between the programs`,
    { details: { entity, isSought: true } },
  )
}

/** All entities of one definition, as this program sees them: brings each call to the program that runs its entity. */

import { LONGEST_MS } from '../../../base/argument.ts'
import { TroupeError } from '../../../base/error.ts'
import type { Millis, Timer, WallMillis } from '../../../base/time.ts'
import type { ValueCodec } from '../../../base/value/codec.ts'
import { pause } from '../../../call/pause.ts'
import type { Shards } from '../../../contract/contract.ts'
import { isTransient } from '../../data/waiting.ts'
import type { MessageParts } from '../../message/parts.ts'
import type { EntityDefinition } from '../definition/entity.ts'
import { Ownership } from '../owner/ownership.ts'
import type { Territory, TerritoryParts } from '../owner/territory.ts'
import type { EntityNetwork, Resident } from '../peer/network.ts'
import type { Offer, OtherProgram } from '../peer/program.ts'
import { PRESENT } from '../run/context.ts'
import type { Request } from '../run/request.ts'
import type { EntityRun } from '../run/run.ts'
import { callSpan, traceOfCall } from '../run/trace.ts'
import { Input } from '../state/copy.ts'
import { EntityCall, NO_SHARD, type Route } from './call.ts'
import type { Caller } from './handle.ts'
import { named } from './named.ts'
import type { CallTimes } from './times.ts'

const AGAIN_MS: Millis = 200
/** How often calls that wait look for the program that runs their entity, unless that program announces itself. */
const SEEK_MS: Millis = 50
/** How long a due timer looks for the program that runs its entity. */
const TIMER_SEEK_MS: Millis = 5000

export interface RealmParts {
  readonly definition: EntityDefinition
  readonly parts: TerritoryParts['parts'] & MessageParts & { readonly closed: AbortSignal }
  readonly times: CallTimes
  readonly network: EntityNetwork
}

export class Realm implements Route, Caller, Resident {
  readonly #realm: RealmParts
  readonly #definition: EntityDefinition
  readonly #shards: Promise<Shards>
  #shardOf: Shards['shardOf'] | undefined
  /** Why no entity can be found, for example because the driver lacks a method. */
  #failure: { readonly error: unknown } | undefined
  /** The shards that this program runs. Undefined if this program does not run the definition. */
  #ownership: Ownership | undefined
  /** The calls for which no program is known, by shard. */
  readonly #waiting = new Map<number, Set<EntityCall>>()
  /** The arguments of all calls that have none. */
  readonly #noInput: Input
  #hasResigned = false
  #seeking: Timer | undefined
  #sweeping: Timer | undefined

  constructor(realm: RealmParts) {
    this.#realm = realm
    this.#definition = realm.definition
    this.#noInput = new Input([], this.codec)
    // Read these facets, because that throws if the driver lacks one of them.
    void [realm.parts.driver.transactions, realm.parts.driver.locks]
    this.#shards = this.#learnShards()
    this.#shards.catch((error: unknown) => {
      this.#failure = { error }
      this.#resend(NO_SHARD)
    })
  }

  get program(): string {
    return this.#realm.network.id
  }

  get entity(): string {
    return this.#definition.name
  }

  now(): Millis {
    return this.#realm.parts.clock.now()
  }

  wallTime(): WallMillis {
    return this.#realm.parts.clock.wallTime()
  }

  defer(task: () => void): void {
    this.#realm.parts.scheduler.defer(task)
  }

  get isDone(): boolean {
    return this.#ownership?.isDone !== false
  }

  get codec(): ValueCodec {
    return this.#realm.parts.codec
  }

  call(...[asked, options, run]: Parameters<Caller['call']>): Promise<unknown> {
    const { queries } = this.#definition
    const { id, handler, due, order, since } = asked
    if (options.signal?.aborted === true) return Promise.reject(options.signal.reason)
    let input: Input
    try {
      input = asked.input.length === 0 ? this.#noInput : new Input(asked.input, this.codec)
    } catch (error) {
      return Promise.reject(named(error, this.entity, id))
    }
    const isQuery = Object.hasOwn(queries, handler)
    const { tracer, contexts } = this.#realm.parts
    const span = callSpan(tracer, this.entity, { handler, due, order })
    const trace = traceOfCall(tracer, span)
    // Capturing a context is slow, and most queries have ended when `send` returns.
    const context = isQuery ? PRESENT : due === undefined ? contexts.capture() : undefined
    const call = new EntityCall(this, { id, handler, input, due, order, trace, since, context, isQuery }, options, run)
    this.#realm.times.add(call)
    if (call.signal !== undefined && call.aborted !== undefined) this.#realm.parts.aborts.add(call.aborted, call.signal)
    this.send(call)
    if (isQuery && !call.isOver) call.context = contexts.capture()
    return span === undefined ? call.result : span.follow(call.result)
  }

  send(call: EntityCall): void {
    const { closed } = this.#realm.parts
    if (closed.aborted || this.#failure !== undefined) {
      call.reject(closed.aborted ? closed.reason : this.#failure?.error)
      return
    }
    if (call.shard === NO_SHARD) call.shard = this.#shardOf?.(call.id) ?? NO_SHARD
    const { shard } = call
    const territory = this.#ownership?.territories[shard]
    if (territory?.takes(call) === true) {
      if (call.mayRun()) territory.add(call)
      return
    }
    const owner = this.#realm.network.directory.ownerOf(this.#definition.name, shard)
    const failure = this.#ownership?.failureOf(shard)
    if (failure !== undefined) call.reject(failure.error)
    else if (owner === undefined) this.seek(call)
    else if (call.mayLeave()) this.#realm.network.send(this.#definition, owner.program, call)
  }

  seek(call: EntityCall): void {
    const { clock, closed } = this.#realm.parts
    if (closed.aborted) {
      call.reject(closed.reason)
      return
    }
    if (call.due !== undefined && clock.now() - (call.deadline - call.timeout) > TIMER_SEEK_MS) {
      call.reject(unreachable(this.entity))
      return
    }
    const place = placeOf(call)
    const waiting = this.#waiting.get(place)
    if (waiting === undefined) this.#waiting.set(place, new Set([call]))
    else waiting.add(call)
    this.#seekLater()
  }

  #seekLater(): void {
    const { clock, scheduler } = this.#realm.parts
    this.#seeking ??= scheduler.at(clock.now() + SEEK_MS, () => {
      this.#seeking = undefined
      // Copy the list first: calls that still find no owner wait again, and must not be visited twice.
      const shards = [...this.#waiting.keys()]
      for (const shard of shards) if (shard === NO_SHARD || this.#isOwned(shard)) this.#resend(shard)
      if (this.#waiting.size > 0) this.#seekLater()
    })
  }

  number(call: EntityCall): void {
    this.#realm.network.number(call)
  }

  settle({ shard }: EntityCall, step: string, delay: Millis): void {
    this.#realm.network.settle(this.entity, shard, step, delay)
  }

  ended(call: EntityCall): void {
    const place = placeOf(call)
    const waiting = this.#waiting.get(place)
    if (waiting?.delete(call) === true && waiting.size === 0) this.#waiting.delete(place)
    this.#realm.times.remove(call)
    if (call.number > 0) this.#realm.network.ended(call)
    if (call.signal !== undefined && call.aborted !== undefined)
      this.#realm.parts.aborts.remove(call.aborted, call.signal)
  }

  runOf(id: string): EntityRun | undefined {
    return this.#ownership?.territories[this.#shardOf?.(id) ?? -1]?.runOf(id)
  }

  receive(call: Request): void {
    const territory = this.#ownership?.territories[this.#shardOf?.(call.id) ?? -1]
    if (territory?.takes(call) === true) territory.add(call)
    else call.moved()
  }

  /** Begins to run entities of this definition in this program. */
  async open(): Promise<void> {
    const { parts, network } = this.#realm
    const definition = this.#definition
    const ownership: Ownership = new Ownership({
      definition,
      parts,
      shards: await this.#shards,
      closed: parts.closed,
      id: network.id,
      unanswered: network.unanswered,
      opened: (shard, territory) => this.#opened(shard, territory),
      ask: (shard) => network.ask(definition, shard),
      successorsFor: (handler) => ownership.successorsFor(handler),
      nearChanged: () => {
        for (const program of network.programs) network.tellNear(program, definition.name, ownership.near)
      },
      offer: (territory, to) => network.offer(definition, ownership.territories.indexOf(territory), to),
    })
    this.#ownership = ownership
    if (this.#hasResigned) ownership.end()
    for (const program of network.programs) {
      network.tellNear(program, definition.name, ownership.near)
      const offer = program.offers.get(definition.name)
      if (offer !== undefined) this.joined(program.id, offer)
      ownership.moveNear(program.id, program.near.get(definition.name) ?? new Set())
    }
    ownership.begin()
  }

  /** Hands all entities over to other programs, if there are any. */
  leave(): void {
    this.#ownership?.leave()
  }

  /** Gives up all entities for good, because a reloaded module runs them from now on. */
  resign(): void {
    this.#hasResigned = true
    this.#ownership?.end()
  }

  close(reason: unknown): void {
    this.#sweeping?.cancel()
    this.#seeking?.cancel()
    for (const waiting of this.#waiting.values()) for (const call of waiting) call.reject(reason)
    for (const program of this.#realm.network.programs) this.#recall(program, () => true)
  }

  /** Sends calls again whose answer this program can no longer expect from another program. */
  #recall({ sent }: OtherProgram, isMeant: (call: EntityCall) => boolean): void {
    for (const [number, call] of sent)
      if (call instanceof EntityCall && call.isOf(this) && isMeant(call) && sent.delete(number)) call.lost()
  }

  joined(program: string, { version, handlers }: Offer): void {
    this.#ownership?.joined({ id: program, version, handlers })
  }

  left(program: string): void {
    this.#ownership?.left(program)
  }

  moved(shard: number, from: OtherProgram | undefined): void {
    const owner = this.#realm.network.directory.ownerOf(this.#definition.name, shard)?.program
    this.#ownership?.moved(shard, owner?.id ?? this.#realm.network.id)
    if (from !== undefined && from !== owner) this.#recall(from, (call) => call.shard === shard)
    this.#resend(shard)
  }

  wanted(shard: number, by: string): void {
    this.#ownership?.wanted(shard, by)
  }

  take(shard: number): void {
    this.#ownership?.take(shard)
  }

  near(program: string, shards: ReadonlySet<number>): void {
    this.#ownership?.moveNear(program, shards)
  }

  announce(program: OtherProgram): void {
    if (this.#ownership !== undefined)
      this.#realm.network.tellNear(program, this.#definition.name, this.#ownership.near)
    for (const [shard, territory] of this.#ownership?.territories.entries() ?? [])
      if (territory?.isHeld === true)
        this.#realm.network.tellOwner(program, this.#definition.name, shard, territory.fence.token)
  }

  #opened(shard: number, territory: Territory): void {
    this.#realm.network.owns(this.#definition, shard, territory.fence.token)
    this.#resend(shard)
    this.#scheduleSweep()
  }

  async #learnShards(): Promise<Shards> {
    const { parts } = this.#realm
    for (;;) {
      try {
        const shards = await parts.driver.transactions.shards(this.#definition.map, { timeout: LONGEST_MS })
        this.#shardOf = (id) => shards.shardOf(id)
        this.#resend(NO_SHARD)
        return shards
      } catch (error) {
        if (!isTransient(error)) throw error
      }
      await pause(parts, AGAIN_MS, parts.closed)
    }
  }

  #resend(shard: number): void {
    const waiting = this.#waiting.get(shard)
    this.#waiting.delete(shard)
    for (const call of waiting ?? []) this.send(call)
  }

  /** Whether a program that runs the shard is known, or the reason why there is none. */
  #isOwned(shard: number): boolean {
    const isHere = this.#ownership?.territories[shard]?.isHeld === true
    if (isHere || this.#ownership?.failureOf(shard) !== undefined) return true
    return this.#realm.network.directory.ownerOf(this.entity, shard) !== undefined
  }

  #scheduleSweep(): void {
    const { clock, scheduler } = this.#realm.parts
    this.#sweeping ??= scheduler.at(clock.now() + this.#definition.idle, () => {
      this.#sweeping = undefined
      const territories = this.#ownership?.territories.filter((territory) => territory !== undefined) ?? []
      for (const territory of territories) territory.sweep()
      if (territories.length > 0) this.#scheduleSweep()
    })
  }
}

/**
 * The shard under which a call waits. Calls of timers wait under no shard: each search for owners sends them again, so
 * that they can be given up.
 */
function placeOf({ due, shard }: EntityCall): number {
  return due === undefined ? shard : NO_SHARD
}

function unreachable(entity: string): TroupeError {
  return new TroupeError(
    'UNREACHABLE',
    `no program that runs entity '${entity}' could be reached: check the network between the programs`,
    { details: { entity, isSought: true } },
  )
}

/** The error for a definition that differs from the one that this program runs. */
export function otherDefinition(name: string): TroupeError {
  return new TroupeError('CONFLICT', `two definitions of entity '${name}' are in use: share one definition`)
}

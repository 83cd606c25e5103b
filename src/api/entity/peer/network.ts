/** The connections to the other programs that run or call entities. */

import { ByteReader, type ByteWriter } from '../../../base/binary/bytes.ts'
import { TurnoverSet } from '../../../base/collection/turnover.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import { type Random, randomId } from '../../../base/random.ts'
import type { Clock, Millis, Scheduler } from '../../../base/time.ts'
import { codecForErrors, type ValueCodec } from '../../../base/value/codec.ts'
import type { Membership, Peer, PeerHandler, Peers } from '../../../contract/contract.ts'
import type { EntityDefinition } from '../definition/entity.ts'
import type { Request } from '../run/request.ts'
import { AnsweredCalls } from './answered.ts'
import { type JoinInfo, type Offer, OtherProgram, type Sent } from './program.ts'
import { ReceivedCall, type ReceiverParts } from './received-call.ts'
import { ANSWER, type CallNames, NO_ORIGIN, readCall, readOrigin, SIGNAL, writeCall, writeOrigin } from './signal.ts'

/** How long the calls of a lost program go on. The program may connect again and ask for their replies. */
const LOST_CALLER_MS: Millis = 10_000

/** How long a program whose event loop is blocked keeps its entities and its calls. Then it counts as hung. */
export const PAUSE_LIMIT_MS: Millis = 60_000

/** Receives the calls of other programs for the entities of one definition, and learns who runs them. */
export interface CallReceiver {
  /** Undefined if this program does not run the definition. */
  readonly ownership: OwnerEvents | undefined
  /** Called when another program runs a shard from now on. `from` ran it before, unless that one is lost or this one. */
  moved(shard: number, from: OtherProgram | undefined): void
  /** Called when another program calls an entity. */
  receive(call: Request): void
}

/** Receives the news of other programs that decide which shards this program runs. */
export interface OwnerEvents {
  joined(program: string, offer: Offer): void
  left(program: string): void
  /** Called when another program wants to run a shard. */
  wanted(shard: number, by: string): void
  /** Called when another program asks this one to run a shard. */
  take(shard: number): void
  /** Called when an earlier owner of a shard has let stragglers go, whose lock has this label. */
  freed(shard: number, label: string, ids: readonly string[]): void
  /** Called when other shards are near a program; see `Shards.isNear`. */
  moveNear(program: string, shards: ReadonlySet<number>): void
  /** Called when the programs may want to divide the shards, or to join them again. */
  reviewDivision(): void
  /** Tells another program which shards run here, and which are near this program. */
  announce(program: OtherProgram): void
}

export interface OutgoingCall
  extends Sent,
    Pick<Request, 'id' | 'handler' | 'callers' | 'due' | 'order' | 'trace' | 'isRepeat' | 'step' | 'since'> {
  readonly encodedInput: Uint8Array
  readonly isSuspect: boolean
  /** The number of the call; 0 until something needs it. */
  number: number
  readonly deadline: Millis
}

export interface NetworkParts {
  readonly clock: Clock
  readonly engineClock: Clock
  readonly scheduler: Scheduler
  readonly random: Random
  readonly codec: ValueCodec
  readonly driver: { readonly peers: Peers }
  /** The name under which the programs join each other. */
  readonly room: string
}

export class EntityNetwork implements PeerHandler {
  /** The id of this program. */
  readonly id: string
  readonly directory: Directory = new Directory()
  readonly pauseLimit: Millis = PAUSE_LIMIT_MS
  readonly #parts: NetworkParts & ReceiverParts
  readonly #receiverOf: (definition: string) => CallReceiver | undefined
  readonly #programs = new Map<Peer, OtherProgram>()
  readonly #answered: AnsweredCalls
  readonly #open = new OpenCalls()
  #offers: readonly Offer[]
  #membership: Membership | undefined
  #lastNames: CallNames = { definition: '', handler: '' }

  constructor(
    parts: NetworkParts,
    definitions: readonly EntityDefinition[],
    receiverOf: (definition: string) => CallReceiver | undefined,
  ) {
    this.#parts = { ...parts, errorCodec: codecForErrors(parts.codec) }
    this.id = randomId(parts.random).toString(36)
    this.#offers = definitions.map(({ name, version, map, handlers, queries }) => {
      const asking = Object.keys(queries)
      return {
        name,
        version,
        map,
        handlers: [...Object.keys(handlers), ...asking],
        queries: asking,
        awaitsStragglers: true,
        takesLoads: true,
      }
    })
    this.#receiverOf = receiverOf
    this.#answered = new AnsweredCalls(parts.engineClock)
    this.#answered.joined(this.id)
  }

  /**
   * Joins the other programs. On a driver without peers, entities still work if a single program both runs and calls
   * them.
   */
  join(): void {
    const info: JoinInfo = { id: this.id, offers: this.#offers, knowsParts: true }
    try {
      this.#membership = this.#parts.driver.peers.join(this.#parts.room, this.#parts.codec.encode(info), this)
      this.#membership.ready.catch(() => {})
    } catch (error) {
      if (!isTroupeError(error, 'UNSUPPORTED')) throw error
    }
  }

  /** Joins again without the offer to run a definition. Calls under way are repeated, as after a lost connection. */
  withdraw(definition: string): void {
    this.#offers = this.#offers.filter(({ name }) => name !== definition)
    this.#membership?.leave()
    for (const peer of this.#programs.keys()) this.left(peer)
    this.join()
  }

  /** Resolves when the programs that had joined before this one are known. */
  get ready(): Promise<void> {
    return this.#membership?.ready ?? Promise.resolve()
  }

  get programs(): Iterable<OtherProgram> {
    return this.#programs.values()
  }

  /** Returns a function that tells whether a program has been silent since now. */
  silenceOf(lost: OtherProgram): () => boolean {
    const { id, messages } = lost
    return () => lost.messages === messages && !this.#programs.values().some((each) => each !== lost && each.id === id)
  }

  /** Gives a call the number by which other programs recognise it, unless it has one. */
  number(call: Pick<OutgoingCall, 'number'>): void {
    if (call.number === 0) call.number = this.#open.begin()
  }

  /** Sends a call. A call that was sent before keeps its number, so that it has its effect once. */
  send(name: string, to: OtherProgram, call: OutgoingCall): void {
    try {
      const { encodedInput } = call
      to.checkRoom()
      this.number(call)
      const { oldest } = this.#open
      const left = Math.max(1, call.deadline - this.#parts.clock.now())
      to.sent.set(call.number, call)
      call.sentTo = to
      if (call.step !== undefined || call.since !== undefined) {
        writeOrigin(to.begin(SIGNAL.origin), call)
        to.end()
      }
      writeCall(to.begin(SIGNAL.call), { oldest, left, definition: name, encodedInput }, call)
      to.end()
    } catch (error) {
      call.reject(error)
    }
  }

  /** Forgets a call that has ended, or whose caller has given up. */
  ended(call: OutgoingCall): void {
    this.#open.end(call.number)
    const { sentTo } = call
    if (sentTo?.sent.delete(call.number) !== true) return
    sentTo.begin(SIGNAL.cancel).u53(call.number)
    sentTo.end()
  }

  /** Tells the program that runs a shard that it may forget a step after a delay. */
  settle(definition: string, shard: number, step: string, delay: Millis): void {
    const owner = this.directory.ownerOf(definition, shard)
    if (owner === undefined) this.#answered.steps.add(step, delay)
    else tellPlace(owner, SIGNAL.settled, step, delay)
  }

  readonly unanswered: AnsweredCalls['unanswered'] = (calls) => {
    this.#answered.heard(this.id, this.#open.oldest)
    return this.#answered.unanswered(calls)
  }

  /** Tells all programs that this one runs a shard. */
  owns(name: string, shard: number, token: bigint): void {
    this.#change(name, shard, undefined, Number(token))
    for (const program of this.#programs.values()) this.tellOwner(program, name, shard, token)
  }

  /** Tells programs that a straggler stays with this one, or no longer does. */
  keeps(definition: string, id: string, isKept: boolean, told: Iterable<OtherProgram> = this.programs): void {
    for (const program of told) {
      beginPlace(program, SIGNAL.keeps, definition, Number(isKept)).text(id)
      program.end()
    }
  }

  /** Tells the owner of a shard, which may be this program, that stragglers are free. */
  frees(definition: string, shard: number, label: string, ids: readonly string[]): void {
    const owner = this.directory.ownerOf(definition, shard)
    if (owner === undefined) this.#receiverOf(definition)?.ownership?.freed(shard, label, ids)
    else {
      const writer = beginPlace(owner, SIGNAL.frees, definition, shard)
      for (const text of [label, ...ids]) writer.text(text)
      owner.end()
    }
  }

  tellOwner(program: OtherProgram, definition: string, shard: number, token: bigint): void {
    beginPlace(program, SIGNAL.owns, definition, shard).u53(Number(token))
    program.end()
  }

  tellNear(program: OtherProgram, definition: string, shards: ReadonlySet<number>): void {
    const writer = beginPlace(program, SIGNAL.near, definition, shards.size)
    for (const shard of shards) writer.u32(shard)
    program.end()
  }

  /** Asks the program that runs a shard to hand it over. */
  ask(name: string, shard: number): void {
    const owner = this.directory.ownerOf(name, shard)
    if (owner !== undefined) tellPlace(owner, SIGNAL.wants, name, shard)
  }

  /** Asks a program with a newer definition to run a shard. */
  offer(name: string, shard: number, to: string): void {
    for (const program of this.#programs.values()) if (program.id === to) tellPlace(program, SIGNAL.take, name, shard)
  }

  joined(peer: Peer): void {
    const program = new OtherProgram(peer, this.#parts.codec.decode(peer.info) as JoinInfo)
    // If the program has connected again, drop its former connection, whose loss may not have been noticed yet.
    for (const [former, { id }] of this.#programs) if (id === program.id) this.left(former)
    this.#programs.set(peer, program)
    this.#answered.joined(program.id)
    for (const offer of program.offers.values()) this.#receiverOf(offer.name)?.ownership?.joined(program.id, offer)
    for (const { name } of this.#offers) this.#receiverOf(name)?.ownership?.announce(program)
  }

  left(peer: Peer): void {
    const program = this.#programs.get(peer)
    if (program === undefined) return
    this.#programs.delete(peer)
    this.#answered.left(program.id)
    this.directory.left(program)
    for (const name of program.offers.keys()) this.#receiverOf(name)?.ownership?.left(program.id)
    for (const { name } of this.#offers) this.#receiverOf(name)?.ownership?.reviewDivision()
    for (const call of program.takeAllSent()) call.lost(program)
    if (program.received.size === 0) return
    // The program can no longer cancel its calls, so a handler that never settles would block its entity for ever.
    const { clock, scheduler } = this.#parts
    scheduler.at(clock.now() + LOST_CALLER_MS, () => {
      for (const call of program.received.values()) call.abort(new Error('the program of the caller is lost'))
    })
  }

  received(peer: Peer, bytes: Uint8Array): void {
    const program = this.#programs.get(peer)
    if (program === undefined) return
    program.messages++
    const message = new ByteReader(bytes)
    while (message.remaining > 0) {
      const reader = new ByteReader(bytes, message.skipBlob(), message.at)
      const signal = reader.u8()
      if (signal === SIGNAL.call) this.#call(program, reader)
      else if (signal === SIGNAL.answer) this.#answer(program, reader)
      else if (signal === SIGNAL.cancel) program.received.get(reader.u53())?.abort(new Error('the caller has given up'))
      else if (signal === SIGNAL.origin) program.origin = readOrigin(reader)
      else if (signal === SIGNAL.settled) this.#answered.steps.add(reader.text(), reader.u32())
      else if (signal === SIGNAL.keeps) this.directory.keeps(program, reader.text(), reader.u32() === 1, reader.text())
      else if (signal === SIGNAL.near) this.#near(program, reader)
      else if (signal === SIGNAL.alone) noteAlone(program, reader.u53())
      else if (signal === SIGNAL.noted) program.received.get(reader.u53())?.noted?.()
      else this.#place(signal, program, reader)
    }
  }

  hasRoom(peer: Peer): void {
    this.#programs.get(peer)?.advance()
  }

  #near(program: OtherProgram, reader: ByteReader): void {
    const definition = reader.text()
    const shards = new Set<number>()
    for (let left = reader.u32(); left > 0; left--) shards.add(reader.u32())
    program.near.set(definition, shards)
    this.#receiverOf(definition)?.ownership?.moveNear(program.id, shards)
  }

  #place(signal: number, program: OtherProgram, reader: ByteReader): void {
    const definition = reader.text()
    const shard = reader.u32()
    if (signal === SIGNAL.owns) this.#change(definition, shard, program, reader.u53())
    else if (signal === SIGNAL.wants) this.#receiverOf(definition)?.ownership?.wanted(shard, program.id)
    else if (signal === SIGNAL.take) this.#receiverOf(definition)?.ownership?.take(shard)
    else if (signal === SIGNAL.frees)
      this.#receiverOf(definition)?.ownership?.freed(shard, reader.text(), textsOf(reader))
  }

  #change(definition: string, shard: number, program: OtherProgram | undefined, token: number): void {
    const from = this.directory.ownerOf(definition, shard)
    if (this.directory.owns(definition, shard, program, token)) this.#receiverOf(definition)?.moved(shard, from)
  }

  #call(program: OtherProgram, reader: ByteReader): void {
    const signal = readCall(reader, this.#lastNames)
    this.#lastNames = { definition: signal.definition, handler: signal.handler }
    this.#answered.heard(program.id, signal.oldest)
    const call = new ReceivedCall(program, signal, this.#parts)
    program.origin = NO_ORIGIN
    const receiver = this.#receiverOf(signal.definition)
    program.received.set(signal.number, call)
    if (receiver === undefined) call.moved()
    else receiver.receive(call)
  }

  #answer(program: OtherProgram, reader: ByteReader): void {
    const call = program.takeSent(reader.u53())
    if (call === undefined) return
    call.sentTo = undefined
    const answer = reader.u8()
    const content = reader.raw(reader.remaining)
    if (answer === ANSWER.moved) call.moved()
    else if (answer === ANSWER.done) call.answer(content)
    else if (answer === ANSWER.failed) call.reject(this.#parts.errorCodec.decode(content))
    else
      call.reject(
        new TroupeError('VERSION_SKEW', `another program sent the unknown answer ${answer}: upgrade this program`),
      )
  }
}

/** Begins a signal with a text and a number, which are mostly a definition and a shard. */
function beginPlace(program: OtherProgram, signal: number, text: string, number: number): ByteWriter {
  const writer = program.begin(signal)
  writer.text(text)
  writer.u32(number)
  return writer
}

function tellPlace(program: OtherProgram, signal: number, text: string, number: number): void {
  beginPlace(program, signal, text, number)
  program.end()
}

function noteAlone(program: OtherProgram, number: number): void {
  const call = program.sent.get(number)
  if (call !== undefined) call.isAlone = true
  program.begin(SIGNAL.noted).u53(number)
  program.end()
}

function textsOf(reader: ByteReader): string[] {
  const texts: string[] = []
  while (reader.remaining > 0) texts.push(reader.text())
  return texts
}

/** Remembers which program runs which shard. */
class Directory {
  /** The owner of each shard, by definition: undefined for this program, and for one that is gone. */
  readonly #owners = new Map<string, ({ program: OtherProgram | undefined; readonly token: number } | undefined)[]>()

  /** The programs that have stragglers, by definition and id. */
  readonly #keepers = new Map<string, OtherProgram>()

  keeperOf(definition: string, id: string): OtherProgram | undefined {
    return this.#keepers.size === 0 ? undefined : this.#keepers.get(`${definition}\0${id}`)
  }

  keeps(program: OtherProgram, definition: string, isKept: boolean, id: string): void {
    if (isKept) this.#keepers.set(`${definition}\0${id}`, program)
    else if (this.keeperOf(definition, id) === program) this.#keepers.delete(`${definition}\0${id}`)
  }

  ownerOf(definition: string, shard: number): OtherProgram | undefined {
    return this.#owners.get(definition)?.[shard]?.program
  }

  tokenOf(definition: string, shard: number): number {
    return this.#owners.get(definition)?.[shard]?.token ?? 0
  }

  /** Notes the owner of a shard. Returns false if a later owner is known, whose lock has a higher fencing token. */
  owns(definition: string, shard: number, program: OtherProgram | undefined, token: number): boolean {
    const owners = this.#owners.get(definition) ?? []
    this.#owners.set(definition, owners)
    if (token < (owners[shard]?.token ?? 0)) return false
    owners[shard] = { program, token }
    return true
  }

  left(program: OtherProgram): void {
    for (const [name, keeper] of this.#keepers) if (keeper === program) this.#keepers.delete(name)
    for (const owners of this.#owners.values())
      for (const owner of owners) if (owner?.program === program) owner.program = undefined
  }
}

/** Numbers the calls that leave this program, and knows the lowest number without an answer. */
class OpenCalls {
  readonly #open = new TurnoverSet<number>()
  #last = 0
  #oldest = 1

  /** Begins a call, and returns its number. */
  begin(): number {
    this.#open.add(++this.#last)
    return this.#last
  }

  end(number: number): void {
    this.#open.delete(number)
  }

  /** The number of the oldest open call. If no call is open, it is the number of the next one. */
  get oldest(): number {
    // Look at each number once: a set would search through all its deleted entries each time.
    while (this.#oldest <= this.#last && !this.#open.has(this.#oldest)) this.#oldest++
    return this.#oldest
  }
}

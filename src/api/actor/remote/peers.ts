/** The other programs of the cluster, and the actors that they share. */

import { badArgument } from '../../../base/argument.ts'
import { ByteReader, ByteWriter } from '../../../base/binary/bytes.ts'
import { TroupeError } from '../../../base/error.ts'
import { detached, type Millis } from '../../../base/time.ts'
import type { ValueCodec } from '../../../base/value/codec.ts'
import type { Membership, Peer, PeerHandler, Peers } from '../../../contract/contract.ts'
import { codecOf } from '../../data/values.ts'
import { censusOf, findActors } from '../inspect/census.ts'
import type { ActorRef } from '../process/actor-ref.ts'
import type { ActorCall } from '../process/call.ts'
import { BLUEPRINT, type Spawnable } from '../process/definition.ts'
import type { ExitReason } from '../process/exit-reason.ts'
import type { Program } from '../process/program.ts'
import { referenceTo, referredTarget, targetOf } from '../process/reference.ts'
import { blueprintOf, type SpawnOptions, spawn } from '../process/spawn.ts'
import type { World } from '../process/target.ts'
import { Connection, type ConnectionPorts } from './connection.ts'
import { Exports, RemoteProcess } from './remote-process.ts'
import { type Questions, SIGNAL } from './signal.ts'
import { lostError } from './wire.ts'

/** The name under which the programs of a cluster join each other by default. */
const ROOM = 'actors'
/** How long a list of programs waits for the current offers of a program that has just joined. */
const OFFERS_TIMEOUT_MS: Millis = 1000

/** Another program of the cluster. */
export interface ProgramInfo {
  /** The name of the program, with which the ids of its actors begin. */
  readonly id: string
  /** The names of the actor definitions that the program offers to start for others. */
  readonly offers: readonly string[]
}

/** Receives the joins, the losses and the group messages of other programs. */
export interface Observer {
  joined(connection: Connection): void
  left(connection: Connection): void
  heard(from: Connection, message: unknown): void
}

export class ActorPeers implements PeerHandler {
  readonly codec: ValueCodec
  readonly #program: Program
  readonly #peers: () => Peers
  readonly #room: string
  readonly #offered = new Map<string, Spawnable>()
  readonly #exports = new Exports()
  readonly #connections = new Map<string, Connection>()
  readonly #ports: ConnectionPorts
  /** The other programs that are connected now. */
  readonly #present = new Map<Peer, Connection>()
  readonly #offers = new Map<Connection, readonly string[]>()
  /** The programs whose offers are still those with which they first joined. They may offer more by now. */
  readonly #unconfirmed = new Set<Connection>()
  #membership: Membership | undefined = undefined
  observer: Observer | undefined = undefined

  /** @param limit the most bytes of a message; by default those of a value */
  constructor(program: Program, peers: () => Peers, limit?: number, room: string = ROOM) {
    this.#program = program
    this.#peers = peers
    this.#room = room
    const standIns = {
      standInFor: (value: object) => this.#addressOf(value),
      original: (address: string) => this.#referenceAt(address),
    }
    this.codec = codecOf(program.ports.log, standIns, limit)
    this.#ports = {
      world: program,
      codec: this.codec,
      exports: this.#exports,
      answer: (call) => void detached(program.scheduler, () => this.#answer(call)),
      heard: (from, signal, news) => {
        if (signal === SIGNAL.offer) {
          this.#offers.set(from, news as readonly string[])
          this.#unconfirmed.delete(from)
        } else this.observer?.heard(from, news)
      },
      unused: (connection) => {
        if (this.#connections.get(connection.program) === connection) this.#connections.delete(connection.program)
      },
    }
  }

  get isWithin(): Program['isWithin'] {
    return this.#program.isWithin
  }

  get world(): World {
    return this.#program
  }

  /** Resolves when this program has joined the others and knows those that are there. */
  join(): Promise<void> {
    if (this.#membership === undefined) {
      const writer = new ByteWriter(64)
      writer.text(this.#program.name)
      writer.raw(this.codec.encode([...this.#offered.keys()]))
      this.#membership = this.#peers().join(this.#room, writer.take(), this)
    }
    return this.#membership.ready
  }

  /**
   * Leaves the other programs.
   *
   * @param reason why the others' actors are out of reach now. Default `'noconnection'`
   */
  leave(reason?: ExitReason): void {
    this.#membership?.leave()
    for (const peer of this.#present.keys()) this.left(peer, reason)
  }

  /** Lets other programs start actors of these definitions here. */
  async offer(definitions: readonly Spawnable[]): Promise<void> {
    for (const definition of definitions) {
      if (definition?.[BLUEPRINT] === undefined) throw badArgument('definition', 'a definition of an actor', definition)
      this.#offered.set(definition.name, definition)
    }
    this.tell(SIGNAL.offer, [...this.#offered.keys()])
    await this.join()
  }

  /** Sends news about groups or offered definitions to all other programs. */
  tell(signal: number, news: unknown): void {
    if (this.#present.size === 0) return
    const content = this.codec.encode(news)
    for (const connection of this.#present.values()) connection.tell(signal, content)
  }

  /** Joins the other programs, and lists them. */
  async list(): Promise<readonly ProgramInfo[]> {
    await this.join()
    // A program sends its offers first, so they arrive before the answer to any question.
    const asked = Array.from(this.#unconfirmed, async (connection) => {
      await connection.ask(['runs', 0], OFFERS_TIMEOUT_MS).catch(() => {})
      this.#unconfirmed.delete(connection)
    })
    await Promise.all(asked)
    return this.all
  }

  /** The other programs that have joined, with the offers that are known so far. */
  get all(): readonly ProgramInfo[] {
    return Array.from(this.#offers, ([{ program }, offers]) => ({ id: program, offers }))
  }

  /**
   * Sends a request to another program. Rejects with `UNREACHABLE`, `TIMEOUT`, or the error that the program returns.
   */
  ask(program: string, question: Questions[keyof Questions], timeout?: Millis): Promise<unknown> {
    const connection = this.#connections.get(program)
    return connection === undefined ? Promise.reject(lostError(program)) : connection.ask(question, timeout)
  }

  /** Lets another program start an actor of a definition that this other program offers. */
  async spawn(
    program: string,
    definition: Pick<Spawnable, 'name'>,
    options: SpawnOptions<unknown>,
    timeout?: Millis,
  ): Promise<ActorRef> {
    const { input, name, link } = options
    if (link !== undefined) throw badArgument('link', 'undefined with `on`', link, { remedy: 'call `self.link`' })
    if (typeof name === 'object') throw badArgument('name', 'a string with `on`', name)
    const question = this.copy(['spawn', definition.name, input, name] as const)
    await this.join()
    return (await this.ask(program, question, timeout)) as ActorRef
  }

  /** Copies a value that is sent later, because its sender may change it meanwhile. */
  copy<Value>(value: Value, limit?: number): Value {
    return this.codec.decode(this.codec.encode(value, limit)) as Value
  }

  /** Like `copy`, but returns a value that cannot be sent as it is. Sending it then reports the error. */
  copyIfPossible<Value>(value: Value): Value {
    try {
      return this.copy(value)
    } catch {
      return value
    }
  }

  /** Whether the actor has not ended and its program is connected. */
  async runs(actor: ActorRef): Promise<boolean> {
    const target = targetOf(actor, 'actor')
    if (!(target instanceof RemoteProcess)) return this.#exports.runs(target)
    const connection = this.#connectionTo(target.carrier.program)
    return connection.ask(['runs', target.number]).then(
      (runs) => runs === true,
      () => false,
    )
  }

  joined(peer: Peer): void {
    const reader = new ByteReader(peer.info)
    const program = reader.text()
    // The program's former connection, which may be lost, no longer counts.
    for (const [former, present] of this.#present) if (present.program === program) this.left(former)
    const connection = this.#connectionTo(program)
    this.#present.set(peer, connection)
    this.#offers.set(connection, this.codec.decode(reader.raw(reader.remaining)) as readonly string[])
    this.#unconfirmed.add(connection)
    connection.open(peer)
    connection.tell(SIGNAL.offer, this.codec.encode([...this.#offered.keys()]))
    this.observer?.joined(connection)
  }

  left(peer: Peer, reason?: ExitReason): void {
    const connection = this.#present.get(peer)
    if (connection === undefined) return
    this.#present.delete(peer)
    this.#offers.delete(connection)
    this.#unconfirmed.delete(connection)
    connection.close(reason)
    this.observer?.left(connection)
  }

  received(peer: Peer, bytes: Uint8Array): void {
    this.#present.get(peer)?.received(bytes)
  }

  hasRoom(peer: Peer): void {
    this.#present.get(peer)?.wire.advance()
  }

  #connectionTo(program: string): Connection {
    const known = this.#connections.get(program)
    if (known !== undefined) return known
    const connection = new Connection(program, this.#ports, program === this.#program.name ? 'noproc' : 'noconnection')
    this.#connections.set(program, connection)
    return connection
  }

  /** The text that stands for a reference to an actor: `program/number type`. */
  #addressOf(value: object): string | undefined {
    const target = referredTarget(value)
    if (target === undefined) return undefined
    const isFar = target instanceof RemoteProcess
    if (isFar && this.#connections.get(target.carrier.program) === target.carrier) return `${target.id} ${target.type}`
    if (!isFar && target.world !== this.#program) return `${target.id} ${target.type}`
    const { number, type } = this.#exports.add(target)
    return `${this.#program.name}/${number} ${type}`
  }

  #referenceAt(address: string): ActorRef {
    const [, program = '', number = '', type = ''] = /^(.*?)\/(\d+) (.*)$/.exec(address) ?? []
    const own = program === this.#program.name ? this.#exports.find(Number(number)) : undefined
    return referenceTo(own ?? this.#connectionTo(program).process(Number(number), type))
  }

  async #answer(call: ActorCall): Promise<void> {
    const question = call.content as Questions[keyof Questions]
    try {
      if (question[0] === 'runs') call.reply(this.#exports.find(question[1]) !== undefined)
      else if (question[0] === 'spawn') call.reply(await this.#spawn(question))
      else if (question[0] === 'actors') call.reply(censusOf(this.#program))
      else if (question[0] === 'find') call.reply(findActors(this.#program, question[1]))
      else if (question[0] === 'level') call.reply(this.#setLevel(question))
      else
        call.fail(
          new TroupeError(
            'VERSION_SKEW',
            'the other program runs an older version, which does not know this request: upgrade it',
          ),
        )
    } catch (error) {
      call.fail(error)
    }
  }

  #setLevel([, module, level]: Questions['level']): true {
    this.#program.ports.log.levels.set(module, level)
    return true
  }

  #spawn([, name, input, registered]: Questions['spawn']): Promise<ActorRef> {
    const definition = this.#offered.get(name)
    if (definition === undefined) throw notOffered(name, this.#program.name, [...this.#offered.keys()])
    const options = { input, ...(registered === undefined ? {} : { name: registered }) }
    return spawn(this.#program, blueprintOf(this.#program, definition), options, undefined)
  }
}

function notOffered(name: string, program: string, offered: readonly string[]): TroupeError {
  const known = offered.length === 0 ? 'none' : offered.join(', ')
  return new TroupeError(
    'INVALID_ARGUMENT',
    `the program ${program} lets others spawn ${known}, but not '${name}': pass this actor to \`offer\` in that program`,
    { details: { program, offered } },
  )
}

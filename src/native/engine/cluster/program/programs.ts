/**
 * Tells the programs that use the cluster which other programs are connected, and relays their messages. A message is
 * lost only together with the connection of its sender or receiver, or of their nodes; then each side is told that the
 * other has left, and whether it may return by another route.
 */

import { ByteReader, ByteWriter, malformed, NO_BYTES } from '../../../../base/binary/bytes.ts'
import type { NodeId } from '../../../../base/identity.ts'
import { Pace } from '../../../../base/pace.ts'
import type { Clock, Millis, Scheduler, Timer } from '../../../../base/time.ts'
import {
  ITEM,
  ITEM_HEAD_BYTES,
  type ProgramFacts,
  programOf,
  ROUTE_LOST,
  readFacts,
  renameProgram,
  writeFacts,
  writeHead,
} from '../../../format/wire/program.ts'
import { FRAME, REPLY, type Request } from '../../../format/wire/request.ts'
import type { Source, Stream } from '../stream/source.ts'

type Program = LocalProgram | RemoteProgram

export interface ProgramPorts {
  readonly time: { readonly clock: Clock; readonly scheduler: Scheduler }
  /** Sends a frame to another node. Returns false when too much waits for that node. */
  sendFrame(to: NodeId, frame: Uint8Array): boolean
  /** Makes sure that `flush` is called soon, at the end of a turn of the event loop. */
  schedule(): void
  /** Runs a task when a connection that had no room may have some again. */
  later(task: () => void): void
}

/** How often the node checks that its programs are alive. Each sends something every second. */
const CHECK_MS: Millis = 1000
/**
 * How many checks a program may be silent. This is counted in checks, so that a node that was suspended itself does not
 * drop its programs.
 */
const SILENT_CHECKS = 6

export class ProgramRelay {
  readonly #ports: ProgramPorts
  readonly #locals = new Set<LocalProgram>()
  readonly #byNumber = new Map<number, Program>()
  readonly #byId = new Map<string, Program>()
  /** Programs that see each other, by the name under which they have joined. */
  readonly #rooms = new Map<string, Set<Program>>()
  readonly #links = new Map<NodeId, NodeLink>()
  readonly #writer = new ByteWriter(256)
  #numbers = 0
  #sessions = 0
  #check: Timer | undefined

  constructor(ports: ProgramPorts) {
    this.#ports = ports
  }

  /** Lets a program join, which opens a stream for this. */
  join(source: Source, { id, bytes }: Request): void {
    const facts = readFacts(new ByteReader(bytes))
    const program = new LocalProgram(this.#nextNumber(), facts, { source, id }, (left) => this.#remove(left))
    for (const other of this.#rooms.get(facts.name) ?? []) {
      if (other.facts.id !== facts.id) program.tell(this.#joined(other))
    }
    program.tell(this.#item(ITEM.ready, 0))
    if (!this.#add(program)) {
      source.reply(id, REPLY.ended, NO_BYTES)
      return
    }
    this.#locals.add(program)
    source.open(id, program)
    for (const link of this.#links.values()) link.write(0, this.#joined(program))
    this.#checkLater()
  }

  /**
   * Handles the items that a program sends: `[stream u32, item blob …]`. Without any, it only shows that it is alive.
   * Returns whether they should be sent on at once.
   */
  tell(source: Source, { bytes }: Request): boolean {
    const reader = new ByteReader(bytes)
    const program = source.stream(reader.u32())
    if (!(program instanceof LocalProgram)) return false
    program.silentChecks = 0
    while (reader.remaining > 0) this.#relay(program, reader.blob())
    return program.pace.isSingle(this.#ports.time.clock.now())
  }

  /** Handles a sign of life that a program's renewer sends in its place. */
  vouch(source: Source, { id, bytes }: Request): void {
    this.#byId.get(new ByteReader(bytes).text())?.vouch()
    source.reply(id, REPLY.answered, NO_BYTES)
  }

  /** Called when a connection to another node can carry frames. */
  met(node: NodeId): void {
    this.lost(node)
    const link = new NodeLink(node, (frame) => this.#ports.sendFrame(node, frame))
    this.#links.set(node, link)
    this.#beginSession(link)
  }

  lost(node: NodeId): void {
    const link = this.#links.get(node)
    this.#links.delete(node)
    if (link !== undefined) this.#forget(link)
  }

  /** Handles a frame of another node: `[to u32, item blob] …`. Returns whether its items should be sent on at once. */
  received(from: NodeId, frame: Uint8Array): boolean {
    const link = this.#links.get(from)
    if (link === undefined) return false
    const reader = new ByteReader(frame, 1)
    while (reader.remaining > 0) {
      const to = reader.u32()
      const item = reader.blob()
      if (to === 0) this.#learn(link, item)
      else this.#deliver(link, to, item)
    }
    return link.pace.isSingle(this.#ports.time.clock.now())
  }

  /** Sends the items that this turn of the event loop has written for other nodes. */
  flush(): void {
    for (const link of this.#links.values()) {
      link.flush()
      if (link.state === 'broken') this.#repair(link)
    }
  }

  /**
   * Handles the loss of a frame: the programs of both nodes are told that the others have left, and then that they are
   * back.
   */
  #repair(link: NodeLink): void {
    link.state = 'waiting'
    this.#forget(link)
    this.#ports.later(() => {
      if (this.#links.get(link.node) !== link) return
      link.state = 'open'
      this.#beginSession(link)
    })
    this.#ports.schedule()
  }

  #beginSession(link: NodeLink): void {
    link.ownSession = ++this.#sessions
    // A node that does not trust this one yet ignores the item. It asks for an answer when it begins its own session.
    this.#introduce(link, true)
  }

  #introduce(link: NodeLink, asks: boolean): void {
    const writer = this.#writer
    writeHead(writer, ITEM.session, link.ownSession)
    writer.u8(asks ? 1 : 0)
    link.write(0, writer.copy())
    for (const program of this.#locals) link.write(0, this.#joined(program))
    this.#ports.schedule()
  }

  /** Handles an item in which another node describes its programs. */
  #learn(link: NodeLink, item: Uint8Array): void {
    // Messages to these programs would be lost unnoticed. The next session of this node asks for them again.
    if (link.state === 'waiting') return
    const number = programOf(item)
    if (item[0] === ITEM.session) {
      if (link.session !== number) this.#forget(link)
      link.session = number
      if (item[ITEM_HEAD_BYTES] === 1) this.#introduce(link, false)
    } else if (item[0] === ITEM.joined && link.session !== undefined && !link.programs.has(number)) {
      const facts = readFacts(new ByteReader(item, ITEM_HEAD_BYTES))
      const program = new RemoteProgram(this.#nextNumber(), facts, { link, there: number })
      if (this.#add(program)) link.programs.set(number, program)
    } else if (item[0] === ITEM.left) {
      const program = link.programs.get(number)
      link.programs.delete(number)
      if (program !== undefined) this.#remove(program, item[ITEM_HEAD_BYTES] === ROUTE_LOST)
    } else if (item[0] === ITEM.alive) {
      const program = this.#byNumber.get(number)
      if (program instanceof LocalProgram) program.vouch()
    }
  }

  #deliver(link: NodeLink, to: number, item: Uint8Array): void {
    const sender = link.programs.get(programOf(item))
    const receiver = this.#byNumber.get(to)
    if (sender === undefined || !(receiver instanceof LocalProgram)) return
    renameProgram(item, sender.number)
    receiver.tell(item)
  }

  #relay(sender: LocalProgram, item: Uint8Array): void {
    const receiver = this.#byNumber.get(programOf(item))
    if (item[0] !== ITEM.message && item[0] !== ITEM.received)
      throw malformed(`a program sent a message of the unknown type ${item[0]}`)
    if (receiver === undefined || receiver.facts.name !== sender.facts.name) return
    renameProgram(item, sender.number)
    receiver.tell(item)
  }

  /** Adds a program. Returns false for an old connection of a program that has a newer one. */
  #add(program: Program): boolean {
    const { name, id, attempt } = program.facts
    const former = this.#byId.get(id)
    if (former !== undefined && former.facts.attempt > attempt) return false
    if (former !== undefined) this.#remove(former, true)
    const room = this.#rooms.get(name) ?? new Set()
    this.#rooms.set(name, room)
    const joined = this.#joined(program)
    for (const other of room) if (other instanceof LocalProgram) other.tell(joined)
    room.add(program)
    this.#byId.set(id, program)
    this.#byNumber.set(program.number, program)
    return true
  }

  #remove(program: Program, mayReturn = false): void {
    if (!this.#byNumber.delete(program.number)) return
    const { name, id } = program.facts
    const room = this.#rooms.get(name)
    this.#byId.delete(id)
    room?.delete(program)
    if (room?.size === 0) this.#rooms.delete(name)
    writeHead(this.#writer, ITEM.left, program.number)
    if (mayReturn) this.#writer.u8(ROUTE_LOST)
    const left = this.#writer.copy()
    for (const other of room ?? []) if (other instanceof LocalProgram) other.tell(left)
    if (program instanceof LocalProgram) {
      this.#locals.delete(program)
      program.source.ended(program.id)
      program.source.reply(program.id, REPLY.ended, NO_BYTES)
      for (const link of this.#links.values()) link.write(0, left)
    }
    this.#ports.schedule()
  }

  /** Tells this node's programs that those of another node have left. */
  #forget(link: NodeLink): void {
    link.session = undefined
    for (const program of link.programs.values()) this.#remove(program, true)
    link.programs.clear()
  }

  #joined({ number, facts }: Program): Uint8Array {
    writeHead(this.#writer, ITEM.joined, number)
    writeFacts(this.#writer, facts)
    return this.#writer.copy()
  }

  #item(type: number, program: number): Uint8Array {
    writeHead(this.#writer, type, program)
    return this.#writer.copy()
  }

  #nextNumber(): number {
    this.#numbers = (this.#numbers + 1) >>> 0
    return this.#numbers === 0 || this.#byNumber.has(this.#numbers) ? this.#nextNumber() : this.#numbers
  }

  #checkLater(): void {
    const { clock, scheduler } = this.#ports.time
    if (this.#check !== undefined || this.#locals.size === 0) return
    this.#check = scheduler.at(clock.now() + CHECK_MS, () => {
      this.#check = undefined
      const silent = [...this.#locals].filter((program) => ++program.silentChecks >= SILENT_CHECKS)
      for (const program of silent) this.#remove(program)
      this.#checkLater()
    })
  }
}

/** A program that is connected to this node by a stream, and has joined other programs. */
class LocalProgram implements Stream {
  /** The number by which the other programs of this node, and other nodes, know the program. */
  readonly number: number
  readonly facts: ProgramFacts
  readonly source: Source
  readonly id: number
  /** How many checks have passed since the program last sent something. */
  silentChecks = 0
  /** Distinguishes single requests of the program from bursts. */
  readonly pace: Pace = new Pace()
  /** Called when the program has left, or its connection is lost. */
  readonly close: () => void

  constructor(
    number: number,
    facts: ProgramFacts,
    { source, id }: Pick<LocalProgram, 'source' | 'id'>,
    left: (program: LocalProgram) => void,
  ) {
    this.number = number
    this.facts = facts
    this.source = source
    this.id = id
    this.close = () => left(this)
  }

  /** Does nothing, because messages are limited between the programs, and not by this stream's credit. */
  credit(): void {}

  resume(): void {}

  vouch(): void {
    this.silentChecks = 0
  }

  tell(item: Uint8Array): void {
    this.source.reply(this.id, REPLY.event, item)
  }
}

/** The length from which on a frame is sent before the turn of the event loop ends. */
const FRAME_BYTES = 1024 * 1024

/** The link to another node, which sends items about programs to that node and knows its programs. */
class NodeLink {
  readonly node: NodeId
  /** The other node's programs, by their numbers there. */
  readonly programs: Map<number, RemoteProgram> = new Map()
  /** Distinguishes single frames of the other node from bursts. */
  readonly pace: Pace = new Pace()
  /** The number of the session that this node has begun. */
  ownSession = 0
  /** The other node's session. While it is undefined, its programs are unknown, and their messages are dropped. */
  session: number | undefined
  /** The state of the link: `'broken'` once a frame was lost. Nothing is sent then until a new session begins. */
  state: 'open' | 'broken' | 'waiting' = 'open'
  readonly #send: (frame: Uint8Array) => boolean
  readonly #writer = new ByteWriter(1024)

  constructor(node: NodeId, send: (frame: Uint8Array) => boolean) {
    this.node = node
    this.#send = send
  }

  /**
   * Writes an item for the other node.
   *
   * @param to the program that gets the item, by its number at the other node; 0 for the node itself
   */
  write(to: number, item: Uint8Array): void {
    if (this.state !== 'open') return
    const writer = this.#writer
    if (writer.length > FRAME_BYTES) this.flush()
    if (writer.length === 0) writer.u8(FRAME.programs)
    writer.u32(to)
    writer.blob(item)
  }

  flush(): void {
    if (this.#writer.length === 0) return
    const frame = this.#writer.copy()
    if (this.state === 'open' && !this.#send(frame)) this.state = 'broken'
  }
}

/** A program that is connected to another node. */
class RemoteProgram {
  /** The number by which the programs of this node know this program. */
  readonly number: number
  readonly facts: ProgramFacts
  readonly #link: NodeLink
  readonly #numberThere: number

  constructor(number: number, facts: ProgramFacts, place: { readonly link: NodeLink; readonly there: number }) {
    this.number = number
    this.facts = facts
    this.#link = place.link
    this.#numberThere = place.there
  }

  /** Tells the program's node that the program is alive. */
  vouch(): void {
    const writer = new ByteWriter(ITEM_HEAD_BYTES)
    writeHead(writer, ITEM.alive, this.#numberThere)
    this.#link.write(0, writer.take())
  }

  tell(item: Uint8Array): void {
    this.#link.write(this.#numberThere, item)
  }
}

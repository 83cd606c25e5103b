/**
 * Tells the programs that use the cluster which other programs are connected, and relays their messages. A message is
 * lost only together with the connection of its sender or receiver, or of their nodes; then each side is told that the
 * other has left, and whether it may return by another route. Two nodes whose connection is lost or silent take a
 * detour through a third one (decision 119).
 */

import { ByteReader, ByteWriter, malformed, NO_BYTES } from '../../../../base/binary/bytes.ts'
import type { NodeId } from '../../../../base/identity.ts'
import { Pace } from '../../../../base/pace.ts'
import { type Clock, type Millis, nextBeat, type Scheduler, type Timer } from '../../../../base/time.ts'
import {
  ITEM,
  ITEM_HEAD_BYTES,
  type ProgramFacts,
  programOf,
  ROUTE_CHANGES,
  ROUTE_LOST,
  readFacts,
  renameProgram,
  writeFacts,
  writeHead,
} from '../../../format/wire/program.ts'
import { REPLY, type Request } from '../../../format/wire/request.ts'
import type { Source, Stream } from '../stream/source.ts'
import { NodeLink, RemoteProgram } from './node-link.ts'

type Program = LocalProgram | RemoteProgram

export interface ProgramPorts {
  readonly time: { readonly clock: Clock; readonly scheduler: Scheduler }
  /** Sends a frame to another node. Returns false when too much waits for that node. */
  sendFrame(to: NodeId, frame: Uint8Array): boolean
  /** Whether data passes to a connected node and back at present. */
  isInContact(node: NodeId): boolean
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
/** The least time for which a node has no working connection before it takes a detour. */
const DETOUR_MS: Millis = 500

const ABOUT_NODES: ReadonlySet<number | undefined> = new Set([ITEM.reached, ITEM.unreached, ITEM.pass, ITEM.passed])
/** The contents of the item `left`. */
const [LOST, CHANGES] = [Uint8Array.of(ROUTE_LOST), Uint8Array.of(ROUTE_LOST, ROUTE_CHANGES)]

export class ProgramRelay {
  readonly #ports: ProgramPorts
  readonly #locals = new Set<LocalProgram>()
  readonly #byNumber = new Map<number, Program>()
  readonly #byId = new Map<string, Program>()
  /** Programs that see each other, by the name under which they have joined. */
  readonly #rooms = new Map<string, Set<Program>>()
  readonly #links = new Map<NodeId, NodeLink>()
  readonly #writer = new ByteWriter(256)
  /** The nodes whose connection is open, but silent. It stays their link until there is a detour. */
  readonly #silent = new Set<NodeId>()
  /** For each node without a working connection, the link that the last review found for a detour. */
  #detours = new Map<NodeId, NodeLink>()
  #reviewedAt: Millis = -Infinity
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
    this.#silent.delete(node)
    this.#open(new NodeLink(node, (frame) => this.#ports.sendFrame(node, frame)))
  }

  lost(node: NodeId): void {
    this.#silent.delete(node)
    if (this.#links.get(node)?.via === undefined) this.#close(node)
  }

  /** Called when a connection no longer carries data in both directions, although it is open. */
  silent(node: NodeId): void {
    const link = this.#links.get(node)
    if (link === undefined || link.via !== undefined) return
    this.#silent.add(node)
    this.#announce(link, ITEM.unreached)
  }

  #heardAgain(node: NodeId): void {
    const link = this.#links.get(node)
    this.#silent.delete(node)
    if (link === undefined || link.via !== undefined) this.met(node)
    else if (link.isDirect) this.#announce(link, ITEM.reached)
  }

  #close(node: NodeId): void {
    const link = this.#links.get(node)
    this.#links.delete(node)
    if (link !== undefined) this.#forget(link)
  }

  /** Handles a frame of another node: `[to u32, item blob] …`. Returns whether its items should be sent on at once. */
  received(from: NodeId, frame: Uint8Array): boolean {
    const link = this.#links.get(from)
    if (link === undefined || link.via !== undefined) return false
    const reader = new ByteReader(frame, 1)
    while (reader.remaining > 0) this.#take(link, reader.u32(), reader.blob())
    return link.pace.isSingle(this.#ports.time.clock.now())
  }

  /** Sends the items that this turn of the event loop has written for other nodes. */
  flush(): void {
    for (const link of this.#links.values()) {
      link.flush()
      if (link.state === 'broken') this.#repair(link)
    }
  }

  #open(link: NodeLink): void {
    const former = this.#links.get(link.node)
    if (former !== undefined) this.#forget(former, (former.via ?? link.via) === undefined ? LOST : CHANGES)
    this.#links.set(link.node, link)
    this.#beginSession(link)
  }

  /**
   * Opens the detours that the last review has found too, so that nodes which are about to connect take none. Both ends
   * choose the third node whose name sorts first. Returns whether a detour waits for the next review.
   */
  review(): boolean {
    const now = this.#ports.time.clock.now()
    for (const node of this.#silent) if (this.#ports.isInContact(node)) this.#heardAgain(node)
    if (now - this.#reviewedAt >= DETOUR_MS) {
      const former = this.#detours
      this.#reviewedAt = now
      this.#detours = this.#findDetours()
      for (const [node, via] of this.#unopened()) if (former.get(node) === via) this.#open(new NodeLink(node, via))
    }
    return this.#unopened().length > 0
  }

  #unopened(): readonly (readonly [NodeId, NodeLink])[] {
    return [...this.#detours].filter(([node, via]) => this.#links.get(node)?.via !== via)
  }

  #findDetours(): Map<NodeId, NodeLink> {
    const found = new Map<NodeId, NodeLink>()
    for (const via of this.#links.values()) {
      for (const node of this.#works(via) ? via.reaches : []) {
        if (!this.#works(this.#links.get(node)) && via.node <= (found.get(node) ?? via).node) found.set(node, via)
      }
    }
    return found
  }

  /** Whether a link is a connection, and not silent. */
  #works(link: NodeLink | undefined): boolean {
    return link !== undefined && link.via === undefined && !this.#silent.has(link.node)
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
    for (const other of this.#connectionsBeside(link))
      if (other.isDirect && this.#works(other)) link.writeAbout(other.node, ITEM.reached)
    this.#ports.schedule()
  }

  /** Tells the other connected nodes that a connection has begun or ceased to work. */
  #announce(link: NodeLink, type: number): void {
    for (const other of this.#connectionsBeside(link)) other.writeAbout(link.node, type)
    this.#ports.schedule()
  }

  /** Returns the other links that are connections. A detour has none beside it, because it carries no further one. */
  #connectionsBeside(link: NodeLink): readonly NodeLink[] {
    return [...this.#links.values()].filter((other) => other !== link && (other.via ?? link.via) === undefined)
  }

  #take(link: NodeLink, to: number, item: Uint8Array): void {
    if (to !== 0) this.#deliver(link, to, item)
    else if (ABOUT_NODES.has(item[0])) this.#takeAboutNode(link, item)
    else this.#learn(link, item)
  }

  /** Handles an item about a third node. Each item that is dropped here is followed by a new session of its detour. */
  #takeAboutNode(link: NodeLink, item: Uint8Array): void {
    if (!link.isDirect) return
    const reader = new ByteReader(item, ITEM_HEAD_BYTES)
    const node = reader.text() as NodeId
    const [third, content] = [this.#links.get(node), item.subarray(reader.at)]
    if (item[0] === ITEM.reached) link.reaches.add(node)
    else if (item[0] === ITEM.unreached) this.#unreach(link, node)
    else if (item[0] === ITEM.passed && third?.via === link) this.#take(third, programOf(item), content)
    else if (item[0] === ITEM.pass && third?.isDirect)
      third.writeAbout(link.node, ITEM.passed, programOf(item), content)
  }

  #unreach(link: NodeLink, node: NodeId): void {
    link.reaches.delete(node)
    if (this.#links.get(node)?.via === link) this.#close(node)
  }

  /** Handles an item in which another node describes its programs. */
  #learn(link: NodeLink, item: Uint8Array): void {
    // Messages to these programs would be lost unnoticed. The next session of this node asks for them again.
    if (link.state === 'waiting') return
    const number = programOf(item)
    if (item[0] === ITEM.session) {
      if (link.session !== number) {
        this.#forget(link)
        link.session = number
        if (this.#works(link)) this.#announce(link, ITEM.reached)
      }
      if (item[ITEM_HEAD_BYTES] === 1) this.#introduce(link, false)
    } else if (item[0] === ITEM.joined && link.session !== undefined && !link.programs.has(number)) {
      const facts = readFacts(new ByteReader(item, ITEM_HEAD_BYTES))
      const program = new RemoteProgram(this.#nextNumber(), facts, { link, there: number })
      if (this.#add(program)) link.programs.set(number, program)
    } else if (item[0] === ITEM.left) {
      const program = link.programs.get(number)
      link.programs.delete(number)
      if (program !== undefined) this.#remove(program, item.subarray(ITEM_HEAD_BYTES))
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
    if (former !== undefined) this.#remove(former, CHANGES)
    const room = this.#rooms.get(name) ?? new Set()
    this.#rooms.set(name, room)
    const joined = this.#joined(program)
    for (const other of room) if (other instanceof LocalProgram) other.tell(joined)
    room.add(program)
    this.#byId.set(id, program)
    this.#byNumber.set(program.number, program)
    return true
  }

  #remove(program: Program, reason: Uint8Array = NO_BYTES): void {
    if (!this.#byNumber.delete(program.number)) return
    const { name, id } = program.facts
    const room = this.#rooms.get(name)
    this.#byId.delete(id)
    room?.delete(program)
    if (room?.size === 0) this.#rooms.delete(name)
    writeHead(this.#writer, ITEM.left, program.number)
    this.#writer.raw(reason)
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

  /** Tells this node's programs that those of another node have left, and ends the detours over its link. */
  #forget(link: NodeLink, reason: Uint8Array = LOST): void {
    if (link.isDirect) this.#announce(link, ITEM.unreached)
    link.session = undefined
    for (const program of link.programs.values()) this.#remove(program, reason)
    link.programs.clear()
    for (const node of link.reaches) this.#unreach(link, node)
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
    this.#check = scheduler.at(nextBeat(clock, CHECK_MS), () => {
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

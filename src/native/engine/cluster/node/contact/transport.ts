/**
 * The connections to the other nodes. Packs the Raft messages of all groups for one peer in a turn of the event loop into
 * one frame, and passes received frames to the parts of the node.
 */

import { ByteReader, ByteWriter, malformed } from '../../../../../base/binary/bytes.ts'
import { isTroupeError } from '../../../../../base/error.ts'
import type { GroupId, NodeId } from '../../../../../base/identity.ts'
import type { Millis } from '../../../../../base/time.ts'
import { FRAME } from '../../../../format/wire/request.ts'
import type { Network } from '../../../host/port.ts'
import { isNews } from '../../../protocol/eventual/message.ts'
import type { Append, RaftMessage } from '../../../protocol/raft/message.ts'
import { writeGroupMessage } from '../../../wire/envelope.ts'
import { type Introduction, writeIntroduction } from '../../../wire/introduction.ts'
import { readScore, ScoreTeller } from '../../../wire/score.ts'
import type { NodeContext, NodePart } from '../shared/context.ts'
import { CopyReceiver, CopySender } from './copy-lane.ts'
import { LEAST_BYTES } from './copy-window.ts'
import { NodeLiveness } from './liveness.ts'

/**
 * The length from which on an envelope is sent before the turn of the event loop ends, so that the peer can start on it
 * and frames stay short.
 */
const ENVELOPE_BYTES = 256 * 1024
/** The part of a window that is handled before its sender gets a confirmation. */
const CONFIRMED_PART = 1 / 8
/** The length from which on a frame about Paxos registers waits like requests, and a repair like a copy. */
const LONG_BYTES = 16 * 1024

interface Peer {
  readonly node: NodeId
  readonly envelope: ByteWriter
  readonly teller: ScoreTeller
  /** Whether this node has accepted the introduction of the peer, and handles its Raft messages and requests. */
  isTrusted: boolean
  /** See `isTrustedBy`. */
  hasTrusted: boolean
  /** Flow control of requests and replies; undefined until the peer is trusted. */
  window: SendWindow | undefined
  /** Undefined until the peer is trusted. */
  copies: CopySender | undefined
  readonly parts: CopyReceiver
  /** Bytes of requests and replies that were handled since the last confirmation. */
  handledBytes: number
  /** Requests and data of programs that came before this node trusted the peer. The peer does not repeat them. */
  readonly early: Uint8Array[]
  earlyBytes: number
}

export class Transport implements NodePart {
  readonly liveness: NodeLiveness
  /** How many times each node has started, as far as this node knows. */
  readonly generations: Map<string, number> = new Map()
  readonly #context: NodeContext
  readonly #network: Network
  readonly #windowBytes: number
  readonly #peers = new Map<NodeId, Peer>()
  /** The envelope of an append that is a copy. */
  readonly #copied = new ByteWriter()
  #dirty: Peer[] = []
  #isSuspended = false

  constructor(context: NodeContext) {
    this.liveness = new NodeLiveness(context, this)
    this.#context = context
    this.#network = context.ports.network
    this.#windowBytes = context.settings.windowBytes ?? WINDOW_BYTES
  }

  start(): void {
    const { ports, settings } = this.#context
    this.#network.onPeer({
      connected: (node, generation) => ports.guard(() => this.opened(node, generation)),
      disconnected: (node) => ports.guard(() => this.closed(node)),
      isAlive: (node) => this.liveness.hasAnswered(node),
      frame: (from, frame) => ports.guard(() => this.received(from, frame)),
    })
    this.generations.set(settings.node, settings.generation)
  }

  stop(): void {
    this.liveness.stop()
    this.#network.close()
  }

  /** Ends all connections at once, and refuses new ones until `resume`. Unsent and received data is dropped. */
  suspend(): void {
    this.#isSuspended = true
    for (const node of this.peers) {
      this.closed(node)
      this.#network.disconnect(node)
    }
  }

  resume(): void {
    this.#isSuspended = false
  }

  get isSuspended(): boolean {
    return this.#isSuspended
  }

  opened(node: NodeId, generation: number): void {
    if (this.#isSuspended) {
      this.#network.disconnect(node)
      return
    }
    this.generations.set(node, generation)
    this.#context.ports.observe({ type: 'connected', node })
    this.#peers.set(node, {
      node,
      envelope: new ByteWriter(4096),
      teller: new ScoreTeller(),
      isTrusted: false,
      hasTrusted: false,
      window: undefined,
      copies: undefined,
      parts: new CopyReceiver((frame) => this.#network.send(node, frame)),
      handledBytes: 0,
      early: [],
      earlyBytes: 0,
    })
    this.liveness.connected(node)
    for (const part of this.#context.parts) part.connected?.(node)
  }

  closed(node: NodeId): void {
    const { ports, parts } = this.#context
    const peer = this.#peers.get(node)
    if (peer === undefined) return
    ports.observe({ type: 'disconnected', node })
    // Drop the messages to this peer that were not sent yet: they must not leave on its next connection.
    peer.envelope.length = 0
    this.#peers.delete(node)
    // The replicas note when the peer was last heard, so `liveness` forgets the peer after them.
    for (const part of parts) part.disconnected?.(node)
    this.liveness.disconnected(node)
    if (peer.isTrusted) for (const part of parts) part.lost?.(node)
  }

  get peers(): Iterable<NodeId> {
    return this.#peers.keys()
  }

  /** Begins to exchange messages with a peer, and handles the frames that it has sent before. */
  trust(node: NodeId): void {
    const peer = this.#peers.get(node)
    if (peer === undefined) return
    peer.isTrusted = true
    const { ports, parts } = this.#context
    const leastBytes = Math.min(LEAST_BYTES, this.#windowBytes)
    peer.window = new SendWindow((frame) => this.#sendAdmitted(peer, frame), this.#windowBytes)
    peer.copies = new CopySender((frame) => this.sendFrame(node, frame), ports.clock, leastBytes)
    for (const part of parts) part.trusted?.(node)
    for (const frame of peer.early.splice(0)) this.received(node, frame)
  }

  /** Whether a peer is trusted, and answers. One that is connected but was rejected or hangs counts as down. */
  isUp(node: NodeId): boolean {
    return this.isTrusted(node) && this.liveness.hasAnswered(node)
  }

  /** Whether a peer has sent Raft messages over this connection, which it does only if it trusts this node. */
  isTrustedBy(node: NodeId): boolean {
    return this.#peers.get(node)?.hasTrusted ?? false
  }

  isTrusted(node: NodeId): boolean {
    return this.#peers.get(node)?.isTrusted ?? false
  }

  /**
   * Adds a message to the peer's envelope of this turn of the event loop. Without a connection the message is lost,
   * which Raft tolerates.
   */
  send(to: NodeId, group: GroupId, message: RaftMessage): void {
    const peer = this.#peers.get(to)
    if (peer === undefined || !peer.isTrusted) return
    const { copies } = peer
    if (message.type === 'append' && copies !== undefined && (message.isCopy === true || copies.holds(group)))
      this.#copy(peer, copies, group, message)
    else this.#enclose(peer, group, message)
  }

  #copy(peer: Peer, copies: CopySender, group: GroupId, append: Append): void {
    const { envelope } = peer
    // The envelope may have an earlier append of this group.
    if (envelope.length > 0 && !copies.holds(group)) this.#sendEnvelope(peer)
    this.#copied.u8(FRAME.envelope)
    writeGroupMessage(this.#copied, group, append)
    copies.send(group, this.#copied.lend())
    // Heartbeats overtake the append. Without its commit index, the peer would take its replica for current.
    if (copies.holds(group)) this.#enclose(peer, group, { ...append, entries: [], isDeclined: true })
  }

  /** Sends a chunk of a snapshot. Returns false if too much waits. */
  sendCopy(to: NodeId, group: GroupId, frame: Uint8Array): boolean {
    return this.#peers.get(to)?.copies?.send(group, frame) ?? false
  }

  /** The copies that wait for the link to a peer. */
  copiesTo(node: NodeId): Pick<CopySender, 'holds' | 'isCrowded'> | undefined {
    return this.#peers.get(node)?.copies
  }

  /** Sends a frame for which the window has room. Long repairs are copies, and news must not overtake them. */
  #sendAdmitted({ node, copies }: Peer, frame: Uint8Array): boolean {
    if (frame[0] !== FRAME.eventual || copies === undefined) return this.sendFrame(node, frame)
    const isCopy = copies.holds('eventual') || (frame.length >= LONG_BYTES && !isNews(frame))
    return isCopy ? copies.send('eventual', frame) : this.sendFrame(node, frame)
  }

  #enclose(peer: Peer, group: GroupId, message: RaftMessage): void {
    if (peer.envelope.length === 0) {
      peer.envelope.u8(FRAME.envelope)
      this.#dirty.push(peer)
    }
    writeGroupMessage(peer.envelope, group, message)
    if (peer.envelope.length > ENVELOPE_BYTES) this.#sendEnvelope(peer)
  }

  /** Sends a frame without messages as a heartbeat. */
  beat(to: NodeId): void {
    this.#network.send(to, Uint8Array.of(FRAME.envelope))
  }

  /** Tells a peer that this node does not hear it. */
  complain(to: NodeId): void {
    this.#network.send(to, Uint8Array.of(FRAME.unheard))
  }

  /** Asks a peer for its time. Returns false if the connection has no room, or the peer is not trusted. */
  askTime(to: NodeId, now: Millis, paddingBytes = 0): boolean {
    if (!this.isTrusted(to)) return false
    const writer = timeFrame(FRAME.clock, [now])
    writer.raw(new Uint8Array(paddingBytes))
    return this.#network.send(to, writer.take())
  }

  introduce(to: NodeId, introduction: Introduction): void {
    const writer = new ByteWriter()
    writer.u8(FRAME.introduction)
    writeIntroduction(writer, introduction)
    this.#network.send(to, writer.take())
  }

  /**
   * Sends a frame at once, outside of the envelope. Returns false if the connection has no room or the peer is not
   * trusted.
   */
  sendFrame(to: NodeId, frame: Uint8Array): boolean {
    if (this.#peers.get(to)?.isTrusted !== true) return false
    this.liveness.spoke(to)
    return this.#network.send(to, frame)
  }

  /**
   * Sends a copy of requests, replies or data of programs. While much is unconfirmed, they wait, so that Raft's messages
   * are not delayed. Returns false if too much waits.
   */
  sendForApplications(to: NodeId, frame: Uint8Array): boolean {
    return this.#peers.get(to)?.window?.send(frame) ?? false
  }

  /** Sends messages about Paxos registers. Only long frames wait while much is unconfirmed. */
  sendPaxos(to: NodeId, frame: Uint8Array): boolean {
    return isForApplications(frame) ? this.sendForApplications(to, frame) : this.sendFrame(to, frame)
  }

  flush(): void {
    if (this.#dirty.length === 0) return
    const dirty = this.#dirty
    this.#dirty = []
    for (const peer of dirty) {
      if (peer.envelope.length === 0) continue
      this.liveness.spoke(peer.node)
      this.#sendEnvelope(peer)
    }
  }

  received(from: NodeId, frame: Uint8Array): void {
    const peer = this.#peers.get(from)
    if (peer === undefined) return
    this.liveness.heard(from)
    try {
      this.#unpack(peer, frame)
      // Each peer sends at least heartbeats. So this also retries what the connection had no room for.
      this.#confirm(peer)
      peer.parts.confirm()
      peer.copies?.advance()
      peer.window?.advance()
    } catch (error) {
      if (!isTroupeError(error, 'DATA_DAMAGED')) throw error
      this.#network.disconnect(from)
      this.#context.ports.observe({ type: 'malformed', node: from, error })
    }
  }

  #sendEnvelope({ node, envelope }: Peer): void {
    this.#network.send(node, envelope.lend())
  }

  #unpack(peer: Peer, frame: Uint8Array): void {
    if (frame[0] === FRAME.clock) {
      const times = [new ByteReader(frame, 1).f64(), this.liveness.time, this.#context.ports.clock.wallTime()]
      const writer = timeFrame(FRAME.clockReply, times)
      peer.teller.write(writer, this.liveness.score, this.liveness.roundTrip(peer.node))
      this.#network.send(peer.node, writer.take())
    } else if (frame[0] === FRAME.part) {
      const whole = peer.parts.take(frame)
      if (whole?.[0] === FRAME.part) throw malformed("a copy's frame must not be a part itself")
      if (whole !== undefined) this.#unpack(peer, whole)
    } else if (!peer.isTrusted && frame[0] !== FRAME.introduction) {
      if (isForApplications(frame)) this.#keepEarly(peer, frame)
    } else if (frame[0] === FRAME.envelope) {
      // An envelope without messages is a heartbeat.
      if (frame.length === 1) return
      peer.hasTrusted = true
      this.#context.dispatch(peer.node, frame)
    } else if (frame[0] === FRAME.unheard) {
      this.liveness.unheard(peer.node)
    } else if (frame[0] === FRAME.clockReply) {
      this.#toldTime(peer.node, new ByteReader(frame, 1))
    } else if (frame[0] === FRAME.partsArrived) {
      peer.copies?.confirmed(frame)
    } else if (frame[0] === FRAME.handled) {
      peer.window?.confirmed(new ByteReader(frame, 1).u32())
    } else {
      this.#context.dispatch(peer.node, frame)
      if (isForApplications(frame)) peer.handledBytes += frame.length
    }
  }

  #toldTime(node: NodeId, reader: ByteReader): void {
    const asked = reader.f64()
    this.liveness.toldTime(node, asked, reader.f64())
    const wallTime = reader.f64()
    if (Number.isFinite(wallTime)) for (const part of this.#context.parts) part.toldTime?.(node, asked, wallTime)
    if (reader.remaining > 0) this.liveness.toldScore(node, readScore(reader))
  }

  /** Keeps a frame until this node trusts its sender. Disconnects a peer that exceeds the window. */
  #keepEarly(peer: Peer, frame: Uint8Array): void {
    if (peer.earlyBytes >= WINDOW_BYTES) this.#network.disconnect(peer.node)
    else peer.early.push(new Uint8Array(frame))
    peer.earlyBytes += frame.length
  }

  #confirm(peer: Peer): void {
    if (peer.handledBytes < this.#windowBytes * CONFIRMED_PART) return
    const writer = new ByteWriter(8)
    writer.u8(FRAME.handled)
    writer.u32(peer.handledBytes)
    if (this.sendFrame(peer.node, writer.take())) peer.handledBytes = 0
  }
}

function timeFrame(type: number, times: readonly Millis[]): ByteWriter {
  const writer = new ByteWriter(64)
  writer.u8(type)
  for (const time of times) writer.f64(time)
  return writer
}

const FOR_APPLICATIONS: ReadonlySet<number | undefined> = new Set([
  FRAME.requests,
  FRAME.replies,
  FRAME.programs,
  FRAME.eventual,
])

/** Whether `sendForApplications` has sent this frame. */
function isForApplications(frame: Uint8Array): boolean {
  return FOR_APPLICATIONS.has(frame[0]) || (frame[0] === FRAME.paxos && frame.length >= LONG_BYTES)
}

/** How many bytes may be unconfirmed: what a link of 100 Mbit/s carries in 170 ms. */
const WINDOW_BYTES: number = 2 * 2 ** 20
/** How many bytes may wait until the peer has confirmed earlier ones. */
const WAITING_BYTES = 32 * 2 ** 20

/** Limits the unconfirmed bytes of requests and replies to a peer, so that Raft's messages need not wait for them. */
export class SendWindow {
  readonly #send: (frame: Uint8Array) => boolean
  readonly #bytes: number
  #underWay = 0
  /** Oldest first. */
  #waiting: Uint8Array[] = []
  #waitingBytes = 0

  /**
   * A window in which nothing is unconfirmed.
   *
   * @param send hands a frame to the connection, which copies it; false when it has no room
   * @param bytes how many bytes may be unconfirmed
   */
  constructor(send: (frame: Uint8Array) => boolean, bytes: number = WINDOW_BYTES) {
    this.#bytes = bytes
    this.#send = send
  }

  /**
   * Sends a copy of a frame, at once or after earlier ones. Returns false if too much waits. A frame gets at most half
   * of the room that is left, so that short frames still fit when long ones do not.
   */
  send(frame: Uint8Array): boolean {
    if (frame.length > (WAITING_BYTES - this.#waitingBytes) / 2) return false
    this.advance()
    if (this.#waiting.length === 0 && this.#sendNow(frame)) return true
    // The sender may reuse the memory of its frame, as it may with a connection.
    this.#waiting.push(new Uint8Array(frame))
    this.#waitingBytes += frame.length
    return true
  }

  /** Notes that the peer has handled this many more bytes. */
  confirmed(bytes: number): void {
    this.#underWay = Math.max(0, this.#underWay - bytes)
    this.advance()
  }

  /** Sends the waiting frames for which there is room. */
  advance(): void {
    let sent = 0
    for (const frame of this.#waiting) {
      if (!this.#sendNow(frame)) break
      this.#waitingBytes -= frame.length
      sent++
    }
    if (sent > 0) this.#waiting = this.#waiting.slice(sent)
  }

  #sendNow(frame: Uint8Array): boolean {
    if (this.#underWay >= this.#bytes || !this.#send(frame)) return false
    this.#underWay += frame.length
    return true
  }
}

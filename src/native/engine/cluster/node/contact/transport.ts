/**
 * Packs the Raft messages of all groups for one peer in a turn of the event loop into one frame, and unpacks received
 * frames.
 */

import { ByteReader, ByteWriter, malformed } from '../../../../../base/binary/bytes.ts'
import { isTroupeError, type TroupeError } from '../../../../../base/error.ts'
import type { GroupId, NodeId } from '../../../../../base/identity.ts'
import type { Millis } from '../../../../../base/time.ts'
import { FRAME } from '../../../../format/wire/request.ts'
import type { Network } from '../../../host/port.ts'
import type { RaftMessage } from '../../../protocol/raft/message.ts'
import { type GroupMessage, readGroupMessage, writeGroupMessage } from '../../../wire/envelope.ts'
import { type Introduction, readIntroduction, writeIntroduction } from '../../../wire/introduction.ts'
import type { NodeSettings } from '../shared/settings.ts'
import type { NodeLiveness } from './liveness.ts'
import { WINDOW_BYTES, Window } from './window.ts'

/** Receives the unpacked frames. */
export interface TransportHandler {
  introduced(from: NodeId, introduction: Introduction): void
  message(from: NodeId, message: GroupMessage): void
  /** Called with a frame of any other type, its first byte included. */
  frame(from: NodeId, frame: Uint8Array): void
  /** Called when a frame was malformed. Its connection was closed. */
  malformed(from: NodeId, error: TroupeError): void
  /** Called when data no longer passes in both directions, although the connection is open. */
  contactLost(node: NodeId): void
  /** Called when a peer has sent nothing for a moment. */
  silent(node: NodeId): void
}

/**
 * The length from which on an envelope is sent before the turn of the event loop ends, so that the peer can start on it
 * and frames stay short.
 */
const ENVELOPE_BYTES = 256 * 1024
/** The part of a window that is handled before its sender gets a confirmation. */
const CONFIRMED_PART = 1 / 8
/** The length from which on a frame about Paxos registers waits like requests, because its values would delay Raft. */
const LONG_BYTES = 16 * 1024

interface Peer {
  readonly node: NodeId
  readonly envelope: ByteWriter
  /** Whether this node has accepted the introduction of the peer, and handles its Raft messages and requests. */
  isTrusted: boolean
  /** Whether the peer has sent Raft messages over this connection, which a node does only if it trusts the receiver. */
  hasTrusted: boolean
  /** Flow control of requests and replies; undefined for an earlier version, which confirms none. */
  window: Window | undefined
  /** Bytes of requests and replies that were handled since the last confirmation. */
  handledBytes: number
  /** Requests and data of programs that came before this node trusted the peer. The peer does not repeat them. */
  readonly early: Uint8Array[]
  earlyBytes: number
}

export class Transport {
  readonly #network: Network
  readonly #liveness: NodeLiveness
  readonly #handler: TransportHandler
  readonly #windowBytes: number
  readonly #peers = new Map<NodeId, Peer>()
  #dirty: Peer[] = []

  constructor(
    network: Network,
    liveness: NodeLiveness,
    { windowBytes = WINDOW_BYTES }: Pick<NodeSettings, 'windowBytes'>,
    handler: TransportHandler,
  ) {
    this.#windowBytes = windowBytes
    this.#network = network
    this.#liveness = liveness
    this.#handler = handler
  }

  connected(node: NodeId): void {
    this.#peers.set(node, {
      node,
      envelope: new ByteWriter(4096),
      isTrusted: false,
      hasTrusted: false,
      window: undefined,
      handledBytes: 0,
      early: [],
      earlyBytes: 0,
    })
  }

  disconnected(node: NodeId): void {
    const peer = this.#peers.get(node)
    // Drop the messages to this peer that were not sent yet: they must not leave on its next connection.
    if (peer !== undefined) peer.envelope.length = 0
    this.#peers.delete(node)
  }

  isConnected(node: NodeId): boolean {
    return this.#peers.has(node)
  }

  get peers(): Iterable<NodeId> {
    return this.#peers.keys()
  }

  /**
   * Begins to exchange messages with a peer.
   *
   * @param confirms whether the peer confirms the requests and replies that it has handled
   */
  trust(node: NodeId, confirms: boolean): void {
    const peer = this.#peers.get(node)
    if (peer === undefined) return
    peer.isTrusted = true
    if (confirms) peer.window = new Window((frame) => this.sendFrame(node, frame), this.#windowBytes)
  }

  /** Handles the frames that a peer has sent before this node trusted it. */
  handleEarlyFrames(node: NodeId): void {
    for (const frame of this.#peers.get(node)?.early.splice(0) ?? []) this.received(node, frame)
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

  /** Asks a peer for its time. Returns false if the connection has no room, or the peer runs an earlier version. */
  askTime(to: NodeId, now: Millis): boolean {
    return this.#peers.get(to)?.window !== undefined && this.#network.send(to, timeFrame(FRAME.clock, [now]))
  }

  contactLost(node: NodeId): void {
    this.#handler.contactLost(node)
  }

  silent(node: NodeId): void {
    this.#handler.silent(node)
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
    this.#liveness.spoke(to)
    return this.#network.send(to, frame)
  }

  /**
   * Sends a copy of requests, replies or data of programs. While much is unconfirmed, they wait, so that Raft's messages
   * are not delayed. Returns false if too much waits.
   */
  sendForApplications(to: NodeId, frame: Uint8Array): boolean {
    const window = this.#peers.get(to)?.window
    return window === undefined ? this.sendFrame(to, frame) : window.send(frame)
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
      this.#liveness.spoke(peer.node)
      this.#sendEnvelope(peer)
    }
  }

  received(from: NodeId, frame: Uint8Array): void {
    const peer = this.#peers.get(from)
    if (peer === undefined) return
    this.#liveness.heard(from)
    try {
      this.#unpack(peer, frame)
      // Each peer sends at least heartbeats. So this also retries what the connection had no room for.
      this.#confirm(peer)
      peer.window?.advance()
    } catch (error) {
      if (!isTroupeError(error, 'DATA_DAMAGED')) throw error
      this.#network.disconnect(from)
      this.#handler.malformed(from, error)
    }
  }

  #sendEnvelope({ node, envelope }: Peer): void {
    this.#network.send(node, envelope.lend())
  }

  #unpack(peer: Peer, frame: Uint8Array): void {
    if (frame[0] === FRAME.introduction) {
      const introduction = readIntroduction(new ByteReader(frame, 1))
      if (introduction.past.isReceiverOutdated && peer.hasTrusted)
        throw malformed(
          "a peer claims that this node's data directory is outdated, but accepted it earlier on this connection",
        )
      this.#handler.introduced(peer.node, introduction)
    } else if (!peer.isTrusted) {
      if (isForApplications(frame)) this.#keepEarly(peer, frame)
    } else if (frame[0] === FRAME.envelope) {
      const reader = new ByteReader(frame, 1)
      if (reader.remaining > 0) peer.hasTrusted = true
      while (reader.remaining > 0) this.#handler.message(peer.node, readGroupMessage(reader))
    } else if (frame[0] === FRAME.unheard) {
      this.#liveness.unheard(peer.node)
    } else if (frame[0] === FRAME.clock) {
      this.#network.send(peer.node, timeFrame(FRAME.clockReply, [new ByteReader(frame, 1).f64(), this.#liveness.time]))
    } else if (frame[0] === FRAME.clockReply) {
      const reader = new ByteReader(frame, 1)
      this.#liveness.toldTime(peer.node, reader.f64(), reader.f64())
    } else if (frame[0] === FRAME.handled) {
      peer.window?.confirmed(new ByteReader(frame, 1).u32())
    } else {
      this.#handler.frame(peer.node, frame)
      if (isForApplications(frame)) peer.handledBytes += frame.length
    }
  }

  /** Keeps a frame until this node trusts its sender. Disconnects a peer that exceeds the window, as earlier versions may. */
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

function timeFrame(type: number, times: readonly Millis[]): Uint8Array {
  const writer = new ByteWriter(1 + 8 * times.length)
  writer.u8(type)
  for (const time of times) writer.f64(time)
  return writer.take()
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

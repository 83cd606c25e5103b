/** Forwards requests to other nodes, and passes the replies back to the sources that wait for them. */

import { ByteReader, ByteWriter, NO_BYTES } from '../../../../base/binary/bytes.ts'
import { TurnoverMap } from '../../../../base/collection/turnover.ts'
import type { NodeId } from '../../../../base/identity.ts'
import {
  FRAME,
  NO_SHARD,
  OPERATION,
  REPLY,
  type Reply,
  type Request,
  readReply,
  readRequest,
  readWatchEvent,
  writeRequest,
} from '../../../format/wire/request.ts'
import { leaderHint, refusal } from './refusal.ts'
import type { Source } from './source.ts'

interface Forward {
  readonly source: Source
  readonly id: number
  readonly node: NodeId
  readonly shard: number
  readonly operation: number
  /** The shard's leader, as this node knew it when it forwarded the request. */
  readonly leader: NodeId | undefined
}

/** Receives the name of the leader, or an empty one if the asked node does not know it. */
type Hinted = (shard: number, asked: NodeId, leader: string) => void

const FORWARDS_LIMIT = 65_536
/** How many streams may be forwarded. They have a limit of their own, because they stay open for long. */
const STREAMS_LIMIT = 1_048_576
/**
 * The length from which on a frame is sent before the turn of the event loop ends, so that none exceeds the network's
 * limit.
 */
const FRAME_BYTES = 1024 * 1024
const OVERLOADED = refusal('OVERLOADED', 'too many requests wait for other nodes; slow down and try again')

export class Forwards {
  readonly #send: (to: NodeId, frame: Uint8Array) => boolean
  readonly #hinted: Hinted
  /** Forwarded requests that are not finished, by their ids at the other nodes. */
  readonly #pending = new TurnoverMap<number, Forward>()
  /** How many of the pending requests are streams. */
  #streams = 0
  readonly #outgoing = new Map<NodeId, ByteWriter>()
  #numbers = 0

  /** @param hinted called if the asked node does not lead the shard, with the leader that it has named */
  constructor(send: (to: NodeId, frame: Uint8Array) => boolean, hinted: Hinted) {
    this.#send = send
    this.#hinted = hinted
  }

  /**
   * Forwards a request to a node.
   *
   * @param leader the shard's leader, as far as is known; see `follow`
   */
  forward(source: Source, request: Request, node: NodeId, leader?: NodeId): void {
    const { operation, shard, bytes } = request
    const isFull = isStream(operation)
      ? this.#streams >= STREAMS_LIMIT
      : this.#pending.size - this.#streams >= FORWARDS_LIMIT
    if (isFull) {
      source.reply(request.id, REPLY.refused, OVERLOADED)
      return
    }
    const number = this.#nextNumber()
    this.#pending.set(number, { source, id: request.id, node, shard, operation, leader })
    if (isStream(operation)) {
      this.#streams++
      source.open(request.id, {
        credit: (amount) => this.#tell(number, OPERATION.credit, [amount]),
        resume: () => {},
        close: () => {
          this.#tell(number, OPERATION.end)
          this.#remove(number)
        },
      })
    }
    this.#write(node, { id: number, operation, shard, bytes })
  }

  /** Handles a frame of replies from a node that was asked. */
  received(frame: Uint8Array): void {
    const reader = new ByteReader(frame, 1)
    while (reader.remaining > 0) this.#settle(readReply(reader))
  }

  /** Handles the loss of the connection to a node. Whether the node has executed the forwarded requests is unknown. */
  lost(node: NodeId): void {
    this.#outgoing.delete(node)
    for (const [number, forward] of this.#pending) if (forward.node === node) this.#giveUp(number, forward)
  }

  /** Gives up the requests that wait for a node which may never answer, although its connection is open. */
  abandon(node: NodeId): void {
    for (const [number, forward] of this.#pending) if (forward.node === node) this.#cancel(number, forward)
  }

  /**
   * Gives up the requests whose shard has got another leader since they were forwarded. The old leader may never answer,
   * although its connection is open, because the network may be cut in one direction only.
   */
  follow(leaderOf: (shard: number) => NodeId | undefined): void {
    for (const [number, forward] of this.#pending) {
      if (!isForLeader(forward)) continue
      const leader = leaderOf(forward.shard)
      if (leader !== undefined && leader !== forward.leader && leader !== forward.node) this.#cancel(number, forward)
    }
  }

  /** Gives up a request, and ends its stream at the other node, which would otherwise lease messages to nobody. */
  #cancel(number: number, forward: Forward): void {
    if (isStream(forward.operation)) this.#tell(number, OPERATION.end)
    this.#giveUp(number, forward)
  }

  /** Tells the source that the outcome is unknown, so that it sends the request again. */
  #giveUp(number: number, { source, id }: Forward): void {
    this.#remove(number)
    source.reply(id, REPLY.leaderLost, NO_BYTES)
  }

  /** Whether requests wait for the end of the turn of the event loop. */
  get hasUnsent(): boolean {
    for (const writer of this.#outgoing.values()) if (writer.length > 0) return true
    return false
  }

  /** Sends the requests of the turn of the event loop. Returns false if some of them must be sent again. */
  flush(): boolean {
    if (this.#outgoing.size === 0) return true
    for (const [node, writer] of this.#outgoing) if (writer.length > 0) this.#sendFrame(node, writer)
    return !this.hasUnsent
  }

  #sendFrame(node: NodeId, writer: ByteWriter): void {
    const frame = writer.copy()
    if (!this.#send(node, frame)) this.#refuseUnsent(node, frame)
  }

  /** Sends credit for a forwarded stream, or the end of the stream. */
  #tell(number: number, operation: number, credit: readonly number[] = []): void {
    const forward = this.#pending.get(number)
    if (forward === undefined) return
    const bytes = new ByteWriter(8)
    for (const value of [number, ...credit]) bytes.u32(value)
    this.#write(forward.node, { id: 0, operation, shard: forward.shard, bytes: bytes.take() })
  }

  #write(node: NodeId, request: Request): void {
    let writer = this.#outgoing.get(node)
    if (writer === undefined) {
      writer = new ByteWriter(1024)
      this.#outgoing.set(node, writer)
    }
    if (writer.length > FRAME_BYTES) this.#sendFrame(node, writer)
    if (writer.length === 0) writer.u8(FRAME.requests)
    writeRequest(writer, request)
  }

  #settle(reply: Reply): void {
    const forward = this.#pending.get(reply.id)
    if (forward === undefined) return
    if (reply.status === REPLY.notLeader) this.#hinted(forward.shard, forward.node, new ByteReader(reply.bytes).text())
    if (!isMoreToCome(reply)) this.#remove(reply.id)
    forward.source.reply(forward.id, reply.status, reply.bytes)
  }

  /**
   * Refuses the requests of a frame that could not be sent. Only credit for streams is sent again, with the next frame:
   * a stream that loses credit may stop for ever.
   */
  #refuseUnsent(node: NodeId, frame: Uint8Array): void {
    const reader = new ByteReader(frame, 1)
    while (reader.remaining > 0) {
      const request = readRequest(reader)
      if (request.id === 0) this.#write(node, request)
      const forward = this.#remove(request.id)
      forward?.source.reply(forward.id, REPLY.notLeader, leaderHint(undefined))
    }
  }

  #remove(number: number): Forward | undefined {
    const forward = this.#pending.get(number)
    if (forward === undefined) return undefined
    this.#pending.delete(number)
    if (isStream(forward.operation)) {
      this.#streams--
      forward.source.ended(forward.id)
    }
    return forward
  }

  #nextNumber(): number {
    this.#numbers = (this.#numbers + 1) >>> 0
    return this.#pending.has(this.#numbers) || this.#numbers === 0 ? this.#nextNumber() : this.#numbers
  }
}

function isStream(operation: number): boolean {
  return (
    operation === OPERATION.watch ||
    operation === OPERATION.consume ||
    operation === OPERATION.subscribe ||
    operation === OPERATION.eventualWatch ||
    operation === OPERATION.presence
  )
}

/** Whether only the leader of a shard can answer the request. */
function isForLeader({ operation, shard }: Forward): boolean {
  return shard !== NO_SHARD && operation !== OPERATION.localQuery
}

function isMoreToCome(reply: Reply): boolean {
  if (reply.status === REPLY.event) return true
  if (reply.status !== REPLY.watchEvent) return false
  const { type } = readWatchEvent(new ByteReader(reply.bytes))
  return type === 'standing' || type === 'changes'
}

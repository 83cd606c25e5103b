/** An open channel to one engine, with the requests that are under way on it. */

import { ByteReader, ByteWriter, malformed } from '../../../base/binary/bytes.ts'
import { encodeHeaders } from '../../../base/binary/headers.ts'
import { isTroupeError, type TroupeError } from '../../../base/error.ts'
import { type Millis, nextBeat, type TimePorts, type Timer } from '../../../base/time.ts'
import type { TracedCall } from '../../../telemetry/span.ts'
import { withTrace } from '../../../telemetry/trace/headers.ts'
import { type Channel, sendView } from '../../format/wire/channel.ts'
import {
  FRAME,
  NO_SHARD,
  OPERATION,
  REPLY,
  REQUEST_OVERHEAD_BYTES,
  type Reply,
  readReply,
} from '../../format/wire/request.ts'
import { readTopology, type Topology } from '../../format/wire/topology.ts'
import { readStageTimes, writeTracedKey } from '../../format/wire/trace.ts'
import { readRefusal } from './failure.ts'
import { BUNDLED_CALLS, type Carrier, inOrder, type Operation } from './operation.ts'
import { RequestTable } from './request-table.ts'

/**
 * The length from which on a frame is sent before the turn of the event loop ends. The node then works on it while the
 * application makes more calls. With larger frames, both take turns in waiting for each other, and a frame no longer
 * fits into one read of a socket.
 */
const FRAME_BYTES = 60 * 1024
/**
 * The length from which on a frame is also sent once it has half of the application's calls. With two equal frames,
 * the node and the application each have one to work on.
 */
const HALF_FRAME_BYTES = 32 * 1024
/**
 * For an engine in this process, a frame with half of the calls is also sent once it has this many requests. A frame
 * costs little there, and acknowledgements are too short to fill one.
 */
const HALF_FRAME_REQUESTS = 32
/**
 * Up to this length, no frame ends at a shard's bundle that is not full. The calls after each half would spread over all
 * shards again, and so need twice as many log entries.
 */
const BUNDLES_FRAME_BYTES = 2 * FRAME_BYTES
/** The part of the recent concurrency that is left after a frame of replies. */
const CONCURRENCY_DECAY = 7 / 8
/** Pause before a frame is offered again that the channel had no room for. */
const OFFER_RETRY_MS: Millis = 5
/** How often a link is checked while an answer is awaited. */
const CHECK_MS: Millis = 500
/** If only streams are open, which may be quiet, a node is pinged after this many checks without a frame. */
const IDLE_CHECKS = 10
/**
 * After this many checks in which calls got no answer, events no longer prove that the link works: a broken proxy may
 * pass them on and lose requests. That is a whole minute, because a slow network lets answers wait long behind events.
 */
const UNANSWERED_CHECKS = 120
/** The topology is the first request. It keeps its id, because the answer is sent again after each change. */
const TOPOLOGY_REQUEST = 0

export interface LinkHandler {
  /** The link calls this before it sends the requests of a turn, so that the handler can add more. */
  leaving(): void
  /** Called when a frame of replies has arrived, which the next calls report. */
  received(): void
  /** Called with the answer to an operation. Throws `DATA_DAMAGED` if the bytes are not an answer. */
  answered(operation: Operation<unknown>, bytes: Uint8Array): void
  /** Called with a reply that is not an answer, such as a refusal; see `REPLY`. */
  notAnswered(link: Link, operation: Operation<unknown>, reply: Reply): void
  topology(link: Link, topology: Topology): void
  /** Called when the node has not answered in time: it may hang or be partitioned. Called again while that lasts. */
  silent(link: Link): void
  /** Called when the link has closed, and the operations will get no answer. They are no longer on the link. */
  closed(link: Link, operations: readonly Operation<unknown>[]): void
}

/** Receives the events of a watch, a consumer or a subscription. */
export interface StreamSink {
  readonly shard: number
  /** Whether the next stream replaces this one in the cluster, so that a move need not end it. */
  readonly isReplaced?: boolean
  /** Called with the bytes of one event: a view, valid only during the call. */
  event(bytes: Uint8Array): void
  /**
   * Called when the stream has ended on this link: open it at another node. `refusal` is set if this node refused it.
   */
  lost(refusal?: TroupeError): void
}

/** A request that opens a stream, or one that needs no answer. */
export interface StreamRequest {
  readonly operation: number
  readonly shard: number
  readonly encode: (writer: ByteWriter) => void
}

export interface LinkPorts extends TimePorts {
  /** Whether the engine runs in this process. The link then checks it only after `watch`. */
  readonly isInProcess?: boolean | undefined
  readonly handler: LinkHandler
  /** All open links, this one included. Another link takes over the operations of a silent one. */
  others(): readonly Link[]
  /** For how many checks a ping may stay without an answer. */
  pingChecks(): number
}

/** Sends the requests of one turn of the event loop at the end of the turn, or earlier if they fill a frame. */
export class Link implements Carrier {
  readonly address: string
  readonly isInProcess: boolean
  /** The name of the node at the other end; `''` until its topology has arrived. */
  node = ''
  /** The shards of which the node reaches no majority. */
  down: readonly number[] = []
  /** Whether the node has said that it is slow. */
  isSlow = false
  /** Whether the node knows no shards, and so can serve none. */
  isBlank = false
  /** Whether the node collects spans. */
  collectsSpans = false
  readonly #ports: LinkPorts
  readonly #channel: Channel
  readonly #writer = new ByteWriter(4096)
  readonly #operations = new RequestTable()
  readonly #streams = new Map<number, StreamSink>()
  /** The number of calls and other requests in the next frame. */
  #framed = 0
  /** The most calls that were recently under way when replies arrived. */
  #concurrency = 0
  #isLeaving = false
  readonly #leave = (): void => {
    this.#ports.handler.leaving()
    this.#isLeaving = false
    this.flush()
  }
  /** The frames for which the channel had no room, oldest first. */
  #unsent: Uint8Array[] = []
  #offer: Timer | undefined
  #check: Timer | undefined
  /** Whether a frame has arrived since the last check. */
  #isHeard = false
  /** The number of checks in a row without a new frame. */
  #quietChecks = 0
  /** The number of checks that found calls under way since the node last answered a request. */
  #unansweredChecks = 0
  /** Whether the node was pinged and has sent nothing since. */
  #isAsked = false
  /** The checks that are left until an unanswered ping counts as silence. */
  #checksLeft = 0
  /** Whether the node has not answered in time. */
  isSilent = false
  /** The last request id that was sent. Ids are compared as serial numbers, because they begin again after 2^32. */
  #lastSent = TOPOLOGY_REQUEST
  /** The last epoch of the shard map that was announced to the node. */
  #epoch = 0
  #isOpen = true
  /** After how many checks without a frame an idle node is pinged; 0 if the link is not checked. */
  #idleChecks: number

  constructor(address: string, channel: Channel, ports: LinkPorts) {
    this.address = address
    this.#channel = channel
    this.#ports = ports
    this.isInProcess = ports.isInProcess === true
    this.#idleChecks = this.isInProcess ? 0 : IDLE_CHECKS
    channel.onFrame((frame) => this.#receive(frame))
    channel.onClose(() => this.#closed())
    this.askTopology()
  }

  askTopology(): void {
    this.#seal(this.#open(TOPOLOGY_REQUEST, OPERATION.topology, NO_SHARD))
  }

  /** Begins to check an engine in this process. A ping costs little there. */
  watch(): void {
    this.#idleChecks = 1
    this.#checkLater()
  }

  /** Orders the links for traffic that any node can carry: well, slow, without a majority, blank, and silent. */
  get handicap(): number {
    return this.isSilent ? 5 : this.isBlank ? 4 : 2 * Number(this.down.length > 0) + Number(this.isSlow)
  }

  get isOpen(): boolean {
    return this.#isOpen
  }

  /** Whether the channel has no room, so that nothing more should be sent for now. */
  get isCongested(): boolean {
    return this.#unsent.length > 0
  }

  get count(): number {
    return this.#operations.calls
  }

  /** Returns the operations under way, in the order of their calls. */
  operations(): Operation<unknown>[] {
    return inOrder(this.#operations.all())
  }

  send(operation: Operation<unknown>): void {
    operation.send(this, this.#nextId())
    this.#operations.add(operation)
    if (this.#check === undefined) this.#checkLater()
    const start = this.#open(operation.requestId, operation.verb.operation, operation.shard)
    operation.verb.encode(this.#writer, operation)
    if (operation.trace === undefined || !operation.verb.isWrite) this.#seal(start, operation)
    else {
      // The question must be in the same frame as the write.
      this.#complete(start)
      this.#trace(operation.trace, operation)
    }
  }

  /** Asks the shard's leader how long each stage of the last write takes, and tells it the trace for watches. */
  #trace(call: TracedCall, { shard, key }: Operation<unknown>): void {
    const encode = (writer: ByteWriter): void => {
      if (key !== '') writeTracedKey(writer, { key, headers: encodeHeaders(withTrace({}, call.context, 0)) })
    }
    const event = (bytes: Uint8Array): void => {
      call.stages = readStageTimes(new ByteReader(bytes))
    }
    this.stream({ operation: OPERATION.trace, shard, encode }, { shard, event, lost: () => {} })
  }

  forget(requestId: number): void {
    this.#operations.delete(requestId)
  }

  /** Opens a stream, and returns its id on this link. */
  stream(request: StreamRequest, sink: StreamSink): number {
    const id = this.#nextId()
    this.#streams.set(id, sink)
    this.#checkLater()
    const start = this.#open(id, request.operation, request.shard)
    request.encode(this.#writer)
    this.#seal(start)
    return id
  }

  /** Sends a request without waiting for its answer. */
  tell(request: StreamRequest): void {
    const start = this.#open(this.#nextId(), request.operation, request.shard)
    request.encode(this.#writer)
    this.#seal(start)
  }

  /**
   * Sends a request without waiting for its answer, like `tell`, but at once and not at the end of the turn of the
   * event loop.
   */
  tellNow(request: StreamRequest): void {
    this.flush()
    this.#writer.u8(FRAME.requests)
    this.tell(request)
    this.flush()
  }

  /** Tells the node the epoch of the shard map by which the next requests are routed. */
  announce(epoch: number): void {
    if (epoch === this.#epoch) return
    this.#epoch = epoch
    this.flush()
    this.#writer.u8(FRAME.epoch)
    this.#writer.u53(epoch)
    this.flush()
  }

  /** Sends at the end of the turn of the event loop what is written until then. */
  flushSoon(): void {
    if (this.#isLeaving) return
    this.#isLeaving = true
    this.#ports.scheduler.defer(this.#leave)
  }

  /** Changes the credit of a stream by `amount`, which may be negative. */
  credit(shard: number, id: number, amount: number): void {
    if (!this.#streams.has(id)) return
    const start = this.#open(this.#nextId(), OPERATION.credit, shard)
    this.#writer.u32(id)
    this.#writer.u32(amount >>> 0)
    this.#seal(start)
  }

  end(shard: number, id: number): void {
    if (!this.#streams.delete(id)) return
    const start = this.#open(this.#nextId(), OPERATION.end, shard)
    this.#writer.u32(id)
    this.#seal(start)
  }

  /**
   * Moves the streams of shards that have new leaders: ends them on this link, and has them opened again on another
   * one. Default: all streams.
   */
  move(shards?: ReadonlySet<number>): void {
    for (const [id, sink] of Array.from(this.#streams)) {
      if (shards?.has(sink.shard) === false) continue
      this.leave(sink, id)
      sink.lost()
    }
  }

  /** Gives up a stream that is about to be opened again. */
  leave(sink: StreamSink, id: number): void {
    if (sink.isReplaced === true) this.#streams.delete(id)
    else this.end(sink.shard, id)
  }

  /** Sends what was written, then closes the channel. */
  close(): void {
    this.flush()
    this.#channel.close()
    this.#closed()
  }

  /** Returns an id that no operation or stream has. */
  #nextId(): number {
    let id = this.#operations.nextId()
    while (this.#streams.has(id)) id = this.#operations.nextId()
    return id
  }

  /** Begins a request. Returns the position of its length, which `#seal` fills in. */
  #open(id: number, operation: number, shard: number): number {
    const writer = this.#writer
    if (writer.length === 0) {
      writer.u8(FRAME.requests)
      this.flushSoon()
    }
    const start = writer.length
    writer.u32(0)
    writer.u32(id)
    writer.u8(operation)
    writer.u32(shard + 1)
    return start
  }

  #seal(start: number, operation?: Operation<unknown>): void {
    this.#complete(start)
    const { length } = this.#writer
    this.#framed += operation?.calls ?? 1
    if (operation?.parts !== undefined && operation.calls < BUNDLED_CALLS && length <= BUNDLES_FRAME_BYTES) return
    const isHalf = 2 * this.#framed >= this.#concurrency
    if (length > (isHalf ? HALF_FRAME_BYTES : FRAME_BYTES) || (isHalf && this.#hasManyRequests())) this.flush()
  }

  /** In a sudden burst, each frame must have as many requests as all earlier ones, so that the frames stay few. */
  #hasManyRequests(): boolean {
    const fewest = Math.max(HALF_FRAME_REQUESTS, this.#operations.calls / 2)
    return this.#framed >= fewest && this.isInProcess
  }

  #complete(start: number): void {
    this.#writer.patchU32(start, this.#writer.length - start - REQUEST_OVERHEAD_BYTES)
  }

  /** Sends at once what was written, and not at the end of the turn of the event loop. */
  flush(): void {
    if (!this.#isOpen || this.#writer.length === 0) return
    const frame = this.#writer.lend()
    this.#framed = 0
    if (!this.isCongested && sendView(this.#channel, frame)) {
      this.#lastSent = this.#operations.lastId
      return
    }
    this.#unsent.push(frame.slice())
    this.#offerAgain()
  }

  #offerAgain(): void {
    const { clock, scheduler } = this.#ports
    this.#offer ??= scheduler.at(clock.now() + OFFER_RETRY_MS, () => {
      this.#offer = undefined
      const refused = this.#unsent.findIndex((frame) => !this.#channel.send(frame))
      this.#unsent = refused < 0 ? [] : this.#unsent.slice(refused)
      // It is not known which requests were in the sent frames: all count as sent.
      if (refused !== 0) this.#lastSent = this.#operations.lastId
      if (this.isCongested && this.#isOpen) this.#offerAgain()
    })
  }

  /** Pings the node. If nothing arrives in time, the link is silent. */
  ask(): void {
    if (!this.#isOpen || this.#isAsked) return
    this.#isAsked = true
    this.#isHeard = false
    // A check that is already planned may come too soon for the answer, so one more is allowed.
    this.#checksLeft = this.#ports.pingChecks() + (this.#check === undefined ? 0 : 1)
    this.#seal(this.#open(this.#nextId(), OPERATION.ping, NO_SHARD))
    // The application may block the rest of this turn, and its engine would then seem silent.
    if (this.isInProcess) this.flush()
    this.#checkLater()
  }

  /**
   * Checks that the node still answers. An open connection does not prove it: a firewall may drop packets, or the node
   * may hang. If nothing has arrived since the last check, the node is pinged.
   */
  #checkLater(): void {
    if (this.#idleChecks === 0 || this.#check !== undefined) return
    const { clock, scheduler } = this.#ports
    const isIdle = !this.#isAsked && this.#operations.calls === 0
    this.#check = scheduler.at(isIdle ? nextBeat(clock, CHECK_MS) : clock.now() + CHECK_MS, () => {
      this.#check = undefined
      if (!this.#isOpen) return
      const isBusy = this.#operations.calls > 0
      if (isBusy) this.#unansweredChecks++
      this.#quietChecks = this.#isHeard ? 0 : this.#quietChecks + 1
      this.#isAsked &&= !this.#isHeard
      this.#isHeard = false
      if (this.#isAsked) this.#checksLeft--
      else if (isBusy && this.#quietChecks > 0) for (const link of this.#ports.others()) link.ask()
      else if (this.#quietChecks >= this.#idleChecks) this.ask()
      this.isSilent = this.#isAsked && this.#checksLeft <= 0
      if (isBusy || this.#isAsked || this.#streams.size > 0) this.#checkLater()
      if (this.isSilent) this.#ports.handler.silent(this)
    })
  }

  #receive(frame: Uint8Array): void {
    if (!this.#isOpen) return
    if (this.#unansweredChecks < UNANSWERED_CHECKS) this.#heard()
    try {
      const reader = new ByteReader(frame)
      const type = reader.u8()
      if (type !== FRAME.replies) throw malformed(`an engine must send frames of type ${FRAME.replies}, got ${type}`)
      this.#ports.handler.received()
      this.#concurrency = Math.max(this.#operations.calls, Math.floor(this.#concurrency * CONCURRENCY_DECAY))
      while (reader.remaining > 0) this.#reply(readReply(reader))
    } catch (error) {
      // Close the connection, because the other side is no engine, or its version should have failed the handshake.
      this.close()
      if (!isTroupeError(error, 'DATA_DAMAGED')) throw error
    }
  }

  #heard(): void {
    this.#isHeard = true
    this.isSilent = false
  }

  #reply(reply: Reply): void {
    const { handler } = this.#ports
    if (reply.id === TOPOLOGY_REQUEST) {
      if (reply.status !== REPLY.topology)
        throw malformed(`an engine replied to a request for the topology with the status ${reply.status}`)
      handler.topology(this, readTopology(new ByteReader(reply.bytes)))
      return
    }
    if (this.#unansweredChecks > 0 && !isEvent(reply.status)) {
      this.#unansweredChecks = 0
      this.#heard()
    }
    const operation = this.#operations.get(reply.id)
    if (operation === undefined) this.#streamReply(reply)
    else if (reply.status === REPLY.answered || reply.status === REPLY.status) handler.answered(operation, reply.bytes)
    else handler.notAnswered(this, operation, reply)
  }

  /**
   * Passes on a reply that belongs to no operation, but to a stream. Ignores a reply to something that has ended since.
   */
  #streamReply({ id, status, bytes }: Reply): void {
    const sink = this.#streams.get(id)
    if (sink === undefined) return
    if (isEvent(status)) {
      sink.event(bytes)
      return
    }
    this.#streams.delete(id)
    // The only answer to `trace` ends its stream.
    if (status === REPLY.answered) sink.event(bytes)
    sink.lost(status === REPLY.refused ? readRefusal(bytes) : undefined)
  }

  #closed(): void {
    if (!this.#isOpen) return
    this.#isOpen = false
    this.#offer?.cancel()
    this.#check?.cancel()
    const operations = this.operations()
    const streams = [...this.#streams.values()]
    this.#streams.clear()
    for (const operation of operations) operation.recall(((operation.requestId - this.#lastSent) | 0) <= 0)
    this.#ports.handler.closed(this, operations)
    for (const sink of streams) sink.lost()
  }
}

function isEvent(status: number): boolean {
  return status === REPLY.event || status === REPLY.watchEvent
}

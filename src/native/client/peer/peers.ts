/** Joins other programs, through a stream to one node. */

import { ByteReader, ByteWriter } from '../../../base/binary/bytes.ts'
import { Pace } from '../../../base/pace.ts'
import { randomId } from '../../../base/random.ts'
import { type Millis, nextBeat, type Timer } from '../../../base/time.ts'
import { atDeadline } from '../../../call/deadlines.ts'
import type { Renewals } from '../../../call/held-lease.ts'
import type { Membership, Peer, PeerHandler, Peers } from '../../../contract/contract.ts'
import {
  type Greeting,
  ITEM,
  ITEM_HEAD_BYTES,
  programOf,
  type Receipt,
  ROUTE_CHANGES,
  ROUTE_LOST,
  readFacts,
  readReceipt,
  writeFacts,
  writeHead,
} from '../../format/wire/program.ts'
import { NO_SHARD, OPERATION } from '../../format/wire/request.ts'
import type { Router, Subscriber } from '../route/router.ts'
import { ShardStream, type StreamHandler } from '../stream/shard-stream.ts'
import { NativePeer } from './peer.ts'

/** How often a program that sends nothing shows that it is alive. */
const HEARTBEAT_MS: Millis = 1000
/** How long a node keeps a silent program at least. A session waits as long for a new route when a node is lost. */
const SILENCE_MS: Millis = 5000
/** The size of collected items from which on they are sent before the turn of the event loop ends. */
const REQUEST_BYTES = 512 * 1024

export class NativePeers implements Peers {
  readonly #router: Router

  constructor(router: Router) {
    this.#router = router
  }

  join(name: string, info: Uint8Array, handler: PeerHandler): Membership {
    if (this.#router.isClosed) throw this.#router.closedError
    return new NativeMembership({ name, info: info.slice(), handler }, this.#router)
  }
}

/** Whether a program that has left can continue its session: it can move to another node, or the nodes change its route. */
function mayReturn({ greeting }: NativePeer, left: Uint8Array): boolean {
  if (greeting === undefined || left[ITEM_HEAD_BYTES] !== ROUTE_LOST) return false
  return greeting.home === '' || left[ITEM_HEAD_BYTES + 1] === ROUTE_CHANGES
}

interface Joining {
  readonly name: string
  readonly info: Uint8Array
  readonly handler: PeerHandler
}

class NativeMembership implements Membership, StreamHandler, Subscriber {
  readonly id: string
  readonly #ready = Promise.withResolvers<void>()
  readonly ready: Promise<void> = this.#ready.promise
  readonly #joining: Joining
  readonly #router: Router
  readonly #stream: ShardStream
  /** The other programs by their ids, and those with a route by the numbers that the node has given them. */
  readonly #peers = new Map<string, NativePeer>()
  readonly #routes = new Map<number, NativePeer>()
  readonly #outgoing = new ByteWriter(1024)
  readonly #pace = new Pace()
  readonly #leave = (): void => this.#flush()
  readonly #write = (type: number, to: number, content: Uint8Array): void => this.#add(type, to, content)
  readonly #renewals: Renewals | undefined
  #heartbeat: Timer | undefined
  #attempts = 0
  #sessions = 0
  /** The node of the stream, or of the lost one. */
  #node = 'unknown'
  #isOver = false
  /** Whether the stream leaves a node at this moment that is only slow. */
  #isMoving = false

  constructor(joining: Joining, router: Router) {
    this.id = randomId(router.random).toString(36)
    this.#joining = joining
    this.#router = router
    this.#stream = new ShardStream({ operation: OPERATION.join, shard: NO_SHARD }, router, this)
    this.ready.catch(() => {})
    const { pauseLimit } = joining.handler
    if (pauseLimit !== undefined) {
      const delegation = { renewed: { program: this.id }, ttl: SILENCE_MS, pauseLimit }
      this.#renewals = router.options.renewer?.take(delegation, router.clock.now())
    }
    router.subscribers.add(this)
    this.#stream.begin()
    this.#beat()
  }

  encode(writer: ByteWriter): void {
    const { name, info } = this.#joining
    writeFacts(writer, { name, id: this.id, attempt: ++this.#attempts, info })
  }

  event(item: Uint8Array): void {
    const route = programOf(item)
    const peer = this.#routes.get(route)
    if (item[0] === ITEM.message) {
      if (peer?.admits(item.length) === true) this.#joining.handler.received(peer, item.subarray(ITEM_HEAD_BYTES))
      return
    }
    this.#node = this.#stream.node || this.#node
    if (item[0] === ITEM.ready) this.#ready.resolve()
    else if (item[0] === ITEM.joined) this.#joined(readFacts(new ByteReader(item, ITEM_HEAD_BYTES)), route)
    else if (peer === undefined) return
    else if (item[0] === ITEM.received) this.#confirmed(peer, route, readReceipt(item))
    else if (item[0] !== ITEM.left) return
    else if (mayReturn(peer, item)) this.#await(peer)
    else this.#drop(peer)
  }

  /** Handles the loss of the stream to the node. The stream opens again by itself, at this or another node. */
  lost(): void {
    this.#outgoing.length = 0
    const peers = [...this.#routes.values()]
    for (const peer of peers) this.#await(peer)
    const { isDirect, own } = this.#router
    const isMoving = this.#isMoving || own?.isMoving === true
    // A program that runs beside the lost node has probably ended with it. A move between two nodes ends none.
    for (const peer of peers) {
      const home = peer.greeting?.home
      if (home === undefined || (!isMoving && (!isDirect || home === this.#node))) this.#drop(peer)
    }
  }

  leave(): void {
    if (this.#isOver) return
    this.#flush()
    this.#isOver = true
    this.#heartbeat?.cancel()
    if (this.#renewals !== undefined) this.#renewals.isEnded = true
    this.#router.subscribers.delete(this)
    this.#stream.end()
    for (const peer of this.#peers.values()) this.#drop(peer)
    this.#ready.reject(this.#router.closedError)
  }

  driverClosed(): void {
    this.leave()
  }

  #joined(facts: Pick<Peer, 'id' | 'info'>, route: number, greeting?: Greeting): void {
    const known = this.#peers.get(facts.id)
    const peer = known ?? new NativePeer(facts, ++this.#sessions, this.#write)
    this.#peers.set(peer.id, peer)
    this.#routes.set(route, peer)
    if (greeting !== undefined) peer.greeted(greeting)
    peer.connect(route, this.#router.isDirect ? '' : this.#node)
    if (known === undefined) this.#joining.handler.joined(peer)
  }

  #confirmed(peer: NativePeer, route: number, receipt: Receipt): void {
    const { greeting } = receipt
    if (greeting !== undefined && peer.greeting !== undefined && greeting.session !== peer.greeting.session) {
      // The other program has given up the session, so messages may be lost.
      this.#drop(peer)
      if (!this.#isOver) this.#joined(peer, route, greeting)
      return
    }
    if (greeting !== undefined) peer.greeted(greeting)
    if (peer.confirmed(receipt)) this.#joining.handler.hasRoom(peer)
  }

  /** Keeps the session with a program whose route is lost, until there is a new route or the time is over. */
  #await(peer: NativePeer): void {
    if (peer.route !== undefined) this.#routes.delete(peer.route)
    peer.route = undefined
    peer.dropTimer = atDeadline(this.#router, this.#router.clock.now() + SILENCE_MS, () => this.#drop(peer))
  }

  #drop(peer: NativePeer): void {
    if (peer.hasLeft) return
    peer.hasLeft = true
    peer.dropTimer?.cancel()
    if (peer.route !== undefined) this.#routes.delete(peer.route)
    this.#peers.delete(peer.id)
    if (!this.#isOver) this.#joining.handler.left(peer)
  }

  #add(type: number, to: number, content: Uint8Array): void {
    const writer = this.#outgoing
    const isFirst = writer.length === 0
    writer.u32(content.length + ITEM_HEAD_BYTES)
    writeHead(writer, type, to)
    writer.raw(content)
    const isSingle = this.#pace.isSingle(this.#router.clock.now()) && isFirst
    if (isSingle || writer.length > REQUEST_BYTES) this.#flush()
    else if (isFirst) this.#router.scheduler.defer(this.#leave)
  }

  #flush(): void {
    if (this.#outgoing.length > 0) this.#tell()
  }

  #tell(): void {
    const { id } = this.#stream
    this.#stream.tellNow(OPERATION.tell, (writer) => {
      writer.u32(id)
      writer.raw(this.#outgoing.bytes.subarray(0, this.#outgoing.length))
    })
    this.#outgoing.length = 0
  }

  #move(): void {
    this.#isMoving = !this.#stream.isSilent
    this.#stream.moved()
    this.#isMoving = false
  }

  #beat(): void {
    const { clock, scheduler } = this.#router
    this.#heartbeat = scheduler.at(nextBeat(clock, HEARTBEAT_MS), () => {
      if (this.#renewals !== undefined) {
        this.#renewals.sentAt = clock.now()
        this.#renewals.answeredAt = clock.now()
      }
      if (this.#stream.isStuck) this.#move()
      else this.#tell()
      if (!this.#isOver) this.#beat()
    })
  }
}

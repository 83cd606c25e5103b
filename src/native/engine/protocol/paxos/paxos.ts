/**
 * Paxos registers: each key is a register of its own, and any node can read and change it together with a majority of
 * the acceptors. There is no leader whose loss would cause a pause.
 *
 * This is the protocol without clock, disk and network. docs/decisions/0044 explains why it is correct.
 */

import type { NodeId } from '../../../../base/identity.ts'
import { type Random, randomId } from '../../../../base/random.ts'
import type { Millis } from '../../../../base/time.ts'
import { type RegisterStore, Registers } from './acceptor.ts'
import { type Acceptors, allAcceptors, isCopying } from './acceptors.ts'
import { Collector } from './collector.ts'
import { Listings, type ListRequest } from './listing.ts'
import type { PaxosMessage } from './message.ts'
import { RegisterReads } from './reads.ts'
import { type ProposerPorts, REVIEW_MS, type RegisterRequest } from './request.ts'
import { Scan, type ScanPorts } from './scan.ts'
import { type Ballot, compareBallots, hasValue, isSameBallot, NO_BALLOT } from './state.ts'
import { RegisterWrites } from './writes.ts'

export interface PaxosPorts extends Pick<ScanPorts, 'hasDigests' | 'isHurried'> {
  readonly node: NodeId
  readonly random: Random
  readonly store: RegisterStore
  /** Sends a message, also to this node itself: `receive` must not be called before this call has returned. */
  send(to: NodeId, message: PaxosMessage): void
  /** Like `send`, but the message leaves when everything that the store has by now is durable. */
  sendAfterPersist(to: NodeId, message: PaxosMessage): void
  isAlive(node: NodeId): boolean
  /** Whether the disk lacks the room for a state of this size. Default: never. */
  readonly lacksRoom?: ((bytes: number) => boolean) | undefined
  /** Whether too many writes wait for the disk. The acceptor then ignores requests, as if they were lost. */
  readonly isCongested?: (() => boolean) | undefined
}

/** The most messages of a later epoch that wait until this node knows that epoch. */
const EARLY_LIMIT = 1024

type Asked = Extract<PaxosMessage, { type: 'prepare' | 'accept' | 'read' | 'erase' | 'list' | 'digest' }>

export class Paxos implements ProposerPorts {
  readonly proposer: number
  readonly random: Random
  readonly registers: Registers
  /** The acceptors of the present epoch, which this node has on its disk; undefined before the first. */
  acceptors: Acceptors | undefined
  /** The random number of this node as an acceptor; 0 while it is none. */
  life = 0
  readonly #ports: PaxosPorts
  readonly #writes: RegisterWrites
  readonly #reads: RegisterReads
  readonly #listings: Listings
  readonly #collector: Collector
  #scan: Scan | undefined
  #id: number
  #now: Millis
  #reviewAt = Number.POSITIVE_INFINITY
  /** The registers with changes that are not durable yet, with the number of the last one. */
  readonly #unsynced = new Map<string, number>()
  #changes = 0
  #early: { readonly from: NodeId; readonly message: Asked }[] = []

  constructor(ports: PaxosPorts, now: Millis) {
    this.#ports = ports
    this.#now = now
    this.random = ports.random
    this.proposer = randomId(ports.random)
    // Begin with a random id, so that an answer to an earlier start of this node is not taken for one to this start.
    this.#id = randomId(ports.random)
    this.registers = new Registers(ports.store)
    this.#writes = new RegisterWrites(this)
    this.#reads = new RegisterReads(this, (request, at) => this.#writes.submit(request, at))
    this.#listings = new Listings(this)
    this.#collector = new Collector({
      registers: this.registers,
      place: () => this.#acceptors.findIndex(({ life }) => life === this.life),
      areAllAlive: () => ports.isCongested?.() !== true && this.#acceptors.every(({ node }) => ports.isAlive(node)),
      read: (request) => this.#reads.submit(request, this.#now),
      settle: (request) => this.#writes.submit(request, this.#now),
      erase: (key, ballot) => this.#erase(key, ballot),
    })
    for (const key of this.registers.keys()) this.#noted(key, now)
  }

  /** When the core wants to be woken; Infinity while it is idle. */
  get wakeAt(): Millis {
    return Math.min(this.#reviewAt, this.#writes.wakeAt, this.#reads.wakeAt)
  }

  /** How many changes the store has got. */
  get changes(): number {
    return this.#changes
  }

  /** The number of registers without a value that are still to be erased. */
  get uncollected(): number {
    return this.#collector.size
  }

  /** The epoch for which this node has read all its registers; undefined if it need not, or has not finished. */
  get scanned(): number | undefined {
    return this.#scan?.isDone === true ? this.#scan.epoch : undefined
  }

  /** How many registers this acceptor has read for the next acceptors. */
  get scannedCount(): number {
    return this.#scan?.count ?? 0
  }

  nextId(): number {
    return this.#id++
  }

  send(to: NodeId, message: PaxosMessage): void {
    this.#ports.send(to, message)
  }

  submit(request: RegisterRequest, now: Millis): void {
    this.#now = now
    if (request.change.type === 'get') this.#reads.submit(request, now)
    else this.#writes.submit(request, now)
    this.#planReview(now)
  }

  list(request: ListRequest, now: Millis): void {
    this.#now = now
    this.#listings.submit(request, now)
    this.#planReview(now)
  }

  /** Follows the acceptors of a later epoch, which must be on this node's disk. */
  configure(acceptors: Acceptors, now: Millis): void {
    if (acceptors.epoch <= (this.acceptors?.epoch ?? 0)) return
    this.#now = now
    this.acceptors = acceptors
    this.registers.raiseFloor(acceptors.floor)
    this.#scan?.stop()
    this.#scan = undefined
    this.beginAgain(now)
    for (const { from, message } of this.#early.splice(0)) this.receive(from, message, now)
    const place = acceptors.present.findIndex(({ life }) => life === this.life)
    if (isCopying(acceptors) && place >= 0) {
      const ports: ScanPorts = {
        ...this.#ports,
        registers: this.registers,
        nextId: () => this.nextId(),
        now: () => this.#now,
        read: (request) => this.#reads.submit(request, this.#now),
        settle: (request) => this.#writes.submit(request, this.#now),
      }
      this.#scan = new Scan(ports, acceptors, place / acceptors.present.length)
      this.#scan.proceed()
    }
    this.#planReview(now)
  }

  /** Starts all requests anew, so that no earlier answer counts for their quorums. */
  beginAgain(now: Millis): void {
    this.#writes.configured(now)
    this.#reads.configured(now)
    this.#listings.configured(now)
  }

  /** Forgets what is left to do for registers that were removed from the store. */
  cleared(): void {
    this.registers.cleared()
    // The scan would take its registers for erased ones, and so for copied.
    this.#scan?.stop()
    this.#scan = undefined
    this.#collector.clear()
    this.#unsynced.clear()
  }

  /** Tells the core that the first `changes` changes of the store are durable. */
  persisted(changes: number): void {
    for (const [key, change] of this.#unsynced) {
      if (change > changes) return
      this.#unsynced.delete(key)
    }
  }

  receive(from: NodeId, message: PaxosMessage, now: Millis): void {
    this.#now = now
    switch (message.type) {
      case 'prepare':
      case 'accept':
      case 'read':
      case 'erase':
      case 'list':
      case 'digest':
        if (this.#isPresent(from, message)) this.#answer(from, message, now)
        break
      case 'found':
        this.#reads.receive(message, now)
        break
      case 'listed':
        this.#listings.receive(message)
        break
      case 'digested':
        this.#scan?.receive(message)
        break
      case 'acceptors':
        break
      default:
        this.#writes.receive(message, now)
        break
    }
    this.#planReview(now)
  }

  wake(now: Millis): void {
    this.#now = now
    this.#writes.wake(now)
    this.#reads.wake(now)
    if (now < this.#reviewAt) return
    this.#reviewAt = Number.POSITIVE_INFINITY
    this.#writes.review(now)
    this.#reads.review(now)
    this.#listings.review(now)
    this.#collector.review(now)
    this.#scan?.review()
    this.#planReview(now)
  }

  get #acceptors(): ReturnType<typeof allAcceptors> {
    return this.acceptors === undefined ? [] : allAcceptors(this.acceptors)
  }

  #planReview(now: Millis): void {
    if (this.#reviewAt !== Number.POSITIVE_INFINITY) return
    const parts = [this.#writes, this.#reads, this.#listings, this.#collector]
    if (parts.some(({ isActive }) => isActive) || this.#scan?.isDone === false) this.#reviewAt = now + REVIEW_MS
  }

  /**
   * Whether a request is for the present epoch, and this node is one of its acceptors. A sender that is behind gets the
   * present acceptors. A request that comes early waits.
   */
  #isPresent(from: NodeId, message: Asked): boolean {
    const { acceptors } = this
    const epoch = acceptors?.epoch ?? 0
    if (message.epoch > epoch && this.#early.length < EARLY_LIMIT) this.#early.push({ from, message })
    if (message.epoch < epoch && acceptors !== undefined) this.send(from, { type: 'acceptors', acceptors })
    return message.epoch === epoch && this.#acceptors.some(({ life }) => life === this.life)
  }

  #answer(from: NodeId, message: Asked, now: Millis): void {
    const { registers, life } = this
    const { id, key } = message
    if (this.#isIgnored(from, message)) return
    if (message.type === 'read') {
      this.#find(from, message)
      return
    }
    if (message.type === 'list') {
      this.send(from, { type: 'listed', id, life, keys: registers.list({ ...message, from: key }) })
      return
    }
    if (message.type === 'digest') {
      this.#ports.sendAfterPersist(from, { type: 'digested', id, life, digests: registers.digests.of(message.parts) })
      return
    }
    if (message.type === 'erase') {
      registers.erase(key, message.ballot)
      if (registers.get(key) === undefined) this.#collector.written(key, false, now)
      return
    }
    if (this.#lacksRoom(message)) return
    const isTaken = message.type === 'prepare' ? registers.promise(key, message.ballot) : registers.accept(key, message)
    if (!isTaken) {
      this.send(from, { type: 'refused', id, life, round: registers.refusedRound(key) })
      return
    }
    this.#changed(key)
    this.#noted(key, now)
    if (message.type === 'accept') this.#ports.sendAfterPersist(from, { type: 'accepted', id, life })
    else {
      const found = registers.get(key)
      const { accepted = NO_BALLOT, state } = found ?? {}
      this.#ports.sendAfterPersist(from, { type: 'promise', id, life, accepted, state, floor: registers.floor })
    }
  }

  /**
   * A congested acceptor misses writes, and other nodes would try to repair that for ever. So it answers only the reads of
   * its own node, which may be the only one, and only if they need not wait for the disk.
   */
  #isIgnored(from: NodeId, { type, key }: Asked): boolean {
    if (this.#ports.isCongested?.() !== true) return false
    return from !== this.#ports.node || !(type === 'list' || (type === 'read' && !this.#unsynced.has(key)))
  }

  /** Whether to ignore a message, as if it were lost. A promise stores the old value again, but a deletion always fits. */
  #lacksRoom(message: Extract<Asked, { type: 'prepare' | 'accept' }>): boolean {
    const { lacksRoom } = this.#ports
    if (message.type === 'accept') return hasValue(message.state) && lacksRoom?.(message.state.length) === true
    const { promised = NO_BALLOT, state } = this.registers.get(message.key) ?? {}
    return compareBallots(message.ballot, promised) > 0 && lacksRoom?.(state?.length ?? 0) === true
  }

  /**
   * Answers a read of this acceptor's state. The answer leaves only once the state is durable, because a crash could
   * otherwise undo what the reader has seen.
   */
  #find(from: NodeId, { id, key, known }: Extract<Asked, { type: 'read' }>): void {
    const found = this.registers.get(key)
    const accepted = found?.accepted ?? NO_BALLOT
    const state = isSameBallot(accepted, known) ? undefined : found?.state
    const answer: PaxosMessage = { type: 'found', id, life: this.life, accepted, state }
    if (this.#unsynced.has(key)) this.#ports.sendAfterPersist(from, answer)
    else this.send(from, answer)
  }

  #changed(key: string): void {
    this.#changes++
    this.#unsynced.delete(key)
    this.#unsynced.set(key, this.#changes)
  }

  /** Tells the garbage collector whether a register has a value now. */
  #noted(key: string, now: Millis): void {
    const state = this.registers.get(key)?.state
    if (state === undefined) this.#collector.promised(key, now)
    else this.#collector.written(key, !hasValue(state), now)
  }

  #erase(key: string, ballot: Ballot): void {
    const epoch = this.acceptors?.epoch ?? 0
    for (const { node } of this.#acceptors) this.send(node, { type: 'erase', epoch, id: 0, key, ballot })
  }
}

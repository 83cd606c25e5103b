/** The Paxos registers of a node: carries the messages of the protocol, keeps its registers, and answers applications. */

import { ByteReader, ByteWriter } from '../../../../base/binary/bytes.ts'
import type { NodeId } from '../../../../base/identity.ts'
import { type Random, randomId } from '../../../../base/random.ts'
import type { Millis, TimePorts, Timer } from '../../../../base/time.ts'
import { type RegisterAnswer, readRegisterCall, readRegisterListCall } from '../../../format/wire/register.ts'
import { FRAME, REPLY, type Request } from '../../../format/wire/request.ts'
import type { LocalStore } from '../../host/local-store.ts'
import { isRegister } from '../../protocol/paxos/acceptor.ts'
import { type Acceptor, type Acceptors, allAcceptors, hasLife, quorumSize } from '../../protocol/paxos/acceptors.ts'
import type { PaxosMessage } from '../../protocol/paxos/message.ts'
import { Paxos } from '../../protocol/paxos/paxos.ts'
import type { Outcome } from '../../protocol/paxos/request.ts'
import { readAcceptors, readPaxosMessage, writePaxosMessage } from '../../wire/paxos.ts'
import type { AcceptorReport } from '../member/request.ts'
import { NODE_OUT_OF_MEMORY, refusal } from '../stream/refusal.ts'
import type { ReplyTarget } from '../stream/source.ts'
import { ACCEPTORS, LIFE, storeAcceptors, storeLife } from './kept-registers.ts'
import { RegisterCaller } from './register-caller.ts'
import { RegisterLists } from './register-lists.ts'

export interface RegistersPorts extends TimePorts {
  readonly self: NodeId
  readonly random: Random
  readonly store: LocalStore
  readonly durability: RegisterAnswer['durability']
  /** Sends a frame to another node. False if there is no room for it. */
  send(to: NodeId, frame: Uint8Array): boolean
  members(): readonly NodeId[]
  isAlive(node: NodeId): boolean
  /** The last time at which the cluster certainly had no acceptors; -Infinity if this node knows of no such time. */
  unusedAt(): Millis
  /** Whether this node is near its memory limit. */
  isFull(): boolean
  /** Returns the refusal of a write that adds so many bytes, if a disk has no room for them. */
  readonly diskRefusal?: (bytes: number) => Uint8Array | undefined
  /** Asks for a call of `flush` at the end of this turn of the event loop. */
  readonly schedule: () => void
  /** Runs a task, and stops the node if the task throws. */
  readonly guard: (task: () => void) => void
  observe(event: CopiedEvent): void
}

/** This acceptor has made sure that the next acceptors have all its registers. */
export interface CopiedEvent {
  readonly type: 'registers-copied'
  readonly registers: number
  readonly duration: Millis
}

/** A register that never exists. Reading it shows whether the other acceptors are a quorum. */
const PROBE = '\0probe'
const PROBE_MS: Millis = 5000
/** The length from which on a frame is sent before the turn of the event loop ends. */
const FRAME_BYTES = 256 * 1024
/** How many outdated registers are deleted in one turn of the event loop. */
const CLEARED_AT_ONCE = 10_000
const CALLS_LIMIT = 65_536

const OVERLOADED = refusal(
  'OVERLOADED',
  'too many calls for registers wait at the node that received this one: slow down and try again',
)

interface Held {
  readonly to: NodeId
  readonly message: PaxosMessage
}

export class PaxosRegisters {
  readonly #ports: RegistersPorts
  readonly #core: Paxos
  readonly #lists: RegisterLists
  readonly #outgoing = new Map<NodeId, ByteWriter>()
  /** Messages of this node to itself. */
  #own: PaxosMessage[] = []
  /** Messages that wait for the disk. */
  #held: Held[] = []
  /** The last epoch that this node has written to its disk, or is about to write. */
  #epoch = 0
  /** When this node began to follow the present acceptors; undefined once it has reported their scan. */
  #followedAt: Millis | undefined
  #calls = 0
  /** Whether an application of this node has used a register since the node started. */
  isUsed = false
  #timer: Timer | undefined
  #timerAt = Number.POSITIVE_INFINITY
  #isStopped = false

  constructor(ports: RegistersPorts) {
    this.#ports = ports
    const { self: node, random, store } = ports
    const now = ports.clock.now()
    this.#core = new Paxos(
      {
        node,
        random,
        store,
        send: (to, message) => this.#send(to, message),
        sendAfterPersist: (to, message) => this.#held.push({ to, message }),
        isAlive: (other) => other === node || ports.isAlive(other),
      },
      now,
    )
    this.#lists = new RegisterLists(this.#core, ports)
    const life = store.get(LIFE)
    if (life !== undefined) this.#core.life = new ByteReader(life).u53()
    const acceptors = store.get(ACCEPTORS)
    if (acceptors !== undefined) {
      const known = readAcceptors(new ByteReader(acceptors))
      this.#epoch = known.epoch
      this.#core.configure(known, now)
      // The node may have stopped before it could delete its registers.
      this.#leave(known)
    }
    if (life === undefined) this.#retire()
    this.#arm()
  }

  /** The acceptors that this node follows; undefined before the first. */
  get acceptors(): Acceptors | undefined {
    return this.#core.acceptors
  }

  /** The number of deleted registers that wait until every acceptor can erase them. */
  get uncollected(): number {
    return this.#core.uncollected
  }

  /** Whether the other nodes need not wait for this one to get its registers back. */
  get isWhole(): boolean {
    const { acceptors, life } = this.#core
    const { present = [], next = [] } = acceptors ?? {}
    const isMissing = (acceptor: Acceptor): boolean => acceptor.node === this.#ports.self && acceptor.life !== life
    const isComing = next.some(({ life: other }) => other === life) && !hasLife(present, life)
    return !present.some(isMissing) && !isComing
  }

  /** The report for the leader of the meta group; undefined while this node deletes outdated registers. */
  get report(): AcceptorReport | undefined {
    const { life, acceptors, scanned = 0, registers } = this.#core
    const { floor } = registers
    const own = { node: this.#ports.self, epoch: acceptors?.epoch ?? 0, isUsed: this.isUsed }
    return life === 0 ? undefined : { ...own, life, scanned, floor }
  }

  /** Follows acceptors on which the meta group has agreed, once they are on disk. */
  follow(acceptors: Acceptors): void {
    if (acceptors.epoch <= this.#epoch) return
    this.#epoch = acceptors.epoch
    const { store, clock, guard } = this.#ports
    storeAcceptors(store, acceptors)
    store.sync(() =>
      guard(() => {
        if (this.#isStopped) return
        this.#followedAt = clock.now()
        this.#core.configure(acceptors, clock.now())
        // Tell all members, so that they follow at once, and not only when the log of the meta group tells them.
        for (const node of this.#ports.members())
          if (node !== this.#ports.self) this.#send(node, { type: 'acceptors', acceptors })
        this.#leave(acceptors)
        this.#arm()
        this.#ports.schedule()
      }),
    )
  }

  /**
   * Deletes the registers of a node that is no acceptor any more: the others change them without this node. The node
   * can become an acceptor again under the same number, because that happens in a later epoch.
   */
  #leave(acceptors: Acceptors): void {
    const { life } = this.#core
    if (life === 0 || hasLife(allAcceptors(acceptors), life) || !this.hasRegisters) return
    this.#endLife()
    this.#clear(life)
  }

  /**
   * Called when this node's data directory turns out to be an older copy. The node becomes another acceptor, which gets
   * the registers from the others.
   */
  outdated(): void {
    this.#endLife()
    // Requests that are under way have counted this node's outdated answers.
    this.#core.beginAgain(this.#ports.clock.now())
    this.#retire()
  }

  received(from: NodeId, frame: Uint8Array): void {
    const reader = new ByteReader(frame, 1)
    const now = this.#ports.clock.now()
    while (reader.remaining > 0) {
      const message = readPaxosMessage(reader)
      if (message.type === 'acceptors') this.follow(message.acceptors)
      else this.#core.receive(from, message, now)
    }
    this.#ports.schedule()
  }

  request(source: ReplyTarget, { id, bytes }: Request): void {
    const list = readRegisterListCall(new ByteReader(bytes))
    if (list !== undefined) {
      this.#lists.answer(source, id, list)
      return
    }
    const call = readRegisterCall(new ByteReader(bytes))
    if (call.change.type === 'set') {
      const refused = this.#ports.isFull() ? NODE_OUT_OF_MEMORY : this.#ports.diskRefusal?.(bytes.length)
      if (refused !== undefined) {
        source.reply(id, REPLY.refused, refused)
        return
      }
    }
    if (this.#calls >= CALLS_LIMIT) {
      source.reply(id, REPLY.refused, OVERLOADED)
      return
    }
    this.#calls++
    this.isUsed = true
    const now = this.#ports.clock.now()
    const { durability, schedule } = this.#ports
    const copies = (): number => (this.acceptors === undefined ? 0 : quorumSize(this.acceptors))
    const ended = (): void => {
      this.#calls--
      schedule()
    }
    this.#core.submit(new RegisterCaller(call, { source, id, now, durability, copies, ended }), now)
    schedule()
  }

  /** Sends the messages of this turn of the event loop. Those that depend on the disk leave when it confirms. */
  flush(): void {
    const { self, clock, store, schedule } = this.#ports
    while (this.#own.length + this.#held.length > 0) {
      const own = this.#own
      this.#own = []
      for (const message of own) this.#core.receive(self, message, clock.now())
      const held = this.#held
      if (held.length === 0) continue
      this.#held = []
      const { changes } = this.#core
      store.sync(() => {
        this.#core.persisted(changes)
        for (const { to, message } of held) this.#send(to, message)
        schedule()
      })
    }
    for (const [node, writer] of this.#outgoing) if (writer.length > 0) this.#ports.send(node, writer.copy())
    this.#arm()
    if (this.#followedAt === undefined || this.#core.scanned === undefined) return
    const duration = clock.now() - this.#followedAt
    this.#followedAt = undefined
    this.#ports.observe({ type: 'registers-copied', registers: this.#core.scannedCount, duration })
  }

  stop(): void {
    this.#isStopped = true
    this.#timer?.cancel()
  }

  get hasRegisters(): boolean {
    for (const _ of this.#core.registers.keys()) return true
    return false
  }

  /** Sends a message to an acceptor, which may be this node. A lost message is sent again later. */
  #send(to: NodeId, message: PaxosMessage): void {
    if (to === this.#ports.self) {
      this.#own.push(message)
      return
    }
    let writer = this.#outgoing.get(to)
    if (writer === undefined) {
      writer = new ByteWriter(1024)
      this.#outgoing.set(to, writer)
    }
    if (writer.length === 0) writer.u8(FRAME.paxos)
    writePaxosMessage(writer, message)
    if (writer.length > FRAME_BYTES) this.#ports.send(to, writer.copy())
  }

  #endLife(): void {
    this.#core.life = 0
    this.#ports.store.set(LIFE, undefined)
  }

  /**
   * Deletes the registers from before a loss of data as soon as the other acceptors are a quorum. Until then, they may
   * be the last copies.
   */
  #retire(): void {
    if (this.#core.acceptors === undefined || !this.hasRegisters) {
      this.#clear()
      return
    }
    const now = this.#ports.clock.now()
    const done = (outcome: Outcome): void => {
      if (this.#isStopped || this.#core.life !== 0) return
      if (typeof outcome === 'string') this.#retire()
      else this.#clear()
    }
    this.#core.submit({ key: PROBE, change: { type: 'get' }, deadline: now + PROBE_MS, done }, now)
    this.#ports.schedule()
  }

  /**
   * Deletes all registers, some in each turn of the event loop. Then the node can become an acceptor, with the random
   * number `next`.
   */
  #clear(next: number = randomId(this.#ports.random)): void {
    const { store, scheduler, guard } = this.#ports
    this.#core.cleared()
    let left = CLEARED_AT_ONCE
    for (const [key] of store.entries()) {
      if (!isRegister(key)) continue
      if (left-- === 0) {
        scheduler.defer(() =>
          guard(() => {
            if (!this.#isStopped) this.#clear(next)
          }),
        )
        return
      }
      store.set(key, undefined)
    }
    storeLife(store, next)
    store.sync(() => {
      this.#core.life = next
    })
  }

  #arm(): void {
    const { wakeAt } = this.#core
    if (wakeAt >= this.#timerAt || this.#isStopped) return
    this.#timer?.cancel()
    this.#timerAt = wakeAt
    const { scheduler, clock, guard, schedule } = this.#ports
    this.#timer = scheduler.at(wakeAt, () =>
      guard(() => {
        this.#timerAt = Number.POSITIVE_INFINITY
        if (this.#isStopped) return
        if (clock.now() >= this.#core.wakeAt) this.#core.wake(clock.now())
        schedule()
        this.#arm()
      }),
    )
  }
}

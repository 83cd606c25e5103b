/** Peers in the memory driver: all Troupes that share the driver can see each other. */

import { required } from '../../base/assert.ts'
import type { Scheduler } from '../../base/time.ts'
import type { Membership, Peer, PeerHandler, Peers } from '../../contract/contract.ts'
import { closed } from '../../contract/errors.ts'
import type { MemoryCalls } from './calls.ts'

/** Bytes that may be on their way from one member to another before `send` refuses more. */
const BUFFER_BYTES = 256 * 1024

export class MemoryPeers implements Peers {
  readonly #calls: MemoryCalls
  readonly #rooms = new Map<string, Set<Member>>()
  readonly #events: Events
  #count = 0

  constructor(scheduler: Scheduler, calls: MemoryCalls) {
    this.#calls = calls
    this.#events = new Events(scheduler)
    calls.onClose(() => {
      for (const room of this.#rooms.values()) for (const member of room) member.leave()
    })
  }

  join(name: string, info: Uint8Array, handler: PeerHandler): Membership {
    if (this.#calls.isClosed) throw closed()
    const room = this.#rooms.getOrInsert(name, new Set())
    const left = (): void => {
      if (room.size === 0 && this.#rooms.get(name) === room) this.#rooms.delete(name)
    }
    const member = new Member({ id: `peer-${++this.#count}`, info: info.slice(), handler, room, left }, this.#events)
    for (const other of room) {
      member.meet(other)
      other.meet(member)
    }
    room.add(member)
    return member
  }
}

/** Calls the handlers of members in later turns of the event loop, in the order in which things happened. */
class Events {
  readonly #scheduler: Scheduler
  #waiting: (() => void)[] = []

  constructor(scheduler: Scheduler) {
    this.#scheduler = scheduler
  }

  add(event: () => void): void {
    if (this.#waiting.push(event) === 1) this.#scheduler.defer(() => this.#run())
  }

  #run(): void {
    const events = this.#waiting
    this.#waiting = []
    for (const event of events) event()
  }
}

interface MemberParts {
  readonly id: string
  readonly info: Uint8Array
  readonly handler: PeerHandler
  readonly room: Set<Member>
  /** Called when the member has left its room. */
  readonly left: () => void
}

class Member implements Membership {
  readonly parts: MemberParts
  readonly ready: Promise<void>
  readonly #events: Events
  readonly #peers = new Map<Member, MemoryPeer>()

  constructor(parts: MemberParts, events: Events) {
    this.parts = parts
    this.#events = events
    this.ready = new Promise((resolve, reject) => {
      events.add(() => (parts.room.has(this) ? events.add(resolve) : reject(closed())))
    })
    this.ready.catch(() => {})
  }

  get id(): string {
    return this.parts.id
  }

  meet(other: Member): void {
    const peer = new MemoryPeer(this, other, this.#events)
    this.#peers.set(other, peer)
    this.tell((handler) => handler.joined(peer))
  }

  lose(other: Member): void {
    this.tell((handler) => {
      const peer = required(this.#peers.get(other), 'a member of the same room')
      this.#peers.delete(other)
      handler.left(peer)
    })
  }

  receive(from: Member, bytes: Uint8Array): void {
    const peer = this.#peers.get(from)
    if (peer !== undefined && this.parts.room.has(this)) this.parts.handler.received(peer, bytes)
  }

  /** Calls the handler in a later turn of the event loop, unless the member has left by then. */
  tell(event: (handler: PeerHandler) => void): void {
    this.#events.add(() => {
      if (this.parts.room.has(this)) event(this.parts.handler)
    })
  }

  leave(): void {
    const { room, left } = this.parts
    if (!room.delete(this)) return
    left()
    for (const other of room) other.lose(this)
  }
}

/** A member of a room as another member sees it. */
class MemoryPeer implements Peer {
  readonly #from: Member
  readonly #to: Member
  readonly #events: Events
  #waitingBytes = 0
  #isRefused = false

  constructor(from: Member, to: Member, events: Events) {
    this.#from = from
    this.#to = to
    this.#events = events
  }

  get id(): string {
    return this.#to.id
  }

  get info(): Uint8Array {
    return this.#to.parts.info
  }

  send(bytes: Uint8Array): boolean {
    if (this.#waitingBytes >= BUFFER_BYTES) {
      this.#isRefused = true
      return false
    }
    const copy = bytes.slice()
    this.#waitingBytes += copy.length
    this.#events.add(() => {
      this.#waitingBytes -= copy.length
      this.#to.receive(this.#from, copy)
      if (!this.#isRefused || this.#waitingBytes >= BUFFER_BYTES) return
      this.#isRefused = false
      this.#from.tell((handler) => handler.hasRoom(this))
    })
    return true
  }
}

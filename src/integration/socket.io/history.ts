/** The recent broadcasts of all servers, from which a client that recovers gets those that it has missed. */

import { Ring } from '../../base/collection/ring.ts'
import type { Millis } from '../../base/time.ts'
import type { Bus, Delivery, Place } from './bus.ts'
import { type Broadcast, type Packet, type Target, unpack } from './format.ts'

/** The most characters that a history keeps. */
const MOST_KEPT = 32 * 2 ** 20
/** An entry takes about as much memory as so many characters, beside its text. */
const ENTRY_LENGTH = 200
const EVENT = 2
const STAMP = /^(\d{1,24})\.([\w-]{12})\.(\d{1,15})$/

/**
 * How far a client has come. A server sends its own broadcasts at once, and those of others in the order of the topic. So
 * the client has all broadcasts before `place`, and those of its `server` up to `seq`. Socket.IO calls this the offset.
 */
export interface Stamp {
  readonly place: Place
  readonly server: string
  readonly seq: number
}

type Entry = Delivery & Omit<Target, 'flags'> & { readonly time: Millis }

export function readStamp(text: string): Stamp | undefined {
  const [, place, server = '', seq] = STAMP.exec(text) ?? []
  return place === undefined ? undefined : { place: BigInt(place), server, seq: Number(seq) }
}

/** Socket.IO recovers only events that are not volatile, and expect no acknowledgement. */
export function isRecoverable({ type, id }: Packet, flags: Target['flags']): boolean {
  return type === EVENT && id === undefined && flags.volatile !== true
}

/** The client takes the last value of an event as its offset. */
export function stamped({ type, data }: Packet, { place, server, seq }: Stamp): Packet {
  return { type, data: [...data, `${place}.${server}.${seq}`] }
}

export class PacketHistory {
  /** The history has all broadcasts from this place on. */
  start: Place = 0n
  readonly #entries = new Ring<Entry>(Number.POSITIVE_INFINITY)
  /** The broadcasts of this server that it has not read back yet. */
  readonly #unread = new Ring<Entry>(Number.POSITIVE_INFINITY)
  readonly #keepMs: () => Millis
  #length = 0

  constructor(keepMs: () => Millis) {
    this.#keepMs = keepMs
  }

  restart(start: Place): void {
    while (this.#entries.length > 0) this.#dropOldest()
    this.start = start
  }

  /** Adds a broadcast that this server has just sent. */
  sent(message: Broadcast, text: string, { id: from, seq, place }: Bus): void {
    this.#unread.push(entryOf({ from, seq, place, text }, message))
  }

  readBack(delivery: Delivery): void {
    for (let own = this.#unread.at(0); own !== undefined && own.seq <= delivery.seq; own = this.#unread.at(0)) {
      this.#unread.shift()
      if (own.seq === delivery.seq) this.add(delivery, own)
    }
  }

  add(delivery: Delivery, target: Omit<Target, 'flags'>): void {
    const entry = entryOf(delivery, target)
    this.#entries.push(entry)
    this.#length += entry.text.length + ENTRY_LENGTH
    const oldest = entry.time - this.#keepMs()
    while (this.#length > MOST_KEPT || (this.#entries.at(0)?.time ?? oldest) < oldest) this.#dropOldest()
  }

  /** Returns the packets that a socket in these rooms has missed, each with the stamp that the client has after it. */
  missed(stamp: Stamp, nsp: string, rooms: ReadonlySet<string>, bus: Bus): readonly Packet[] {
    const isMissed = (entry: Entry): boolean =>
      entry.nsp === nsp &&
      (entry.from !== stamp.server || entry.seq > stamp.seq) &&
      (entry.rooms.length === 0 || entry.rooms.some((room) => rooms.has(room))) &&
      !entry.except.some((room) => rooms.has(room))
    const packetOf = ({ text }: Entry): Packet => (unpack(text) as Broadcast).packet
    const packets: Packet[] = []
    for (let at = this.#entries.length - 1; at >= 0; at--) {
      const entry = this.#entries.at(at)
      if (entry === undefined || entry.place < stamp.place) break
      if (isMissed(entry)) packets.push(stamped(packetOf(entry), { ...stamp, place: entry.place + 1n }))
    }
    packets.reverse()
    for (const entry of this.#unread.toArray().filter(isMissed)) {
      packets.push(stamped(packetOf(entry), { place: bus.place, server: bus.id, seq: entry.seq }))
    }
    return packets
  }

  #dropOldest(): void {
    const entry = this.#entries.shift()
    if (entry === undefined) return
    this.#length -= entry.text.length + ENTRY_LENGTH
    if (entry.place >= this.start) this.start = entry.place + 1n
  }
}

function entryOf({ from, seq, place, text }: Delivery, { nsp, rooms, except }: Omit<Target, 'flags'>): Entry {
  return { from, seq, place, text, nsp, rooms, except, time: performance.now() }
}

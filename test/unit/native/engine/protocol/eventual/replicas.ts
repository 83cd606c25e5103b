/** Replicas that exchange messages in a random order, over connections that break. */

import { ByteReader, ByteWriter } from '../../../../../../src/base/binary/bytes.ts'
import type { Dot } from '../../../../../../src/base/causality/dot.ts'
import { SeededRandom } from '../../../../../../src/base/random.ts'
import type { EventualItem } from '../../../../../../src/contract/model/eventual/item.ts'
import {
  type EventualStep,
  type Expiry,
  type Write,
  writeWrite,
} from '../../../../../../src/contract/model/eventual/step.ts'
import {
  type Change,
  copied,
  readChange,
  writeChange,
} from '../../../../../../src/native/engine/protocol/eventual/entries.ts'
import { Exchange } from '../../../../../../src/native/engine/protocol/eventual/exchange.ts'
import type { HintEvent } from '../../../../../../src/native/engine/protocol/eventual/hints.ts'
import { readPlainWrite } from '../../../../../../src/native/engine/protocol/eventual/plain-write.ts'
import {
  EventualReplica,
  NO_JOURNAL,
  type Written,
} from '../../../../../../src/native/engine/protocol/eventual/replica.ts'

const MAP = 'map'

export function encoded(change: Change): Uint8Array {
  const writer = new ByteWriter()
  writeChange(writer, change)
  return writer.take()
}

export function decoded(change: Uint8Array): Change {
  return readChange(new ByteReader(change.slice()))
}

/** Returns a write as a node reads it, so that a plain one takes the replica's short way. */
export function received(write: Write): Write {
  const writer = new ByteWriter()
  writeWrite(writer, write)
  return readPlainWrite(new ByteReader(writer.lend()), writer.view) ?? write
}

export interface Site {
  readonly name: string
  replica: EventualReplica
  exchange: Exchange
}

interface Link {
  readonly from: Site
  readonly to: Site
  isOpen: boolean
  frames: Uint8Array[]
}

export class Replicas {
  readonly random: SeededRandom
  readonly sites: readonly Site[]
  readonly #links: Link[]
  #lives = 0
  now = 0
  /** The bytes of all messages that were sent. */
  bytes = 0
  /** The changes that all replicas got by comparisons. */
  repairs = 0
  readonly hints: Record<HintEvent, number> = { stored: 0, delivered: 0, dropped: 0 }
  /** How many frames a connection can hold. */
  room = 1000
  /** The part of all frames that connections refuse, although they have room. */
  refused = 0
  /** How far the wall clocks of some replicas are ahead, by their names. */
  readonly ahead: Record<string, number> = {}

  constructor(count: number, seed: number) {
    this.random = new SeededRandom(seed)
    this.sites = Array.from({ length: count }, (_, at) => {
      const name = `n${at + 1}`
      return { name, ...this.#newReplica(name) }
    })
    this.#links = this.sites.flatMap((from) =>
      this.sites.filter((to) => to !== from).map((to) => ({ from, to, isOpen: false, frames: [] })),
    )
    this.heal()
  }

  site(at: number): Site {
    const site = this.sites[at]
    if (site === undefined) throw new RangeError(`there is no site ${at}`)
    return site
  }

  write(at: number, key: string, steps: readonly EventualStep[], context: readonly Dot[] = []): Written {
    return this.#write(at, received({ map: MAP, key, context, steps, shown: 0 }))
  }

  writeTimed(at: number, key: string, steps: readonly EventualStep[], expiry: Expiry): Written {
    return this.#write(at, { map: MAP, key, context: [], steps, shown: 0, expiry })
  }

  #wallTime(name: string): number {
    return 1e12 + this.now + (this.ahead[name] ?? 0)
  }

  #write(at: number, write: Write): Written {
    const { name, replica, exchange } = this.site(at)
    const written = replica.write(write, { now: this.now, wallTime: this.#wallTime(name) })
    exchange.tell(written.change, this.now)
    if (this.random.next() < 0.7) exchange.flush(this.now)
    return written
  }

  itemsOf(at: number, key: string): readonly EventualItem[] {
    return this.site(at).replica.entries.get(MAP, key)?.items.map(copied) ?? []
  }

  /** Breaks the connections between these sites and all others. Frames under way are lost. */
  isolate(...names: readonly string[]): void {
    for (const link of this.#links) {
      if (names.includes(link.from.name) !== names.includes(link.to.name)) this.#close(link)
    }
  }

  /** Breaks only the connections among these sites. */
  cut(...names: readonly string[]): void {
    for (const link of this.#links)
      if (names.includes(link.from.name) && names.includes(link.to.name)) this.#close(link)
  }

  heal(): void {
    for (const link of this.#links) {
      if (link.isOpen) continue
      link.isOpen = true
      link.from.exchange.connected(link.to.name, this.now)
    }
  }

  /** Starts a replica again with the state that `from` has, which may be an older copy of its own state. */
  restart(at: number, from: EventualReplica = this.site(at).replica): void {
    const site = this.site(at)
    this.isolate(site.name)
    Object.assign(site, this.#newReplica(site.name))
    this.#restore(site.replica, from)
    this.heal()
  }

  /** Copies the state of a replica, as a backup of its data directory would. */
  copy(at: number): EventualReplica {
    const { replica } = this.site(at)
    const copy = new EventualReplica(replica.life, NO_JOURNAL)
    this.#restore(copy, replica)
    return copy
  }

  #restore(replica: EventualReplica, from: EventualReplica): void {
    const writer = new ByteWriter()
    Array.from(from.entries.writeAll(writer, 0, from.seen))
    replica.absorb(from.seen)
    replica.restore(writer.lend(), this.now)
  }

  /** Delivers one frame of a random connection. Returns false if nothing is under way. */
  deliver(): boolean {
    const busy = this.#links.filter(({ frames }) => frames.length > 0)
    const link = busy[this.random.below(busy.length)]
    const frame = link?.frames.shift()
    if (link === undefined || frame === undefined) return false
    link.to.exchange.received(link.from.name, frame, this.now)
    return true
  }

  review(): void {
    for (const { exchange } of this.sites) {
      exchange.flush(this.now)
      exchange.review(this.now)
    }
  }

  /** Lets time pass, in which the replicas that are connected compare what they have. */
  settle(ms = 15_000): void {
    for (const end = this.now + ms; this.now < end; this.now += 500) {
      this.review()
      while (this.deliver());
    }
  }

  /** Lets replicas, by default all, forget old deletions, and lost and expired values. */
  forget(sites: readonly Site[] = this.sites): void {
    for (const { name, replica, exchange } of sites) {
      const others = this.sites.filter((site) => site.name !== name).map((site) => site.name)
      replica.review(this.now, exchange.confirmedAt(others))
      replica.expire(this.now, exchange.passedOnAll(others))
    }
  }

  #newReplica(self: string): Pick<Site, 'replica' | 'exchange'> {
    this.#lives++
    const replica = new EventualReplica(this.#lives, NO_JOURNAL, undefined, { wallTime: () => this.#wallTime(self) })
    const send = (to: string, frame: Uint8Array): boolean => this.#send(self, to, frame)
    const repaired = (keys: number): void => {
      this.repairs += keys
    }
    const hinted = (event: HintEvent, hints: number): void => {
      this.hints[event] += hints
    }
    return { replica, exchange: new Exchange(replica, { self, type: 0, send, repaired, hinted }) }
  }

  #send(from: string, to: string, frame: Uint8Array): boolean {
    const link = this.#links.find((candidate) => candidate.from.name === from && candidate.to.name === to)
    if (link?.isOpen !== true || link.frames.length >= this.room) return false
    if (this.refused > 0 && this.random.next() < this.refused) return false
    // The exchange only lends its frame, so a link copies it as a socket does.
    link.frames.push(frame.slice())
    this.bytes += frame.length
    return true
  }

  #close(link: Link): void {
    if (!link.isOpen) return
    link.isOpen = false
    link.frames = []
    link.from.exchange.disconnected(link.to.name, this.now)
  }
}

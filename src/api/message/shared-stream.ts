/**
 * Lets the clients of one source share a subscription (decision 145). Each client begins with a stream of its own, and
 * moves to a larger one that is at the same position. A client that falls far behind begins a stream of its own again.
 */

import { detached } from '../../base/time.ts'
import { roughSize } from '../../base/value/rough-size.ts'
import { onAbort } from '../../call/aborts.ts'
import { orAborted } from '../../call/pause.ts'
import { READING, type Reading } from '../data/reading.ts'
import type { Follower, ResetReason } from './follow.ts'

/** How far a stream reads ahead of its fastest client, and how far a client may be behind. */
const [AHEAD_BYTES, BEHIND_BYTES] = [64 * 1024, 8 * 1024 * 1024]
/** The memory of an event without its item. */
const EVENT_BYTES = 256
/** The most that an item counts, so that no single one leaves a current client behind. */
const ITEM_BYTES = BEHIND_BYTES / 2

/** Reads a source from the position of a client on. */
type Follow = (client: Follower) => Promise<void>

type Event =
  | { readonly type: 'begin' | 'open' | 'end' }
  | { readonly type: 'reset'; readonly reason: ResetReason }
  | { readonly type: 'item'; readonly item: object; readonly shown: () => unknown }
  | { readonly type: 'error'; readonly error: unknown }

/** A stream refers only to its last link, so an event is garbage once all clients have had it. */
interface Link {
  readonly event: Event
  /** The position after the event; `''` if there is none. */
  readonly position: string
  /** The size of all events of the stream up to this one. */
  readonly bytes: number
  next: Link | undefined
}

/** The streams of one source. */
interface Source {
  readonly parts: Reading['parts']
  /** The stream with the most clients at each position. */
  readonly at: Map<string, Stream>
  /** A stream that began with the changes of a map "from now on". Later clients without a position can move there. */
  live: Stream | undefined
  clients: number
}

/** The sources that clients read, by their Troupe, by the rules for their values, and by their names and keys. */
export type Sources = WeakMap<AbortSignal, WeakMap<object, Map<string, Source>>>

/** The source of a client. */
export interface Following {
  /** The handle of the topic or the map. */
  readonly handle: object
  /** Tells which keys of a map `follow` reads. */
  readonly keys: unknown
  readonly follow: Follow
}

/** Like `follow(client)`, but on a shared stream if the handle is Troupe's own. */
export async function followShared(all: Sources, { handle, keys, follow }: Following, client: Follower): Promise<void> {
  const reading: Reading | undefined = Reflect.get(handle, READING)?.(handle)
  if (reading === undefined) return follow(client)
  const { parts, rules = parts.ending, name } = reading
  const sources = all.getOrInsertComputed(parts.ending, () => new WeakMap()).getOrInsert(rules, new Map())
  const key = JSON.stringify([name, keys])
  const source = sources.getOrInsert(key, { parts, at: new Map(), live: undefined, clients: 0 })
  source.clients++
  try {
    await new Reader(source, follow, client).run()
  } finally {
    if (--source.clients === 0) sources.delete(key)
  }
}

/** The place of a client in a stream. */
class Reader {
  /** Undefined before the first stream, and after the client has fallen too far behind. */
  place: { readonly stream: Stream; link: Link } | undefined
  /** Set while the client waits for events. */
  wake: (() => void) | undefined
  readonly #source: Source
  readonly #follow: Follow
  readonly #client: Follower
  #position: string
  #hasBegun = false
  #hasEnded = false

  constructor(source: Source, follow: Follow, client: Follower) {
    this.#source = source
    this.#follow = follow
    this.#client = client
    this.#position = client.lastId
  }

  async run(): Promise<void> {
    const { signal } = this.#client
    const leaveSignal = onAbort(signal, () => this.wake?.())
    try {
      while (!this.#hasEnded) {
        signal.throwIfAborted()
        const step = this.#step()
        if (step !== undefined) await step
      }
    } finally {
      leaveSignal()
      this.leave()
    }
  }

  leave(): void {
    this.place?.stream.remove(this)
    this.place = undefined
  }

  /** Passes the next event on, or waits for one. A variable of `run` would keep a link and all later ones meanwhile. */
  #step(): Promise<void> | undefined {
    const { place } = this
    if (place === undefined) {
      const stream = new Stream(this.#source, this.#position)
      this.#move(stream)
      stream.begin(this.#follow)
      return undefined
    }
    const link = place.link.next
    if (link === undefined) return this.#wait(place.stream)
    place.link = link
    place.stream.taken(link)
    this.#hasEnded = link.event.type === 'end'
    return this.#hasEnded ? undefined : this.#pass(link, place.stream)
  }

  #pass({ event, position }: Link, stream: Stream): Promise<void> | undefined {
    const hasBegun = this.#hasBegun
    this.#hasBegun = true
    this.#position = position
    if (event.type === 'item')
      return this.#client.send(event.item, position || undefined, event.shown, stream.readers.size > 1)
    if (event.type === 'error') throw event.error
    if (event.type === 'reset') {
      // The client loads the state after this event. So it needs no change that another stream has had by now.
      if (position === '') this.#moveToLive(stream)
      this.#client.reset(hasBegun && event.reason === 'new' ? 'expired' : event.reason, position)
    } else this.#client.open()
    return undefined
  }

  #moveToLive(own: Stream): void {
    const { live } = this.#source
    if (live?.isReading !== true) this.#source.live = own
    else if (live !== own) this.#move(live)
  }

  #wait(own: Stream): Promise<void> | undefined {
    const other = this.#hasBegun ? this.#source.at.get(this.#position) : undefined
    if (other !== undefined && other !== own && other.last.position === this.#position) {
      this.#move(other)
      return undefined
    }
    return new Promise((resolve) => {
      this.wake = resolve
    })
  }

  #move(stream: Stream): void {
    this.leave()
    stream.readers.add(this)
    this.place = { stream, link: stream.last }
    // The stream may be waiting for slower clients.
    stream.taken(stream.last)
  }
}

/** One subscription or watch. It keeps its events for its clients. */
class Stream implements Follower {
  readonly lastId: string
  readonly readers: Set<Reader> = new Set()
  last: Link
  readonly #source: Source
  readonly #abort = new AbortController()
  /** The `bytes` of the link that the fastest client has taken. */
  #taken = 0
  /** Set while the stream waits for its clients. */
  #resume: (() => void) | undefined
  /** The position under which the source may list this stream. */
  #listed = ''
  #isDue = false

  constructor(source: Source, position: string) {
    this.#source = source
    this.lastId = position
    this.last = { event: { type: 'begin' }, position, bytes: 0, next: undefined }
  }

  begin(follow: Follow): void {
    void detached(this.#source.parts.scheduler, () =>
      follow(this).then(
        () => this.#end({ type: 'end' }),
        (error: unknown) => this.#end({ type: 'error', error }),
      ),
    )
  }

  get signal(): AbortSignal {
    return this.#abort.signal
  }

  /** Whether the stream takes the items of its source as they come. */
  get isReading(): boolean {
    return this.#resume === undefined && !this.signal.aborted
  }

  open(): void {
    this.#add({ type: 'open' }, this.last.position)
  }

  reset(reason: ResetReason, position: string): void {
    this.#add({ type: 'reset', reason }, position)
  }

  send(item: object, position: string | undefined, shown: () => unknown): Promise<void> | undefined {
    this.#add({ type: 'item', item, shown }, position ?? '', this.#sizeOf(item))
    if (this.last.bytes - this.#taken <= AHEAD_BYTES) return undefined
    const resumed = new Promise<void>((resolve) => {
      this.#resume = resolve
    })
    return orAborted(resumed, this.signal)
  }

  taken({ bytes }: Link): void {
    if (bytes <= this.#taken) return
    this.#taken = bytes
    if (this.last.bytes - bytes > AHEAD_BYTES) return
    this.#resume?.()
    this.#resume = undefined
  }

  remove(reader: Reader): void {
    if (this.readers.delete(reader) && this.readers.size === 0) this.#close()
  }

  #end(event: Event): void {
    this.#close()
    this.#add(event, '')
  }

  #close(): void {
    this.#abort.abort()
    this.#unlist()
    if (this.#source.live === this) this.#source.live = undefined
  }

  #unlist(): void {
    if (this.#source.at.get(this.#listed) === this) this.#source.at.delete(this.#listed)
  }

  #add(event: Event, position: string, size = 0): void {
    this.last.next = { event, position, bytes: this.last.bytes + EVENT_BYTES + size, next: undefined }
    this.last = this.last.next
    // The events of one turn of the event loop reach each client in one piece.
    if (!this.#isDue) this.#source.parts.scheduler.defer(() => this.#tell())
    this.#isDue = true
  }

  /** Wakes the clients, and lets those go that are too far behind. */
  #tell(): void {
    const { position, bytes } = this.last
    const other = this.#source.at.get(position)
    this.#isDue = false
    this.#unlist()
    const isLargest = other === undefined || other === this || other.readers.size < this.readers.size
    if (position !== '' && isLargest && !this.signal.aborted) {
      this.#listed = position
      this.#source.at.set(position, this)
      for (const reader of other?.readers ?? []) reader.wake?.()
    }
    for (const reader of this.readers) {
      if (bytes - (reader.place?.link.bytes ?? bytes) > BEHIND_BYTES) reader.leave()
      reader.wake?.()
    }
  }

  #sizeOf(item: object): number {
    try {
      return roughSize(item, ITEM_BYTES)
    } catch {
      // An unreadable value throws.
      return AHEAD_BYTES
    }
  }
}

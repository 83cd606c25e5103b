/**
 * Carries texts between servers through a topic with one partition. Each server gets each text once, and all get them in
 * the same order. See docs/decisions/0077-socket-io-reads-one-log.md.
 */

import { randomBytes } from 'node:crypto'
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises'
import type { TopicRecord } from '../../api/message/topic.ts'
import { required } from '../../base/assert.ts'
import { Backoff, type Pauses } from '../../base/backoff.ts'
import { Ring } from '../../base/collection/ring.ts'
import { isTroupeError, TroupeError } from '../../base/error.ts'
import { SeededRandom } from '../../base/random.ts'
import type { Millis, WallMillis } from '../../base/time.ts'
import { isTransient } from '../../call/retry.ts'
import { detach } from '../../platform/system/async-context.ts'
import { randomSeed } from '../../platform/system/random.ts'
import type { Parcel, Piece } from './format.ts'
import type { Settings } from './options.ts'

/** The most characters in a piece, and about half of those in a parcel: a record has at most 1 MiB. */
const PIECE_LENGTH = 128 * 1024
const MOST_PIECES = 4096
/** The most characters that wait to be published. */
const MOST_WAITING = 32 * 2 ** 20
/** After how many heartbeats a silent server is forgotten. Until then, its repeated parcel is recognised. */
const FORGET_BEATS = 3600
const PAUSES: Pauses = { firstMs: 50, longestMs: 1000 }

/** A position in the topic: a record's offset times `MOST_PIECES`, plus the index of a piece. */
export type Place = bigint

export interface Delivery {
  readonly from: string
  readonly seq: number
  readonly place: Place
  readonly text: string
}

export interface BusListener {
  /** `isPast` marks a text from before the start of this server. */
  received(delivery: Delivery, isPast: boolean): void
  left(peer: string): void
  /** Called when texts before this place are missing. */
  startsAt(place: Place): void
}

interface Peer {
  number: number
  time: WallMillis
  /** The own heartbeats since its last parcel. An outage or a pause of this process adds none. */
  silence: number
  partial: string
}

export class Bus {
  readonly id: string = randomBytes(9).toString('base64url')
  /** The other servers that are alive. */
  readonly peers: Set<string> = new Set()
  /** Resolves when `peers` and `start` are known, or the bus has ended. */
  readonly ready: Promise<void>
  /** Like `ready`, but rejects for an earlier failure that is no outage. */
  readonly started: Promise<void>
  /** The number of the texts that this server has sent. */
  seq = 0
  /** The end of the topic when this server began. */
  start: Place = 0n
  /** This server has read all texts before this place. */
  place: Place = 0n
  /** From then on, this server still publishes its texts, but waits for none. */
  isClosing = false
  readonly #settings: Settings
  readonly #listener: BusListener
  readonly #over = new AbortController()
  readonly #known = new Map<string, Peer>()
  readonly #outbox = new Ring<Piece>(Number.POSITIVE_INFINITY)
  /** The calls of `sync` that wait, each with the number of its empty text. */
  readonly #syncs = new Map<number, () => void>()
  readonly random: SeededRandom = new SeededRandom(randomSeed())
  readonly #timer: NodeJS.Timeout
  #refuse: (error: unknown) => void = () => {}
  #waiting = 0
  #number = 0
  /** The offset of the next record; undefined before the first one. */
  #next: bigint | undefined
  #isBeatDue = true
  #hasJoined = false
  #publishing: Promise<void> | undefined

  /** @param pastMs how far back the server reads the topic at its start */
  constructor(settings: Settings, listener: BusListener, pastMs: Millis) {
    this.#settings = settings
    this.#listener = listener
    this.#timer = setInterval(() => {
      this.#isBeatDue = true
      this.#wake()
    }, settings.heartbeatInterval).unref()
    // The first parcel must come after `start`, so publishing waits for the reader.
    this.#publishing = Promise.resolve()
    this.ready = this.sync()
    this.started = Promise.race([this.ready, new Promise<void>((_, reject) => (this.#refuse = reject))])
    this.started.catch(() => undefined)
    // The subscription also ends when the Troupe drains.
    const stop = (): void => this.#stopWaiting()
    this.#repeat(() => this.#read(Math.max(pastMs, settings.heartbeatTimeout))).then(stop, stop)
  }

  send(text: string): void {
    if (this.#waiting + text.length > MOST_WAITING) {
      const message = `more than 32 MiB would wait for the topic '${this.#settings.topic.name}', so other processes miss an event: emit less, or check the cluster`
      throw new TroupeError(text.length > MOST_WAITING ? 'TOO_LARGE' : 'OVERLOADED', message)
    }
    this.seq++
    this.#waiting += text.length
    for (let at = 0, end = 0; at < text.length; at = end) {
      end = at + PIECE_LENGTH
      // Keep the halves of a surrogate pair together.
      if ((text.codePointAt(end - 1) ?? 0) > 0xffff) end++
      this.#outbox.push([this.seq, at, end >= text.length, text.slice(at, end)])
    }
    this.#wake()
  }

  /** Resolves when this server has read all that any server had published, and all of its own texts; or at its end. */
  sync(): Promise<void> {
    if (this.isClosing) return Promise.resolve()
    this.#outbox.push([++this.seq, 0, true, ''])
    this.#wake()
    return new Promise((resolve) => this.#syncs.set(this.seq, resolve))
  }

  /** Publishes the texts that wait, and tells the other servers that this one leaves. */
  async leave(): Promise<void> {
    this.isClosing = true
    await this.#publishing
    this.#wake()
    await this.#publishing
  }

  end(): void {
    this.#over.abort()
    this.#stopWaiting()
  }

  #stopWaiting(): void {
    this.isClosing = true
    clearInterval(this.#timer)
    this.#resolveSyncs(this.seq)
  }

  /** Returns whether a call has waited. */
  #resolveSyncs(last: number): boolean {
    const { size } = this.#syncs
    for (const [seq, resolve] of this.#syncs) {
      if (seq > last) break
      this.#syncs.delete(seq)
      resolve()
    }
    return this.#syncs.size < size
  }

  #wake(): void {
    this.#publishing ??= detach(() => this.#publish())
  }

  /** Publishes one parcel at a time, so that a repeated one cannot overtake. */
  async #publish(): Promise<void> {
    const { topic, report } = this.#settings
    // A Troupe that drains waits only for the writes that have begun.
    await (this.#settings.troupe.signal.aborted ? undefined : nextTurn())
    do {
      const parcel = this.#nextParcel()
      await this.#repeat(() => topic.publish(parcel)).catch((error: unknown) => {
        if (parcel.pieces.some((piece) => piece[3] !== '')) report(error)
      })
    } while (this.#outbox.length > 0 || (this.#isBeatDue && !this.isClosing))
    this.#publishing = undefined
  }

  #nextParcel(): Parcel {
    const pieces: Piece[] = []
    const limit = this.#waiting - PIECE_LENGTH
    while (this.#waiting > limit && pieces.length < MOST_PIECES) {
      const piece = this.#outbox.shift()
      if (piece === undefined) break
      pieces.push(piece)
      this.#waiting -= piece[3].length
    }
    const isBeat = this.#isBeatDue
    this.#isBeatDue = false
    const isLast = this.isClosing && this.#outbox.length === 0
    return { from: this.id, number: ++this.#number, pieces, seq: pieces.at(-1)?.[0] ?? this.seq, isBeat, isLast }
  }

  /** Runs a task until it succeeds. Rejects if it fails after the end of the bus, or while the Troupe closes. */
  async #repeat(task: () => Promise<unknown>): Promise<unknown> {
    const backoff = new Backoff(PAUSES, this.random)
    for (;;) {
      try {
        return await task()
      } catch (error) {
        if (this.#over.signal.aborted || this.#settings.troupe.signal.aborted) {
          this.end()
          throw error
        }
        if (!isTransient(error)) this.#refuse(error)
        if (!isTroupeError(error, 'CLOSED')) this.#settings.report(error)
      }
      await sleep(backoff.next(), undefined, { ref: false })
    }
  }

  async #read(pastMs: Millis): Promise<void> {
    const { topic, report } = this.#settings
    const { signal } = this.#over
    const { end, newest } = required((await topic.partitions({ signal }))[0], 'the partition')
    // The topic ends before this server's offset if it was deleted.
    if (this.#next !== undefined && this.#next > end) this.#next = undefined
    if (this.#next === undefined) {
      this.start = this.place = placeOf(end)
      this.#listener.startsAt(this.start)
    }
    if (this.#number === 0) this.#publishing = this.#publish()
    const isRecent = this.#next === undefined && newest !== undefined
    const batches = topic.subscribe({
      signal,
      from: isRecent ? { time: Math.max(0, newest - pastMs) } : { offsets: new Map([[0, this.#next ?? end]]) },
      onSkipped: (skipped) => {
        this.#listener.startsAt(placeOf(skipped.next))
        const message = `this process fell behind the topic '${topic.name}', and its clients miss events: raise \`retention\``
        if (placeOf(skipped.next) > this.start) report(new TroupeError('COMPACTED', message))
      },
    })
    for await (const { records } of batches) {
      for (const record of records) {
        if (this.#next === undefined && record.offset < end) this.#listener.startsAt(placeOf(record.offset))
        this.#next = record.offset + 1n
        // The callers of `ready` and `sync` go on before later records change what they have waited for.
        if (this.#take(record)) await nextTurn()
      }
    }
  }

  /** Returns whether the record has resolved a call of `sync`. */
  #take({ value: parcel, offset, time }: TopicRecord<Parcel>): boolean {
    if (typeof parcel?.from !== 'string' || !Array.isArray(parcel.pieces)) return false
    const { from, number, pieces } = parcel
    const peer = this.#known.get(from) ?? { number: 0, time, silence: 0, partial: '' }
    if (number <= peer.number) return false
    this.#known.set(from, Object.assign(peer, { number, time, silence: 0 }))
    if (from !== this.id) this.peers.add(from)
    let place = placeOf(offset)
    for (const [seq, at, isEnd, part] of pieces) {
      // A server that began in the middle of a text lacks its first pieces.
      const text = at === 0 ? part : at === peer.partial.length ? peer.partial + part : ''
      peer.partial = isEnd ? '' : text
      if (place >= this.start) this.place = place + 1n
      if (isEnd && text !== '') this.#listener.received({ from, seq, place, text }, place < this.start)
      place++
    }
    if (place >= this.start) this.place = placeOf(offset + 1n)
    if (parcel.isLast) this.#drop(from)
    return from === this.id && this.#readBack(parcel, time)
  }

  #readBack({ seq, isBeat }: Parcel, time: WallMillis): boolean {
    const { heartbeatInterval, heartbeatTimeout } = this.#settings
    for (const [id, peer] of isBeat ? this.#known : []) {
      const isPast = !this.#hasJoined && time - peer.time > heartbeatTimeout
      if (++peer.silence * heartbeatInterval >= heartbeatTimeout || isPast) this.#drop(id)
      if (peer.silence > FORGET_BEATS) this.#known.delete(id)
    }
    this.#hasJoined = true
    return this.#resolveSyncs(seq)
  }

  #drop(peer: string): void {
    if (this.peers.delete(peer)) this.#listener.left(peer)
  }
}

function placeOf(offset: bigint): Place {
  return offset * BigInt(MOST_PIECES)
}

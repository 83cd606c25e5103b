/** Writes the events of one client, no faster than the client reads them. */

import { PARTS } from '../../api/data/map/map-handle.ts'
import { READING, type Reading } from '../../api/data/reading.ts'
import {
  END,
  type FollowedMap,
  type Follower,
  followMap,
  followTopic,
  type ResetReason,
} from '../../api/message/follow.ts'
import { isTroupeError } from '../../base/error.ts'
import { eventText } from '../../base/event-stream.ts'
import { DEFAULT_TIMEOUT_MS, type Millis } from '../../base/time.ts'
import { JoinedSignal } from '../../call/aborts.ts'
import { orAborted } from '../../call/pause.ts'
import { followWithIds, streamIds } from '../../platform/system/stream-ids.ts'
import { warnerOf } from '../warn.ts'
import { type EventMaker, eventMaker, type Made } from './event-text.ts'
import { type EventOptions, type Followable, isTopic, ownReadingOf, timesOf } from './options.ts'

/** A client that accepts no data for this long is disconnected. */
const STALL_MS: Millis = 60_000
const WRITE_CHARACTERS = 32 * 1024
const warn = warnerOf('troupe/sse')

/** The part of a writable stream that HTTP/1 and HTTP/2 responses share. */
export interface Body {
  readonly writableEnded: boolean
  write(text: string): boolean
  end(): unknown
  destroy(): unknown
  once(event: 'drain' | 'close', listener: () => void): unknown
}

export interface Connection {
  readonly body: Body
  readonly lastId: string
  /** The path and the query of the request. */
  readonly address: string
  /** Ends the stream when it aborts. */
  readonly signal: AbortSignal | undefined
  /** Sends the status and the headers. After 204, a browser does not connect again. */
  begin(status: 200 | 204): void
}

export class EventStream implements Follower {
  readonly lastId: string
  readonly signal: AbortSignal
  readonly #source: Followable
  readonly #connection: Connection
  readonly #options: EventOptions
  readonly #over: JoinedSignal
  readonly #report: (error: unknown) => void
  readonly #make: EventMaker
  /** The events that wait for the next write. */
  #unwritten = ''
  /** Set once the response has begun. */
  #heartbeat: NodeJS.Timeout | undefined
  /** Set while the buffer of the connection is full. */
  #drained: Promise<void> | undefined
  /** The position after events that were left out. The next heartbeat sends it. */
  #unsentId: string | undefined

  constructor(source: Followable, connection: Connection, options: EventOptions) {
    this.#source = source
    this.#connection = connection
    this.#options = options
    this.#report = options.onError ?? warn
    const parts: Reading['parts'] | undefined = Reflect.get(source, READING)?.(source).parts
    this.#over = new JoinedSignal([connection.signal, options.signal, parts?.retired, parts?.ending])
    this.lastId = connection.lastId
    this.signal = this.#over.signal
    this.#make = eventMaker(options.toEvent, this.signal)
    connection.body.once('close', () => this.#over.abort(undefined))
  }

  /** Resolves when the stream has ended. Rejects only before the response has begun, for a failure that would recur. */
  async run(): Promise<void> {
    const source = this.#source
    const own = ownReadingOf(source)
    // A watch waits for the end of an outage, and a proxy would answer with an error meanwhile.
    const late = setTimeout(() => this.open(), DEFAULT_TIMEOUT_MS).unref()
    try {
      const name = own?.name ?? Reflect.get(source, 'name')
      const stream = [name, this.#options.prefix, this.#options.range, this.#connection.address]
      const ids = await streamIds(own?.parts ?? Reflect.get(source, PARTS)?.(source), stream, this.signal)
      if (ids.positionOf(this.lastId) === END) return this.#dismiss()
      const follow = (to: Follower): Promise<void> =>
        own?.follow(to) ??
        (isTopic(source) ? followTopic(source, to, this.#options) : followMap(source as FollowedMap, to, this.#options))
      await followWithIds({ handle: source, keys: [this.#options.prefix, this.#options.range], follow }, this, ids)
    } catch (error) {
      if (this.signal.aborted || isTroupeError(error, 'CLOSED')) return this.#end()
      // A browser never connects again after a status other than 200. So an outage gets an empty stream.
      if (this.#heartbeat === undefined && !(isTroupeError(error) && error.retryable)) {
        this.#over.abort(undefined)
        throw error
      }
      this.#end()
      return this.#report(error)
    } finally {
      clearTimeout(late)
      this.#over.release()
    }
    this.#end()
  }

  open(): void {
    if (this.#heartbeat !== undefined) return
    const { heartbeatMs, retryMs } = timesOf(this.#options)
    this.#connection.begin(200)
    this.#heartbeat = setInterval(() => this.#beat(), heartbeatMs).unref()
    this.#write(`retry: ${retryMs}\n\n`)
  }

  reset(reason: ResetReason, id: string): void {
    this.open()
    this.#unsentId = undefined
    this.#write(eventText({ id, event: 'reset', data: JSON.stringify({ reason }) }))
  }

  send(item: object, id: string | undefined, shown: () => unknown, isShared = false): Promise<void> | undefined {
    this.open()
    const made = this.#make(item, shown, isShared)
    return made instanceof Promise ? made.then((late) => this.#add(late, id)) : this.#add(made, id)
  }

  /** Adds an event to the text that one write sends, once no further event is at hand. */
  #add(made: Made, id: string | undefined): Promise<void> | undefined {
    // Ending the stream would bring the client back to the same item for ever.
    if (typeof made !== 'string') this.#report(made.error)
    if (typeof made !== 'string' || made === '') this.#unsentId = id
    else {
      if (this.#unwritten === '') queueMicrotask(() => this.#write(''))
      this.#unwritten += id === undefined ? made : `id: ${id}\n${made}`
      this.#unsentId = undefined
      if (this.#unwritten.length >= WRITE_CHARACTERS) this.#write('')
    }
    this.signal.throwIfAborted()
    return this.#drained && orAborted(this.#drained, this.signal)
  }

  #beat(): void {
    if (this.#drained !== undefined) return
    this.#write(this.#unsentId === undefined ? ':\n\n' : `id: ${this.#unsentId}\n\n`)
    this.#unsentId = undefined
  }

  #write(more: string): void {
    const { body } = this.#connection
    const text = this.#unwritten + more
    this.#unwritten = ''
    if (text === '' || this.signal.aborted || body.writableEnded || body.write(text)) return
    this.#drained ??= new Promise((resolve) => {
      const stall = setTimeout(() => body.destroy(), STALL_MS).unref()
      body.once('drain', () => {
        clearTimeout(stall)
        this.#drained = undefined
        resolve()
      })
    })
  }

  /** Answers a client that has had the last event. */
  #dismiss(): void {
    if (this.#heartbeat === undefined) {
      this.#over.abort(undefined)
      this.#connection.begin(204)
      this.#connection.body.end()
    } else this.#end()
  }

  #end(): void {
    this.open()
    this.#write(this.#unsentId === undefined ? '' : `id: ${this.#unsentId}\n\n`)
    clearInterval(this.#heartbeat)
    this.#over.abort(undefined)
    // A client that reads nothing would keep its server from closing.
    if (this.#drained === undefined) this.#connection.body.end()
    else this.#connection.body.destroy()
  }
}

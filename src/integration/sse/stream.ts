/** Writes the events of one client, no faster than the client reads them. */

import { PARTS } from '../../api/data/map/map-handle.ts'
import { type Follower, followMap, followTopic, type ResetReason } from '../../api/message/follow.ts'
import { badArgument } from '../../base/argument.ts'
import { isTroupeError } from '../../base/error.ts'
import { eventText } from '../../base/event-stream.ts'
import { DEFAULT_TIMEOUT_MS, type Millis } from '../../base/time.ts'
import { bigintText } from '../../base/value/bigint-text.ts'
import { JoinedSignal } from '../../call/aborts.ts'
import { orAborted } from '../../call/pause.ts'
import { streamIds, withIds } from '../../platform/system/stream-ids.ts'
import { warnerOf } from '../warn.ts'
import { type EventOptions, type Followable, isTopic, type ServerEvent, timesOf } from './options.ts'

/** A client that accepts no data for this long is disconnected. */
const STALL_MS: Millis = 60_000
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
  /** Sends the status and the headers. */
  begin(): void
}

export class EventStream implements Follower {
  readonly lastId: string
  readonly signal: AbortSignal
  readonly #connection: Connection
  readonly #options: EventOptions
  readonly #over: JoinedSignal
  readonly #report: (error: unknown) => void
  /** Set once the response has begun. */
  #heartbeat: NodeJS.Timeout | undefined
  /** Set while the buffer of the connection is full. */
  #drained: Promise<void> | undefined
  /** The position after events that were left out. The next heartbeat sends it. */
  #unsentId: string | undefined

  constructor(connection: Connection, options: EventOptions) {
    this.#connection = connection
    this.#options = options
    this.#report = options.onError ?? warn
    this.#over = new JoinedSignal([connection.signal, options.signal])
    this.lastId = connection.lastId
    this.signal = this.#over.signal
    connection.body.once('close', () => this.#over.abort(undefined))
  }

  /** Resolves when the stream has ended. Rejects only before the response has begun, for a failure that would recur. */
  async run(source: Followable): Promise<void> {
    // A watch waits for the end of an outage, and a proxy would answer with an error meanwhile.
    const late = setTimeout(() => this.open(), DEFAULT_TIMEOUT_MS).unref()
    try {
      const stream = [Reflect.get(source, 'name'), this.#options.prefix, this.#options.range, this.#connection.address]
      const client = withIds(this, await streamIds(Reflect.get(source, PARTS)?.(source), stream, this.signal))
      await (isTopic(source) ? followTopic(source, client, this.#options) : followMap(source, client, this.#options))
    } catch (error) {
      if (this.signal.aborted || isTroupeError(error, 'CLOSED')) return this.#end()
      // A browser never connects again after a status other than 200. So an outage gets an empty stream.
      if (this.#heartbeat === undefined && !(isTroupeError(error) && error.retryable)) throw error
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
    this.#connection.begin()
    this.#heartbeat = setInterval(() => this.#beat(), heartbeatMs).unref()
    this.#write(`retry: ${retryMs}\n\n`)
  }

  reset(reason: ResetReason, id: string): void {
    this.open()
    this.#unsentId = undefined
    this.#write(eventText({ id, event: 'reset', data: JSON.stringify({ reason }) }))
  }

  async send(item: never, id: string | undefined, shown: () => unknown): Promise<void> {
    const { toEvent } = this.#options
    this.open()
    try {
      const event = toEvent === undefined ? { data: jsonOf(shown()) } : await toEvent(item)
      if (event !== undefined) this.#write(textOf(event, id))
      this.#unsentId = event === undefined ? id : undefined
    } catch (error) {
      // Ending the stream would bring the client back to the same item for ever.
      this.#report(error)
    }
    if (this.#drained !== undefined) await orAborted(this.#drained, this.signal)
    this.signal.throwIfAborted()
  }

  #beat(): void {
    if (this.#drained !== undefined) return
    this.#write(this.#unsentId === undefined ? ':\n\n' : `id: ${this.#unsentId}\n\n`)
    this.#unsentId = undefined
  }

  #write(text: string): void {
    const { body } = this.#connection
    if (this.signal.aborted || body.writableEnded || body.write(text)) return
    this.#drained ??= new Promise((resolve) => {
      const stall = setTimeout(() => body.destroy(), STALL_MS).unref()
      body.once('drain', () => {
        clearTimeout(stall)
        this.#drained = undefined
        resolve()
      })
    })
  }

  #end(): void {
    this.open()
    clearInterval(this.#heartbeat)
    this.#over.abort(undefined)
    // A client that reads nothing would keep its server from closing.
    if (this.#drained === undefined) this.#connection.body.end()
    else this.#connection.body.destroy()
  }
}

function textOf(made: ServerEvent, id: string | undefined): string {
  if (typeof made !== 'object' || made === null || !('data' in made)) {
    throw badArgument('the result of `toEvent`', 'an object with `data`, or undefined', made)
  }
  const { event, data } = made
  if (event !== undefined && (typeof event !== 'string' || /[\r\n]|^reset$/.test(event))) {
    throw badArgument('event', "a string without line breaks, other than 'reset'", event)
  }
  return eventText({ id, event, data: typeof data === 'string' ? data : jsonOf(data) })
}

/** Also writes the values that Troupe stores and `JSON.stringify` refuses or empties. */
function jsonOf(value: unknown): string {
  return JSON.stringify(value ?? null, (_, part: unknown) => {
    if (typeof part === 'bigint') return bigintText(part)
    return part instanceof Map || part instanceof Set || part instanceof Uint8Array ? [...part] : part
  })
}

/** Keeps a connection to NATS, and sends the requests of the driver over it. */

import { randomBytes } from 'node:crypto'
import { performance } from 'node:perf_hooks'
import type { Msg, MsgHdrs, ServerInfo } from '@nats-io/transport-node'
import { isTroupeError, TroupeError } from '../../base/error.ts'
import { DEFAULT_TIMEOUT_MS, type Millis } from '../../base/time.ts'
import { orAborted } from '../../call/pause.ts'
import { type RetryPolicy, retry } from '../../call/retry.ts'
import type { CallOptions } from '../../contract/contract.ts'
import { Calls } from '../shared/calls.ts'
import { beginningAt } from '../shared/dial.ts'
import { outcomeUnknown } from '../shared/errors.ts'
import { FreezeWatch, THAW_MS } from '../shared/freeze-watch.ts'
import { REAL_TIME } from '../shared/time.ts'
import { loadPackage, type NatsLogin, type NatsPackage, type NatsServer, openConnection } from './connect.ts'
import { NatsLink, NoReply } from './link.ts'

const RETRY: RetryPolicy = {
  firstMs: 20,
  longestMs: 1000,
  isTransient: (error) => isTroupeError(error, 'UNREACHABLE', 'TIMEOUT'),
}
/** How long the first attempt waits for a reply. A later reply may be lost. Further attempts wait longer. */
const REPLY_MS: Millis = 1000
const LONGEST_REPLY_MS: Millis = 2000
/** The least time between two changes of the server. During an election, no server is better than another. */
const STAY_MS: Millis = 5000
/** The status of a reply if nobody listens on the subject of the request. */
const NO_RESPONDERS = 503

const LATE = 'NATS did not answer within the `timeout` of the call: check the server, or allow more time'
const UNCLEAR =
  'NATS did not answer a write: it may have happened, or may still happen. Look for the message before you send it again.'

/**
 * The effect of a request. Only a read, and a write that takes effect once, are repeated after their reply was lost.
 */
export type Effect = 'read' | 'write' | 'write-once'

export interface NatsRequest {
  readonly subject: string
  readonly payload: Uint8Array
  readonly headers?: MsgHdrs | undefined
  readonly effect: Effect
  /** Runs before the request is repeated because no reply has come. It throws if none can come. */
  readonly onSilence?: () => Promise<void>
}

/** Knows when a call of the application must end, however many requests it takes. */
export class Deadline implements CallOptions {
  declare readonly signal?: AbortSignal
  /** The error of a write that was sent and not answered. It may have happened, whatever fails later. */
  lost: Error | undefined
  readonly #at: Millis

  constructor({ signal, timeout = DEFAULT_TIMEOUT_MS }: CallOptions) {
    if (signal !== undefined) this.signal = signal
    this.#at = performance.now() + timeout
  }

  /** The time that is left for the call in milliseconds. */
  get timeout(): Millis {
    return Math.max(this.#at - performance.now(), 0)
  }

  get isOver(): boolean {
    return this.signal?.aborted === true || performance.now() >= this.#at
  }
}

export class NatsClient {
  readonly calls: Calls = new Calls()
  readonly #given: readonly NatsServer[]
  /** Where the next connection begins in the list of servers. It begins anywhere, so that programs spread. */
  #next: number = Math.floor(REAL_TIME.random.next() * 2 ** 16)
  readonly #login: NatsLogin
  /** The servers of the cluster that the last server has named. */
  #others: readonly NatsServer[] = []
  #package: NatsPackage | undefined
  #server: ServerInfo | undefined
  #isClosed = false
  #checking: Promise<void> | undefined
  readonly #freezes = new FreezeWatch(this.calls.closing)
  #leftAt: Millis = Number.NEGATIVE_INFINITY
  /** The `host:port` of the server that the next connection avoids. */
  #avoided: string | undefined
  #opening: Promise<NatsLink> | undefined
  #link: NatsLink | undefined
  readonly #listeners = new Map<string, (subject: string) => void>()

  constructor(addresses: readonly string[], login: NatsLogin) {
    this.#given = addresses.map((address) => ({ address, url: new URL(address) }))
    this.#login = login
  }

  /** The facts that the server last told about itself. There must have been a connection. */
  get server(): ServerInfo {
    if (this.#server === undefined) throw notConnected()
    return this.#server
  }

  /** The most bytes of a message. Before the first connection, this is the most that a server can allow. */
  get mostBytes(): number {
    return this.#server?.max_payload ?? 64 * 2 ** 20
  }

  /** Loads the client package. */
  async load(): Promise<NatsPackage> {
    this.#package ??= await loadPackage()
    return this.#package
  }

  /** Returns new headers for a message. The package must have been loaded. */
  headers(): MsgHdrs {
    if (this.#package === undefined) throw notConnected()
    return this.#package.headers()
  }

  /** Tells a listener the subject of each message that matches the pattern, on all connections that open later. */
  listen(pattern: string, listener: (subject: string) => void): void {
    this.#listeners.set(pattern, listener)
  }

  /** Runs a call of the application, and turns its failure into an error of the driver contract. */
  async run<Result>(options: CallOptions, call: (deadline: Deadline) => Promise<Result>): Promise<Result> {
    const deadline = new Deadline(options)
    this.check(deadline)
    try {
      return await call(deadline)
    } catch (error) {
      if (deadline.lost !== undefined) throw outcomeUnknown(UNCLEAR, error)
      if (!(error instanceof NoReply)) throw error
      this.check(deadline)
      throw new TroupeError('TIMEOUT', LATE, { cause: error })
    }
  }

  /** Like `run`, for a call that needs a connection first. */
  runConnected<Result>(options: CallOptions, call: (deadline: Deadline) => Promise<Result>): Promise<Result> {
    return this.run(options, async (deadline) => {
      await this.connect(deadline)
      return call(deadline)
    })
  }

  /** Runs `call` with a signal that aborts when the deadline has passed, or the driver closes. */
  until<Result>(deadline: Deadline, call: (signal: AbortSignal) => Promise<Result>): Promise<Result> {
    return this.calls.run(deadline, call, LATE)
  }

  /** Returns the open connection, or opens one. Tries until the deadline. */
  connect(deadline: Deadline): Promise<NatsLink> {
    if (this.#freezes.hasThawed()) this.#checkLink()
    if (this.#checking === undefined && this.#link?.isOpen === true) return Promise.resolve(this.#link)
    return this.until(deadline, async (signal) => {
      if (this.#checking !== undefined) await orAborted(this.#checking, signal)
      const open = this.#link?.isOpen === true ? this.#link : undefined
      const link = open ?? (await retry(REAL_TIME, RETRY, signal, () => orAborted(this.#open(), signal)))
      // Send nothing in the extra time after a blocked event loop: the deadline may be the end of a lease.
      if (deadline.isOver) throw new TroupeError('TIMEOUT', LATE)
      return link
    })
  }

  /** Sends a request until a reply has come. Undefined if nobody listens on the request's subject. */
  async request(request: NatsRequest, deadline: Deadline): Promise<Msg | undefined> {
    const { subject, payload, headers, effect, onSilence } = request
    // Leave time for `onSilence`, also within a short lease.
    const first = onSilence === undefined ? REPLY_MS : Math.min(REPLY_MS, Math.ceil(deadline.timeout / 2))
    for (let wait = first; ; wait = LONGEST_REPLY_MS) {
      const link = await this.connect(deadline)
      const timeout = effect === 'write' ? deadline.timeout : Math.min(wait, deadline.timeout)
      try {
        const reply = await link.request(subject, payload, { signal: deadline.signal, timeout }, headers)
        if (reply.data.length === 0 && reply.headers?.code === NO_RESPONDERS) return undefined
        return reply
      } catch (error) {
        if (!(error instanceof NoReply)) {
          // Try again only if the connection has ended before the request was sent. Otherwise the request is wrong.
          if (link.isOpen) throw error
          continue
        }
        if (effect !== 'read') deadline.lost = error
        if (effect === 'write' || deadline.isOver) throw error
        await onSilence?.()
      }
    }
  }

  /** Goes on to another server, because this one may be cut off from the others. */
  leave(): void {
    const now = performance.now()
    if (this.#link?.isOpen !== true || now < this.#leftAt + STAY_MS) return
    this.#leftAt = now
    this.#avoided = this.#link.connection.getServer()
    void this.#link.connection.close()
  }

  async close(): Promise<void> {
    this.#isClosed = true
    this.calls.close()
    const link = this.#link ?? (await this.#opening?.catch(() => undefined))
    await link?.connection.close()
  }

  /** Throws if the signal of a call has aborted, or the driver is closed. */
  check({ signal }: CallOptions): void {
    signal?.throwIfAborted()
    this.calls.throwIfClosed()
  }

  /** Closes a connection that is silent after a freeze. New calls wait for the result. */
  #checkLink(): void {
    const connection = this.#link?.connection
    if (connection === undefined) return
    this.#checking ??= this.calls
      .wait({ timeout: THAW_MS }, () => connection.flush(), LATE)
      .catch(() => connection.close())
      .finally(() => {
        this.#checking = undefined
      })
  }

  #open(): Promise<NatsLink> {
    this.#opening ??= this.#dial().finally(() => {
      this.#opening = undefined
    })
    return this.#opening
  }

  async #dial(): Promise<NatsLink> {
    const nats = await this.load()
    const all = [...this.#given, ...this.#others]
    const others = all.filter(({ address }) => address.replace(/^\w+:\/\/|\/$/g, '') !== this.#avoided)
    const servers = beginningAt(others.length > 0 ? others : all, this.#next++)
    this.#avoided = undefined
    const connection = await openConnection(nats, servers, this.#login, this.calls)
    const link = new NatsLink(connection, `_INBOX.${randomBytes(12).toString('hex')}`)
    for (const [pattern, listener] of this.#listeners) {
      connection.subscribe(pattern, {
        callback: (error, message) => {
          if (error === null) listener(message.subject)
        },
      })
    }
    this.#server = connection.info
    void this.#followServers(connection)
    this.#link = link
    if (this.#isClosed) await connection.close()
    return link
  }

  /** Under TLS, the client trusts only the list of servers that follows the handshake. */
  async #followServers(connection: NatsLink['connection']): Promise<void> {
    this.#others = this.#namedBy(connection.info)
    for await (const { type } of connection.status())
      if (type === 'update' && !connection.isClosed()) this.#others = this.#namedBy(connection.info)
  }

  /** Servers name each other by IP address, but their certificates usually have the name of the given address. */
  #namedBy(server: ServerInfo | undefined): readonly NatsServer[] {
    const [first] = this.#given
    if (server === undefined || first === undefined) return []
    const url = server.tls_required === true ? new URL(`tls://${first.url.host}`) : first.url
    const isNew = (address: string): boolean => this.#given.every((given) => given.url.host !== address)
    return (server.connect_urls ?? []).filter(isNew).map((address) => ({ address, url }))
  }
}

function notConnected(): TroupeError {
  return new TroupeError('INTERNAL', 'the driver for NATS has not connected yet: please report this bug')
}

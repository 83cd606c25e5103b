/** Keeps a connection to NATS, and sends the requests of the driver over it. */

import { randomBytes } from 'node:crypto'
import type { Msg, MsgHdrs, ServerInfo } from '@nats-io/transport-node'
import { isTroupeError, TroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import type { CallOptions } from '../../contract/contract.ts'
import { Calls, orAborted } from '../shared/calls.ts'
import { loadPackage, type NatsLogin, type NatsPackage, openConnection } from './connect.ts'
import { Deadline, pause } from './deadline.ts'
import { Link, NoReply } from './link.ts'

const FIRST_PAUSE_MS: Millis = 20
const LONGEST_PAUSE_MS: Millis = 1000
/** How long the first attempt waits for a reply. A later reply may be lost. Further attempts wait longer. */
const REPLY_MS: Millis = 1000
const LONGEST_REPLY_MS: Millis = 2000
/** The least time between two changes of the server. During an election, no server is better than another. */
const STAY_MS: Millis = 5000
/** The status of a reply if nobody listens on the subject of the request. */
const NO_RESPONDERS = 503

const LATE = 'NATS did not answer within the `timeout` of the call: check the server, or allow more time'

/**
 * The effect of a request. Only a read, and a write that takes effect once, are repeated after their reply was lost.
 */
export type Effect = 'read' | 'write' | 'write-once'

export interface NatsRequest {
  readonly subject: string
  readonly payload: Uint8Array
  readonly headers?: MsgHdrs | undefined
  readonly effect: Effect
}

export class NatsClient {
  readonly calls: Calls = new Calls()
  readonly #addresses: readonly string[]
  readonly #login: NatsLogin
  /** The servers of the cluster that the last server has named. */
  #others: readonly string[] = []
  #package: NatsPackage | undefined
  #server: ServerInfo | undefined
  #isClosed = false
  #leftAt: Millis = Number.NEGATIVE_INFINITY
  /** The `host:port` of the server that the next connection avoids. */
  #avoided: string | undefined
  #opening: Promise<Link> | undefined
  #link: Link | undefined
  readonly #listeners = new Map<string, (subject: string) => void>()

  constructor(addresses: readonly string[], login: NatsLogin) {
    this.#addresses = addresses
    this.#login = login
  }

  /** The facts that the server last told about itself. There must have been a connection. */
  get server(): ServerInfo {
    if (this.#server === undefined) throw notConnected()
    return this.#server
  }

  /** Returns new headers for a message. There must have been a connection. */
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
      if (deadline.lost !== undefined) throw unclear(error)
      if (!(error instanceof NoReply)) throw error
      this.check(deadline)
      throw new TroupeError('TIMEOUT', LATE, { cause: error })
    }
  }

  /** Runs `call` with a signal that aborts when the deadline has passed, or the driver closes. */
  until<Result>(deadline: Deadline, call: (signal: AbortSignal) => Promise<Result>): Promise<Result> {
    return this.calls.run(deadline, call, LATE)
  }

  /** Returns the open connection, or opens one. Tries until the deadline. */
  connect(deadline: Deadline): Promise<Link> {
    if (this.#link?.isOpen === true) return Promise.resolve(this.#link)
    let last: unknown
    const attempts = this.until(deadline, async (signal) => {
      for (let wait = FIRST_PAUSE_MS; ; wait = Math.min(wait * 2, LONGEST_PAUSE_MS)) {
        try {
          return await orAborted(this.#open(), signal)
        } catch (error) {
          if (signal.aborted || !isTroupeError(error, 'UNREACHABLE', 'TIMEOUT')) throw error
          last = error
        }
        await pause(wait, signal)
      }
    })
    // Report the last failure of a server, which says more than the timeout itself.
    return attempts.catch((error: unknown) => {
      throw isTroupeError(error, 'TIMEOUT') && last !== undefined ? last : error
    })
  }

  /** Sends a request until a reply has come. Undefined if nobody listens on the request's subject. */
  async request({ subject, payload, headers, effect }: NatsRequest, deadline: Deadline): Promise<Msg | undefined> {
    for (let wait = REPLY_MS; ; wait = LONGEST_REPLY_MS) {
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

  #open(): Promise<Link> {
    this.#opening ??= this.#dial().finally(() => {
      this.#opening = undefined
    })
    return this.#opening
  }

  async #dial(): Promise<Link> {
    this.#package ??= await loadPackage()
    const all = [...this.#addresses, ...this.#others]
    const others = all.filter((address) => address.replace(/^\w+:\/\/|\/$/g, '') !== this.#avoided)
    const servers = others.length > 0 ? others : all
    this.#avoided = undefined
    const connection = await openConnection(this.#package, servers, this.#login, this.calls)
    const link = new Link(connection, `_INBOX.${randomBytes(12).toString('hex')}`)
    for (const [pattern, listener] of this.#listeners) {
      connection.subscribe(pattern, {
        callback: (error, message) => void (error === null && listener(message.subject)),
      })
    }
    this.#server = connection.info
    this.#others = (connection.info?.connect_urls ?? []).filter((url) => !this.#addresses.includes(url))
    this.#link = link
    if (this.#isClosed) await connection.close()
    return link
  }
}

function notConnected(): TroupeError {
  return new TroupeError('INTERNAL', 'the driver for NATS has not connected yet: please report this bug')
}

function unclear(cause: unknown): TroupeError {
  return new TroupeError(
    'OUTCOME_UNKNOWN',
    'NATS did not answer a write: it may have happened, or may still happen. Look for the message before you send it again.',
    {
      cause,
      details: { operationId: randomBytes(8).toString('hex') },
    },
  )
}

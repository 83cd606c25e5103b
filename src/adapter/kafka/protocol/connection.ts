/** A connection to a broker. It adds limits of time and size to the connection of the client. */

import { isIP } from 'node:net'
import { performance } from 'node:perf_hooks'
import { clearTimeout, setTimeout } from 'node:timers'
import type { ConnectionOptions } from 'node:tls'
import { Connection, NetworkError, TimeoutError, UserError } from '@platformatic/kafka'
import type { Millis } from '../../../base/time.ts'
import type { Call, Reply } from './call.ts'
import { logIn } from './login.ts'
import type { KafkaLogin } from './options.ts'
import { KafkaRefusal } from './refusal.ts'
import { checkVersions, hasVersion, listVersions, type Versions } from './versions.ts'

export interface Address {
  readonly host: string
  readonly port: number
}

/** How to connect to the brokers. */
export interface Access {
  readonly clientId: string
  readonly tls: ConnectionOptions | undefined
  readonly login: KafkaLogin | undefined
}

/** The error of a connection that broke, or never opened. */
export class LostConnection extends Error {
  constructor(message: string, cause?: unknown) {
    super(message, { cause })
  }
}

interface Pending {
  readonly name: string
  readonly reject: (error: unknown) => void
  readonly dueAt: Millis
}

const OPEN_MS: Millis = 4000
/** How long a broker may take to answer until it is taken for unreachable. */
const ANSWER_MS: Millis = 5000
/** How often a connection looks whether its oldest request has waited for too long. */
const CHECK_MS: Millis = 1000
/** How long a login may take. The application's function for the password can hang. */
const LOGIN_MS: Millis = 10_000
/** After which part of a login's validity the driver opens another connection. */
const FRESH_PART = 0.7
/** The most bytes of an answer. Kafka limits the answer to a fetch, and other answers are short. */
const ANSWER_LIMIT_BYTES: number = 512 * 1024 * 1024
/** The client has one time limit for all requests, while some of them wait for records or members. */
const CLIENT_LIMITS = { connectTimeout: OPEN_MS, requestTimeout: 3_600_000, maxInflights: Number.MAX_SAFE_INTEGER }
const UNSUPPORTED_VERSION = 35

export class KafkaConnection {
  readonly #client: Connection
  /** The requests without an answer. The broker answers them in this order. */
  readonly #pending = new Set<Pending>()
  #versions: Versions | undefined
  /** How many bytes have arrived since the last answer. */
  #received = 0
  #timer: NodeJS.Timeout | undefined
  #end: LostConnection | undefined
  #freshUntil: Millis = Number.POSITIVE_INFINITY
  #throttledUntil: Millis = 0

  private constructor(client: Connection) {
    this.#client = client
    client.on('error', (error) => this.#fail('the connection to the broker was lost', error.cause))
    client.on('close', () => this.#fail('the broker closed the connection'))
    const { socket } = client
    const [parse] = socket.listeners('data')
    socket.setKeepAlive(true, 30_000).removeAllListeners('data')
    socket.on('data', (part: Buffer) => this.#take(part, parse as (part: Buffer) => void))
  }

  /** Connects, checks that the broker speaks the versions of the driver's requests, and logs in. */
  static async open(address: Address, access: Access, signal: AbortSignal): Promise<KafkaConnection> {
    const connection = new KafkaConnection(await connectClient(address, access, signal))
    const abort = (): void => connection.close()
    signal.addEventListener('abort', abort, { once: true })
    try {
      signal.throwIfAborted()
      connection.#versions = await connection.send(listVersions()).catch((error: unknown): Versions => {
        if (error instanceof LostConnection) throw error
        return new Map()
      })
      checkVersions(connection.#versions, `${address.host}:${address.port}`)
      if (access.login !== undefined) {
        const validMs = await inTime(logIn(access.login, (call) => connection.send(call)))
        connection.#freshUntil = performance.now() + validMs * FRESH_PART
      }
      return connection
    } catch (error) {
      connection.close()
      throw error
    } finally {
      signal.removeEventListener('abort', abort)
    }
  }

  /**
   * Whether new requests may use the connection. A login that is valid for a limited time needs another connection
   * before its end.
   */
  get isFresh(): boolean {
    return this.#end === undefined && performance.now() < this.#freshUntil
  }

  send<Answer>(call: Call<Answer>): Promise<Answer> {
    const { name, version, waitMs, older } = call
    if (this.#versions !== undefined && !hasVersion(this.#versions, call)) {
      if (older !== undefined) return this.send(older)
      // A broker answers a request that it does not have by closing the connection.
      return Promise.reject(new KafkaRefusal(UNSUPPORTED_VERSION, `it lacks version ${version} of the request ${name}`))
    }
    return new Promise((resolve, reject) => {
      if (this.#end !== undefined) throw this.#end
      const pending = { name, reject, dueAt: Math.max(performance.now(), this.#throttledUntil) + ANSWER_MS + waitMs }
      this.#pending.add(pending)
      this.#timer ??= setTimeout(() => this.#checkSilence(), CHECK_MS).unref()
      call.send(this.#client, this.#replyTo(pending, resolve))
    })
  }

  /** Closes the connection. Requests without an answer reject. */
  close(): void {
    this.#fail('the connection was closed')
  }

  /** Closes the connection once the present requests have their answers. */
  retire(): void {
    this.#freshUntil = 0
    if (this.#pending.size === 0) this.close()
  }

  #replyTo<Answer>(pending: Pending, resolve: (answer: Answer) => void): Reply<Answer> {
    return {
      answer: (answer, throttleMs) => {
        this.#throttledUntil = performance.now() + throttleMs
        resolve(answer)
        this.#finish(pending)
      },
      fail: (error) => {
        if (error instanceof NetworkError || error instanceof TimeoutError)
          this.#fail('the connection to the broker was lost', error)
        // The client says so if the first answer is an alert of TLS.
        if (error instanceof UserError && this.#versions === undefined)
          this.#fail('the broker requires TLS: set the option `tls`', error)
        pending.reject(error)
        this.#finish(pending)
      },
    }
  }

  #finish(pending: Pending): void {
    this.#received = 0
    this.#pending.delete(pending)
    if (this.#pending.size === 0 && this.#freshUntil === 0) this.close()
  }

  /** Closes the connection if the broker is silent for too long: a network can swallow packets without closing it. */
  #checkSilence(): void {
    this.#timer = undefined
    const [oldest] = this.#pending
    if (oldest === undefined) return
    if (oldest.dueAt <= performance.now()) this.#fail(`the broker did not answer the request ${oldest.name}`)
    else this.#timer = setTimeout(() => this.#checkSilence(), CHECK_MS).unref()
  }

  /** Passes bytes on to the client, which has no limit of size, and ends the process with some foreign bytes. */
  #take(part: Buffer, parse: (part: Buffer) => void): void {
    const isFirst = this.#versions === undefined && this.#received === 0 && part.length >= 4
    this.#received += part.length
    try {
      const size = isFirst ? part.readUInt32BE(0) : this.#received
      if (size > ANSWER_LIMIT_BYTES) throw new RangeError(`an answer has more than ${ANSWER_LIMIT_BYTES} bytes`)
      parse(part)
    } catch (cause) {
      this.#fail('the server does not speak the protocol of Kafka', cause)
    }
  }

  #fail(message: string, cause?: unknown): void {
    if (this.#end !== undefined) return
    this.#end = new LostConnection(message, cause)
    clearTimeout(this.#timer)
    this.#client.socket.destroy()
    for (const { reject } of this.#pending) reject(this.#end)
    this.#pending.clear()
  }
}

async function inTime<Result>(login: Promise<Result>): Promise<Result> {
  let timer: NodeJS.Timeout | undefined
  const late = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(new LostConnection(`the login took more than ${LOGIN_MS} ms`)), LOGIN_MS)
  })
  try {
    return await Promise.race([login, late])
  } finally {
    clearTimeout(timer)
  }
}

function connectClient({ host, port }: Address, { clientId, tls }: Access, signal: AbortSignal): Promise<Connection> {
  return new Promise((resolve, reject) => {
    signal.throwIfAborted()
    // Services with many brokers behind one address choose the broker by this name. RFC 6066 forbids IP addresses.
    const servername = tls?.servername ?? (isIP(host) === 0 ? host.replace(/\.$/, '') : '')
    const client = new Connection(clientId, { ...CLIENT_LIMITS, ...(tls && { tls: { ...tls, servername } }) })
    // The callback gets the first error. Without a listener, a later one would end the process.
    client.on('error', () => {})
    const abort = (): void => void client.socket.destroy(new Error('the driver was closed'))
    void client.connect(host, port, (error) => {
      signal.removeEventListener('abort', abort)
      if (error === null) return resolve(client)
      client.socket.destroy()
      const cause = error.cause instanceof Error ? error.cause : error
      reject(new LostConnection(`cannot connect to ${host}:${port}: ${cause.message}`, cause))
    })
    signal.addEventListener('abort', abort, { once: true })
  })
}

/** A connection to a broker. The broker answers the requests of a connection one after the other. */

import { connect, type Socket } from 'node:net'
import { performance } from 'node:perf_hooks'
import { clearTimeout, setTimeout } from 'node:timers'
import { type ConnectionOptions, connect as connectTls } from 'node:tls'
import { TroupeError } from '../../../base/error.ts'
import type { Millis } from '../../../base/time.ts'
import { KafkaReader, KafkaWriter } from './bytes.ts'
import type { Call } from './call.ts'
import { type KafkaLogin, logIn } from './login.ts'
import { accept } from './refusal.ts'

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
  /** Whether the broker may have received the request. */
  readonly wasSent: boolean

  constructor(message: string, wasSent: boolean, cause?: unknown) {
    super(message, { cause })
    this.wasSent = wasSent
  }
}

interface Pending {
  readonly id: number
  readonly name: string
  readonly read: (from: KafkaReader) => void
  readonly reject: (error: Error) => void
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
const HEAD_BYTES = 4

export class KafkaConnection {
  readonly #socket: Socket
  readonly #clientId: string
  readonly #pending: Pending[] = []
  #parts: Buffer[] = []
  #length = 0
  #sent = 0
  #timer: NodeJS.Timeout | undefined
  #end: LostConnection | undefined
  #freshUntil: Millis = Number.POSITIVE_INFINITY
  #throttledUntil: Millis = 0

  private constructor(socket: Socket, clientId: string) {
    this.#socket = socket
    this.#clientId = clientId
    socket.setNoDelay(true).setKeepAlive(true, 30_000)
    socket.on('data', (part) => this.#take(part))
    socket.on('error', (error) => this.#fail('the connection to the broker was lost', error))
    socket.on('close', () => this.#fail('the broker closed the connection'))
  }

  /** Connects, checks that the broker speaks the versions of the driver's requests, and logs in. */
  static async open(address: Address, { clientId, tls, login }: Access, signal: AbortSignal): Promise<KafkaConnection> {
    const connection = new KafkaConnection(await openSocket(address, tls, signal), clientId)
    const abort = (): void => connection.close()
    signal.addEventListener('abort', abort, { once: true })
    try {
      const versions = await connection.send(VERSIONS)
      if (!REQUIRED.every(([key, version]) => isWithin(version, versions.get(key)))) {
        const message = `the broker ${address.host}:${address.port} does not speak the protocol of Kafka 2.1 to 4: upgrade it`
        throw new TroupeError('UNSUPPORTED', message)
      }
      if (login !== undefined) {
        const validMs = await inTime(logIn(login, (call) => connection.send(call)))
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

  send<Answer>({ name, key, version, write, read, waitMs = 0 }: Call<Answer>): Promise<Answer> {
    return new Promise((resolve, reject) => {
      if (this.#end !== undefined) throw new LostConnection(this.#end.message, false, this.#end)
      const id = this.#sent++ & 0x7fffffff
      const out = new KafkaWriter(1024).int32(0).int16(key).int16(version).int32(id).text(this.#clientId)
      write(out)
      out.setInt32(0, out.length - HEAD_BYTES)
      const dueAt = Math.max(performance.now(), this.#throttledUntil) + ANSWER_MS + waitMs
      this.#pending.push({ id, name, read: (from) => resolve(read(from)), reject, dueAt })
      this.#socket.write(out.since(0))
      this.#timer ??= setTimeout(() => this.#checkSilence(), CHECK_MS).unref()
    })
  }

  /** Closes the connection. Requests without an answer reject. */
  close(): void {
    this.#fail('the connection was closed')
  }

  /** Closes the connection once the present requests have their answers. */
  retire(): void {
    this.#freshUntil = 0
    if (this.#pending.length === 0) this.close()
  }

  /** Closes the connection if the broker is silent for too long: a network can swallow packets without closing it. */
  #checkSilence(): void {
    this.#timer = undefined
    const [oldest] = this.#pending
    if (oldest === undefined) return
    if (oldest.dueAt <= performance.now()) this.#fail(`the broker did not answer the request ${oldest.name}`)
    else this.#timer = setTimeout(() => this.#checkSilence(), CHECK_MS).unref()
  }

  #take(part: Buffer): void {
    this.#parts.push(part)
    this.#length += part.length
    while (this.#length >= HEAD_BYTES) {
      const [first = part] = this.#parts
      const head = first.length >= HEAD_BYTES ? first : Buffer.concat(this.#parts)
      if (head !== first) this.#parts = [head]
      const end = HEAD_BYTES + head.readInt32BE(0)
      if (end < 8 || end > ANSWER_LIMIT_BYTES) {
        this.#fail('the server does not speak the protocol of Kafka')
        return
      }
      if (this.#length < end) return
      const whole = this.#parts.length === 1 ? head : Buffer.concat(this.#parts)
      this.#parts = this.#length === end ? [] : [whole.subarray(end)]
      this.#length -= end
      this.#answer(new KafkaReader(whole.subarray(HEAD_BYTES, end)))
    }
  }

  #answer(message: KafkaReader): void {
    const request = this.#pending.shift()
    if (request?.id !== message.int32()) {
      this.#fail('the broker must answer requests in their order, and has answered a later one first')
      return
    }
    try {
      request.read(message)
      this.#throttledUntil = performance.now() + message.throttleMs
    } catch (error) {
      request.reject(error as Error)
    }
    if (this.#pending.length === 0 && this.#freshUntil === 0) this.close()
  }

  #fail(message: string, cause?: unknown): void {
    if (this.#end !== undefined) return
    this.#end = new LostConnection(message, true, cause)
    clearTimeout(this.#timer)
    this.#socket.destroy()
    for (const { reject } of this.#pending.splice(0)) reject(this.#end)
  }
}

async function inTime<Result>(login: Promise<Result>): Promise<Result> {
  let timer: NodeJS.Timeout | undefined
  const late = new Promise<never>((_, reject) => {
    const expire = (): void => reject(new LostConnection(`the login took more than ${LOGIN_MS} ms`, false))
    timer = setTimeout(expire, LOGIN_MS)
  })
  try {
    return await Promise.race([login, late])
  } finally {
    clearTimeout(timer)
  }
}

function openSocket({ host, port }: Address, tls: ConnectionOptions | undefined, signal: AbortSignal): Promise<Socket> {
  return new Promise((resolve, reject) => {
    signal.throwIfAborted()
    const socket = tls === undefined ? connect({ host, port }) : connectTls({ host, port, ...tls })
    const timer = setTimeout(() => socket.destroy(new Error(`no answer within ${OPEN_MS} ms`)), OPEN_MS)
    const abort = (): void => void socket.destroy()
    signal.addEventListener('abort', abort, { once: true })
    const settle = (): void => {
      clearTimeout(timer)
      signal.removeEventListener('abort', abort)
      socket.off('close', fail)
    }
    const fail = (cause?: unknown): void => {
      settle()
      const reason = cause instanceof Error ? `: ${cause.message}` : ''
      reject(new LostConnection(`cannot connect to ${host}:${port}${reason}`, false, cause))
    }
    socket.once('error', fail).once('close', fail)
    socket.once(tls === undefined ? 'connect' : 'secureConnect', () => {
      settle()
      resolve(socket)
    })
  })
}

/** The numbers and versions of the requests that the driver cannot do without. */
const REQUIRED: readonly (readonly [key: number, version: number])[] = [
  [0, 7],
  [1, 10],
  [2, 2],
  [3, 4],
  [8, 3],
  [11, 5],
]

const VERSIONS: Call<ReadonlyMap<number, readonly [least: number, most: number]>> = {
  name: 'ApiVersions',
  key: 18,
  version: 0,
  write: () => {},
  read(from) {
    accept(from.int16())
    return new Map(from.list(() => [from.int16(), [from.int16(), from.int16()] as const] as const))
  },
}

function isWithin(version: number, range: readonly [least: number, most: number] | undefined): boolean {
  return range !== undefined && version >= range[0] && version <= range[1]
}

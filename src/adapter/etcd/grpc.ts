/** A gRPC connection over HTTP/2, which notices when the other side has fallen silent. */

import { once } from 'node:events'
import {
  type ClientHttp2Session,
  type ClientHttp2Stream,
  connect,
  constants,
  type IncomingHttpHeaders,
  type SecureClientSessionOptions,
} from 'node:http2'
import { clearInterval, clearTimeout, setInterval, setTimeout } from 'node:timers'
import type { Millis } from '../../base/time.ts'

export interface GrpcCall {
  /** The path of the method, such as `/etcdserverpb.KV/Range`. */
  readonly method: string
  readonly body: Uint8Array
  readonly metadata: Readonly<Record<string, string>>
  readonly signal: AbortSignal
}

export class GrpcError extends Error {
  /** The `grpc-status`; undefined if the connection broke before the server sent one. */
  readonly status: number | undefined
  /** Whether the server may have received the call. */
  readonly wasSent: boolean

  constructor(message: string, { status, cause, wasSent = true }: Partial<GrpcError> = {}) {
    super(message, { cause })
    this.status = status
    this.wasSent = wasSent
  }
}

/**
 * The time between two pings. etcd closes a connection that sends more than one ping in 5 s, or a ping while no call is
 * open.
 */
const PING_EVERY_MS: Millis = 8000
const PING_ANSWER_MS: Millis = 4000
const WINDOW_BYTES = 1024 * 1024
const MESSAGE_HEAD_BYTES = 5

export class GrpcConnection {
  /** Resolves when the connection accepts no more calls. */
  readonly closed: Promise<void>
  readonly #session: ClientHttp2Session
  readonly #pings: NodeJS.Timeout
  #openCalls = 0

  private constructor(session: ClientHttp2Session) {
    this.#session = session
    session.setLocalWindowSize(WINDOW_BYTES)
    this.#pings = setInterval(() => this.#ping(), PING_EVERY_MS).unref()
    session.on('close', () => clearInterval(this.#pings))
    this.closed = new Promise((resolve) => {
      session.on('close', resolve)
      session.on('goaway', () => resolve())
    })
  }

  /** Resolves when the server has answered: the system of a hanging server still accepts connections. */
  static open(address: URL, tls: SecureClientSessionOptions, signal: AbortSignal): Promise<GrpcConnection> {
    return new Promise((resolve, reject) => {
      const session = connect(address, { ...tls, settings: { initialWindowSize: WINDOW_BYTES, enablePush: false } })
      const abort = (): void => session.destroy()
      signal.addEventListener('abort', abort, { once: true })
      session.once('remoteSettings', () => {
        signal.removeEventListener('abort', abort)
        if (!session.destroyed) resolve(new GrpcConnection(session))
      })
      // Later errors end the calls under way, and need no other listener.
      session.on('error', reject)
      session.on('close', () => {
        signal.removeEventListener('abort', abort)
        reject(new Error('the connection was closed'))
      })
    })
  }

  /** Sends a message, and resolves with the message of the answer. */
  request(call: GrpcCall): Promise<Buffer> {
    return new Promise((resolve, reject) => {
      const { stream, end } = this.#begin(call)
      const parts: Buffer[] = []
      let cause: unknown
      stream.on('data', (part: Buffer) => parts.push(part))
      stream.on('error', (error) => {
        cause = error
      })
      stream.on('close', () => {
        const message = Buffer.concat(parts).subarray(MESSAGE_HEAD_BYTES)
        const error = end.errorOf(cause)
        if (error === undefined) resolve(message)
        else reject(error)
      })
    })
  }

  /** Sends a message, and yields the messages of the answer. */
  async *open(call: GrpcCall): AsyncGenerator<Buffer, void> {
    const { stream, end } = this.#begin(call)
    let cause: unknown
    try {
      yield* messagesOf(stream)
      if (!stream.closed) await once(stream, 'close')
    } catch (error) {
      cause = error
    } finally {
      stream.close(constants.NGHTTP2_CANCEL)
    }
    const error = end.errorOf(cause)
    if (error !== undefined) throw error
  }

  close(): void {
    this.#session.destroy()
  }

  /** Accepts no more calls, and closes when the open ones have ended. */
  retire(): void {
    this.#session.close()
  }

  /** Whether no call is open. */
  get isIdle(): boolean {
    return this.#openCalls === 0
  }

  #begin({ method, body, metadata, signal }: GrpcCall): Begun {
    signal.throwIfAborted()
    const stream = this.#stream(method, metadata)
    const abort = (): void => stream.close(constants.NGHTTP2_CANCEL)
    signal.addEventListener('abort', abort)
    this.#openCalls++
    // A reader that leaves a generator need not run it to its end, so only the stream knows when the call is over.
    stream.once('close', () => {
      this.#openCalls--
      signal.removeEventListener('abort', abort)
    })
    stream.end(framed(body))
    return { stream, end: new EndOfCall(stream) }
  }

  #stream(method: string, metadata: GrpcCall['metadata']): ClientHttp2Stream {
    const headers = { ':method': 'POST', ':path': method, 'content-type': 'application/grpc', te: 'trailers' }
    try {
      return this.#session.request({ ...headers, ...metadata })
    } catch (cause) {
      throw new GrpcError('the connection to etcd is closing, and accepts no more calls', { cause, wasSent: false })
    }
  }

  /** Checks that the server still answers. A network can swallow packets without closing the connection. */
  #ping(): void {
    if (this.isIdle || this.#session.destroyed) return
    const silence = setTimeout(() => this.close(), PING_ANSWER_MS).unref()
    this.#session.ping((error) => {
      if (error === null) clearTimeout(silence)
    })
  }
}

interface Begun {
  readonly stream: ClientHttp2Stream
  readonly end: EndOfCall
}

/** Reads the status with which a gRPC call ends: in the trailers, or in the headers if there is no message. */
class EndOfCall {
  #status: string | undefined
  #message = ''
  #httpStatus = 200

  constructor(stream: ClientHttp2Stream) {
    const read = (headers: IncomingHttpHeaders): void => {
      const { 'grpc-status': status, 'grpc-message': message, ':status': httpStatus } = headers
      if (httpStatus !== undefined) this.#httpStatus = Number(httpStatus)
      if (status === undefined) return
      this.#status = String(status)
      this.#message = String(message ?? '')
    }
    stream.on('response', read)
    stream.on('trailers', read)
  }

  /** The error of the call; undefined if the call has succeeded. */
  errorOf(cause: unknown): GrpcError | undefined {
    const status = this.#status
    if (status === '0') return undefined
    if (status !== undefined) return new GrpcError(decodeURIComponent(this.#message), { status: Number(status) })
    const httpStatus = this.#httpStatus
    // A proxy that has given up may have passed the request on.
    return httpStatus === 200 || PROXY_FAILURES.includes(Number(httpStatus))
      ? new GrpcError('the connection to etcd was lost', { cause })
      : new GrpcError(`a gRPC server must answer with HTTP status 200, got ${httpStatus}`, { status: UNIMPLEMENTED })
  }
}

/** The HTTP statuses that gRPC counts as `UNAVAILABLE`. */
const PROXY_FAILURES: readonly number[] = [429, 502, 503, 504]

/** The `grpc-status` of a method that the server does not have. */
export const UNIMPLEMENTED = 12

/** A gRPC message with its head: a byte that says whether the message is compressed, and its length. */
function framed(body: Uint8Array): Buffer {
  const message = Buffer.alloc(MESSAGE_HEAD_BYTES + body.length)
  message.writeUInt32BE(body.length, 1)
  message.set(body, MESSAGE_HEAD_BYTES)
  return message
}

async function* messagesOf(stream: ClientHttp2Stream): AsyncGenerator<Buffer> {
  let parts: Buffer[] = []
  let length = 0
  for await (const part of stream as AsyncIterable<Buffer>) {
    parts.push(part)
    length += part.length
    while (length >= MESSAGE_HEAD_BYTES) {
      const [first = part] = parts
      const head = first.length >= MESSAGE_HEAD_BYTES ? first : Buffer.concat(parts)
      const end = MESSAGE_HEAD_BYTES + head.readUInt32BE(1)
      if (length < end) break
      const whole = parts.length === 1 ? first : Buffer.concat(parts)
      yield whole.subarray(MESSAGE_HEAD_BYTES, end)
      parts = length === end ? [] : [whole.subarray(end)]
      length -= end
    }
  }
}

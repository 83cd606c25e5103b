/** A channel over a TCP connection after the handshake. */

import type { Socket } from 'node:net'
import { setImmediate } from 'node:timers'
import { assert } from '../../base/assert.ts'
import { malformed, putWord, wordAt } from '../../base/binary/bytes.ts'
import { crc32 } from '../../base/binary/crc.ts'
import { CHECKED_HEADER_BYTES, FRAME_HEADER_BYTES, FrameReader, writeFrameHeader } from '../../base/binary/frame.ts'
import { TroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import type { Level } from '../../native/format/command/level.ts'
import type { Channel } from '../../native/format/wire/channel.ts'
import { FEATURE, Handshake, isPrivate, type Party } from '../../native/format/wire/handshake.ts'
import type { InputObserver } from '../system/eager-scheduler.ts'
import type { BufferReclaimer } from './buffer-reclaimer.ts'
import type { BufferedClient, ClientBuffers } from './client-buffers.ts'
import { type Credentials, NO_CREDENTIALS } from './credentials.ts'
import { emitChunksDirectly, writeDirectly } from './direct-socket.ts'
import { HANDSHAKE_LIMITS, hangUp, plainBytes, systemCrypto } from './handshake.ts'
import { ParallelDial } from './parallel-dial.ts'
import { userKeyFor } from './privacy.ts'
import { readInTurns } from './socket-turns.ts'

/** The longest frame that an authenticated peer may send. */
const MOST_FRAME_BYTES: number = 16 * 2 ** 20

/** How many bytes may be in transit from a client to a node that does not read, or in the other direction. */
export const CLIENT_BUDGET_BYTES: number = 16 * 2 ** 20

/** The size of the parts in which frames are sent, from one buffer that is reused. */
const OUTGOING_BYTES = 64 * 1024

/** The size from which on frames count as large: those with a piece of a payload, hardly ever batches. */
const LARGE_BYTES = 100 * 1024

/** Node reads chunks longer than this only from a busy connection. Their buffers are freed early. */
const FULL_CHUNK_BYTES = 32 * 1024

/** The size of the CRC-32 before each frame, if both sides support it. */
const CHECKSUM_BYTES = 4

/** The speed below which a sender in the middle of a frame counts as stalled. */
const SLOWEST_BYTES_PER_SECOND = 16 * 1024

export interface TcpChannelSettings {
  /** How many bytes may be in transit to the other side. */
  readonly budgetBytes: number
  /** The features that both sides support; see `FEATURE`. */
  readonly features: number
  /** Called when the other side sent an invalid frame, after which the channel is closed. */
  readonly onMalformed?: () => void
  /** Counts the buffered bytes of all clients together. */
  readonly buffers?: ClientBuffers | undefined
  /** Frees the buffers of large frames; without it, V8 collects them in its own time. */
  readonly reclaimer?: BufferReclaimer | undefined
  /** Learns of each received chunk, before and after its frames are handled. */
  readonly input?: InputObserver | undefined
}

export class TcpChannel implements Channel, BufferedClient {
  readonly isCopying = true
  readonly #socket: Socket
  /** Whether the socket uses TLS, which takes no frame at once. Then each frame has a buffer of its own. */
  readonly #isEncrypted: boolean
  readonly #budgetBytes: number
  readonly #onMalformed: () => void
  readonly #reclaimer: BufferReclaimer | undefined
  readonly #input: InputObserver | undefined
  readonly #buffers: ClientBuffers | undefined
  /** The size in bytes of the length before each frame, and that of the frame's checksum. */
  readonly #lengthBytes: number
  readonly #checksumBytes: number
  readonly #reader: FrameReader
  /** The reusable buffer for outgoing frames; undefined while the socket still uses it. */
  #outgoing: Uint8Array | undefined
  #frameHandler: ((frame: Uint8Array) => void) | undefined
  #closeHandler: ((reason: Error | undefined) => void) | undefined
  #closed = false
  /** The reason why the channel was closed. A handler that is set later gets it. */
  #reason: Error | undefined
  #frames = 0
  #sentBytes = 0
  /** Whether the unfinished frame is included in the clients' total. */
  #isCounted = false
  /** Whether the last review found an unfinished frame without progress. */
  #isStalled = false
  #reviewedBytes = 0
  #reviewedFrames = 0

  /**
   * A channel over a socket.
   *
   * @param socket a paused socket; reading starts with `onFrame`
   */
  constructor(
    socket: Socket,
    { budgetBytes, features, onMalformed = () => {}, reclaimer, buffers, input }: TcpChannelSettings,
  ) {
    this.#socket = socket
    this.#isEncrypted = 'encrypted' in socket
    this.#onMalformed = onMalformed
    this.#reclaimer = reclaimer
    this.#buffers = buffers
    this.#input = input
    this.#budgetBytes = budgetBytes
    const hasCheckedLengths = (features & FEATURE.checkedLengths) !== 0
    this.#lengthBytes = hasCheckedLengths ? CHECKED_HEADER_BYTES : FRAME_HEADER_BYTES
    // TLS finds damage itself, but earlier versions expect checksums inside it.
    const isGuarded = this.#isEncrypted && isPrivate({ features })
    this.#checksumBytes = isGuarded || (features & FEATURE.checksums) === 0 ? 0 : CHECKSUM_BYTES
    this.#reader = new FrameReader(MOST_FRAME_BYTES + this.#checksumBytes, hasCheckedLengths)
    socket.setNoDelay(true)
    socket.setKeepAlive(true, 10_000)
    socket.on('drain', () => buffers?.count(this))
    socket.on('error', (error) => this.#ended(lost(error)))
    socket.on('close', () => this.#ended(lost()))
  }

  send(frame: Uint8Array): boolean {
    assert(frame.length <= MOST_FRAME_BYTES, 'a frame does not exceed its limit')
    if (this.#closed || this.#socket.writableLength + frame.length > this.#budgetBytes) return false
    const head = this.#lengthBytes + this.#checksumBytes
    const isWhole = head + frame.length <= OUTGOING_BYTES
    const first = isWhole ? frame : frame.subarray(0, OUTGOING_BYTES - head)
    const bytes = this.#bufferFor(head + first.length)
    writeFrameHeader(bytes, this.#checksumBytes + frame.length, this.#lengthBytes)
    if (this.#checksumBytes > 0) putWord(bytes, this.#lengthBytes, crc32(frame))
    bytes.set(first, head)
    this.#write(bytes, head + first.length)
    if (!isWhole) this.#sendRest(frame.subarray(first.length))
    if (frame.length >= LARGE_BYTES) this.#reclaimer?.passed(frame.length)
    if (this.#socket.writableLength > 0) this.#buffers?.count(this)
    return !this.#closed
  }

  get bufferedBytes(): number {
    return this.#socket.writableLength + this.#reader.unfinishedBytes
  }

  cutOff(): void {
    const message = "too many bytes are buffered for this node's clients, and most of them for this one"
    this.abort(new TroupeError('OVERLOADED', message))
  }

  /**
   * Checks the progress of an unfinished frame. Call this at regular intervals. Closes the channel when a frame has
   * begun and next to nothing arrived during two intervals: the sender has stalled, or the frame's length was damaged
   * in transit, so that the frame never ends.
   */
  reviewFrame(intervalMs: Millis): void {
    const { bytesRead } = this.#socket
    const isSlow = bytesRead - this.#reviewedBytes < (SLOWEST_BYTES_PER_SECOND * intervalMs) / 1000
    const isStalled = this.#reader.isMidFrame && this.#frames === this.#reviewedFrames && isSlow
    if (isStalled && this.#isStalled)
      this.abort(
        new TroupeError(
          'UNREACHABLE',
          'the other side has begun to send a frame, and does not finish it: check the network',
        ),
      )
    this.#isStalled = isStalled
    this.#reviewedBytes = bytesRead
    this.#reviewedFrames = this.#frames
  }

  onFrame(handler: (frame: Uint8Array) => void): void {
    assert(this.#frameHandler === undefined, 'the frame handler of a channel is set once')
    this.#frameHandler = handler
    this.#socket.on('data', (chunk: Uint8Array) => this.#received(chunk))
    emitChunksDirectly(this.#socket)
    this.#socket.resume()
  }

  onClose(handler: (reason: Error | undefined) => void): void {
    this.#closeHandler = handler
    // The connection may have been lost before the channel had a handler.
    if (this.#closed) setImmediate(() => handler(this.#reason))
  }

  close(): void {
    if (this.#closed) return
    hangUp(this.#socket)
    this.#ended(undefined)
  }

  /** Closes the channel at once and drops frames that were not sent yet. The close handler gets the reason. */
  abort(reason: TroupeError): void {
    this.#socket.destroy()
    this.#ended(reason)
  }

  /** Counts received data and sent bytes. If only the second grows, the connection is dead or stalled. */
  get traffic(): { readonly received: number; readonly sent: number } {
    // Count complete frames if their lengths have no checksum, because received bytes prove nothing then: after a
    // damaged length, no frame may ever be complete.
    const isChecked = this.#lengthBytes === CHECKED_HEADER_BYTES
    return { received: isChecked ? this.#socket.bytesRead : this.#frames, sent: this.#sentBytes }
  }

  #received(chunk: Uint8Array): void {
    if (this.#closed) return
    this.#input?.arrived(chunk.length)
    this.#reclaimer?.received(chunk.length)
    try {
      if (!this.#reader.push(plainBytes(chunk), this.#receive)) this.#giveBack(chunk)
      this.#countUnfinished()
    } catch (error) {
      // Close the connection of a sender of invalid data. Nobody else is affected.
      if (!(error instanceof TroupeError) || error.code !== 'DATA_DAMAGED') throw error
      this.#onMalformed()
      this.abort(error)
    } finally {
      this.#input?.handled()
    }
  }

  /**
   * Counts an unfinished frame towards the clients' total only when it is large, because most frames arrive whole or
   * nearly so.
   */
  #countUnfinished(): void {
    const isLarge = this.#reader.unfinishedBytes > LARGE_BYTES
    if (isLarge || this.#isCounted) this.#buffers?.count(this)
    this.#isCounted = isLarge
  }

  /** Frees the chunk's buffer: all its bytes were copied, so there is no view of it. */
  #giveBack({ buffer, length }: Uint8Array): void {
    const isAlone = buffer instanceof ArrayBuffer && length === buffer.byteLength
    if (isAlone && length > FULL_CHUNK_BYTES) this.#reclaimer?.giveBack(buffer)
  }

  readonly #receive = (received: Uint8Array): void => {
    if (this.#closed) return
    const frame = received.subarray(this.#checksumBytes)
    if (this.#checksumBytes > 0) {
      if (received.length < CHECKSUM_BYTES || wordAt(received, 0) >>> 0 !== crc32(frame))
        throw malformed('the checksum of a frame does not match its content')
    }
    this.#frames++
    this.#frameHandler?.(frame)
    if (frame.length >= LARGE_BYTES) this.#reclaimer?.passed(frame.length)
  }

  /** Sends a frame in parts while the operating system takes them at once. The rest waits in a buffer of its own. */
  #sendRest(rest: Uint8Array): void {
    for (let at = 0; at < rest.length;) {
      const part = this.#socket.writableLength > 0 ? rest.subarray(at) : rest.subarray(at, at + OUTGOING_BYTES)
      const bytes = this.#bufferFor(part.length)
      bytes.set(part)
      this.#write(bytes, part.length)
      at += part.length
    }
  }

  #write(bytes: Uint8Array, length: number): void {
    this.#sentBytes += length
    const written = this.#isEncrypted ? 0 : writeDirectly(this.#socket, bytes, length)
    if (written === length) return
    this.#socket.write(bytes.subarray(written, length))
    // The operating system has usually taken all bytes by now. If not, the socket still uses the buffer.
    if (this.#socket.writableLength > 0) this.#outgoing = undefined
  }

  #bufferFor(length: number): Uint8Array {
    // Node's pool spares each small frame an allocation outside the heap.
    if (this.#isEncrypted) return Buffer.allocUnsafe(length)
    if (this.#socket.writableLength > 0) return new Uint8Array(length)
    // The socket would wrap each part of a plain `Uint8Array` in a `Buffer`.
    this.#outgoing ??= Buffer.alloc(OUTGOING_BYTES)
    return this.#outgoing
  }

  #ended(reason: Error | undefined): void {
    if (this.#closed) return
    this.#closed = true
    this.#reason = reason
    this.#buffers?.forget(this)
    this.#closeHandler?.(reason)
  }
}

export interface ConnectOptions {
  /** Default: neither a secret nor certificates. */
  readonly credentials?: Credentials
  /** The cluster that is expected. Nodes of other clusters are refused. Empty: any cluster. */
  readonly cluster?: string
  /** The highest level of the cluster that the client has seen. From level 7 on, it refuses nodes of earlier versions. */
  readonly level?: Level
  /** Cancels the attempt. */
  readonly signal?: AbortSignal
  /** The time for connection and handshake in milliseconds; default 5,000. */
  readonly timeoutMs?: Millis
}

export interface Connected {
  readonly channel: Channel
  /** The node that answered. */
  readonly peer: Party
}

/**
 * Connects to a node as a client.
 *
 * Rejects with `UNREACHABLE`, `ADDRESS_INVALID`, `UNAUTHENTICATED`, `WRONG_CLUSTER`, `VERSION_SKEW` or the signal's
 * reason.
 */
export function connectChannel(address: string, options: ConnectOptions = {}): Promise<Connected> {
  const { signal, cluster = '', credentials = NO_CREDENTIALS, timeoutMs = HANDSHAKE_LIMITS.timeoutMs } = options
  return new Promise((resolve, reject) => {
    signal?.throwIfAborted()
    const { secrets } = credentials
    const [secret, formerSecret] = secrets
    const self = { role: 'client', cluster, node: '', generation: 0, address: '', secret, formerSecret } as const
    const demands = { level: options.level, userKey: userKeyFor(credentials) }
    const dialling = new ParallelDial(address, {
      handshake: (identify) => new Handshake('dialer', { ...self, ...demands, identify }, systemCrypto),
      tls: credentials.tls,
      limits: { ...HANDSHAKE_LIMITS, timeoutMs },
      done: (socket, result) => {
        signal?.removeEventListener('abort', abort)
        if (result.type === 'refused') return reject(unreachable(address, result.error))
        // Connect again if the credentials have changed during the handshake, because this connection used the old ones.
        if (credentials.secrets !== secrets || credentials.tls?.hasFormerAuthority(socket) === true) {
          hangUp(socket)
          return resolve(connectChannel(address, options))
        }
        const { peer, features, secret: used } = result.agreement
        readInTurns(socket)
        const channel = new TcpChannel(socket, { budgetBytes: CLIENT_BUDGET_BYTES, features })
        socket.once(
          'close',
          credentials.onChange((isOutdated) => isOutdated(used) && channel.close()),
        )
        resolve({ channel, peer })
      },
    })
    const abort = (): void => {
      dialling.cancel()
      reject(signal?.reason)
    }
    signal?.addEventListener('abort', abort, { once: true })
  })
}

function unreachable(address: string, error: TroupeError): TroupeError {
  const code = error.code === 'DATA_DAMAGED' ? 'UNREACHABLE' : error.code
  return new TroupeError(code, `cannot connect to ${address}: ${error.message}`, {
    details: { ...error.details, addresses: [address] },
    cause: error,
  })
}

function lost(cause?: Error): TroupeError {
  return new TroupeError('UNREACHABLE', `the connection was lost: ${cause?.message ?? 'the other side closed it'}`, {
    cause,
  })
}

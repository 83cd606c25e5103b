/**
 * Carries the copies between this node and a peer: old entries of logs, snapshots, and repairs of eventually consistent
 * maps. Their frames travel in parts, as fast as the peer confirms them, and all other frames pass between the parts.
 */

import { ByteReader, ByteWriter, malformed } from '../../../../../base/binary/bytes.ts'
import type { GroupId } from '../../../../../base/identity.ts'
import type { Clock, Millis } from '../../../../../base/time.ts'
import { FRAME } from '../../../../format/wire/request.ts'
import { CopyWindow } from './copy-window.ts'

/** The frames of one stream keep their order. */
export type CopyStream = GroupId | 'eventual'

/** A stream ends its quantum with the frame that reaches this many bytes. */
const QUANTUM_BYTES = 256 * 1024
/** From this many waiting bytes on, each group adds an append only when its last one is confirmed. */
const CROWDED_BYTES = 8 * 2 ** 20
/** The most bytes that wait, and the longest frame. */
const LIMIT_BYTES = 64 * 2 ** 20
/** For how long a lane keeps its spare buffers after the last frame has left. */
const SPARE_MS: Millis = 2000
const NOTHING = new Uint8Array(0)

export class CopySender {
  readonly #send: (frame: Uint8Array) => boolean
  readonly #clock: Clock
  readonly #window: CopyWindow
  readonly #writer = new ByteWriter()
  /** The unsent bytes of each stream's frames. The first stream sends next. */
  readonly #waiting = new Map<CopyStream, Uint8Array[]>()
  #waitingBytes = 0
  #quantumBytes = 0
  /** The buffers of frames that have left. They have waited for so long that only a full garbage collection would free them. */
  readonly #spare: ArrayBufferLike[] = []
  #sparedAt: Millis = 0

  /**
   * A sender for which nothing waits.
   *
   * @param send hands a frame to the connection, which copies it; false when it has no room
   */
  constructor(send: (frame: Uint8Array) => boolean, clock: Clock, leastBytes: number) {
    this.#send = send
    this.#clock = clock
    this.#window = new CopyWindow(leastBytes)
  }

  /** Whether a frame of this stream has not left completely. */
  holds(stream: CopyStream): boolean {
    return this.#waiting.has(stream)
  }

  get isCrowded(): boolean {
    return this.#waitingBytes >= CROWDED_BYTES
  }

  /** Sends a frame, whose memory the caller may reuse. Returns false if too much waits. */
  send(stream: CopyStream, frame: Uint8Array): boolean {
    if (this.#waitingBytes + frame.length > LIMIT_BYTES) return false
    const rest = this.#waiting.size === 0 ? this.#sendParts(frame) : frame
    if (rest.length === 0) return true
    const frames = this.#waiting.get(stream) ?? []
    frames.push(this.#copyOf(rest))
    this.#waiting.set(stream, frames)
    this.#waitingBytes += rest.length
    return true
  }

  #copyOf(bytes: Uint8Array): Uint8Array {
    const spare = this.#spare.pop()
    const fits = spare !== undefined && bytes.length <= spare.byteLength && bytes.length > spare.byteLength / 2
    const copy = fits ? new Uint8Array(spare, 0, bytes.length) : new Uint8Array(bytes.length)
    copy.set(bytes)
    return copy
  }

  confirmed(frame: Uint8Array): void {
    this.#window.confirmed(new ByteReader(frame, 1).u32(), this.#clock.now())
  }

  /** Sends the waiting frames for which there is room. */
  advance(): void {
    if (this.#spare.length > 0 && this.#clock.now() - this.#sparedAt > SPARE_MS) this.#spare.length = 0
    if (this.#waiting.size === 0) return
    // A stream that goes to the end of the map comes up again in this loop.
    for (const [stream, frames] of this.#waiting) {
      if (!this.#sendQuantum(frames)) return
      this.#quantumBytes = 0
      this.#waiting.delete(stream)
      if (frames.length > 0) this.#waiting.set(stream, frames)
    }
  }

  /** Returns whether the quantum has ended. */
  #sendQuantum(frames: Uint8Array[]): boolean {
    for (let frame = frames[0]; frame !== undefined; frame = frames[0]) {
      const rest = this.#sendParts(frame)
      this.#waitingBytes -= frame.length - rest.length
      this.#quantumBytes += frame.length - rest.length
      frames[0] = rest
      if (rest.length > 0) return false
      frames.shift()
      this.#spare.push(frame.buffer)
      this.#sparedAt = this.#clock.now()
      if (this.#quantumBytes >= QUANTUM_BYTES) break
    }
    return true
  }

  /** Returns the rest of the frame, for which there was no room. */
  #sendParts(frame: Uint8Array): Uint8Array {
    const [window, now] = [this.#window, this.#clock.now()]
    if (window.needsProbe(now) && !this.#sendPart(NOTHING, false)) return frame
    let rest = frame
    for (let room = window.room(now); rest.length > 0 && room > 0; room = window.room(now)) {
      if (!this.#sendPart(rest.subarray(0, room), rest.length <= room)) break
      rest = rest.subarray(room)
    }
    return rest
  }

  #sendPart(bytes: Uint8Array, isLast: boolean): boolean {
    const writer = this.#writer
    writer.u8(FRAME.part)
    writer.u8(isLast ? 1 : 0)
    writer.raw(bytes)
    if (!this.#send(writer.lend())) return false
    this.#window.sent(bytes.length, this.#clock.now())
    return true
  }
}

export class CopyReceiver {
  readonly #send: (frame: Uint8Array) => boolean
  /** The parts of the frame that has begun. */
  readonly #begun = new ByteWriter()
  #unconfirmed = 0

  constructor(send: (frame: Uint8Array) => boolean) {
    this.#send = send
  }

  /** Takes a part, and returns the frame that it completes. */
  take(part: Uint8Array): Uint8Array | undefined {
    const reader = new ByteReader(part, 1)
    const isLast = reader.u8() === 1
    const bytes = reader.raw(reader.remaining)
    const begun = this.#begun
    if (begun.length + bytes.length > LIMIT_BYTES)
      throw malformed(`a copy's frame must end within ${LIMIT_BYTES} bytes`)
    this.#unconfirmed++
    this.confirm()
    if (isLast && begun.length === 0) return bytes
    begun.raw(bytes)
    return isLast ? begun.take() : undefined
  }

  /** Confirms the parts that have arrived, if the connection has room. */
  confirm(): void {
    if (this.#unconfirmed === 0) return
    const writer = new ByteWriter(8)
    writer.u8(FRAME.partsArrived)
    writer.u32(this.#unconfirmed)
    if (this.#send(writer.take())) this.#unconfirmed = 0
  }
}

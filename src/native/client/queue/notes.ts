/**
 * Keeps notes on disk of the deliveries that this process handles. If a handler kills the process together with its
 * node, the notes remain for the next start.
 */

import { ByteReader, ByteWriter } from '../../../base/binary/bytes.ts'
import { crc32 } from '../../../base/binary/crc.ts'
import { LinkedList, type Place } from '../../../base/collection/linked-list.ts'
import type { Millis, TimePorts, Timer } from '../../../base/time.ts'

/**
 * A small file in which a process notes what its next start must know if it is killed. A note survives the end of the
 * process at once, but a crash of the machine only by chance, because nothing waits for the disk.
 */
export interface NoteFile {
  readonly size: number
  /** Returns the whole file, as the previous process left it. */
  read(): Uint8Array
  /** Writes a note. Never throws: a process that cannot write notes continues without them. */
  write(position: number, bytes: Uint8Array): void
  /** Called once, after the last write. */
  close?(): void
}

/** A delivery whose handler has begun. */
export interface Begun {
  readonly queue: string
  readonly consumer: string
  readonly shard: number
  readonly number: number
  readonly token: number
  readonly attempt: number
  /** See `Delivery.losses`. Undefined unless the consumer isolates suspects. */
  readonly losses?: number | undefined
  /** The delivery's place in the notes. Only `Notes` sets this. */
  noted?: Place<Begun> | undefined
}

/**
 * The notes of a process. The driver whose program runs the node sets them, and all drivers of the process write them.
 */
export interface SharedNotes {
  notes?: Notes | undefined
}

/**
 * The notes are a file of frames, `[length u32, crc u32, round u32, deliveries …]`. Each round begins at the start of
 * the file, so frames of an earlier round may follow the last valid one.
 */
const HEAD_BYTES = 12
/** How long ended deliveries stay in the file. They are removed together with all that end meanwhile. */
const REWRITE_MS: Millis = 200
/** The lowest bit of the first byte of a delivery. The other bits have its `losses` plus 1, or 0. */
const NEW_WORKER = 1

export class Notes {
  readonly #file: NoteFile
  readonly #ports: TimePorts
  readonly #begun = new LinkedList<Begun>()
  #added: Begun[] = []
  readonly #writer = new ByteWriter(1024)
  #round: number
  /**
   * The position of the next frame. At first it is beyond the end of the file, so that the first frame begins a new
   * round.
   */
  #at = Number.POSITIVE_INFINITY
  #rewriteTimer: Timer | undefined
  #isClosed = false
  /** The messages that the previous process was handling when it was killed. They stay noted until `forget`. */
  readonly earlier: readonly Begun[]

  constructor(file: NoteFile, ports: TimePorts) {
    this.#file = file
    this.#ports = ports
    const { round, begun } = readNotes(file.read())
    this.#round = round
    this.earlier = begun
    for (const each of begun) each.noted = this.#begun.add(each)
  }

  add(begun: Begun): void {
    if (this.#isClosed) return
    begun.noted ??= this.#begun.add(begun)
    this.#added.push(begun)
  }

  /** Writes all added deliveries at once. */
  write(): void {
    if (this.#added.length === 0 || this.#isClosed) return
    const frame = this.#frameOf(this.#added)
    this.#added = []
    if (this.#at + frame.length > this.#file.size) this.#rewrite()
    else this.#append(frame)
  }

  forget(begun: Begun): void {
    const wasNoted = this.#begun.remove(begun.noted)
    begun.noted = undefined
    if (!wasNoted || this.#isClosed) return
    const { clock, scheduler } = this.#ports
    this.#rewriteTimer ??= scheduler.at(clock.now() + REWRITE_MS, () => this.#rewrite())
  }

  /** Closes the notes. This process ends normally, so its deliveries have not killed it. Earlier losses stay noted. */
  close(): void {
    if (this.#isClosed) return
    const earlier = new Set(this.earlier)
    for (const begun of this.#begun) if (!earlier.has(begun)) this.#begun.remove(begun.noted)
    this.#rewrite()
    this.#isClosed = true
    this.#file.close?.()
  }

  #rewrite(): void {
    this.#rewriteTimer?.cancel()
    this.#rewriteTimer = undefined
    this.#round = (this.#round + 1) >>> 0
    this.#at = 0
    let begun = [...this.#begun]
    // If not all deliveries fit, keep the newest: they are the most likely ones to end the process.
    while (this.#frameOf(begun).length > this.#file.size / 2) begun = begun.slice(Math.ceil(begun.length / 2))
    this.#append(this.#frameOf(begun))
  }

  #append(frame: Uint8Array): void {
    this.#file.write(this.#at, frame)
    this.#at += frame.length
  }

  /** Encodes deliveries as a frame of the file. Returns a view, which is valid until the next call. */
  #frameOf(deliveries: readonly Begun[]): Uint8Array {
    const writer = this.#writer
    writer.length = 0
    writer.u32(0)
    writer.u32(0)
    writer.u32(this.#round)
    let last: Begun | undefined
    for (const begun of deliveries) {
      const isSameWorker = last?.queue === begun.queue && last.consumer === begun.consumer
      writer.u8((isSameWorker ? 0 : NEW_WORKER) | (((begun.losses ?? -1) + 1) << 1))
      if (!isSameWorker) {
        writer.text(begun.queue)
        writer.text(begun.consumer)
      }
      writer.u32(begun.shard)
      writer.u53(begun.number)
      writer.u53(begun.token)
      writer.u32(begun.attempt)
      last = begun
    }
    const frame = writer.bytes.subarray(0, writer.length)
    writer.patchU32(0, frame.length)
    writer.patchU32(4, crc32(frame.subarray(8)))
    return frame
  }
}

/** Reads the notes up to the first damaged frame: the process may have been killed while it wrote. */
function readNotes(bytes: Uint8Array): { readonly round: number; readonly begun: readonly Begun[] } {
  const begun: Begun[] = []
  let round: number | undefined
  for (let at = 0; at + HEAD_BYTES <= bytes.length;) {
    const reader = new ByteReader(bytes, at)
    const length = reader.u32()
    const checksum = reader.u32()
    const frame = bytes.subarray(at + 8, at + length)
    if (length < HEAD_BYTES || at + length > bytes.length || crc32(frame) !== checksum) break
    const found = reader.u32()
    round ??= found
    if (found !== round) break
    readDeliveries(new ByteReader(frame, 4), begun)
    at += length
  }
  return { round: round ?? 0, begun }
}

function readDeliveries(reader: ByteReader, begun: Begun[]): void {
  let worker = { queue: '', consumer: '' }
  while (reader.remaining > 0) {
    const bits = reader.u8()
    if ((bits & NEW_WORKER) !== 0) worker = { queue: reader.text(), consumer: reader.text() }
    const place = { shard: reader.u32(), number: reader.u53(), token: reader.u53(), attempt: reader.u32() }
    begun.push({ ...worker, ...place, ...(bits > NEW_WORKER && { losses: (bits >> 1) - 1 }) })
  }
}

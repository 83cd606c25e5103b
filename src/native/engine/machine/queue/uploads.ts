/** An upload is a payload that comes in pieces. It is kept until the last message that refers to it is gone. */

import { assert, required } from '../../../../base/assert.ts'
import { type ByteReader, ByteWriter, malformed } from '../../../../base/binary/bytes.ts'
import { Heap, type HeapEntry } from '../../../../base/collection/heap.ts'
import { PAYLOAD_LIMIT_BYTES, VALUE_LIMIT_BYTES } from '../../../../base/limit.ts'
import type { LeaderMicros } from '../../../format/command/batch.ts'
import type { Piece, PieceStore } from '../table/pieces.ts'

/** How long an upload is kept without a message, after its last piece or the last attempt to send the message. */
export const UPLOAD_KEEP: LeaderMicros = 600_000_000
/**
 * How long an upload may get no new piece. At the limit of uploads, one that is older is deleted: its sender is gone,
 * or starts again.
 */
const ABANDONED_AFTER: LeaderMicros = 5_000_000
/** How many pieces an upload may have. */
const PIECES_LIMIT = 65_536
/** A section ends if the next record could make it longer than 60,000 bytes. */
const FULL_BYTES = 59_000

/** The upload of one payload. Invariant: an upload has a deadline exactly while no message refers to it. */
class Upload {
  /** By offset. */
  readonly pieces: Map<number, Piece> = new Map()
  /** How many messages refer to the upload. */
  messages = 0
  deadline: HeapEntry<number> | undefined
}

export class Uploads {
  readonly #store: PieceStore
  readonly #limit: number
  readonly #uploads: Map<number, Upload> = new Map()
  readonly #deadlines: Heap<number> = new Heap()

  /** @param limit the most uploads to which no message refers */
  constructor(store: PieceStore, limit: number) {
    this.#store = store
    this.#limit = limit
  }

  get dueAt(): LeaderMicros {
    return this.#deadlines.lowest
  }

  get ids(): ReadonlySet<number> {
    return new Set(this.#uploads.keys())
  }

  /** Deletes abandoned uploads until there is room for this one. */
  makeRoomFor(id: number, time: LeaderMicros): void {
    if (this.#uploads.has(id)) return
    while (this.#deadlines.size >= this.#limit && this.#deadlines.lowest <= time + UPLOAD_KEEP - ABANDONED_AFTER) {
      this.discard(required(this.#deadlines.peek(), 'the oldest upload'))
    }
  }

  /** Keeps a piece of an upload, unless it is already there. Returns false if there is no room. */
  add(id: number, offset: number, bytes: Uint8Array, time: LeaderMicros): boolean {
    const known = this.#uploads.get(id)
    if (known === undefined && this.#deadlines.size >= this.#limit) return false
    const upload = known ?? new Upload()
    if (upload.pieces.has(offset)) return true
    if (upload.pieces.size >= PIECES_LIMIT || upload.messages > 0) return false
    const crc = this.#store.put(id, offset, bytes)
    upload.pieces.set(offset, { upload: id, offset, length: bytes.length, crc })
    this.#uploads.set(id, upload)
    this.#expire(id, upload, time + UPLOAD_KEEP)
    return true
  }

  /** Whether all pieces of an upload are there, and have `bytes` bytes together. */
  isWhole(id: number, bytes: number): boolean {
    const pieces = this.#uploads.get(id)?.pieces
    let at = 0
    for (let piece = pieces?.get(0); piece !== undefined; piece = pieces?.get(at)) at += piece.length
    return pieces !== undefined && at === bytes
  }

  /** Keeps an upload longer, because its message had no room and will be sent again. */
  renew(id: number, time: LeaderMicros): void {
    const deadline = this.#uploads.get(id)?.deadline
    if (deadline !== undefined) this.#deadlines.update(deadline, time + UPLOAD_KEEP)
  }

  /** Counts one more message that refers to the upload. */
  take(id: number): void {
    const upload = this.#uploads.get(id)
    if (upload === undefined) throw malformed('a snapshot has a message above 1 MiB, but not its payload')
    if (upload.deadline !== undefined) this.#deadlines.remove(upload.deadline)
    upload.deadline = undefined
    upload.messages++
  }

  /** Counts one message less that refers to the upload. With the last one, the payload is deleted. */
  release(id: number): void {
    const upload = required(this.#uploads.get(id), 'the upload of a message')
    assert(upload.messages > 0, 'an upload counts each of its messages')
    if (--upload.messages === 0) this.#delete(id, upload)
  }

  /** Deletes an upload if no message refers to it. */
  discard(id: number): void {
    const upload = this.#uploads.get(id)
    if (upload !== undefined && upload.messages === 0) this.#delete(id, upload)
  }

  advance(time: LeaderMicros): void {
    while (this.#deadlines.lowest <= time) {
      const id = required(this.#deadlines.peek(), 'a due upload')
      this.#delete(id, required(this.#uploads.get(id), 'the upload of a deadline'))
    }
  }

  postpone(jump: LeaderMicros): void {
    for (const { deadline } of this.#uploads.values())
      if (deadline !== undefined) this.#deadlines.update(deadline, deadline.priority + jump)
  }

  /** Returns the piece of an upload that begins at this offset. */
  find(id: number, offset: number): Piece | undefined {
    return this.#uploads.get(id)?.pieces.get(offset)
  }

  read(piece: Piece): Uint8Array | undefined {
    return this.#store.get(piece)
  }

  *pieces(): Iterable<Piece> {
    for (const { pieces } of this.#uploads.values()) yield* pieces.values()
  }

  /**
   * Writes the uploads to sections of a snapshot: `[id u53, until u53 (0: a message refers to it), count u32, (offset
   * u53, length u32, crc u32) …]`.
   */
  freeze(open: (writer: ByteWriter) => void): readonly Uint8Array[] {
    const writer = new ByteWriter(1024)
    const sections: Uint8Array[] = []
    for (const [id, upload] of this.#uploads) {
      const pieces = [...upload.pieces.values()]
      for (let from = 0; from < pieces.length; from += PIECES_IN_RECORD) {
        const some = pieces.slice(from, from + PIECES_IN_RECORD)
        if (writer.length > 0 && writer.length + 20 + some.length * PIECE_BYTES > FULL_BYTES) {
          sections.push(writer.copy())
        }
        if (writer.length === 0) open(writer)
        writer.u53(id)
        writer.u53(upload.deadline?.priority ?? 0)
        writer.u32(some.length)
        for (const { offset, length, crc } of some) {
          writer.u53(offset)
          writer.u32(length)
          writer.u32(crc)
        }
      }
    }
    if (writer.length > 0) sections.push(writer.copy())
    return sections
  }

  /**
   * Reads the rest of a section of uploads. Messages are loaded later, and then call `take` for their uploads.
   *
   * @param age how long ago the section was written, if it comes from a backup
   */
  load(reader: ByteReader, age: LeaderMicros = 0): void {
    while (reader.remaining > 0) {
      const id = reader.u53()
      const until = reader.u53()
      const upload = this.#uploads.get(id) ?? new Upload()
      this.#uploads.set(id, upload)
      for (let left = reader.u32(); left > 0; left--) {
        const offset = reader.u53()
        const piece = { upload: id, offset, length: reader.u32(), crc: reader.u32() }
        checkPiece(offset, piece.length)
        upload.pieces.set(offset, piece)
      }
      if (until > 0) this.#expire(id, upload, until + age)
    }
  }

  #expire(id: number, upload: Upload, at: LeaderMicros): void {
    if (upload.deadline === undefined) upload.deadline = this.#deadlines.add(id, at)
    else this.#deadlines.update(upload.deadline, at)
  }

  #delete(id: number, upload: Upload): void {
    if (upload.deadline !== undefined) this.#deadlines.remove(upload.deadline)
    this.#uploads.delete(id)
    this.#store.delete(id)
  }
}

const PIECES_IN_RECORD = 1000
/** The size of a piece in a section: `[offset u53, length u32, crc u32]`. */
const PIECE_BYTES = 16

/** Throws if a piece of this length cannot begin at this offset of a payload. */
export function checkPiece(offset: number, length: number): void {
  if (length > 0 && length <= VALUE_LIMIT_BYTES && offset + length <= PAYLOAD_LIMIT_BYTES) return
  throw malformed(
    `a piece of a payload must have 1 to ${VALUE_LIMIT_BYTES} bytes and end before byte ${PAYLOAD_LIMIT_BYTES}, got ${length} bytes from byte ${offset}`,
  )
}

/** Pieces of large payloads: the machine knows their places and checksums, and a `PieceStore` keeps their bytes. */

import { crc32 } from '../../../../base/binary/crc.ts'

/** A piece as the state knows it: its place in the payload, its length and its checksum. */
export interface Piece {
  readonly upload: number
  readonly offset: number
  readonly length: number
  /** CRC-32 of its bytes. */
  readonly crc: number
}

/**
 * Keeps the pieces of a shard's large payloads. They need not be durable before the next snapshot: after a crash, the
 * log entries that brought them are executed again.
 */
export interface PieceStore {
  /** Stores the bytes of a piece, over whatever is at its place. Returns their CRC-32. */
  put(upload: number, offset: number, bytes: Uint8Array): number
  /**
   * Returns the bytes of a piece; undefined if they are missing or differ from the state. That can happen after a
   * restart: a later entry has deleted them, and has not been executed again yet.
   */
  get(piece: Piece): Uint8Array | undefined
  delete(upload: number): void
  /** Deletes the pieces of all uploads but these. */
  retain(uploads: ReadonlySet<number>): void
}

/** A piece store for machines that keep nothing over a restart. */
export class MemoryPieces implements PieceStore {
  readonly #uploads: Map<number, Map<number, Uint8Array>> = new Map()

  put(upload: number, offset: number, bytes: Uint8Array): number {
    const pieces = this.#uploads.get(upload) ?? new Map<number, Uint8Array>()
    this.#uploads.set(upload, pieces.set(offset, bytes.slice()))
    return crc32(bytes)
  }

  get({ upload, offset, length }: Piece): Uint8Array | undefined {
    const bytes = this.#uploads.get(upload)?.get(offset)
    return bytes?.length === length ? bytes : undefined
  }

  delete(upload: number): void {
    this.#uploads.delete(upload)
  }

  retain(uploads: ReadonlySet<number>): void {
    for (const upload of this.#uploads.keys()) if (!uploads.has(upload)) this.#uploads.delete(upload)
  }
}

/** Keeps deleted pieces as long as a frozen state refers to them, so that a backup of that state has them. */
export class PinnedPieces implements PieceStore {
  readonly #store: PieceStore
  #pins = 0
  readonly #deleted: Set<number> = new Set()

  constructor(store: PieceStore) {
    this.#store = store
  }

  /** Keeps all present pieces until the returned function is called. */
  pin(): () => void {
    this.#pins++
    let isPinned = true
    return () => {
      if (!isPinned) return
      isPinned = false
      this.#pins--
      if (this.#pins > 0) return
      for (const upload of this.#deleted) this.#store.delete(upload)
      this.#deleted.clear()
    }
  }

  put(upload: number, offset: number, bytes: Uint8Array): number {
    this.#deleted.delete(upload)
    return this.#store.put(upload, offset, bytes)
  }

  get(piece: Piece): Uint8Array | undefined {
    return this.#store.get(piece)
  }

  delete(upload: number): void {
    if (this.#pins > 0) this.#deleted.add(upload)
    else this.#store.delete(upload)
  }

  retain(uploads: ReadonlySet<number>): void {
    this.#deleted.clear()
    this.#store.retain(uploads)
  }
}

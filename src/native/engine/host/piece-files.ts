/** Stores the pieces of large payloads on disk, one file for each payload. */

import { crc32 } from '../../../base/binary/crc.ts'
import type { GroupId } from '../../../base/identity.ts'
import { MemoryPieces, type Piece, type PieceStore } from '../machine/table/pieces.ts'
import { catchDiskError, catchLackOfRoom } from './disk-error.ts'
import type { LogDevice } from './log-device.ts'
import type { Disk, DiskFile, Done } from './port.ts'

/** The piece stores of all groups of a node. */
export interface PieceStores {
  /** Returns the piece store of one group; always the same object. */
  of(group: GroupId): PieceStore
  /**
   * Makes the group's pieces durable. A snapshot must not become visible before that: once it covers the entries that
   * brought the pieces, these entries are never executed again. The error `lacksRoom` if a piece is not on the disk yet.
   */
  sync(group: GroupId, done: Done): void
  close(): void
}

const NAME = /^pieces-(\d+)-(\d+)$/

export function piecesName(group: number, upload: number): string {
  return `pieces-${group}-${upload}`
}

/** How many files of payloads stay open: more pieces of the same payloads are likely to follow. */
const OPEN_LIMIT = 8

type Durability = Pick<LogDevice, 'whenDurable'>

export class PieceFiles implements PieceStores {
  readonly #files: OpenFiles
  readonly #log: Durability
  readonly #used: () => void
  readonly #groups = new Map<GroupId, GroupPieces>()

  /** @param used called whenever a piece is stored or read */
  constructor(disk: Disk, log: Durability, used: () => void = () => {}) {
    this.#used = used
    this.#files = new OpenFiles(disk)
    this.#log = log
    for (const name of disk.list()) {
      const [group, upload] = NAME.exec(name)?.slice(1).map(Number) ?? []
      if (group === undefined || upload === undefined || piecesName(group, upload) !== name) continue
      this.#pieces(group as GroupId).adopt(upload)
    }
  }

  of(group: GroupId): PieceStore {
    return this.#pieces(group)
  }

  sync(group: GroupId, done: Done): void {
    this.#pieces(group).sync(done)
  }

  close(): void {
    this.#files.close()
  }

  #pieces(group: GroupId): GroupPieces {
    const pieces = this.#groups.get(group) ?? new GroupPieces(group, this.#files, this.#log, this.#used)
    this.#groups.set(group, pieces)
    return pieces
  }
}

class GroupPieces implements PieceStore {
  readonly #group: GroupId
  readonly #files: OpenFiles
  readonly #log: Durability
  readonly #used: () => void
  readonly #uploads = new Set<number>()
  /** The deleted uploads whose files still exist, each with the number of its deletion. */
  readonly #doomed = new Map<number, number>()
  #deletions = 0
  /** The uploads whose pieces were written since the last sync. */
  #dirty = new Set<number>()
  /** The uploads that the last sync has not finished. A snapshot and an image may ask for a sync at the same time. */
  #syncing = new Set<number>()
  /** The pieces for which the disk had no room. The log keeps them until a sync has written them, and so limits them. */
  #unwritten: { readonly upload: number; readonly offset: number; readonly bytes: Uint8Array }[] = []

  constructor(group: GroupId, files: OpenFiles, log: Durability, used: () => void) {
    this.#group = group
    this.#files = files
    this.#log = log
    this.#used = used
  }

  /** Registers the file of a payload from an earlier start. */
  adopt(upload: number): void {
    this.#uploads.add(upload)
  }

  put(upload: number, offset: number, bytes: Uint8Array): number {
    this.#used()
    this.#write(upload, offset, bytes)
    return crc32(bytes)
  }

  /** Writes a piece, or keeps it in memory and returns the error if the disk lacks room. */
  #write(upload: number, offset: number, bytes: Uint8Array): Error | undefined {
    const hasFile = this.#uploads.has(upload) || this.#doomed.delete(upload)
    const name = this.#name(upload)
    this.#uploads.add(upload)
    this.#dirty.add(upload)
    const refusal = catchLackOfRoom(() =>
      this.#files.open(name, !hasFile || this.#files.isGone(name)).write(offset, bytes),
    )
    if (refusal !== undefined) this.#unwritten.push({ upload, offset, bytes: new Uint8Array(bytes) })
    return refusal
  }

  get({ upload, offset, length, crc }: Piece): Uint8Array | undefined {
    if (!this.#uploads.has(upload)) return undefined
    this.#used()
    let bytes = this.#unwritten.findLast((piece) => piece.upload === upload && piece.offset === offset)?.bytes
    // A piece that the disk cannot read counts as damaged: another replica has it.
    catchDiskError(() => {
      bytes ??= this.#files.open(this.#name(upload), false).read(offset, length)
    })
    return bytes?.length === length && crc32(bytes) === crc ? bytes : undefined
  }

  /**
   * Deletes an upload, but its file only once the log has the reason on disk: if a power failure takes the end of the
   * log, the next start still needs the file.
   */
  delete(upload: number): void {
    if (!this.#uploads.delete(upload)) return
    this.#dirty.delete(upload)
    this.#unwritten = this.#unwritten.filter((piece) => piece.upload !== upload)
    const deletion = ++this.#deletions
    this.#doomed.set(upload, deletion)
    this.#log.whenDurable(() => {
      if (this.#doomed.get(upload) !== deletion) return
      this.#doomed.delete(upload)
      // If the disk refuses, the next start deletes the file.
      catchDiskError(() => this.#files.remove(this.#name(upload)))
    })
  }

  retain(uploads: ReadonlySet<number>): void {
    for (const upload of this.#uploads) if (!uploads.has(upload)) this.delete(upload)
  }

  sync(done: Done): void {
    const refusal = this.#unwritten
      .splice(0)
      .map(({ upload, offset, bytes }) => this.#write(upload, offset, bytes))
      .find((error) => error !== undefined)
    if (refusal === undefined) this.#syncFiles(done)
    else done(refusal)
  }

  #syncFiles(done: Done): void {
    const dirty = new Set([...this.#syncing, ...this.#dirty])
    this.#syncing = dirty
    this.#dirty = new Set()
    const next = (): void => {
      const [upload] = dirty
      if (upload === undefined) {
        done(undefined)
        return
      }
      const synced = (): void => {
        dirty.delete(upload)
        next()
      }
      if (this.#uploads.has(upload)) this.#files.sync(this.#name(upload), (error) => (error ? done(error) : synced()))
      else synced()
    }
    next()
  }

  #name(upload: number): string {
    return piecesName(this.#group, upload)
  }
}

/** Invariant: at most `OPEN_LIMIT` files are open, besides those that are being synced. */
class OpenFiles {
  readonly disk: Disk
  /** The open files by name, the most recently used one last. */
  readonly #open = new Map<string, DiskFile>()

  constructor(disk: Disk) {
    this.disk = disk
  }

  open(name: string, isNew: boolean): DiskFile {
    const file = this.#open.get(name) ?? this.disk.open(name, isNew ? 0 : undefined)
    this.#open.delete(name)
    this.#open.set(name, file)
    const [oldest] = this.#open.keys()
    if (this.#open.size > OPEN_LIMIT && oldest !== undefined) this.#close(oldest)
    return file
  }

  /** Whether somebody else has deleted the file. Any other reason why it cannot be opened does not count. */
  isGone(name: string): boolean {
    return catchDiskError(() => this.open(name, false)) !== undefined && !this.disk.list().includes(name)
  }

  /** Syncs the whole file, including writes through an earlier file handle. */
  sync(name: string, done: Done): void {
    const error = catchDiskError(() => this.open(name, false).sync(done))
    if (error !== undefined) done(error)
  }

  remove(name: string): void {
    this.#close(name)
    this.disk.remove(name)
  }

  close(): void {
    for (const name of this.#open.keys()) this.#close(name)
  }

  #close(name: string): void {
    this.#open.get(name)?.close()
    this.#open.delete(name)
  }
}

/** The piece stores of a node without a data directory. */
export class MemoryPieceStores implements PieceStores {
  readonly #stores = new Map<GroupId, PieceStore>()

  of(group: GroupId): PieceStore {
    const store = this.#stores.get(group) ?? new MemoryPieces()
    this.#stores.set(group, store)
    return store
  }

  sync(_group: GroupId, done: Done): void {
    done(undefined)
  }

  close(): void {}
}

/** Reads and writes one file in the format of snapshots. */

import { assert, required } from '../../../../base/assert.ts'
import { NO_BYTES, wordAt } from '../../../../base/binary/bytes.ts'
import { crc32 } from '../../../../base/binary/crc.ts'
import { hashNumber } from '../../../../base/binary/hash.ts'
import type { GroupId } from '../../../../base/identity.ts'
import type { LogIndex } from '../../protocol/core.ts'
import { type Correction, correctBit } from '../correction.ts'
import { catchDiskError, catchLackOfRoom } from '../disk-error.ts'
import type { SnapshotHeader, StoredSnapshot } from '../log-device.ts'
import type { Disk, DiskFile, Done } from '../port.ts'
import { Syncer } from '../syncer.ts'
import {
  BLOCK_BYTES,
  BLOCK_STRIDE,
  type BlockSizes,
  damagedSnapshot,
  decodeHeader,
  encodeHeader,
  type FileHeader,
  fileBytes,
  headerBytes,
  NO_BLOCKS,
  PREFIX_BYTES,
  SECTOR,
} from './format.ts'
import { ParityWriter, type Restored, restorePart, withParity } from './parity.ts'

interface Named {
  readonly group: GroupId
  readonly index: LogIndex
  readonly name: string
}

/** Its bytes are the frames alone. */
export interface SnapshotFile extends StoredSnapshot, BlockSizes {
  readonly digest: number
  /** Reads the list of cold blocks. Throws `DATA_DAMAGED`. */
  readList(): Uint8Array
}

/** Each reader restores damaged pages from the parity. This tells it what else to do. */
export interface RepairOptions {
  restored(correction: Correction, file: DiskFile): void
  /** Whether the checksum of a block may correct one flipped bit. Default: false. */
  readonly correctsBits?: boolean
}

/** Opens a file, and checks its header and its size. Throws `DATA_DAMAGED`, `VERSION_SKEW`. */
export function openSnapshot(disk: Disk, named: Named, repair?: RepairOptions): SnapshotFile {
  const file = disk.open(named.name)
  try {
    return readSnapshot(named, file, repair)
  } catch (error) {
    file.close()
    throw error
  }
}

function readSnapshot({ group, index, name }: Named, file: DiskFile, repair?: RepairOptions): SnapshotFile {
  const restored: Restored = (offset, bytes) => repair?.restored({ file: name, offset, bytes, group }, file)
  const decode = (part: Uint8Array): FileHeader | undefined =>
    headerBytes(part) === part.length ? decodeHeader(name, part) : undefined
  const isHeader = (part: Uint8Array): boolean => decode(part) !== undefined
  const size = headerBytes(file.read(0, PREFIX_BYTES)) ?? 0
  const stored = size > file.size ? NO_BYTES : file.read(0, size)
  // The header of a group with few members has one sector.
  const bytes = isHeader(stored) ? stored : restorePart(file, { from: 0, until: SECTOR }, isHeader, restored)
  const found = bytes && decode(bytes)
  const isItsOwn = found?.group === group && found.header.position.index === index
  if (bytes === undefined || found === undefined || !isItsOwn) throw damagedSnapshot(name, 0)
  const end = fileBytes(bytes.length, found.bodyBytes)
  // A file that lacks only some of its parity still has all content.
  if (file.size < end || file.size > (found.hasParity === true ? withParity(end) : end))
    throw damagedSnapshot(name, Math.min(file.size, bytes.length))
  const correctsBits = repair?.correctsBits === true
  const body = new SnapshotBody({ name, file, headerBytes: bytes.length, end, restored, correctsBits })
  const { header, digest, listBytes, blockBytes } = found
  const frameBytes = found.bodyBytes - listBytes
  return {
    header,
    digest,
    listBytes,
    blockBytes,
    bytes: frameBytes,
    readList: () => body.read(frameBytes, new Uint8Array(listBytes)),
    read(offset, length, into) {
      const most = Math.max(0, Math.min(length, frameBytes - offset))
      return body.read(offset, into?.subarray(0, most) ?? new Uint8Array(most))
    },
    fetch: (offset, length, done) => body.fetch(offset, length, done),
    close: () => file.close(),
  }
}

interface Draft {
  readonly group: GroupId
  readonly header: SnapshotHeader
  readonly partial: string
  readonly hasParity?: boolean
}

export class FileWriter {
  readonly #disk: Disk
  readonly #draft: Draft
  readonly #finished: () => void
  /** Undefined once the file is finished or abandoned. */
  #file: DiskFile | undefined
  #syncer: Syncer | undefined
  readonly #parity: ParityWriter | undefined
  /** The block of the snapshot that is being filled, with its checksum first. */
  readonly #block: Uint8Array = new Uint8Array(BLOCK_STRIDE)
  #filled = 0
  #blocks = 0
  readonly #headerBytes: number
  #bodyBytes = 0
  #digest = 0
  /** The error of a write that lacked room. The file is gone then, and `finish` reports it. */
  #refusal: Error | undefined

  constructor(disk: Disk, draft: Draft, finished: () => void) {
    this.#disk = disk
    this.#draft = draft
    this.#finished = finished
    this.#parity = draft.hasParity === true ? new ParityWriter() : undefined
    this.#headerBytes = this.#header(NO_BLOCKS).length
    this.#attempt(() => {
      this.#file = disk.open(draft.partial, 0)
      this.#syncer = new Syncer(this.#file)
    })
  }

  /** The size of the file; undefined once it is finished or abandoned. */
  get bytes(): number | undefined {
    return this.#file?.size
  }

  write(chunk: Uint8Array): void {
    this.#attempt(() => this.#write(chunk))
  }

  #attempt(write: () => void): void {
    this.#refusal ??= catchLackOfRoom(write)
    if (this.#refusal !== undefined) this.abandon()
  }

  #write(chunk: Uint8Array): void {
    for (let at = 0; at < chunk.length;) {
      const part = chunk.subarray(at, at + BLOCK_BYTES - this.#filled)
      this.#block.set(part, 4 + this.#filled)
      this.#filled += part.length
      at += part.length
      if (this.#filled === BLOCK_BYTES) this.#flush()
    }
    this.#bodyBytes += chunk.length
    this.#syncer?.wrote(chunk.length)
  }

  /** See `SnapshotWriter.finish`. */
  finish(done: Done, sizes: BlockSizes = NO_BLOCKS): void {
    this.#attempt(() => {
      if (this.#filled > 0) this.#flush()
      if (this.#file === undefined) return
      this.#put(0, this.#header(sizes))
      this.#parity?.writeTo(this.#file)
    })
    if (this.#refusal !== undefined) {
      done(this.#syncer?.failure ?? this.#refusal)
      return
    }
    required(this.#syncer, 'the file of a snapshot that is being written').sync((error) => {
      this.#close()
      done(error ?? catchDiskError(this.#finished))
    })
  }

  abandon(): void {
    if (this.#file === undefined) return
    this.#close()
    this.#disk.remove(this.#draft.partial)
  }

  #close(): void {
    this.#file = undefined
    this.#syncer?.close()
  }

  #header(sizes: BlockSizes): Uint8Array {
    const fields = { ...this.#draft, ...sizes, bodyBytes: this.#bodyBytes, digest: this.#digest >>> 0 }
    return encodeHeader(fields)
  }

  #put(position: number, bytes: Uint8Array): void {
    required(this.#file, 'the file of a snapshot that is being written').write(position, bytes)
    this.#parity?.add(position, bytes)
  }

  #flush(): void {
    const block = this.#block.subarray(0, 4 + this.#filled)
    const checksum = crc32(block.subarray(4), this.#blocks)
    new DataView(block.buffer).setUint32(0, checksum, true)
    this.#put(this.#headerBytes + this.#blocks * BLOCK_STRIDE, block)
    this.#digest = hashNumber(checksum, this.#digest)
    this.#blocks++
    this.#filled = 0
  }
}

interface BodyFile {
  readonly name: string
  readonly file: DiskFile
  readonly headerBytes: number
  /** Where the last block ends. */
  readonly end: number
  readonly restored: Restored
  readonly correctsBits: boolean
}

/** Reads the body of a snapshot file, and checks each of its blocks. */
class SnapshotBody {
  readonly #body: BodyFile
  /** The last block stays in memory, because callers read parts that are smaller than a block or span two. */
  #checked: { readonly number: number; readonly bytes: Uint8Array } | undefined
  #buffer: Uint8Array | undefined
  /** The stored bytes of the last fetch, from the beginning of a block on. */
  #fetched = { first: 0, bytes: NO_BYTES }
  #fetchBuffer = NO_BYTES

  constructor(body: BodyFile) {
    this.#body = body
  }

  /** Fills a buffer with the bytes from an offset on. Throws `DATA_DAMAGED`. */
  read(offset: number, into: Uint8Array): Uint8Array {
    for (let at = 0; at < into.length;) {
      const within = (offset + at) % BLOCK_BYTES
      const part = this.#block(Math.floor((offset + at) / BLOCK_BYTES)).subarray(within, within + into.length - at)
      assert(part.length > 0, 'a snapshot has as many blocks as its file size says')
      into.set(part, at)
      at += part.length
    }
    return into
  }

  /** See `StoredSnapshot.fetch`. */
  fetch(offset: number, length: number, done: () => void): void {
    const { file } = this.#body
    const first = Math.floor(offset / BLOCK_BYTES)
    const position = this.#positionOf(first)
    const bytes = Math.min(this.#positionOf(Math.ceil((offset + length) / BLOCK_BYTES)), file.size) - position
    if (this.#fetchBuffer.length < bytes) this.#fetchBuffer = new Uint8Array(bytes)
    const into = this.#fetchBuffer.subarray(0, bytes)
    this.#checked = undefined
    this.#fetched = { first, bytes: NO_BYTES }
    file.fetch(position, into, (read) => {
      if (read === bytes) this.#fetched = { first, bytes: into }
      done()
    })
  }

  /** Returns a block, which is valid until the next call. */
  #block(number: number): Uint8Array {
    if (this.#checked?.number === number) return this.#checked.bytes
    this.#checked = undefined
    const { name, file, end, restored } = this.#body
    const part = { from: this.#positionOf(number), until: Math.min(end, this.#positionOf(number + 1)) }
    const isIntact = (block: Uint8Array): boolean =>
      block.length >= 4 && wordAt(block, 0) >>> 0 === crc32(block.subarray(4), number)
    let stored = NO_BYTES
    const error = catchDiskError(() => {
      stored = this.#stored(number).subarray(0, part.until - part.from)
    })
    const intact = isIntact(stored)
      ? stored
      : (restorePart(file, part, isIntact, restored) ?? this.#corrected(number, stored))
    if (intact === undefined) throw error ?? damagedSnapshot(name, part.from)
    this.#checked = { number, bytes: intact.subarray(4) }
    return this.#checked.bytes
  }

  #corrected(number: number, block: Uint8Array): Uint8Array | undefined {
    const part = { checksumAt: 0, from: 4, until: block.length, seed: number }
    const at = this.#body.correctsBits ? correctBit(block, part) : undefined
    if (at === undefined) return undefined
    this.#body.restored(this.#positionOf(number) + at, Uint8Array.of(block[at] ?? 0))
    return block
  }

  /** Returns a block with its checksum. */
  #stored(number: number): Uint8Array {
    const { first, bytes } = this.#fetched
    const at = (number - first) * BLOCK_STRIDE
    if (at >= 0 && at < bytes.length) return bytes.subarray(at, at + BLOCK_STRIDE)
    const { file } = this.#body
    this.#buffer ??= new Uint8Array(Math.min(file.size, BLOCK_STRIDE))
    return file.read(this.#positionOf(number), BLOCK_STRIDE, this.#buffer)
  }

  #positionOf(block: number): number {
    return this.#body.headerBytes + block * BLOCK_STRIDE
  }
}

/** Reads and writes one file in the format of snapshots. */

import { required } from '../../../../base/assert.ts'
import type { GroupId } from '../../../../base/identity.ts'
import type { LogIndex } from '../../protocol/core.ts'
import { catchDiskError } from '../catch-disk-error.ts'
import { catchLackOfRoom } from '../disk-full.ts'
import type { SnapshotHeader, SnapshotWriter, StoredSnapshot } from '../log-device.ts'
import type { Disk, DiskFile, Done } from '../port.ts'
import { SnapshotBody } from './body.ts'
import {
  BLOCK_BYTES,
  BLOCK_STRIDE,
  damagedSnapshot,
  decodeHeader,
  encodeHeader,
  fileBytes,
  headerBytes,
  PREFIX_BYTES,
} from './format.ts'

interface Named {
  readonly group: GroupId
  readonly index: LogIndex
  readonly name: string
}

/** Opens a file, and checks its header and its size. Throws `DATA_DAMAGED`, `VERSION_SKEW`. */
export function openSnapshot(disk: Disk, named: Named): StoredSnapshot {
  const file = disk.open(named.name)
  try {
    return readSnapshot(disk, named, file)
  } catch (error) {
    file.close()
    throw error
  }
}

function readSnapshot(disk: Disk, { group, index, name }: Named, file: DiskFile): StoredSnapshot {
  const size = headerBytes(file.read(0, PREFIX_BYTES))
  const bytes = size === undefined || size > file.size ? undefined : file.read(0, size)
  const found = bytes && decodeHeader(name, bytes, (part) => disk.crc32(part))
  const isItsOwn = found?.group === group && found.header.position.index === index
  if (bytes === undefined || found === undefined || !isItsOwn) throw damagedSnapshot(name, 0)
  if (file.size !== fileBytes(bytes.length, found.bodyBytes))
    throw damagedSnapshot(name, Math.min(file.size, bytes.length))
  const body = new SnapshotBody(disk, { name, file, headerBytes: bytes.length })
  return {
    header: found.header,
    bytes: found.bodyBytes,
    read(offset, length, into) {
      const most = Math.max(0, Math.min(length, found.bodyBytes - offset))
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
}

/**
 * A snapshot is synced whenever it has grown by this many bytes. A single sync at its end would keep the disk from the log
 * for as long as the whole file takes. Keep this above 1 MiB: a real disk syncs fewer bytes in the engine's thread.
 */
const SYNC_BYTES = 1.25 * 1024 * 1024

export class FileWriter implements SnapshotWriter {
  readonly #disk: Disk
  readonly #draft: Draft
  readonly #finished: () => void
  #file: DiskFile | undefined
  /** The block of the snapshot that is being filled, with its checksum first. */
  readonly #block: Uint8Array = new Uint8Array(BLOCK_STRIDE)
  #filled = 0
  #blocks = 0
  readonly #headerBytes: number
  #unsyncedBytes = 0
  #isSyncing = false
  /** Called when the present sync has ended. */
  #afterSync: (() => void) | undefined
  /** The error of an early sync. A later sync could succeed, although the data is lost. */
  #failure: Error | undefined
  /** The error of a write that lacked room. The file is gone then, and `finish` reports it. */
  #refusal: Error | undefined

  constructor(disk: Disk, draft: Draft, finished: () => void) {
    this.#disk = disk
    this.#draft = draft
    this.#finished = finished
    this.#headerBytes = this.#header().length
    this.#attempt(() => {
      this.#file = disk.open(draft.partial, 0)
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
    for (let at = 0; at < chunk.length; ) {
      const part = chunk.subarray(at, at + BLOCK_BYTES - this.#filled)
      this.#block.set(part, 4 + this.#filled)
      this.#filled += part.length
      at += part.length
      if (this.#filled === BLOCK_BYTES) this.#flush()
    }
    this.#unsyncedBytes += chunk.length
    if (this.#unsyncedBytes > SYNC_BYTES && !this.#isSyncing) this.#syncEarly()
  }

  #syncEarly(): void {
    this.#unsyncedBytes = 0
    this.#isSyncing = true
    this.#file?.sync((error) => {
      this.#isSyncing = false
      this.#failure ??= error
      if (this.#file !== undefined) this.#afterSync?.()
    })
  }

  finish(done: Done): void {
    this.#attempt(() => {
      const header = this.#header()
      if (this.#filled > 0) this.#flush()
      this.#file?.write(0, header)
    })
    if (this.#refusal !== undefined) {
      done(this.#failure ?? this.#refusal)
      return
    }
    const file = required(this.#file, 'the file of a snapshot that is being written')
    this.#afterSync = () =>
      file.sync((error) => {
        if (this.#file === undefined) return
        this.#file = undefined
        file.close()
        done(this.#failure ?? error ?? catchDiskError(this.#finished))
      })
    if (!this.#isSyncing) this.#afterSync()
  }

  abandon(): void {
    if (this.#file === undefined) return
    this.#file.close()
    this.#file = undefined
    this.#disk.remove(this.#draft.partial)
  }

  #header(): Uint8Array {
    const bodyBytes = this.#blocks * BLOCK_BYTES + this.#filled
    return encodeHeader(this.#draft.group, this.#draft.header, bodyBytes, (part) => this.#disk.crc32(part))
  }

  #flush(): void {
    const block = this.#block.subarray(0, 4 + this.#filled)
    const checksum = this.#disk.crc32(block.subarray(4), this.#blocks)
    new DataView(block.buffer).setUint32(0, checksum, true)
    required(this.#file, 'the file of a snapshot that is being written').write(
      this.#headerBytes + this.#blocks * BLOCK_STRIDE,
      block,
    )
    this.#blocks++
    this.#filled = 0
  }
}

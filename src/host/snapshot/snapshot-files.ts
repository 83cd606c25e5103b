/** Stores snapshots on disk, in one file for each group. A new snapshot is written under another name, then renamed. */

import { required } from '../../base/assert.ts'
import { isTroupeError, type TroupeError } from '../../base/error.ts'
import type { GroupId } from '../../base/identity.ts'
import type { LogIndex } from '../../protocol/core.ts'
import { catchDiskError } from '../catch-disk-error.ts'
import { isLocal } from '../local-log.ts'
import type {
  GroupStart,
  LogDevice,
  LostState,
  SnapshotHeader,
  SnapshotStore,
  SnapshotWriter,
  StoredSnapshot,
} from '../log-device.ts'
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
  LEFT,
  missingSnapshot,
  PARTIAL,
  PREFIX_BYTES,
  parseName,
  snapshotName,
} from './format.ts'

export class SnapshotFiles implements SnapshotStore {
  readonly #disk: Disk
  readonly #newest = new Map<GroupId, LogIndex>()
  #writers = 0
  /** For each group that this node has left, the number of the last snapshot that was begun before. */
  readonly #left = new Map<GroupId, number>()
  #log: Pick<LogDevice, 'whenDurable'> | undefined

  /** The damaged snapshots. They stay on the disk until newer ones replace them. */
  readonly #damaged = new Map<GroupId, { readonly index: LogIndex; readonly error: TroupeError }>()

  /** Finds the newest snapshot of each group, without changing anything. Throws `VERSION_SKEW`. */
  constructor(disk: Disk) {
    this.#disk = disk
    for (const { group, index } of disk
      .list()
      .map(parseName)
      .filter((name) => name !== undefined)) {
      // A local store is read as soon as the node starts, and must be known as damaged before.
      const error = this.#damageOf(group, index, isLocal(group))
      if (error !== undefined) this.#damaged.set(group, { index, error })
      else if (index > (this.#newest.get(group) ?? 0)) this.#newest.set(group, index)
    }
    for (const [group, { index }] of this.#damaged) {
      if (index < (this.#newest.get(group) ?? 0)) this.#damaged.delete(group)
    }
  }

  /** Returns the error if the header of a snapshot is damaged, or with `isWhole` any part of it. */
  #damageOf(group: GroupId, index: LogIndex, isWhole = false): TroupeError | undefined {
    let snapshot: StoredSnapshot | undefined
    try {
      snapshot = this.#open(group, index)
      for (let at = 0; isWhole && at < snapshot.bytes; at += BLOCK_BYTES) snapshot.read(at, BLOCK_BYTES)
      return
    } catch (error) {
      if (isTroupeError(error, 'DATA_DAMAGED')) return error
      throw error
    } finally {
      snapshot?.close()
    }
  }

  /**
   * Sets the log of the node, which must be open before the first call of `remove`. Removes unfinished and outdated
   * snapshots that a crash left behind.
   */
  follow(log: Pick<LogDevice, 'whenDurable'>): void {
    this.#log = log
    this.#tidy()
  }

  /** Returns the groups whose log begins after their newest intact snapshot ends. */
  check(groups: Iterable<GroupStart>): readonly LostState[] {
    const lost: LostState[] = []
    for (const { id, start } of groups) {
      if ((this.#newest.get(id) ?? 0) < start.index) this.#takeBack(id)
      const end = this.#newest.get(id) ?? 0
      if (end >= start.index) continue
      lost.push({ id, error: this.#damaged.get(id)?.error ?? missingSnapshot(id, start.index, end) })
    }
    return lost
  }

  #tidy(): void {
    for (const name of this.#disk.list()) if (this.#isLeftOver(name)) this.#disk.remove(name)
  }

  /** Reads all snapshots completely. Those that are damaged count as missing from now on. */
  verify(): void {
    for (const [group, index] of this.#newest) {
      const error = this.#damageOf(group, index, true)
      if (error === undefined) continue
      this.#damaged.set(group, { index, error })
      this.#newest.delete(group)
    }
  }

  discardDamaged(): void {
    for (const [group, { index }] of this.#damaged) this.#disk.remove(snapshotName(group, index))
    this.#damaged.clear()
    this.#disk.syncDirectory()
  }

  newest(group: GroupId): StoredSnapshot | undefined {
    const index = this.#newest.get(group)
    return index === undefined ? undefined : this.#open(group, index)
  }

  #open(group: GroupId, index: LogIndex): StoredSnapshot {
    const name = snapshotName(group, index)
    const file = this.#disk.open(name)
    try {
      return openSnapshot(this.#disk, { group, index, name }, file)
    } catch (error) {
      file.close()
      throw error
    }
  }

  remove(group: GroupId): void {
    this.#left.set(group, this.#writers)
    const index = this.#newest.get(group)
    if (index === undefined) return
    this.#newest.delete(group)
    const name = snapshotName(group, index)
    this.#disk.rename(name, `${name}${LEFT}`)
    this.#disk.syncDirectory()
    // If the disk refuses, the next start deletes the file.
    const remove = (): void => void catchDiskError(() => this.#disk.remove(`${name}${LEFT}`))
    required(this.#log, 'the log of the node').whenDurable(remove)
  }

  /** Restores the snapshot of a group that the node was about to leave when it crashed. */
  #takeBack(group: GroupId): void {
    for (const name of this.#disk.list()) {
      const found = name.endsWith(LEFT) ? parseName(name.slice(0, -LEFT.length)) : undefined
      if (found?.group !== group) continue
      this.#disk.rename(name, snapshotName(group, found.index))
      this.#newest.set(group, found.index)
    }
  }

  begin(group: GroupId, header: SnapshotHeader): SnapshotWriter {
    const number = ++this.#writers
    const { index } = header.position
    const partial = `${snapshotName(group, index)}.${this.#writers}${PARTIAL}`
    return new FileWriter(this.#disk, { group, header, partial }, () => {
      if (number <= (this.#left.get(group) ?? 0)) {
        this.#disk.remove(partial)
        return
      }
      this.#disk.rename(partial, snapshotName(group, index))
      this.#disk.syncDirectory()
      this.#adopt(group, index)
    })
  }

  #isLeftOver(name: string): boolean {
    if (name.startsWith('snapshot-') && (name.endsWith(PARTIAL) || name.endsWith(LEFT))) return true
    const found = parseName(name)
    if (found === undefined || found.index === this.#newest.get(found.group)) return false
    return found.index !== this.#damaged.get(found.group)?.index
  }

  /** Keeps the newer of two snapshots, whichever was finished first. */
  #adopt(group: GroupId, index: LogIndex): void {
    const known = this.#newest.get(group)
    const damaged = this.#damaged.get(group)
    this.#damaged.delete(group)
    if (damaged !== undefined && damaged.index !== index) this.#disk.remove(snapshotName(group, damaged.index))
    if (known === index) return
    if (known !== undefined) this.#disk.remove(snapshotName(group, Math.min(known, index)), 'later')
    this.#newest.set(group, Math.max(known ?? 0, index))
  }
}

interface Named {
  readonly group: GroupId
  readonly index: LogIndex
  readonly name: string
}

function openSnapshot(disk: Disk, { group, index, name }: Named, file: DiskFile): StoredSnapshot {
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

class FileWriter implements SnapshotWriter {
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

  constructor(disk: Disk, draft: Draft, finished: () => void) {
    this.#disk = disk
    this.#draft = draft
    this.#finished = finished
    this.#headerBytes = this.#header().length
    this.#file = disk.open(draft.partial, 0)
  }

  write(chunk: Uint8Array): void {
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
    const file = required(this.#file, 'the file of a snapshot that is being written')
    const header = this.#header()
    if (this.#filled > 0) this.#flush()
    file.write(0, header)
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

/** The disk port on a real directory, which one process owns. */

import {
  accessSync,
  close,
  closeSync,
  constants,
  fstatSync,
  fsyncSync,
  ftruncateSync,
  openSync,
  readdirSync,
  readSync,
  statfsSync,
  statSync,
  truncateSync,
  writeSync,
} from 'node:fs'
import { join } from 'node:path'
import { assert } from '../../base/assert.ts'
import type { TroupeError } from '../../base/error.ts'
import { isDiskFull } from '../../native/engine/host/disk-error.ts'
import type { Disk, DiskFile, Done } from '../../native/engine/host/port.ts'
import { RESERVE_NAME } from '../../native/engine/host/reserve.ts'
import { allocate } from './allocation.ts'
import { AppendedFile } from './appended-file.ts'
import { whenFreeSync } from './busy-file.ts'
import { allocatePages, DirectFile } from './direct-file.ts'
import { type Abandoned, DirectoryLock, type Invitation, isLockFile } from './directory-lock.ts'
import { directoryUnusable, diskFailed, hasCode } from './disk-error.ts'
import { Fetches } from './fetches.ts'
import { deleteFile, isDiscarded, recoverNames, renameFile } from './file-names.ts'
import { makeDirectory } from './make-directory.ts'
import { syncDirectorySync } from './sync-directory.ts'
import { type SyncPlace, Syncs } from './syncs.ts'

export interface DiskOptions {
  /**
   * The thread in which a sync waits for the disk. `'engine'`: in the calling thread, which serves nobody meanwhile.
   * `'thread'`: in another thread. `'adaptive'` (default): in the calling thread while the disk is fast and little was
   * written. See docs/decisions/0005-the-engine-thread-syncs-a-fast-disk.md.
   */
  readonly sync?: SyncPlace
  /** Whether this process runs nothing but a node, so that libuv's thread pool is free. */
  readonly ownsProcess?: boolean
  /** The result of `watchLock`: a lock that this process takes over, because its owner is gone or suspended. */
  readonly abandoned?: Abandoned | undefined
  /** Becomes a part of the lock. */
  readonly invitation?: Invitation | undefined
}

const MEBIBYTE = 1024 * 1024

/** The room for the lock on a full disk, and how often it is made: another program may take it first. */
const [LOCK_BYTES, LOCK_ATTEMPTS] = [16 * 1024, 8]

const ZEROS = new Uint8Array(MEBIBYTE)

/**
 * Opens a data directory for this process alone. Creates it if it is missing (mode 0700).
 *
 * Throws `DIRECTORY_UNUSABLE`, `DIRECTORY_IN_USE`.
 */
export function openDirectory(directory: string, options: DiskOptions = {}): DirectoryDisk {
  try {
    makeDirectory(directory)
    accessSync(directory, constants.R_OK | constants.W_OK | constants.X_OK)
  } catch (error) {
    throw directoryUnusable(directory, error)
  }
  const lock = lockDirectory(directory, options)
  try {
    recoverNames(directory)
  } catch (error) {
    lock.release()
    throw directoryUnusable(directory, error)
  }
  return new DirectoryDisk(directory, lock, options)
}

function lockDirectory(directory: string, { abandoned, invitation }: DiskOptions): DirectoryLock {
  for (let attempt = 1; ; attempt++) {
    try {
      return DirectoryLock.acquire(directory, abandoned, invitation)
    } catch (error) {
      if (!isDiskFull(error) || attempt === LOCK_ATTEMPTS || !makeRoomForLock(directory)) throw error
    }
  }
}

/** Shortens a file of the reserve, which has no content and so needs no lock. Returns false if there is none. */
function makeRoomForLock(directory: string): boolean {
  const files = readdirSync(directory).filter((name) => RESERVE_NAME.test(name))
  for (const path of files.map((name) => join(directory, name))) {
    const size = statSync(path, { throwIfNoEntry: false })?.size ?? 0
    if (size === 0) continue
    truncateSync(path, Math.max(0, size - LOCK_BYTES))
    return true
  }
  return false
}

export class DirectoryDisk implements Disk {
  readonly #directory: string
  readonly #lock: DirectoryLock
  readonly #syncs: Syncs
  readonly #fetches = new Fetches()
  /** The number of files that are being prepared. */
  #preparing = 0
  /** The memory for direct writes, allocated when first needed: pages that appended files fill, and zeros. */
  #memory: { readonly pages: Uint8Array; readonly zeros: Uint8Array } | undefined = undefined
  #isClosing = false
  #closed: () => void = () => {}

  constructor(directory: string, lock: DirectoryLock, options: DiskOptions) {
    this.#directory = directory
    this.#lock = lock
    this.#syncs = new Syncs(options.sync ?? 'adaptive', options.ownsProcess)
  }

  /**
   * Sets the function that is called when the directory was deleted, or another process has taken it over.
   */
  onLost(listener: (error: TroupeError) => void): void {
    this.#lock.onLost = listener
  }

  list(): readonly string[] {
    return this.#attempt(this.#directory, () =>
      readdirSync(this.#directory, { withFileTypes: true })
        .filter((file) => file.isFile() && !isLockFile(file.name) && !isDiscarded(file.name))
        .map((file) => file.name)
        .sort(),
    )
  }

  space(): ReturnType<Disk['space']> {
    try {
      const { bavail, blocks, bsize } = statfsSync(this.#directory)
      if (blocks * bsize > 0) return { freeBytes: bavail * bsize, totalBytes: blocks * bsize }
    } catch {
      // The next write shows whether the disk has failed.
    }
    return { freeBytes: Number.POSITIVE_INFINITY, totalBytes: Number.POSITIVE_INFINITY }
  }

  open(name: string, createBytes?: number): DiskFile {
    return this.#attempt(name, () => {
      const descriptor = whenFreeSync(() => openSync(this.#path(name), createBytes === undefined ? 'r+' : 'w+', 0o600))
      const file = new DirectoryFile({ name, syncs: this.#syncs, fetches: this.#fetches, lock: this.#lock }, descriptor)
      if (createBytes === undefined) return file
      try {
        for (let at = 0; at < createBytes; at += ZEROS.length) file.write(at, ZEROS.subarray(0, createBytes - at))
        fsyncSync(descriptor)
        this.syncDirectory()
      } catch (error) {
        file.close()
        // Delete the unfinished file, which would occupy the last free space of a full disk.
        deleteFile(this.#path(name))
        throw error
      }
      return file
    })
  }

  openAppended(name: string): DiskFile {
    const file = this.open(name)
    return this.#attempt(name, () => {
      const direct = DirectFile.open(this.#path(name))
      if (direct === undefined) return file
      const guarded = {
        write: (position: number, pages: Uint8Array): boolean => {
          this.#lock.check()
          return direct.write(position, pages)
        },
        close: (): void => direct.close(),
      }
      return new AppendedFile({ name, file, direct: guarded, syncs: this.#syncs, pages: this.#forDirectWrites().pages })
    })
  }

  rename(from: string, to: string): void {
    this.#attempt(from, () => renameFile(this.#path(from), this.#path(to)))
  }

  remove(name: string, freeing: 'now' | 'later' = 'now'): void {
    const remove = freeing === 'later' ? removeFile : deleteFile
    this.#attempt(name, () => remove(this.#path(name)))
  }

  syncDirectory(): void {
    this.#attempt(this.#directory, () => syncDirectorySync(this.#directory))
  }

  prepare(name: string, bytes: number, ready: Done, dueBytes = (): number => bytes): void {
    if (this.#isClosing) return
    this.#preparing++
    const ended = (error?: unknown): void => {
      this.#preparing--
      if (this.#isClosing) this.#releaseWhenIdle()
      else ready(error === undefined ? undefined : diskFailed(name, error))
    }
    const { zeros } = this.#forDirectWrites()
    const isGivenUp = (): boolean => this.#isClosing
    allocate({ path: this.#path(name), bytes, zeros, dueBytes, isGivenUp }).then(() => ended(), ended)
  }

  get syncs(): Syncs {
    return this.#syncs
  }

  /**
   * Closes the directory. Once no write of this process is in progress, releases the lock and calls `done`. Pending
   * callbacks are never called. Close all files before.
   */
  close(done: () => void = () => {}): void {
    this.#isClosing = true
    this.#closed = done
    this.#syncs.close()
    this.#releaseWhenIdle()
  }

  #forDirectWrites(): { readonly pages: Uint8Array; readonly zeros: Uint8Array } {
    if (this.#memory === undefined) {
      const both = allocatePages(2 * MEBIBYTE)
      this.#memory = { pages: both.subarray(0, MEBIBYTE), zeros: both.subarray(MEBIBYTE) }
    }
    return this.#memory
  }

  #releaseWhenIdle(): void {
    if (this.#preparing > 0) return
    this.#lock.release()
    this.#closed()
  }

  #path(name: string): string {
    return join(this.#directory, name)
  }

  #attempt<Result>(name: string, action: () => Result): Result {
    try {
      this.#lock.check()
      return action()
    } catch (error) {
      // A missing file may mean that the whole directory is gone.
      if (hasCode(error, 'ENOENT')) this.#lock.check(0)
      throw diskFailed(name, error)
    }
  }
}

interface FilePorts {
  readonly name: string
  readonly syncs: Syncs
  readonly fetches: Fetches
  readonly lock: Pick<DirectoryLock, 'check'>
}

class DirectoryFile implements DiskFile {
  readonly #name: string
  readonly #descriptor: number
  readonly #syncs: Syncs
  readonly #fetches: Fetches
  readonly #lock: Pick<DirectoryLock, 'check'>
  #size: number
  #unsyncedBytes = 0
  /** The syncs and fetches that have not ended yet. */
  #underWay = 0
  #isClosed = false

  constructor({ name, syncs, fetches, lock }: FilePorts, descriptor: number) {
    this.#name = name
    this.#descriptor = descriptor
    this.#syncs = syncs
    this.#fetches = fetches
    this.#lock = lock
    this.#size = fstatSync(descriptor).size
  }

  get size(): number {
    return this.#size
  }

  read(position: number, length: number, into?: Uint8Array): Uint8Array {
    const most = Math.max(0, Math.min(length, this.#size - position))
    const bytes = into?.subarray(0, most) ?? new Uint8Array(most)
    this.#attempt(() => {
      for (let at = 0; at < bytes.length;) {
        const read = readSync(this.#descriptor, bytes, at, bytes.length - at, position + at)
        if (read === 0) throw new Error('the file has become shorter')
        at += read
      }
    })
    return bytes
  }

  fetch(position: number, into: Uint8Array, done: (bytes: number) => void): void {
    assert(!this.#isClosed, 'a file is fetched while it is open')
    this.#underWay++
    const fetched = (bytes: number): void => {
      this.#ended()
      if (!this.#isClosed) done(bytes)
    }
    this.#fetches.add(this.#descriptor, { position, into, done: fetched })
  }

  write(position: number, bytes: Uint8Array): void {
    this.#attempt(() => {
      this.#lock.check()
      for (let at = 0; at < bytes.length;) {
        at += writeSync(this.#descriptor, bytes, at, bytes.length - at, position + at)
      }
    })
    this.#unsyncedBytes += bytes.length
    this.#size = Math.max(this.#size, position + bytes.length)
  }

  sync(done: Done): void {
    assert(!this.#isClosed, `${this.#name} is open`)
    const bytes = this.#unsyncedBytes
    this.#unsyncedBytes = 0
    this.#underWay++
    this.#syncs.sync(this.#descriptor, bytes, (error) => {
      this.#ended()
      done(error && diskFailed(this.#name, error))
    })
  }

  truncate(bytes: number): void {
    this.#attempt(() => {
      this.#lock.check()
      ftruncateSync(this.#descriptor, bytes)
    })
    this.#size = bytes
  }

  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#underWay -= this.#fetches.cancel(this.#descriptor)
    this.#closeWhenIdle()
  }

  #ended(): void {
    this.#underWay--
    if (this.#isClosed) this.#closeWhenIdle()
  }

  /** Closes the file unless a thread still uses it: otherwise another file could get the same descriptor meanwhile. */
  #closeWhenIdle(): void {
    if (this.#underWay === 0) this.#attempt(() => closeSync(this.#descriptor))
  }

  #attempt(action: () => void): void {
    try {
      action()
    } catch (error) {
      throw diskFailed(this.#name, error)
    }
  }
}

/** The size from which freeing a file takes noticeable time. This is an estimate: 64 MiB take about 10 ms. */
const LARGE_BYTES = 4 * 1024 * 1024

/**
 * Deletes a file without waiting until the file system has freed its blocks.
 *
 * The name is gone when this returns. A large file keeps its blocks until another thread has closed it.
 */
export function removeFile(path: string): void {
  const descriptor = openIfLarge(path)
  try {
    deleteFile(path)
  } finally {
    if (descriptor !== undefined) close(descriptor, () => {})
  }
}

/** Returns undefined for a file that cannot be opened, because it may still be possible to delete it. */
function openIfLarge(path: string): number | undefined {
  try {
    return statSync(path).size >= LARGE_BYTES ? openSync(path, 'r') : undefined
  } catch {
    return undefined
  }
}

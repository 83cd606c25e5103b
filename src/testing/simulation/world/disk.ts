/** Simulates a disk in memory. At a crash the disk loses what a real disk may lose, as its seed decides. */

import { assert } from '../../../base/assert.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import type { Random } from '../../../base/random.ts'
import type { Millis, TimePorts } from '../../../base/time.ts'
import type { Disk, DiskFile, Done } from '../../../native/engine/host/port.ts'
import { Inode, PAGE } from './inode.ts'

export type DiskOperation =
  | 'list'
  | 'open'
  | 'create'
  | 'read'
  | 'write'
  | 'sync'
  | 'truncate'
  | 'rename'
  | 'remove'
  | 'prepare'
  | 'sync-directory'

export interface VirtualDiskOptions {
  /** The random numbers that decide what survives a crash. */
  readonly random: Random
  /** The virtual time that operations take. Without it, a sync calls back at once. */
  readonly time?: VirtualDiskTime
  /** How many bytes all files together may have. Writes beyond that fail as on a full disk. Default: no limit. */
  readonly capacity?: () => number
  /** The size of the disk, of which other programs use what `capacity` leaves. Default: the capacity. */
  readonly totalBytes?: number | undefined
  /**
   * Called before every operation of the disk with the operation's number, from 1. If this function throws a
   * `TroupeError`, the operation fails.
   */
  readonly before?: (operation: DiskOperation, count: number) => void
}

export interface VirtualDiskTime extends TimePorts {
  readonly syncMillis: () => Millis
  /**
   * Blocks the writer during direct writes to appended files. Without this function, such writes go through the cache.
   */
  readonly spin?: (forMs: Millis) => void
}

/**
 * The longest duration of a direct write. After one that took longer, writes use the cache for a multiple of its
 * duration, as on the real disk.
 */
const SLOW_MS: Millis = 50
const SLOW_FOR = 20

/**
 * The disk as one process uses it. After `crash` (the power fails) and `kill` (the process ends) this object is
 * unusable and makes no callbacks. `reopen` returns the disk for the next process.
 */
export class VirtualDisk implements Disk {
  readonly #options: VirtualDiskOptions
  readonly #device: Device
  readonly #access: Access

  constructor(options: VirtualDiskOptions, device: Device = new Device()) {
    this.#options = options
    this.#device = device
    this.#access = new Access(options, device)
  }

  list(): readonly string[] {
    this.#access.begin('list')
    return [...this.#device.names.keys()].sort()
  }

  space(): ReturnType<Disk['space']> {
    const { capacity = () => Number.POSITIVE_INFINITY, totalBytes = capacity() } = this.#options
    return { freeBytes: Math.max(0, capacity() - this.bytes), totalBytes }
  }

  open(name: string, createBytes?: number): DiskFile {
    this.#access.begin(createBytes === undefined ? 'open' : 'create')
    if (createBytes !== undefined) {
      this.#access.reserve(createBytes)
      this.#device.change([[name, new Inode(createBytes)]])
      this.#device.syncDirectory()
    }
    return new VirtualFile(this.#access, name, this.#device.inode(name))
  }

  openAppended(name: string): DiskFile {
    this.#access.begin('open')
    return new AppendedFile(this.#access, name, this.#device.inode(name))
  }

  rename(from: string, to: string): void {
    this.#access.begin('rename')
    const inode = this.#device.inode(from)
    this.#device.change([
      [from, undefined],
      [to, inode],
    ])
  }

  remove(name: string): void {
    this.#access.begin('remove')
    this.#device.inode(name)
    this.#device.change([[name, undefined]])
  }

  syncDirectory(): void {
    this.#access.begin('sync-directory')
    this.#device.syncDirectory()
  }

  prepare(name: string, bytes: number, ready: Done): void {
    this.#access.later('prepare', ready, () => {
      if (this.#device.names.get(name)?.bytes.length !== bytes) {
        this.#access.reserve(bytes)
        this.#device.change([[name, new Inode(bytes)]])
      }
      return () => this.#device.syncDirectory()
    })
  }

  /**
   * Cuts the power of the disk. Each unsynced sector survives, is lost or is torn, and new names may be lost without
   * `syncDirectory`. With `'unreadable'`, the disk cannot read torn pages until `repair`.
   */
  crash(torn: 'readable' | 'unreadable' = 'readable'): void {
    this.#access.isAlive = false
    this.#device.crash(this.#options.random, torn === 'unreadable')
  }

  /** Makes the content of the chosen files durable, as the operating system does by itself after a while. */
  writeBack(isChosen: (name: string) => boolean): void {
    for (const [name, inode] of this.#device.names) if (isChosen(name)) inode.startSync()()
  }

  /** The bytes of all files together. */
  get bytes(): number {
    return this.#device.bytes
  }

  /** The name and the size of each file. */
  get sizes(): readonly (readonly [string, number])[] {
    return Array.from(this.#device.names, ([name, { bytes }]) => [name, bytes.length])
  }

  /** Makes every page of the disk readable again. */
  repair(): void {
    this.#device.repair()
  }

  /**
   * Ends the process that uses the disk. The operating system keeps the writes of the process, but they are still not
   * synced.
   */
  kill(): void {
    this.#access.isAlive = false
  }

  /** Returns the disk as the next process uses it. */
  reopen(options: VirtualDiskOptions = this.#options): VirtualDisk {
    assert(!this.#access.isAlive, 'a disk is reopened after a crash or kill')
    return new VirtualDisk(options, this.#device)
  }

  /** Damages one bit of a file, on the disk and in the cache. */
  flip(name: string, offset: number, bit = 0): void {
    const { bytes } = this.#device.inode(name)
    bytes[offset] = (bytes[offset] ?? 0) ^ (1 << bit)
  }

  /** Returns an independent copy of the disk, as if this process had been killed now. */
  clone(options: VirtualDiskOptions = this.#options): VirtualDisk {
    return new VirtualDisk(options, this.#device.clone())
  }
}

class VirtualFile implements DiskFile {
  readonly #access: Access
  readonly #name: string
  readonly #inode: Inode
  #isOpen = true

  constructor(access: Access, name: string, inode: Inode) {
    this.#access = access
    this.#name = name
    this.#inode = inode
  }

  get size(): number {
    return this.#inode.bytes.length
  }

  read(position: number, length: number, into?: Uint8Array): Uint8Array {
    this.#begin('read')
    const read = this.#inode.read(position, length)
    if (into === undefined) return read.slice()
    into.set(read)
    return into.subarray(0, read.length)
  }

  fetch(position: number, into: Uint8Array, done: (bytes: number) => void): void {
    assert(this.#isOpen, `${this.#name} is open`)
    let read: Uint8Array = new Uint8Array(0)
    const start = (): (() => void) => {
      read = this.#inode.read(position, into.length).slice()
      return () => into.set(read)
    }
    const ended = (): void => {
      if (this.#isOpen) done(read.length)
    }
    this.#access.later('read', (error) => (error === undefined ? ended() : this.#access.defer(ended)), start)
  }

  write(position: number, bytes: Uint8Array): void {
    this.#begin('write')
    this.#access.reserve(Math.max(0, position + bytes.length - this.size))
    this.#inode.write(position, bytes)
  }

  sync(done: Done): void {
    assert(this.#isOpen, `${this.#name} is open`)
    this.#access.later(
      'sync',
      (error) => {
        if (error !== undefined) this.#inode.failSync()
        done(error)
      },
      () => this.#inode.startSync(),
    )
  }

  truncate(bytes: number): void {
    this.#begin('truncate')
    this.#inode.resize(bytes)
  }

  close(): void {
    this.#isOpen = false
  }

  /**
   * Writes directly to the disk and blocks until the bytes are durable. Returns false if the disk is too slow for that.
   */
  protected writeThrough(position: number, bytes: Uint8Array): boolean {
    if (!this.#access.spin()) return false
    this.#begin('write')
    this.#inode.writeThrough(position, bytes)
    return true
  }

  #begin(operation: DiskOperation): void {
    assert(this.#isOpen, `${this.#name} is open`)
    this.#access.begin(operation)
  }
}

/** A file that is written in whole pages, as direct writes to the real disk are. */
class AppendedFile extends VirtualFile {
  #end = 0
  /** Whether there may be unsynced writes in the cache, by this process or an earlier one. */
  #isCached = true

  override write(position: number, bytes: Uint8Array): void {
    assert(position === this.#end, 'an appended file is written from front to back')
    this.#end += bytes.length
    const start = position - (position % PAGE)
    const pages = new Uint8Array(Math.ceil((this.#end - start) / PAGE) * PAGE)
    pages.set(this.read(start, position - start))
    pages.set(bytes, position - start)
    if (this.writeThrough(start, pages)) return
    this.#isCached = true
    super.write(start, pages)
  }

  override sync(done: Done): void {
    if (!this.#isCached) {
      done(undefined)
      return
    }
    this.#isCached = false
    super.sync(done)
  }
}

/** Performs the operations of one process. Counts, delays and fails them as the options say. */
class Access {
  isAlive = true
  readonly #options: VirtualDiskOptions
  readonly #device: Device
  #slowUntil: Millis = 0

  constructor(options: VirtualDiskOptions, device: Device) {
    this.#options = options
    this.#device = device
  }

  begin(operation: DiskOperation): void {
    assert(this.isAlive, 'the process of this disk has ended')
    this.#device.operations++
    this.#options.before?.(operation, this.#device.operations)
  }

  reserve(bytes: number): void {
    if (bytes === 0 || this.#device.bytes + bytes <= (this.#options.capacity?.() ?? Number.POSITIVE_INFINITY)) return
    throw new TroupeError('DISK_FAILED', 'no space left on device', { details: { errno: 'ENOSPC', isFull: true } })
  }

  /** Blocks the thread for a direct write. Returns false at once if the last direct write was slow. */
  spin(): boolean {
    const { time } = this.#options
    if (time?.spin === undefined || time.clock.now() < this.#slowUntil) return false
    const millis = time.syncMillis()
    time.spin(millis)
    if (millis > SLOW_MS) this.#slowUntil = time.clock.now() + SLOW_FOR * millis
    return true
  }

  /** Runs a task in a later turn of the event loop, or at once on a disk without time. */
  defer(task: () => void): void {
    if (this.#options.time === undefined) task()
    else this.#options.time.scheduler.defer(task)
  }

  /** Starts an operation at once, and calls the function that `start` returned when it ends. */
  later(operation: DiskOperation, done: Done, start: () => () => void): void {
    let end: () => void
    try {
      this.begin(operation)
      end = start()
    } catch (error) {
      if (!isTroupeError(error)) throw error
      done(error)
      return
    }
    const finish = () => {
      if (!this.isAlive) return
      end()
      done(undefined)
    }
    const { time } = this.#options
    if (time === undefined) finish()
    else time.scheduler.at(time.clock.now() + time.syncMillis(), finish)
  }
}

type NameChange = readonly (readonly [name: string, inode: Inode | undefined])[]

/** The content of the disk, with the cache of the operating system. */
class Device {
  names: Map<string, Inode> = new Map()
  operations: number = 0
  /** The synced names of files, and the changes since, in order. */
  #durable = new Map<string, Inode>()
  #changes: NameChange[] = []

  get bytes(): number {
    let sum = 0
    for (const inode of this.names.values()) sum += inode.bytes.length
    return sum
  }

  inode(name: string): Inode {
    const inode = this.names.get(name)
    if (inode === undefined) throw new TroupeError('DISK_FAILED', `there is no file ${name}`)
    return inode
  }

  change(change: NameChange): void {
    this.#changes.push(change)
    apply(this.names, change)
  }

  syncDirectory(): void {
    this.#durable = new Map(this.names)
    this.#changes = []
  }

  /**
   * Loses a part of the changes of names at a crash. A file system journals them in order, so only the last ones can be
   * lost.
   */
  crash(random: Random, isTornUnreadable: boolean): void {
    const survivors = random.below(this.#changes.length + 1)
    this.names = this.#durable
    for (const change of this.#changes.slice(0, survivors)) apply(this.names, change)
    this.syncDirectory()
    for (const inode of new Set(this.names.values())) {
      const torn = inode.crash(random)
      if (isTornUnreadable) for (const page of torn) inode.unreadable.add(page)
    }
  }

  repair(): void {
    for (const inode of this.names.values()) inode.unreadable.clear()
  }

  clone(): Device {
    const copies = new Map<Inode, Inode>()
    const copyOf = (inode: Inode): Inode => copies.getOrInsertComputed(inode, () => inode.clone())
    const copy = new Device()
    for (const [name, inode] of this.names) copy.names.set(name, copyOf(inode))
    for (const [name, inode] of this.#durable) copy.#durable.set(name, copyOf(inode))
    copy.#changes = this.#changes.map((change) => change.map(([name, inode]) => [name, inode && copyOf(inode)]))
    return copy
  }
}

function apply(names: Map<string, Inode>, change: NameChange): void {
  for (const [name, inode] of change) {
    if (inode === undefined) names.delete(name)
    else names.set(name, inode)
  }
}

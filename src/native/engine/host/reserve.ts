/**
 * Holds space on the disk in files without content, so that no other program can take it. A write that meets a full disk
 * gets its room from these files. See docs/decisions/0057-a-node-holds-a-reserve-on-its-disk.md.
 */

import { asRefusal, catchDiskError, isDiskFull } from './disk-error.ts'
import type { Disk, DiskFile } from './port.ts'

export const RESERVE_NAME: RegExp = /^reserve-(\d+)$/

const MEBIBYTE = 1024 * 1024
const PAGE_BYTES = 4096
/** The base of the reserve on a disk of at least `DISK_PARTS` times this size. */
const BASE_BYTES = 8 * MEBIBYTE
const DISK_PARTS = 8
/** The most bytes that the node writes while it waits, to take back space before another program does. */
const REFILL_BYTES = 64 * MEBIBYTE
const ZEROS: Uint8Array = new Uint8Array(64 * 1024)

/** The part of the base that only a sweep or a start may take. Otherwise nothing could free a log that has the rest. */
const SWEEP_PART = 3 / 16
/** The part of the base that each kind of file must leave to the kinds that a node needs more. */
const LEFT_BY: Readonly<Record<FileKind, number>> = { pieces: SWEEP_PART, snapshots: 1 / 16, log: 1 / 128, manifest: 0 }

type FileKind = 'pieces' | 'snapshots' | 'log' | 'manifest'

interface Part {
  readonly name: string
  bytes: number
  isUnsynced?: boolean
}

export class Reserve {
  /** The room that the log needs for deletions, elections and restarts. All other limits of space follow from it. */
  readonly baseBytes: number
  /** The size of the largest file that the log may allocate now. */
  segmentBytes = 0
  /** The room that the log must leave for the snapshots of a sweep. */
  sweepBytes = 0
  readonly #disk: Disk
  readonly #parts: Part[] = []
  #newest = 0
  #bytes = 0
  #wantedBytes = 0
  #isGrowing = false
  /** Whether the disk has refused the last write. Its count of free bytes does not show a quota. */
  #isExhausted = false

  /** Finds the reserve of the previous process, and changes nothing. */
  constructor(disk: Disk) {
    this.#disk = disk
    const { freeBytes, totalBytes } = disk.space()
    this.baseBytes = Math.min(BASE_BYTES, totalBytes / DISK_PARTS)
    this.leave(freeBytes - this.baseBytes)
    // A node that starts on a full disk does not know its needs yet, and keeps all room that it frees.
    this.#isExhausted = freeBytes < this.baseBytes / 2
    if (this.#isExhausted) this.#wantedBytes = Number.POSITIVE_INFINITY
    for (const name of disk.list().filter((one) => RESERVE_NAME.test(one))) {
      const file = disk.open(name)
      file.close()
      this.#newest = Math.max(this.#newest, Number(RESERVE_NAME.exec(name)?.[1]))
      this.#add(name, file.size)
    }
  }

  /** The size of the reserve's files. */
  get bytes(): number {
    return this.#bytes
  }

  /** The room on the disk beside the reserve. */
  get freeBytes(): number {
    return this.#isExhausted ? 0 : this.#disk.space().freeBytes
  }

  /** The room that snapshots must leave. */
  get lastBytes(): number {
    return this.baseBytes * LEFT_BY.snapshots
  }

  /** The room into which the log may grow. */
  get logBytes(): number {
    return this.#disk.space().freeBytes + this.#bytes - this.sweepBytes - this.baseBytes * SWEEP_PART
  }

  /** Holds enough for a few restarts at once. This takes about a millisecond. */
  begin(): void {
    this.#wantedBytes = Math.max(this.#wantedBytes, this.#bytes, this.baseBytes / 8)
    this.#refill()
  }

  /** Adapts the size of the log's next files to the room that nothing else needs. */
  leave(spareBytes: number): void {
    const bytes = Math.max(PAGE_BYTES, this.baseBytes / 32, spareBytes / 16)
    this.segmentBytes = 2 ** Math.floor(Math.log2(bytes))
  }

  /** Shrinks the reserve to this size at once, or lets it grow in the background. */
  hold(bytes: number): void {
    this.#wantedBytes = bytes
    if (this.#bytes > bytes + this.baseBytes / 4) this.#release(this.#bytes - bytes)
    if (this.#isExhausted) this.#refill()
    else this.#grow()
    this.#sync()
  }

  /** A power failure would give unsynced room away. A failed sync loses nothing else. */
  #sync(): void {
    for (const part of this.#parts.filter(({ isUnsynced }) => isUnsynced)) {
      part.isUnsynced = false
      catchDiskError(() => {
        const file = this.#disk.open(part.name)
        file.sync(() => file.close())
      })
    }
  }

  /** Returns the disk for one kind of files. A write for which the reserve has no room either throws: see `lacksRoom`. */
  diskFor(kind: FileKind): Disk {
    const disk = this.#disk
    const draw: Draw = (bytes, write) => this.#draw(bytes, write, this.baseBytes * LEFT_BY[kind])
    return {
      list: () => disk.list(),
      space: () => disk.space(),
      open: (name, createBytes) =>
        new DrawingFile(
          draw(createBytes ?? 0, () => disk.open(name, createBytes)),
          draw,
        ),
      openAppended: (name) => disk.openAppended(name),
      rename: (from, to) => {
        draw(0, () => disk.rename(from, to))
        if (this.#isExhausted) this.#refill()
      },
      remove: (name, freeing) => {
        disk.remove(name, this.#isExhausted ? 'now' : freeing)
        if (this.#isExhausted) this.#refill()
      },
      syncDirectory: () => disk.syncDirectory(),
      prepare: (name, bytes, ready, dueBytes) => disk.prepare(name, bytes, ready, dueBytes),
    }
  }

  #draw<Result>(bytes: number, write: () => Result, leftBytes: number): Result {
    for (let attempt = 0; ; attempt++) {
      try {
        return write()
      } catch (error) {
        if (!isDiskFull(error)) throw error
        this.#isExhausted = true
        // Release no more than the write lacks, because another program would take the rest.
        const lacking = attempt === 0 ? bytes - this.#disk.space().freeBytes : (PAGE_BYTES / 2) * 2 ** attempt
        const isFutile = this.#bytes - leftBytes < (attempt === 0 ? lacking : 1)
        // A quota shows only in failed attempts, so take back what these have released.
        if (isFutile && attempt > 0) this.#refill()
        if (isFutile) throw asRefusal(error)
        this.#release(Math.min(this.#bytes - leftBytes, lacking))
      }
    }
  }

  #release(bytes: number): void {
    const kept = this.#bytes - Math.ceil(bytes)
    for (let part = this.#parts.at(-1); part !== undefined && this.#bytes > kept; part = this.#parts.at(-1)) {
      const cut = Math.min(part.bytes, this.#bytes - kept)
      const { name } = part
      part.bytes -= cut
      this.#bytes -= cut
      const size = part.bytes
      if (size === 0) this.#parts.pop()
      // An operator who looks for room may have deleted the file.
      catchDiskError(() => (size === 0 ? this.#disk.remove(name) : this.#change(name, (file) => file.truncate(size))))
    }
  }

  #grow(): void {
    const { baseBytes } = this
    if (this.#isGrowing || this.#bytes >= this.#wantedBytes) return
    const pages = Math.ceil((this.#bytes < 4 * baseBytes ? baseBytes / 4 : baseBytes) / PAGE_BYTES)
    if (this.freeBytes < pages * PAGE_BYTES) {
      this.#refill()
      return
    }
    const name = `reserve-${++this.#newest}`
    const ready = (error: Error | undefined): void => {
      this.#isGrowing = false
      this.#isExhausted ||= isDiskFull(error)
      if (error !== undefined) return
      this.#add(name, pages * PAGE_BYTES)
      this.#grow()
    }
    this.#isGrowing = true
    this.#disk.prepare(name, pages * PAGE_BYTES, ready, () => 0)
  }

  /** Takes what the reserve lacks, as far as the disk has it. A file system grants the space before any sync. */
  #refill(): void {
    const until = Math.min(this.#wantedBytes, this.#bytes + REFILL_BYTES)
    const fill = (part: Part, file: DiskFile): void => {
      for (let step = ZEROS.length; this.#bytes < until;) {
        const zeros = ZEROS.subarray(0, Math.min(step, Math.ceil(until - this.#bytes)))
        const error = catchDiskError(() => file.write(part.bytes, zeros))
        if (error === undefined) {
          part.bytes += zeros.length
          part.isUnsynced = true
          this.#bytes += zeros.length
        } else if (step > 1) step /= 16
        else throw error
      }
    }
    const error = catchDiskError(() => {
      if (this.#bytes >= until) return
      const part = this.#parts.at(-1) ?? this.#create()
      this.#change(part.name, (file) => fill(part, file))
    })
    if (this.#isExhausted) this.#sync()
    this.#isExhausted = isDiskFull(error)
    // The file is gone or broken, so the next attempt takes another one.
    if (error !== undefined && !this.#isExhausted) this.#bytes -= this.#parts.pop()?.bytes ?? 0
  }

  #create(): Part {
    const name = `reserve-${++this.#newest}`
    this.#disk.open(name, 0).close()
    return this.#add(name, 0)
  }

  #add(name: string, bytes: number): Part {
    const part = { name, bytes }
    this.#parts.push(part)
    this.#bytes += bytes
    return part
  }

  #change(name: string, change: (file: DiskFile) => void): void {
    const file = this.#disk.open(name)
    try {
      change(file)
    } finally {
      file.close()
    }
  }
}

/** Runs a write of so many bytes, and repeats it with room from the reserve while the disk is full. */
type Draw = <Result>(bytes: number, write: () => Result) => Result

class DrawingFile implements DiskFile {
  readonly #file: DiskFile
  readonly #draw: Draw

  constructor(file: DiskFile, draw: Draw) {
    this.#file = file
    this.#draw = draw
  }

  get size(): number {
    return this.#file.size
  }

  read(position: number, length: number, into?: Uint8Array): Uint8Array {
    return this.#file.read(position, length, into)
  }

  fetch(position: number, into: Uint8Array, done: (bytes: number) => void): void {
    this.#file.fetch(position, into, done)
  }

  write(position: number, bytes: Uint8Array): void {
    this.#draw(bytes.length, () => this.#file.write(position, bytes))
  }

  sync(done: (error: Error | undefined) => void): void {
    this.#file.sync(done)
  }

  truncate(bytes: number): void {
    this.#file.truncate(bytes)
  }

  close(): void {
    this.#file.close()
  }
}

/** Notes in a separate file how far the log reaches. Without this note, a log that lost its end looks complete. */

import { ByteReader, ByteWriter } from '../../../../base/binary/bytes.ts'
import { crc32 } from '../../../../base/binary/crc.ts'
import { isTroupeError } from '../../../../base/error.ts'
import { AtomicFile } from '../atomic-file.ts'
import { catchDiskError } from '../disk-error.ts'
import type { Disk, DiskFile, Done } from '../port.ts'

/** How far the disk has confirmed the log: the newest confirmed segment and batch; 0 before there is one. */
export interface LogEnd {
  readonly segment: number
  readonly sequence: number
}

export interface NotedHead extends LogEnd {
  /** The random number of the node's start that wrote this note; 0 when there is no note. */
  readonly salt: number
}

/**
 * The file `head`, which is written once, when a directory is claimed. Version 0.1.0 kept notes in this file, and needs
 * it to start.
 */
const FIRST_NAME = 'head'
const NAME = 'reach'
const SLOT_BYTES = 512
const SLOTS = 2
export const NO_NOTE: NotedHead = { segment: 0, sequence: 0, salt: 0 }

function firstFile(disk: Disk): AtomicFile {
  return new AtomicFile(disk, { name: FIRST_NAME, format: 2 })
}

/** Whether a directory has the file `head`, which is written before the directory is claimed. */
export function hasHead(disk: Disk): boolean {
  return disk.list().includes(FIRST_NAME)
}

/** Notes that there is no log yet. */
export function beginHead(disk: Disk, done: Done): void {
  const writer = new ByteWriter(16)
  writer.u53(0)
  writer.u53(0)
  firstFile(disk).replace(writer.take(), done)
}

/** Reads the newest note of how far the log reaches. Throws `DATA_DAMAGED`, `VERSION_SKEW`. */
export function readHead(disk: Disk): NotedHead {
  const slots = disk.list().includes(NAME) ? readSlots(disk) : []
  const notes = [readFirst(disk, slots.length === 0), ...slots]
  const [newest = NO_NOTE] = notes.toSorted((one, other) => other.sequence - one.sequence)
  return { ...newest, segment: Math.max(...notes.map(({ segment }) => segment)) }
}

/** Reads the note of version 0.1.0. Ignores damage if there are newer notes. */
function readFirst(disk: Disk, isNeeded: boolean): NotedHead {
  let content: Uint8Array | undefined
  try {
    content = firstFile(disk).read()
  } catch (error) {
    if (isNeeded || !isTroupeError(error, 'DATA_DAMAGED')) throw error
  }
  if (content === undefined) return NO_NOTE
  const reader = new ByteReader(content)
  // The first format of the file `head` had no sequence number.
  return { segment: reader.u53(), sequence: reader.remaining > 0 ? reader.u53() : 0, salt: 0 }
}

/** Reads the notes that are intact. A power failure may damage both places for notes. */
function readSlots(disk: Disk): NotedHead[] {
  const file = disk.open(NAME)
  try {
    return Array.from({ length: SLOTS }, (_, slot) => readSlot(file.read(slot * SLOT_BYTES, 28))).filter(
      (noted) => noted !== undefined,
    )
  } finally {
    file.close()
  }
}

function readSlot(bytes: Uint8Array): NotedHead | undefined {
  if (bytes.length < 28) return
  const reader = new ByteReader(bytes)
  if (reader.u32() !== crc32(bytes.subarray(4))) return
  return { segment: reader.u53(), sequence: reader.u53(), salt: reader.u53() }
}

/**
 * Writes the notes into two places of the file in turn. A note that is not synced survives the end of the process but
 * not a power failure; then the other place has the last synced note.
 */
export class LogHead {
  readonly #file: DiskFile
  readonly #salt: number
  #slot = 0
  #isSyncing = false
  /** The sync that starts after the present one. */
  #next: (() => void) | undefined

  /** @param isReset whether to discard the old notes */
  constructor(disk: Disk, salt: number, isReset: boolean) {
    this.#salt = salt
    const isThere = disk.list().includes(NAME) && !isReset
    this.#file = isThere ? disk.open(NAME) : disk.open(NAME, SLOTS * SLOT_BYTES)
  }

  /** Notes how far the log reaches, without waiting for the disk. Does nothing while a sync is in progress. */
  note(end: LogEnd): void {
    if (!this.#isSyncing) this.#write(end)
  }

  /** Notes how far the log reaches, and syncs the note. */
  sync(end: LogEnd, done: Done): void {
    if (this.#isSyncing) {
      this.#next = () => this.sync(end, done)
      return
    }
    const error = catchDiskError(() => this.#write(end))
    if (error !== undefined) {
      done(error)
      return
    }
    this.#isSyncing = true
    this.#file.sync((error) => {
      this.#isSyncing = false
      this.#slot = (this.#slot + 1) % SLOTS
      done(error)
      const next = this.#next
      this.#next = undefined
      next?.()
    })
  }

  close(): void {
    this.#file.close()
  }

  #write({ segment, sequence }: LogEnd): void {
    const writer = new ByteWriter(32)
    writer.u32(0)
    writer.u53(segment)
    writer.u53(sequence)
    writer.u53(this.#salt)
    const bytes = writer.take()
    new DataView(bytes.buffer, bytes.byteOffset).setUint32(0, crc32(bytes.subarray(4)), true)
    this.#file.write(this.#slot * SLOT_BYTES, bytes)
  }
}

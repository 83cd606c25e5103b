/** A correction restores bytes of a file from what the file still has: a checksum or a parity. */

import { wordAt } from '../../../base/binary/bytes.ts'
import { crc32, flippedBit } from '../../../base/binary/crc.ts'
import type { GroupId } from '../../../base/identity.ts'
import { type Disk, type DiskFile, toPromise } from './port.ts'

/** Other damage looks like one flipped bit once in 500,000 cases for each KiB. So longer parts are not corrected. */
const LONGEST_BYTES = 2 * 1024 * 1024

export interface Correction {
  readonly file: string
  readonly offset: number
  readonly bytes: Uint8Array
  /** Undefined if the bytes belong to no single group. */
  readonly group: GroupId | undefined
}

/** The bytes [from, until), whose CRC-32 is the word at `checksumAt`. */
export interface CheckedPart {
  readonly checksumAt: number
  readonly from: number
  readonly until: number
  readonly seed?: number
}

/** Corrects one flipped bit of a part or of its checksum, in place. Returns the offset of its byte, if there is one. */
export function correctBit(bytes: Uint8Array, part: CheckedPart): number | undefined {
  const { checksumAt, from, until, seed } = part
  if (until > bytes.length || until < from || until - from > LONGEST_BYTES) return undefined
  const difference = crc32(bytes.subarray(from, until), seed) ^ wordAt(bytes, checksumAt)
  const bit = difference === 0 ? undefined : flippedBit(difference, until - from)
  return bit === undefined ? flipOne(bytes, checksumAt, difference) : flipOne(bytes, from + (bit >> 3), 1 << (bit & 7))
}

/** Like `correctBit`, for a word whose value is known. */
export function correctWord(bytes: Uint8Array, at: number, word: number): number | undefined {
  return flipOne(bytes, at, wordAt(bytes, at) ^ word)
}

/** Flips a bit of a word, if the mask has exactly one. */
function flipOne(bytes: Uint8Array, word: number, mask: number): number | undefined {
  if (mask === 0 || (mask & (mask - 1)) !== 0) return undefined
  const bit = 31 - Math.clz32(mask)
  const at = word + (bit >> 3)
  bytes[at] = (bytes[at] ?? 0) ^ (1 << (bit & 7))
  return at
}

/** Shows a disk as it would be after these corrections, to readers that change nothing. */
export function corrected(disk: Disk, corrections: readonly Correction[]): Disk {
  const open = (name: string): DiskFile => {
    const own = corrections.filter(({ file }) => file === name)
    return own.length === 0 ? disk.open(name) : correctedFile(disk.open(name), own)
  }
  return {
    open,
    list: () => disk.list(),
    space: () => disk.space(),
    openAppended: (name) => disk.openAppended(name),
    rename: (from, to) => disk.rename(from, to),
    remove: (name) => disk.remove(name),
    syncDirectory: () => disk.syncDirectory(),
    prepare: (name, bytes, ready) => disk.prepare(name, bytes, ready),
  }
}

function correctedFile(file: DiskFile, corrections: readonly Correction[]): DiskFile {
  return {
    size: file.size,
    read(position, length, into) {
      const read = file.read(position, length, into)
      for (const { offset, bytes } of corrections) overlay(read, bytes, offset - position)
      return read
    },
    fetch: (position, into, done) => file.fetch(position, into, () => done(0)),
    write: (position, bytes) => file.write(position, bytes),
    sync: (done) => file.sync(done),
    truncate: (bytes) => file.truncate(bytes),
    close: () => file.close(),
  }
}

/** Copies as much of `source` as lies within `target`, if it begins at this offset. The offset may be negative. */
export function overlay(target: Uint8Array, source: Uint8Array, at: number): void {
  if (at < target.length) target.set(source.subarray(Math.max(0, -at), target.length - at), Math.max(0, at))
}

export async function applyCorrections(disk: Disk, corrections: readonly Correction[]): Promise<void> {
  for (const { file: name, offset, bytes } of corrections) {
    const file = disk.open(name)
    try {
      file.write(offset, bytes)
      await toPromise((done) => file.sync(done))
    } finally {
      file.close()
    }
  }
}

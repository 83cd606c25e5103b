/** Finds the single flipped bits in a log, which the checksums of its headers and records locate. */

import type { GroupId } from '../../../../base/identity.ts'
import { readWhole } from '../atomic-file.ts'
import { type Correction, correctBit, correctWord } from '../correction.ts'
import type { Disk } from '../port.ts'
import {
  BATCH_HEADER,
  MAGIC,
  RECORD_HEAD,
  readBatchHeader,
  readHead,
  SECTOR,
  segmentNamedAt,
  toSectors,
} from './format.ts'
import { segmentName, segmentNumbers } from './segments.ts'

export function logCorrections(disk: Disk): readonly Correction[] {
  return segmentNumbers(disk.list()).flatMap((segment) => segmentCorrections(disk, segment))
}

function segmentCorrections(disk: Disk, segment: number): readonly Correction[] {
  const file = segmentName(segment)
  const bytes = readWhole(disk, file)
  const found: Correction[] = []
  const note = (offset: number | undefined, group?: number): void => {
    if (offset !== undefined)
      found.push({ file, offset, bytes: Uint8Array.of(bytes[offset] ?? 0), group: group as GroupId | undefined })
  }
  const correctRecords = (from: number, end: number): void => {
    for (let at = from; at < end;) {
      const payload = at + RECORD_HEAD
      const flipped = correctBit(bytes, { checksumAt: at, from: at + 4, until: payload, seed: segment })
      const head = readHead(bytes, at, end, segment)
      if (head === undefined) return
      note(flipped, head.group)
      const inPayload = correctBit(bytes, { checksumAt: at + 4, from: payload, until: payload + head.length })
      // The head has proved the checksum of the payload.
      if (inPayload !== undefined && inPayload >= payload) note(inPayload, head.group)
      at = payload + head.length
    }
  }
  for (let at = 0; at + BATCH_HEADER <= bytes.length; at += SECTOR) {
    const inMagic = correctWord(bytes, at, MAGIC)
    if (segmentNamedAt(bytes, at) === undefined) continue
    const flipped = correctBit(bytes, { checksumAt: at + 4, from: at + 8, until: at + BATCH_HEADER })
    const header = readBatchHeader(bytes, at, segment)
    if (header === undefined) continue
    note(inMagic)
    note(flipped)
    correctRecords(at + BATCH_HEADER, Math.min(bytes.length, at + BATCH_HEADER + header.length))
    at += toSectors(BATCH_HEADER + header.length) - SECTOR
  }
  return found
}

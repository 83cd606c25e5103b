import { type ByteReader, type ByteWriter, malformed } from '../../../../base/binary/bytes.ts'
import { type Dot, readDot, readDots, writeDot, writeDots } from '../../../../base/causality/dot.ts'
import type { Stamp } from '../../../../base/causality/hybrid-clock.ts'
import { VersionVector } from '../../../../base/causality/version-vector.ts'
import { type EventualItem, hashOfItem } from '../../../../contract/model/eventual/item.ts'
import { PARTS } from './digests.ts'

/** An item as a listing names it: `mark` is a hash of its version. */
export interface ListedItem extends Dot {
  readonly mark: number
}

export interface ListedEntry {
  readonly map: string
  readonly key: string
  readonly items: readonly ListedItem[]
}

/** The items of a key that the receiver of a listing requests from its sender. */
export interface Wanted {
  readonly map: string
  readonly key: string
  readonly items: readonly Dot[]
  /** Items that the sender of the listing has seen and no longer has. */
  readonly outdated: readonly Dot[]
}

/**
 * A comparison of two replicas runs as follows. One sends digests (`compare`), and the other answers with more digests of
 * the parts that differ (`differing`). The first one lists the items of the ranges that differ (`listing`). The second
 * one sends what the list lacks (`changes`), and asks for what it lacks itself (`wanted`). At the end each says that the
 * other has got everything that it had seen when the comparison began (`done`, `confirmed`).
 *
 * A replica with hints lists their keys before its first comparison (`hints`). The other one answers as it answers a
 * listing. The changes of such a handoff have the type `hinted`.
 */
export type ReplicaMessage =
  /** All changes that the sender has made itself, from one number to another. */
  | {
      readonly type: 'news'
      readonly life: number
      readonly from: number
      readonly to: number
      readonly changes: Uint8Array
    }
  | {
      readonly type: 'compare'
      readonly round: number
      readonly seen: VersionVector
      /** The time of the sender's wall clock; 0 from version 0.2.0, which also ignores it. */
      readonly time: Stamp
      readonly digests: Uint32Array
    }
  | {
      readonly type: 'differing'
      readonly round: number
      readonly seen: VersionVector
      /** As in `compare`. */
      readonly time: Stamp
      readonly parts: readonly { readonly part: number; readonly digests: Uint32Array }[]
    }
  | {
      readonly type: 'listing'
      readonly round: number
      readonly ranges: readonly number[]
      readonly entries: readonly ListedEntry[]
    }
  | {
      readonly type: 'hints'
      readonly round: number
      readonly seen: VersionVector
      readonly entries: readonly ListedEntry[]
    }
  /** Changes one after the other, as `writeChange` writes them. */
  | { readonly type: 'changes' | 'hinted'; readonly changes: Uint8Array }
  | {
      readonly type: 'wanted'
      readonly round: number
      readonly entries: readonly Wanted[]
      /** The listed ranges that the sender has not compared yet. */
      readonly rest: readonly number[]
    }
  | { readonly type: 'done'; readonly round: number }
  | { readonly type: 'confirmed'; readonly round: number }

const TYPES = [
  'news',
  'compare',
  'differing',
  'listing',
  'changes',
  'wanted',
  'done',
  'confirmed',
  'hints',
  'hinted',
] as const

export function listed(item: EventualItem): ListedItem {
  return { life: item.life, number: item.number, mark: hashOfItem(item, 0) }
}

export function writeMessage(writer: ByteWriter, message: ReplicaMessage): void {
  writer.u8(TYPES.indexOf(message.type))
  if ('round' in message) writer.u53(message.round)
  if ('seen' in message) message.seen.write(writer)
  switch (message.type) {
    case 'news':
      writeNewsHead(writer, message)
      writer.raw(message.changes)
      break
    case 'compare':
      for (const digest of message.digests) writer.u32(digest)
      break
    case 'differing':
      writeAll(writer, message.parts, ({ part, digests }) => {
        writer.u32(part)
        for (const digest of digests) writer.u32(digest)
      })
      break
    case 'listing':
      writeAll(writer, message.ranges, (range) => writer.u32(range))
      writeAll(writer, message.entries, (entry) => writeListed(writer, entry))
      break
    case 'hints':
      writeAll(writer, message.entries, (entry) => writeListed(writer, entry))
      break
    case 'changes':
    case 'hinted':
      writer.raw(message.changes)
      break
    case 'wanted':
      writeAll(writer, message.entries, ({ map, key, items, outdated }) => {
        writer.text(map)
        writer.text(key)
        writeDots(writer, items)
        writeDots(writer, outdated)
      })
      writeAll(writer, message.rest, (range) => writer.u32(range))
      break
    case 'done':
    case 'confirmed':
      break
  }
  if ('time' in message) writer.u53(message.time)
}

/** Whether a frame, whose first byte is not part of the message, has the type `news`. */
export function isNews(frame: Uint8Array): boolean {
  return TYPES[frame[1] ?? -1] === 'news'
}

/** Begins a message of the type `news`, whose changes follow up to its end. */
export function beginNews(writer: ByteWriter, head: { life: number; from: number; to: number }): void {
  writer.u8(TYPES.indexOf('news'))
  writeNewsHead(writer, head)
}

export function readMessage(reader: ByteReader): ReplicaMessage {
  const code = reader.u8()
  const type = TYPES[code]
  switch (type) {
    case 'news':
      return { type, life: reader.u53(), from: reader.u53(), to: reader.u53(), changes: reader.raw(reader.remaining) }
    case 'compare':
      return { type, ...readHead(reader), digests: readDigests(reader), time: readTime(reader) }
    case 'differing':
      return {
        type,
        ...readHead(reader),
        parts: readAll(reader, () => ({ part: reader.u32(), digests: readDigests(reader) })),
        time: readTime(reader),
      }
    case 'listing':
      return {
        type,
        round: reader.u53(),
        ranges: readAll(reader, () => reader.u32()),
        entries: readAll(reader, () => readListed(reader)),
      }
    case 'hints':
      return { type, ...readHead(reader), entries: readAll(reader, () => readListed(reader)) }
    case 'changes':
    case 'hinted':
      return { type, changes: reader.raw(reader.remaining) }
    case 'wanted':
      return {
        type,
        round: reader.u53(),
        entries: readAll(reader, () => readWanted(reader)),
        rest: readAll(reader, () => reader.u32()),
      }
    case 'done':
    case 'confirmed':
      return { type, round: reader.u53() }
    default:
      throw malformed(`a message between replicas has the unknown type ${code}`)
  }
}

function writeNewsHead(writer: ByteWriter, { life, from, to }: { life: number; from: number; to: number }): void {
  writer.u53(life)
  writer.u53(from)
  writer.u53(to)
}

function writeListed(writer: ByteWriter, { map, key, items }: ListedEntry): void {
  writer.text(map)
  writer.text(key)
  writeAll(writer, items, (item) => {
    writeDot(writer, item)
    writer.u32(item.mark)
  })
}

function readHead(reader: ByteReader): { readonly round: number; readonly seen: VersionVector } {
  return { round: reader.u53(), seen: VersionVector.read(reader) }
}

function readTime(reader: ByteReader): Stamp {
  return reader.remaining === 0 ? 0 : reader.u53()
}

function readListed(reader: ByteReader): ListedEntry {
  const map = reader.text()
  const key = reader.text()
  return { map, key, items: readAll(reader, () => ({ ...readDot(reader), mark: reader.u32() })) }
}

function readWanted(reader: ByteReader): Wanted {
  return { map: reader.text(), key: reader.text(), items: readDots(reader), outdated: readDots(reader) }
}

function readDigests(reader: ByteReader): Uint32Array {
  return Uint32Array.from({ length: 2 * PARTS }, () => reader.u32())
}

function writeAll<Part>(writer: ByteWriter, parts: readonly Part[], write: (part: Part) => void): void {
  writer.u32(parts.length)
  for (const part of parts) write(part)
}

function readAll<Part>(reader: ByteReader, read: () => Part): readonly Part[] {
  const parts: Part[] = []
  for (let left = reader.u32(); left > 0; left--) parts.push(read())
  return parts
}

/** Encodes the requests for eventually consistent maps, and their answers. */

import { type BufferView, type ByteReader, type ByteWriter, malformed } from '../../../base/binary/bytes.ts'
import { type Dot, readDot, readDots, writeDot, writeDots } from '../../../base/causality/dot.ts'
import type { Stamp } from '../../../base/causality/hybrid-clock.ts'
import { KEY_LIMIT_BYTES, TTL_LIMIT_MS } from '../../../base/limit.ts'
import type { Millis } from '../../../base/time.ts'
import type { KeyChange } from '../../../contract/model/eventual/change-feed.ts'
import { type EventualItem, isDeadline, readItem, writeItem } from '../../../contract/model/eventual/item.ts'
import type { FoundEntry, Page, Selection } from '../../../contract/model/eventual/page.ts'
import { readWrite, type Write, writeWrite } from '../../../contract/model/eventual/step.ts'
import type { MapSize } from '../../../contract/model/status.ts'

/** The node answers once it has the changes in `after`, or refuses after `waitMs`. */
export interface Condition {
  readonly after: readonly Dot[]
  readonly waitMs: Millis
}

export type EventualCall =
  | {
      readonly type: 'read'
      readonly map: string
      readonly key: string
      readonly isNewest: boolean
      /** Whether the answer begins with the node's time, as an f64. */
      readonly isDated?: boolean
      /** If given, the node ignores `after`, and answers once it has compared its data with all members but these. */
      readonly without?: readonly string[]
    }
  | {
      readonly type: 'write'
      readonly write: Write
      /** A node that gets the write later than this does not execute it; 0 for no limit. */
      readonly until: Stamp
    }
  | {
      readonly type: 'scan'
      readonly selection: Selection
      readonly limit: number
    }
  /** Lists the maps that have keys. */
  | { readonly type: 'list' }
  /**
   * Adds a key with all its items from a backup, unless the key exists. If another node may have added it, this one
   * compares its data with all members first.
   */
  | { readonly type: 'load'; readonly map: string; readonly entry: FoundEntry; readonly mayExist: boolean }

export type EventualRequest = Condition & EventualCall

const TYPES = ['read', 'write', 'scan', 'list', 'load', 'timed'] as const
/** A flag of each scan. Without it, a node of version 0.5.0 hides the deadlines of entries. */
const READS_DEADLINES = 4

export function writeEventualRequest(writer: ByteWriter, request: EventualCall, { after, waitMs }: Condition): void {
  writer.u8(TYPES.indexOf(request.type === 'write' && isTimed(request) ? 'timed' : request.type))
  writeDots(writer, after)
  writer.f64(waitMs)
  if (request.type === 'write') {
    writer.u53(request.until)
    writeWrite(writer, request.write)
    const { expiry } = request.write
    if (expiry === undefined) return
    writer.f64(expiry.ttl)
    writer.u8(expiry.keepTtl ? 1 : 0)
    if (expiry.since !== undefined) writer.f64(expiry.since)
  } else if (request.type === 'read') {
    writer.text(request.map)
    writer.text(request.key)
    writer.u8((request.isNewest ? 1 : 0) + (request.isDated === true ? 2 : 0))
    if (request.without === undefined) return
    writer.u32(request.without.length)
    for (const node of request.without) writer.text(node)
  } else if (request.type === 'scan') {
    const { map, from, until, isNewest, isContested } = request.selection
    writer.text(map)
    writer.text(from)
    writer.text(until)
    writer.u8((isNewest ? 1 : 0) + (isContested ? 2 : 0) + READS_DEADLINES)
    writer.u32(request.limit)
  } else if (request.type === 'load') {
    writer.text(request.map)
    writer.text(request.entry.key)
    writeItems(writer, request.entry.items)
    writer.u8(request.mayExist ? 1 : 0)
  }
}

/**
 * @param buffer the same for all requests of a frame, which are then read faster
 * @param readPlainWrite reads the most common type of write faster, and leaves the others
 */
export function readEventualRequest(
  bytes: Uint8Array,
  buffer: BufferView,
  readPlainWrite: (reader: ByteReader, view: DataView) => Write | undefined,
): EventualRequest {
  const reader = buffer.readerOf(bytes)
  const code = reader.u8()
  const type = TYPES[code]
  const after = readDots(reader)
  const waitMs = reader.f64()
  if (type === 'write') {
    const until = reader.u53()
    return { type, after, waitMs, until, write: readPlainWrite(reader, buffer.view) ?? readWrite(reader) }
  }
  if (type === 'timed') return { type: 'write', after, waitMs, until: reader.u53(), write: readTimedWrite(reader) }
  if (type === 'read') {
    const [map, key, flags] = [reader.text(), reader.text(), reader.u8()]
    const read = { type, after, waitMs, map, key, isNewest: (flags & 1) !== 0, isDated: (flags & 2) !== 0 }
    if (reader.remaining === 0) return read
    const without: string[] = []
    for (let left = reader.u32(); left > 0; left--) without.push(reader.text())
    return { ...read, without }
  }
  if (type === 'list') return { type, after, waitMs }
  if (type === 'load') {
    const map = reader.text(KEY_LIMIT_BYTES)
    const entry = { key: reader.text(KEY_LIMIT_BYTES), items: readItems(reader) }
    return { type, after, waitMs, map, entry, mayExist: reader.u8() === 1 }
  }
  if (type !== 'scan') throw malformed(`a request for an eventually consistent map has the unknown type ${code}`)
  const range = { map: reader.text(), from: reader.text(), until: reader.text() }
  const flags = reader.u8()
  const selection = { ...range, isNewest: (flags & 1) !== 0, isContested: (flags & 2) !== 0 }
  return { type, after, waitMs, selection, limit: reader.u32() }
}

function readTimedWrite(reader: ByteReader): Write {
  const write = readWrite(reader)
  const ttl = reader.f64()
  if (!(ttl >= 1 && (ttl <= TTL_LIMIT_MS || ttl === Number.POSITIVE_INFINITY)))
    throw malformed(`a write has the time to live ${ttl}`)
  const keepTtl = reader.u8() === 1
  if (reader.remaining === 0) return { ...write, expiry: { ttl, keepTtl } }
  const since = reader.f64()
  if (!(since >= 0)) throw malformed(`the time to live of a write begins at ${since}`)
  return { ...write, expiry: { ttl, keepTtl, since } }
}

/** Whether a request lets a key expire. It then needs `OPERATION.eventualTimed`. */
export function isTimed(request: EventualCall): boolean {
  if (request.type === 'write') return request.write.expiry !== undefined
  return request.type === 'load' && request.entry.items.some(isDeadline)
}

/** The answer to a write. If the number of `change` is 0, the write came too late and was not executed. */
export interface WrittenAnswer {
  readonly change: Dot
  readonly stamp: Stamp
  /** The time of the node's wall clock. The write's stamp is later if it follows one of a faster clock. */
  readonly time: Stamp
  readonly hasFound: boolean
}

export function writeWritten(writer: ByteWriter, { change, stamp, time, hasFound }: WrittenAnswer): void {
  writeDot(writer, change)
  writer.u53(stamp)
  writer.u53(time)
  writer.u8(hasFound ? 1 : 0)
}

export function readWritten(reader: ByteReader): WrittenAnswer {
  return { change: readDot(reader), stamp: reader.u53(), time: reader.u53(), hasFound: reader.u8() === 1 }
}

export function writeItems(writer: ByteWriter, items: readonly EventualItem[]): void {
  writer.u32(items.length)
  for (const item of items) writeItem(writer, item)
}

export function readItems(reader: ByteReader): readonly EventualItem[] {
  const items: EventualItem[] = []
  for (let left = reader.u32(); left > 0; left--) items.push(readItem(reader))
  return items
}

export function writeMapSizes(writer: ByteWriter, sizes: readonly MapSize[]): void {
  for (const { name, keys } of sizes) {
    writer.text(name)
    writer.u53(keys)
  }
}

export function readMapSizes(reader: ByteReader): readonly MapSize[] {
  const sizes: MapSize[] = []
  while (reader.remaining > 0) sizes.push({ name: reader.text(), keys: reader.u53() })
  return sizes
}

export function writePage(writer: ByteWriter, { entries, next }: Page): void {
  writer.text(next ?? '')
  for (const { key, items } of entries) {
    writer.text(key)
    writeItems(writer, items)
  }
}

export function readPage(reader: ByteReader): Page {
  const next = reader.text()
  const entries: Page['entries'][number][] = []
  while (reader.remaining > 0) entries.push({ key: reader.text(), items: readItems(reader) })
  return { entries, next: next === '' ? undefined : next }
}

/** The keys that a watch follows. Its first event is empty, and says that it stands. Each later one is a change. */
export type WatchedKeys = Omit<Selection, 'isContested'>

export function writeWatchedKeys(writer: ByteWriter, { map, from, until, isNewest }: WatchedKeys): void {
  writer.text(map)
  writer.text(from)
  writer.text(until)
  writer.u8(isNewest ? 1 : 0)
}

export function readWatchedKeys(reader: ByteReader): WatchedKeys {
  return { map: reader.text(), from: reader.text(), until: reader.text(), isNewest: reader.u8() === 1 }
}

const CHANGE_TYPES = ['set', 'delete', 'expired'] as const

export function writeKeyChange(writer: ByteWriter, { type, key, items }: KeyChange): void {
  writer.u8(CHANGE_TYPES.indexOf(type))
  writer.text(key)
  writeItems(writer, items)
}

export function readKeyChange(reader: ByteReader): KeyChange {
  const code = reader.u8()
  const type = CHANGE_TYPES[code]
  if (type === undefined) throw malformed(`a change of an eventually consistent map has the unknown type ${code}`)
  return { type, key: reader.text(), items: readItems(reader) }
}

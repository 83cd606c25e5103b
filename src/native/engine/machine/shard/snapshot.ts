/** The format of snapshots: the whole state of a shard as a stream of frames, which ends with a hash. */

import { required } from '../../../../base/assert.ts'
import { ByteReader, ByteWriter, malformed, viewOf } from '../../../../base/binary/bytes.ts'
import { crc32 } from '../../../../base/binary/crc.ts'
import { FRAME_HEADER_BYTES, FrameReader } from '../../../../base/binary/frame.ts'
import { hashBytes } from '../../../../base/binary/hash.ts'
import { bytesIn, compareSpans, type Span, spanOf } from '../../../../base/binary/span.ts'
import { xxHash32 } from '../../../../base/binary/xxhash.ts'
import { compareKeys } from '../../../../base/key/key-order.ts'
import { KEY_LIMIT_BYTES, VALUE_LIMIT_BYTES } from '../../../../base/limit.ts'
import { lostName } from '../../../../base/value/lost-value.ts'
import type { LeaderMicros } from '../../../format/command/batch.ts'
import { isSettled, STATUS } from '../../../format/command/command.ts'
import { NO_EXPIRY } from '../../../format/command/key.ts'
import { FIRST_LEVEL, type Level } from '../../../format/command/level.ts'
import type { BlockShape } from '../../records/cold-store.ts'
import { emptyKey } from '../../records/key.ts'
import { MOST_PREFETCHED } from '../../records/prefetch.ts'
import type { FrozenMemtable, FrozenRecord } from '../key-value/frozen-memtable.ts'
import type { LoadedRecord } from '../key-value/memtable.ts'
import type { LostKey, Restoration } from '../machine.ts'
import { type CalendarState, ON_TIME } from '../table/calendar.ts'
import type { Piece } from '../table/pieces.ts'
import { SESSION_WINDOW, ShardSession } from '../table/session.ts'
import { expectVersion, type FrozenTable } from '../table/table.ts'
import type { DatedSessions, SessionsPart } from './dated-sessions.ts'
import { NOT_RESTORED, type RestoreState, readRestoreState, writeRestoreState } from './restore-state.ts'
import type { ShardSessions } from './sessions.ts'

/**
 * The formats of a snapshot. Version 2 adds `forgotten` and `level` to the header, and is written after an entry of
 * level 3. Version 3 adds the calendar, and is written only while that differs from the shard's time.
 */
const [VERSION, LEVEL_VERSION, CALENDAR_VERSION] = [1, 2, 3]
/** The length at which a frame ends. With one more small record it stays below 64 KiB. */
const FULL_BYTES = 60_000
const FIRST_ROOM = 1024
/**
 * The longest frame that is read. Written frames stay below 2 MiB. Earlier versions wrote a whole flow, up to 64 MiB,
 * as one frame.
 */
export const FRAME_LIMIT_BYTES: number = 80 * 1024 * 1024

/**
 * The kinds of frames, which are their first bytes. Frames are in this order, except that the end comes after the
 * tables.
 */
export const SNAPSHOT_FRAME = {
  header: 1,
  sessions: 2,
  expired: 3,
  records: 4,
  end: 5,
  table: 6,
  piece: 7,
  /** The number (u32) of another shard of the group, whose snapshot follows; see `ShardSet`. */
  shard: 8,
  /** A part of a map's image, and its checksum (u32). These frames come before the records, from level 4 on. */
  image: 9,
  /** Stands in place of `records` for a map with keys that expire: `[expiresAt u53]` follows each value. */
  expiringRecords: 10,
  /** The cold block to which the next part of an image refers, and its checksum (u32). */
  block: 11,
} as const
const FRAME = SNAPSHOT_FRAME
const CHECKSUM_BYTES = 4

export interface SnapshotHeader {
  readonly revision: number
  readonly time: LeaderMicros
  /** Whether the ids of expired sessions were forgotten: see `FormerSessions.hasForgottenIds`. */
  readonly hasForgottenIds: boolean
  /** The highest sequence of forgotten sessions: see `DatedSessions.forgotten`. */
  readonly forgotten: number
  /** The highest level of an executed entry; 1 until an entry of level 3 or higher was executed. */
  readonly level: Level
  readonly calendar: CalendarState
  readonly restore: RestoreState
}

/** Receives the content of a snapshot in order. Records have been checked; the hash is checked at the end. */
export interface SnapshotSink {
  header(header: SnapshotHeader): void
  session(session: ShardSession): void
  expired(id: number, touched: LeaderMicros): void
  /** Called with the next few records of a map, which are valid during the call. Maps and keys come in order. */
  records(map: string, records: readonly LoadedRecord[]): void
  /** Called for each section of a table (see `Table.load`). The table must read all of it. */
  section(type: number, section: ByteReader): void
  /** Called for each piece of a large payload. It may be newer than the state, if a later entry has added it. */
  piece(upload: number, offset: number, bytes: Uint8Array): void
  /** Takes the frames of images, which are valid during the call. Default: only their checksums are compared. */
  readonly images?: { part(frame: ByteReader): void; block(bytes: Uint8Array): void }
}

export interface FrozenSections {
  readonly type: number
  readonly table: FrozenTable
}

/** The maps and tables of a snapshot. They follow its header and sessions. */
export interface FrozenContent {
  readonly maps: readonly FrozenMap[]
  readonly tables: readonly FrozenSections[]
  /** See `FrozenState.chunks`. */
  readonly lost?: ((key: LostKey) => void) | undefined
}

export interface FrozenMap {
  readonly name: string
  readonly table: FrozenMemtable
}

/** Encodes the header and the sessions as frames, at once, because they change with the next log entry. */
export function encodeBeginning(header: SnapshotHeader, sessions: ShardSessions): readonly Uint8Array[] {
  const frames = new FrameWriter()
  const { writer } = frames
  frames.open(FRAME.header)
  const hasLevel = header.level > FIRST_LEVEL
  const { lead, doubt } = header.calendar
  const hasCalendar = lead > 0 || doubt > 0
  writer.u8(hasCalendar ? CALENDAR_VERSION : hasLevel ? LEVEL_VERSION : VERSION)
  writer.u53(header.revision)
  writer.u53(header.time)
  writer.u8(header.hasForgottenIds ? 1 : 0)
  if (hasLevel) writer.u53(header.forgotten)
  if (hasLevel) writer.u8(header.level)
  if (hasCalendar) writer.u53(lead)
  if (hasCalendar) writer.u8(doubt)
  if (hasLevel) writeRestoreState(writer, header.restore)
  const encoded = [frames.close()]
  for (const session of sessions.live) {
    if (frames.isOpen && writer.length > FULL_BYTES - SESSION_WINDOW * REPLY_BYTES) encoded.push(frames.close())
    if (!frames.isOpen) frames.open(FRAME.sessions)
    encodeSession(writer, session)
  }
  if (frames.isOpen) encoded.push(frames.close())
  for (const [id, touched] of sessions.former.expired) {
    if (frames.isOpen && writer.length > FULL_BYTES) encoded.push(frames.close())
    if (!frames.isOpen) frames.open(FRAME.expired)
    writer.u53(id)
    writer.u53(touched)
  }
  if (frames.isOpen) encoded.push(frames.close())
  return encoded
}

/**
 * Yields the whole snapshot: the beginning, the maps in order of their names, the tables, and the hash over all.
 *
 * @param buffer see `FrozenState.chunks`
 */
export function* encodeSnapshot(
  beginning: readonly Uint8Array[],
  content: FrozenContent,
  buffer?: Uint8Array,
): Generator<Uint8Array> {
  let hash = 0
  for (const frame of encodeContent(beginning, content, new FrameWriter(FIRST_ROOM, buffer))) {
    hash = hashBytes(frame.subarray(FRAME_HEADER_BYTES), hash)
    yield frame
  }
  const frames = new FrameWriter()
  frames.open(FRAME.end)
  frames.writer.u32(hash)
  yield frames.close()
}

/** Returns the digest of the state in a snapshot: the hash of its last chunk, which has the hash over all others. */
export function digestOf(chunks: Iterable<Uint8Array>): number {
  let last: Uint8Array = new Uint8Array(0)
  for (const chunk of chunks) last = chunk
  return hashBytes(last)
}

function* encodeContent(
  beginning: readonly Uint8Array[],
  content: FrozenContent,
  frames: FrameWriter,
): Generator<Uint8Array> {
  yield* beginning
  const { writer } = frames
  for (const { name, table } of content.maps) {
    const next = content.lost === undefined ? table.cursor() : reportingCursor({ name, table }, content.lost)
    const fill = (): Uint8Array | undefined => fillFrame(frames, name, next, table.expires)
    for (let full = fill(); full !== undefined; full = fill()) yield full
    if (frames.isOpen) yield frames.close()
  }
  for (const { type, table } of content.tables) {
    for (const section of table.sections()) {
      frames.open(FRAME.table)
      writer.u8(type)
      writer.raw(section)
      yield frames.close()
    }
  }
}

function reportingCursor(
  { name: map, table }: FrozenMap,
  lost: (key: LostKey) => void,
): () => FrozenRecord | undefined {
  const next = table.cursor()
  const decoder = new TextDecoder('utf-8', { ignoreBOM: true })
  return () => {
    const record = next()
    const name = record && lostName(record.value)
    if (record !== undefined && name !== undefined) lost({ map, key: decoder.decode(bytesIn(record.key)), name })
    return record
  }
}

/**
 * Writes records of a map until a frame is full, and returns that frame. The record that did not fit begins the next
 * frame at once, because its memory can be reused later. Returns undefined after the last record.
 */
function fillFrame(
  frames: FrameWriter,
  map: string,
  next: () => FrozenRecord | undefined,
  haveExpiries: boolean,
): Uint8Array | undefined {
  const { writer } = frames
  for (let record = next(); record !== undefined; record = next()) {
    const { key, value } = record
    const isFull = frames.isOpen && writer.length + unitsOf(key) * 3 + value.end - value.start > FULL_BYTES
    const full = isFull ? frames.close() : undefined
    if (!frames.isOpen) {
      frames.open(haveExpiries ? FRAME.expiringRecords : FRAME.records)
      writer.text(map)
    }
    writer.span(key)
    writer.u53(record.revision)
    writer.span(value)
    if (haveExpiries) writer.u53(record.expiresAt)
    if (full !== undefined) return full
  }
  return undefined
}

/** Ends a frame of an image, which the hash of the snapshot does not cover. Returns the frame until the next write. */
export function closeImageFrame(writer: ByteWriter): Uint8Array {
  writer.u32(xxHash32(viewOf(writer.bytes), FRAME_HEADER_BYTES, writer.length))
  writer.patchU32(0, writer.length - FRAME_HEADER_BYTES)
  return writer.lend()
}

export function blockFrameBytes({ slots, slotBytes }: BlockShape): number {
  return FRAME_HEADER_BYTES + 1 + slots * slotBytes + CHECKSUM_BYTES
}

/** Encodes a cold block for a reader that lacks the cold files. */
export function encodeBlock(bytes: Uint8Array): Uint8Array {
  const frames = new FrameWriter(blockFrameBytes({ slots: 1, slotBytes: bytes.length }))
  frames.open(FRAME.block)
  frames.writer.raw(bytes)
  return closeImageFrame(frames.writer)
}

/** The size of a piece's frame before the bytes of the piece. */
const PIECE_HEAD_BYTES: number = FRAME_HEADER_BYTES + 22

/** The size of a piece's frame, whether the bytes of the piece are there or not. */
export function pieceFrameBytes({ length }: Piece): number {
  return PIECE_HEAD_BYTES + length
}

/**
 * Encodes a piece of a large payload as a frame that can follow a snapshot, for a receiver that lacks the entries
 * before it: `[isThere u8, upload u53, offset u53, crc u32, bytes]`. If the bytes are gone, `isThere` is 0 and zeros
 * stand in their place. Normally an entry after the snapshot has deleted this piece, and the receiver will execute that
 * entry too. Otherwise the sender's disk has damaged it, and no replica that the sender reached had it.
 */
export function encodePiece(piece: Piece, bytes: Uint8Array | undefined): Uint8Array {
  const frames = new FrameWriter(pieceFrameBytes(piece))
  const { writer } = frames
  frames.open(FRAME.piece)
  writer.u8(bytes === undefined ? 0 : 1)
  writer.u53(piece.upload)
  writer.u53(piece.offset)
  writer.u32(piece.crc)
  writer.raw(bytes ?? new Uint8Array(piece.length))
  return frames.close()
}

/**
 * Returns the length of a UTF-8 text in UTF-16 units. This length decides where a frame ends, which is part of the
 * format.
 */
function unitsOf({ bytes, start, end }: Span): number {
  let units = 0
  for (let at = start; at < end; at++) {
    const byte = required(bytes[at], 'a byte')
    units += byte >= 0xf0 ? 2 : (byte & 0xc0) === 0x80 ? 0 : 1
  }
  return units
}

class FrameWriter {
  readonly writer: ByteWriter
  readonly #buffer: Uint8Array | undefined

  /** @param buffer takes each frame that fits. Default: each frame has memory of its own. */
  constructor(room = FIRST_ROOM, buffer?: Uint8Array) {
    this.writer = new ByteWriter(room)
    this.#buffer = buffer
  }

  get isOpen(): boolean {
    return this.writer.length > 0
  }

  open(kind: number): void {
    this.writer.u32(0)
    this.writer.u8(kind)
  }

  close(): Uint8Array {
    const { length } = this.writer
    this.writer.patchU32(0, length - FRAME_HEADER_BYTES)
    if (this.#buffer === undefined || length > this.#buffer.length) return this.writer.copy()
    this.#buffer.set(this.writer.lend())
    return this.#buffer.subarray(0, length)
  }
}

/** The size of a reply in a session: distance from the oldest sequence, status, revision. */
const REPLY_BYTES = 11
/** Added to the status of a reply that `[extra blob]` follows. */
const WITH_EXTRA = 0x80

function encodeSession(writer: ByteWriter, session: ShardSession): void {
  writer.u53(session.id)
  writer.u53(session.touched)
  writer.u53(session.acknowledged)
  const count = writer.length
  writer.u32(0)
  let replies = 0
  session.forEach((sequence, outcome) => {
    writer.u16(sequence - session.acknowledged)
    writer.u8(outcome.status + (outcome.extra === undefined ? 0 : WITH_EXTRA))
    writer.u53(outcome.revision)
    if (outcome.extra !== undefined) writer.blob(outcome.extra)
    replies++
  })
  writer.patchU32(count, replies)
}

/** Encodes sessions for the command `sessions`, in parts: `[forgotten u53]`, then the sessions. */
export function encodeSessions({ live, forgotten }: DatedSessions): readonly Uint8Array[] {
  const parts: Uint8Array[] = []
  const writer = new ByteWriter()
  const begin = (): void => {
    writer.u8(parts.length === 0 ? FIRST_PART : 0)
    writer.u53(forgotten)
  }
  begin()
  for (const session of live) {
    encodeSession(writer, session)
    if (writer.length < FULL_BYTES) continue
    parts.push(writer.copy())
    begin()
  }
  writer.bytes[0] = required(writer.bytes[0], 'the flags') | LAST_PART
  return [...parts, writer.take(0)]
}

const [FIRST_PART, LAST_PART] = [1, 2]

export function decodeSessions(reader: ByteReader, end: number): SessionsPart {
  const place = reader.u8()
  const forgotten = reader.u53()
  const live: ShardSession[] = []
  while (reader.at < end) live.push(decodeSession(reader))
  return { live, forgotten, isFirst: (place & FIRST_PART) !== 0, isLast: (place & LAST_PART) !== 0 }
}

function decodeSession(reader: ByteReader): ShardSession {
  const session = new ShardSession(reader.u53(), reader.u53(), reader.u53())
  let last = -1
  for (let left = reader.u32(); left > 0; left--) {
    const distance = reader.u16()
    const marked = reader.u8()
    const status = marked % WITH_EXTRA
    if (distance <= last || distance >= SESSION_WINDOW || !isKept(status))
      throw malformed('a stored session has replies out of order, or one with an unknown status')
    last = distance
    const revision = reader.u53()
    const extra = marked >= WITH_EXTRA ? new Uint8Array(reader.blob()) : undefined
    session.settle(session.acknowledged + distance, { status, revision, extra })
  }
  return session
}

const LENT_FRAMES: ReadonlySet<unknown> = new Set([FRAME.records, FRAME.expiringRecords, FRAME.image, FRAME.block])

/** Reads a snapshot into a sink, from chunks that may be cut anywhere. Throws `DATA_DAMAGED` for an invalid one. */
export class SnapshotReader {
  readonly #frames = new FrameReader(FRAME_LIMIT_BYTES, false, true)
  readonly #parser: SnapshotParser

  /** @param hasShards whether the snapshots of several shards may follow each other */
  constructor(sink: SnapshotSink, hasShards = false) {
    this.#parser = new SnapshotParser(sink, hasShards)
  }

  push(chunk: Uint8Array): void {
    this.#frames.push(chunk, (frame) => {
      // The sink may keep views of all other frames.
      const isLent = LENT_FRAMES.has(frame[0])
      this.#parser.frame(isLent ? frame : new Uint8Array(frame))
    })
  }

  /** Checks that the snapshot is complete. Call this after the last chunk. */
  finish(): void {
    if (this.#frames.isMidFrame) throw malformed('a snapshot must end with a whole frame')
    this.#parser.finish()
  }
}

/**
 * Checks the snapshot of a group, without the sections of tables. Throws `DATA_DAMAGED` for an invalid one.
 *
 * @param records called with the records of the maps
 */
export function checkSnapshot(records: SnapshotSink['records'] = () => {}): Restoration {
  const nothing = (): void => {}
  const section = (_: number, content: ByteReader): void => void content.raw(content.remaining)
  const sink = { header: nothing, session: nothing, expired: nothing, records, section, piece: nothing }
  return new SnapshotReader(sink, true)
}

/** Reads the content of the first frame, after its kind. */
export function readSnapshotHeader(reader: ByteReader): SnapshotHeader {
  const version = reader.u8()
  const hasLevel = version === LEVEL_VERSION || version === CALENDAR_VERSION
  if (!hasLevel) expectVersion('snapshots', version, VERSION)
  const [revision, time, hasForgottenIds] = [reader.u53(), reader.u53(), reader.u8() === 1]
  const [forgotten, level] = hasLevel ? [reader.u53(), reader.u8()] : [0, FIRST_LEVEL]
  const calendar = version === CALENDAR_VERSION ? { lead: reader.u53(), doubt: reader.u8() } : ON_TIME
  return { revision, time, hasForgottenIds, forgotten, level, calendar, restore: readRestoreState(reader) }
}

const NO_HEADER: SnapshotHeader = {
  revision: 0,
  time: 0,
  hasForgottenIds: false,
  forgotten: 0,
  level: FIRST_LEVEL,
  calendar: ON_TIME,
  restore: NOT_RESTORED,
}

class SnapshotParser {
  readonly #sink: SnapshotSink
  readonly #hasShards: boolean
  #kind = 0
  #hash = 0
  #header: SnapshotHeader = NO_HEADER
  #map: string | undefined
  #key: Span | undefined
  /** These objects are reused for each call of the sink. */
  readonly #records: LoadedRecord[] = []

  constructor(sink: SnapshotSink, hasShards: boolean) {
    this.#sink = sink
    this.#hasShards = hasShards
  }

  frame(frame: Uint8Array): void {
    const reader = new ByteReader(frame)
    const haveExpiries = frame[0] === FRAME.expiringRecords
    const given = reader.u8()
    const kind = haveExpiries ? FRAME.records : given
    if ((kind === FRAME.image || kind === FRAME.block) && this.#kind >= FRAME.header && this.#kind < FRAME.records) {
      this.#readImage(frame)
      return
    }
    if (kind === FRAME.piece && this.#kind === FRAME.end) {
      this.#readPiece(reader)
      return
    }
    if (kind === FRAME.shard && this.#kind === FRAME.end && this.#hasShards) {
      this.#kind = 0
      this.#hash = 0
      this.#map = undefined
      return
    }
    const isNext =
      this.#kind === 0 ? kind === FRAME.header : kind === FRAME.end || (kind > FRAME.header && kind >= this.#kind)
    if (!isNext || this.#kind === FRAME.end || kind === FRAME.piece)
      throw malformed(`a snapshot's frame of kind ${kind} is out of place`)
    this.#kind = kind
    if (kind === FRAME.header) this.#readHeader(reader)
    else if (kind === FRAME.sessions) while (reader.remaining > 0) this.#readSession(reader)
    else if (kind === FRAME.expired) while (reader.remaining > 0) this.#sink.expired(reader.u53(), this.#time(reader))
    else if (kind === FRAME.records) this.#readRecords(reader, haveExpiries)
    else if (kind === FRAME.table) this.#sink.section(reader.u8(), reader)
    else if (kind !== FRAME.end) throw malformed(`a snapshot has a frame of unknown kind ${kind}`)
    else if (reader.u32() !== this.#hash) throw malformed('the hash of a snapshot does not match its content')
    if (reader.remaining > 0) throw malformed("a snapshot's frame has bytes after its content")
    this.#hash = hashBytes(frame, this.#hash)
  }

  finish(): void {
    if (this.#kind !== FRAME.end) throw malformed('a snapshot ends before its last frame')
  }

  #readHeader(reader: ByteReader): void {
    this.#header = readSnapshotHeader(reader)
    this.#sink.header(this.#header)
  }

  #readImage(frame: Uint8Array): void {
    const { images } = this.#sink
    const end = frame.length - CHECKSUM_BYTES
    if (end < 1 || (images === undefined && xxHash32(viewOf(frame), 0, end) !== new ByteReader(frame, end).u32()))
      throw malformed('a part of an image does not match its checksum')
    if (frame[0] === FRAME.block) images?.block(frame.subarray(1, end))
    else images?.part(new ByteReader(frame.subarray(1, end)))
  }

  #readSession(reader: ByteReader): void {
    const session = decodeSession(reader)
    this.#checkTime(session.touched)
    this.#sink.session(session)
  }

  #readPiece(reader: ByteReader): void {
    const isThere = reader.u8() === 1
    const upload = reader.u53()
    const offset = reader.u53()
    const crc = reader.u32()
    const bytes = reader.raw(reader.remaining)
    if (!isThere) return
    if (crc32(bytes) !== crc) throw malformed('a piece of a payload does not match its checksum')
    this.#sink.piece(upload, offset, bytes)
  }

  #readRecords(reader: ByteReader, haveExpiries: boolean): void {
    const map = reader.text(KEY_LIMIT_BYTES)
    if (map !== this.#map) {
      if (this.#map !== undefined && compareKeys(this.#map, map) > 0)
        throw malformed('the maps in a snapshot are not sorted by name')
      this.#map = map
      this.#key = undefined
    }
    while (reader.remaining > 0) {
      const records: LoadedRecord[] = []
      while (reader.remaining > 0 && records.length < MOST_PREFETCHED)
        records.push(this.#readRecord(reader, records.length, haveExpiries))
      this.#sink.records(map, records)
    }
    // Copy the last key, because the next frame may reuse the buffer.
    if (this.#key !== undefined) this.#key = spanOf(this.#key.bytes.slice(this.#key.start, this.#key.end))
  }

  #readRecord(reader: ByteReader, place: number, hasExpiry: boolean): LoadedRecord {
    this.#records[place] ??= { key: emptyKey(), revision: 0, value: spanOf(reader.bytes), expiresAt: NO_EXPIRY }
    const record = this.#records[place]
    const { key, value } = record
    if (key.bytes !== reader.bytes) key.bytes = value.bytes = reader.bytes
    key.start = reader.skipText(KEY_LIMIT_BYTES)
    key.end = reader.at
    const revision = reader.u53()
    if (this.#key !== undefined && compareSpans(this.#key, key) >= 0)
      throw malformed('the keys of a map in a snapshot are not sorted')
    if (revision === 0 || revision > this.#header.revision)
      throw malformed(`a record in a snapshot must have a revision from 1 to ${this.#header.revision}, got ${revision}`)
    this.#key = key
    record.revision = revision
    value.start = reader.skipBlob(VALUE_LIMIT_BYTES)
    value.end = reader.at
    record.expiresAt = hasExpiry ? reader.u53() : NO_EXPIRY
    return record
  }

  #time(reader: ByteReader): LeaderMicros {
    const time = reader.u53()
    this.#checkTime(time)
    return time
  }

  #checkTime(time: LeaderMicros): void {
    if (time > this.#header.time) throw malformed('a session was last used after the snapshot was taken')
  }
}

/** Whether a session can keep a reply with this status: a final one, that of a `resolve`, or the refusal by a mark. */
function isKept(status: number): boolean {
  return isSettled(status) || status === STATUS.cancelled || status === STATUS.unsupported || status === STATUS.moved
}

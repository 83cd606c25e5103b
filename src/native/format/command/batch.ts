/** Encodes batches: the commands of one log entry. */

import { ByteReader, ByteWriter, putWord } from '../../../base/binary/bytes.ts'
import { LEVEL_0_4, type Level } from './level.ts'

/** Microseconds since 1970 (UTC) on the clock of the leader that proposed the batch; 0 when it gave none. */
export type LeaderMicros = number

/** The leader time of something that never happens. */
export const NEVER: LeaderMicros = Number.POSITIVE_INFINITY

/** Limits a time to the latest one that the formats can store. */
export function capped(time: LeaderMicros): LeaderMicros {
  return Math.min(time, Number.MAX_SAFE_INTEGER)
}

/** The format of a batch: `[level u8, time u53, count u32]`, then for each command `[length u32, bytes]`. */
const HEADER_BYTES = 13
/** The size of a writer's first buffer, and of the later ones. Each has room for several usual entries. */
const [FIRST_ROOM, ROOM] = [4096, 32_768]
/** A longer entry is copied to a buffer of its own, so that the writer can reuse its room. */
const SHARED_BYTES = ROOM / 4
/** The largest buffer that a writer keeps for reuse. */
const MOST_ROOM = 131_072

/**
 * The first byte of an entry that names its shard: `[NAMED u8, shard u32, batch]`. A plain batch has its level there,
 * so version 0.1.0 refuses such an entry. Entries of a group's first shard are plain batches.
 */
const NAMED = 255
const NAME_BYTES = 5

export function nameShard(batch: Uint8Array, shard: number): Uint8Array {
  const writer = new ByteWriter(NAME_BYTES + batch.length)
  writer.u8(NAMED)
  writer.u32(shard)
  writer.raw(batch)
  return writer.take()
}

/** The shard that a log entry names; undefined for an entry of the group's first shard, which is a plain batch. */
export function readNamed(entry: Uint8Array): { readonly shard: number; readonly batch: Uint8Array } | undefined {
  if (entry[0] !== NAMED) return undefined
  return { shard: new ByteReader(entry, 1).u32(), batch: entry.subarray(NAME_BYTES) }
}

/** From level 5 on, this bit in the last byte of a batch's time says that `[date u53]` follows the commands. */
const HAS_DATE = 0x80
const LAST_TIME_BYTE = 8
const DATE_BYTES = 8
/**
 * Why a shard's calendar may be behind. A batch has one of these numbers in the place of a date. `guessed`: no majority
 * of the clocks agreed after a full stop. `jumped`: the clocks have jumped ahead, and may still come back.
 */
export const DOUBT = { none: 0, guessed: 1, jumped: 2 } as const
export const FIRST_DATE: LeaderMicros = 3

/** Returns a copy of a batch that tells the machine which date the calendar shows at the batch's time. */
export function withDate(batch: Uint8Array, date: LeaderMicros): Uint8Array {
  const writer = new ByteWriter(batch.length + DATE_BYTES)
  writer.raw(batch)
  writer.u53(date)
  writer.bytes[LAST_TIME_BYTE] = HAS_DATE
  return writer.take(0)
}

export class BatchWriter {
  readonly #writer: ByteWriter = new ByteWriter(FIRST_ROOM)
  /** The offset of the present batch in the buffer. */
  #start = 0
  #count = 0

  constructor() {
    this.#reserveHeader()
  }

  get count(): number {
    return this.#count
  }

  get size(): number {
    return this.#writer.length - this.#start
  }

  /** Returns the command's position in the batch, which identifies its reply. */
  add(command: Uint8Array): number {
    this.#writer.blob(command)
    return this.#count++
  }

  /**
   * Returns the log entry, and begins the next batch. Machines need this level to execute the entry. The entry never
   * changes. A short one shares its buffer with others, because allocating a buffer costs more than filling it.
   */
  finish(time: LeaderMicros, level: Level): Uint8Array {
    const writer = this.#writer
    const isCopied = this.size > SHARED_BYTES && writer.bytes.length <= MOST_ROOM
    const entry = isCopied
      ? writer.bytes.slice(this.#start, writer.length)
      : writer.bytes.subarray(this.#start, writer.length)
    if (isCopied) writer.length = this.#start
    if (writer.length > (ROOM * 3) / 4) writer.take(ROOM)
    entry[0] = level
    putWord(entry, 1, time)
    putWord(entry, 5, Math.floor(time / 2 ** 32))
    putWord(entry, 9, this.#count)
    this.#reserveHeader()
    return entry
  }

  #reserveHeader(): void {
    this.#start = this.#writer.length
    this.#count = 0
    this.#writer.u8(0)
    this.#writer.u53(0)
    this.#writer.u32(0)
  }
}

/**
 * Iterates over the commands of an entry: `next` sets `reader` to the start of a command and `end` to its end. It never
 * throws. If it returns false before it has reached `count` commands, the rest of the entry is damaged.
 */
export class BatchReader {
  readonly reader: ByteReader
  readonly time: LeaderMicros
  /** The number of commands according to the header of the log entry; 0 if the entry is too short for them. */
  readonly count: number
  /** The level that a machine needs to execute the entry; 0 if the entry has no whole header. */
  readonly level: Level
  /** The date of `withDate`; undefined for most batches. */
  readonly date: LeaderMicros | undefined
  /** The index of the current command in the log entry; -1 before the first. */
  position = -1
  end: number = HEADER_BYTES

  constructor(entry: Uint8Array) {
    this.reader = new ByteReader(entry)
    const whole = entry.length >= HEADER_BYTES
    this.level = whole ? this.reader.u8() : 0
    const low = whole ? this.reader.u32() : 0
    const high = whole ? this.reader.u32() : 0
    const isDated = high >>> 24 === HAS_DATE && this.level >= LEVEL_0_4
    this.time = capped((isDated ? high % 2 ** 24 : high) * 2 ** 32 + low)
    this.date = isDated ? readDate(entry) : undefined
    const claimed = whole ? this.reader.u32() : 0
    this.count = claimed * 4 <= entry.length - HEADER_BYTES ? claimed : 0
  }

  next(): boolean {
    if (this.position + 1 >= this.count) return false
    const { reader } = this
    if (reader.end - this.end < 4) return false
    reader.at = this.end
    const length = reader.u32()
    if (length > reader.remaining) return false
    this.end = reader.at + length
    this.position++
    return true
  }
}

function readDate(entry: Uint8Array): LeaderMicros {
  const reader = new ByteReader(entry, entry.length - DATE_BYTES)
  return capped(reader.u32() + reader.u32() * 2 ** 32)
}

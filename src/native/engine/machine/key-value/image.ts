/**
 * Writes and loads the *image* of a memtable: a copy of its memory. The image only refers to values in the cold store.
 * Loading an image hashes no key, and copies no such value. All numbers are little-endian.
 */

import { assert, required } from '../../../../base/assert.ts'
import { type ByteReader, type ByteWriter, malformed } from '../../../../base/binary/bytes.ts'
import { NO_EXPIRY } from '../../../format/command/key.ts'
import { bitsBytesOf, hasBit, type SavedSlab, SlotCollector, setBit } from '../../records/cold-slabs.ts'
import type { BlockId, KeepBlock } from '../../records/cold-store.ts'
import { ABSENT, packedAddress, packedLength, RECORD_WORDS, type RecordStore } from '../../records/record-store.ts'
import type { ValueArena } from '../../records/value-arena.ts'
import type { FrozenMemtable, MemtableContent } from './frozen-memtable.ts'

/** The kinds of parts, in their order. See `IMAGE_LAYOUT` before you change them, or the memory that they describe. */
const PART = { records: 1, slab: 2, hashes: 3, leaf: 4, expiry: 6, end: 5 } as const
const RECORDS_OF_PART = 2048
const WORD_BYTES: number = Int32Array.BYTES_PER_ELEMENT

const IS_LITTLE_ENDIAN: boolean = new Uint8Array(Uint16Array.of(1).buffer)[0] === 1
/** The hash table and the index each have a pair of words for a key. */
const KEY_WORDS = 4
/** An image has about one byte of checksums, bits and fields for so many bytes of cold slabs. */
const COLD_PART = 128

/** Returns the block of the next cold slab: its number in this node's store, or its content. */
export type NextBlock = () => BlockId | Uint8Array

/** Estimates the size of the image of a table with so many keys. */
export function imageBytesOf(records: RecordStore, values: ValueArena, keys: number): number {
  return (
    WORD_BYTES * (RECORD_WORDS * records.count + KEY_WORDS * keys) +
    values.size +
    Math.ceil(values.coldBytes / COLD_PART)
  )
}

/** How many keys a table has, and the size of these keys and their values. */
export interface Totals {
  size: number
  bytes: number
}

/**
 * Writes the image of a frozen generation in parts, while the table changes. The memory of the table then has newer
 * records too, which the image leaves out. It has all records of the generation, because these keep their places.
 */
export class ImageWriter {
  readonly #frozen: FrozenMemtable
  readonly #writer: ByteWriter
  /** A bit for each record of the generation, at its number plus 1. The first bit stands for no record. */
  readonly #present: Uint8Array
  readonly #count: number
  readonly #slots: SlotCollector
  readonly #totals: Totals = { size: 0, bytes: 0 }
  #words = new Int32Array(RECORDS_OF_PART * RECORD_WORDS)

  constructor(frozen: FrozenMemtable, writer: ByteWriter) {
    const { records, values } = frozen.content
    this.#frozen = frozen
    this.#writer = writer
    this.#count = records.count
    this.#present = new Uint8Array(bitsBytesOf(this.#count + 1))
    this.#slots = new SlotCollector((address) => values.slotsOf(address))
  }

  /** Appends one part to the writer before each `yield`. */
  *parts(keep: KeepBlock): Generator<undefined> {
    const { values, table, index } = this.#frozen.content
    const writer = this.#writer
    for (let from = 0; from < this.#count; from += RECORDS_OF_PART) {
      this.#writeRecords(from, Math.min(from + RECORDS_OF_PART, this.#count))
      yield
    }
    for (const used of this.#slots.sorted()) {
      const slab = values.save(used)
      if (slab.block !== undefined) keep(slab.block, slab)
      writeSlab(writer, slab)
      yield
    }
    for (const { depth, slots } of table.segments()) {
      writer.u8(PART.hashes)
      writer.u8(depth)
      this.#writeWords(this.#presentPairs(slots, 1))
      yield
    }
    for (const { low, skip, words } of index.leaves()) {
      const count = this.#presentPairs(words, 0)
      if (count === 0) continue
      writer.u8(PART.leaf)
      writer.blob(low)
      writer.u32(skip)
      this.#writeWords(count)
      yield
    }
    for (let from = 0; this.#frozen.expires && from < this.#count; from += RECORDS_OF_PART) {
      this.#writeExpiries(from, Math.min(from + RECORDS_OF_PART, this.#count))
      yield
    }
    writer.u8(PART.end)
    writer.u53(this.#totals.size)
    writer.u53(this.#totals.bytes)
    yield
  }

  #writeRecords(from: number, until: number): void {
    const words = this.#words
    const { revision } = this.#frozen
    this.#frozen.pack(from, until, words)
    for (let record = from, at = 0; record < until; record++, at += RECORD_WORDS) {
      const length = packedLength(words, at, revision)
      if (length === ABSENT) {
        words.fill(0, at, at + RECORD_WORDS)
        continue
      }
      setBit(this.#present, record + 1)
      this.#slots.add(packedAddress(words, at))
      this.#totals.size++
      this.#totals.bytes += length
    }
    this.#writer.u8(PART.records)
    this.#writeWords((until - from) * RECORD_WORDS)
  }

  #writeExpiries(from: number, until: number): void {
    this.#writer.u8(PART.expiry)
    for (let record = from; record < until; record++) {
      const expiresAt = hasBit(this.#present, record + 1) ? this.#frozen.expiryOf(record) : NO_EXPIRY
      if (expiresAt === NO_EXPIRY) continue
      this.#writer.u32(record)
      this.#writer.u53(expiresAt)
    }
  }

  /**
   * Copies the pairs of words whose second one names a record of the generation. Returns the number of copied words.
   *
   * @param first the word that names the record 0
   */
  #presentPairs(pairs: Int32Array, first: number): number {
    if (this.#words.length < pairs.length) this.#words = new Int32Array(pairs.length)
    const words = this.#words
    const present = this.#present
    const records = this.#count
    let count = 0
    for (let at = 0; at < pairs.length; at += 2) {
      const record = required(pairs[at + 1], 'a pair') - first
      if (record >= records) continue
      words[count] = required(pairs[at], 'a pair')
      words[count + 1] = record
      // Avoid a branch: the processor cannot predict which slots of a hash table are free.
      count += 2 * ((required(present[(record + 1) >> 3], 'a byte') >> ((record + 1) & 7)) & 1)
    }
    return count
  }

  #writeWords(count: number): void {
    this.#writer.raw(swapUnlessLittle(new Uint8Array(this.#words.buffer, 0, count * WORD_BYTES)))
  }
}

/** Converts words between the byte order of the processor and that of images. */
function swapUnlessLittle(words: Uint8Array): Uint8Array {
  if (!IS_LITTLE_ENDIAN)
    for (let at = 0; at < words.length; at += WORD_BYTES) words.subarray(at, at + WORD_BYTES).reverse()
  return words
}

function writeSlab(writer: ByteWriter, slab: SavedSlab): void {
  writer.u8(PART.slab)
  for (const field of [slab.address, slab.slots, slab.slotBytes, slab.region, slab.headBytes, slab.sharedBytes])
    writer.u32(field >>> 0)
  writer.u8(slab.block === undefined ? 0 : 1)
  writer.blob(slab.bits)
  // V8 copies from shared memory byte by byte, unless the target is aligned alike.
  writer.blob(new Uint8Array(-(writer.length + WORD_BYTES) & 7))
  writer.raw(slab.bytes)
}

/** Loads the parts of an image into a new memtable. */
export class ImageReader {
  readonly #content: MemtableContent
  #words = new Int32Array(0)

  constructor(content: MemtableContent) {
    this.#content = content
  }

  /** Loads the next part. Returns the totals of the table after the last one. */
  load(reader: ByteReader, blocks: NextBlock): Totals | undefined {
    const { records, values, table, index, expiries } = this.#content
    const kind = reader.u8()
    if (kind === PART.records) records.load(this.#readWords(reader))
    else if (kind === PART.slab) values.load(readSlab(reader, blocks))
    else if (kind === PART.hashes) table.load(reader.u8(), this.#readWords(reader))
    else if (kind === PART.leaf)
      index.load({ low: reader.blob().slice(), skip: reader.u32(), words: this.#readWords(reader) })
    else if (kind === PART.expiry) while (reader.remaining > 0) expiries.set(reader.u32(), reader.u53())
    else if (kind === PART.end) return this.#finish({ size: reader.u53(), bytes: reader.u53() })
    else throw malformed(`an image has a part of unknown kind ${kind}`)
    return undefined
  }

  #finish(totals: Totals): Totals {
    const { index } = this.#content
    index.finishLoading()
    assert(index.size === totals.size, 'the index of an image has each of its records')
    return totals
  }

  /** Returns the rest of a part, which is valid until the next call. */
  #readWords(reader: ByteReader): Int32Array {
    const count = reader.remaining / WORD_BYTES
    if (this.#words.length < count) this.#words = new Int32Array(count)
    const bytes = new Uint8Array(this.#words.buffer, 0, reader.remaining)
    bytes.set(reader.raw(reader.remaining))
    swapUnlessLittle(bytes)
    return this.#words.subarray(0, count)
  }
}

function readSlab(reader: ByteReader, blocks: NextBlock): SavedSlab {
  const word = (): number => reader.u32() | 0
  const [address, slots, slotBytes, region, headBytes, sharedBytes] = [word(), word(), word(), word(), word(), word()]
  const block = reader.u8() === 0 ? undefined : blocks()
  const bits = reader.blob()
  reader.blob()
  const bytes = reader.raw(reader.remaining)
  if (typeof block !== 'object')
    return { address, slots, slotBytes, region, headBytes, sharedBytes, bits, block, bytes }
  if (block.length !== slots * slotBytes) throw malformed('a block in a snapshot must be as long as its slab')
  return { address, slots, slotBytes, region, headBytes, sharedBytes, bits, block: undefined, bytes: block }
}

/** The messages of a queue. A slot is the number of a message's row, and its place in each column. */

import { assert, required } from '../../../../base/assert.ts'
import type { LeaderMicros } from '../../../format/command/batch.ts'
import type { ColdStore } from '../../records/cold-store.ts'
import { Rows } from '../../records/rows.ts'
import type { Address } from '../../records/slab.ts'
import { ValueArena } from '../../records/value-arena.ts'
import { type Correction, moved } from '../table/calendar.ts'
import { resized, roomFor, SparseBits, SparseColumn, SparseTexts } from './column.ts'
import { DueHeap } from './due.ts'
import type { Flow } from './flow.ts'
import { Lines } from './line.ts'
import type { Uploads } from './uploads.ts'

/**
 * The flags of a message. `delayed`: not delivered before `due`. `retried`: delayed because an attempt failed, so the
 * key waits. `dated`: delayed until a date, and not for a duration.
 */
export const FLAG = { delayed: 1, retried: 2, dead: 4, dated: 8 } as const

/** The place of a message in the leader's delivery order. No result of a command depends on it. */
export const PLACE = { none: 0, inLine: 1, held: 2 } as const

/** Fields that few messages have. A change replaces the whole object. */
export interface Details {
  /** The reason of the death, as its position in `DEATHS` plus one; 0 for a live message. */
  readonly death: number
  readonly died: LeaderMicros
  readonly firstError: Uint8Array | undefined
  readonly lastError: Uint8Array | undefined
  readonly progress: Uint8Array | undefined
  readonly flow: Flow | undefined
  /**
   * A message keeps its id when its content is replaced or it is moved, but is delivered under a new number, its
   * edition. So its present consumer cannot settle it any more. The edition is 0 if neither has happened.
   */
  readonly edition: number
  /** The edition that decides about the place of a moved message among those of its key; 0 if it was never moved. */
  readonly place: number
  /** Further flows that wait for the message, beside the one in its header, in the form of that header. */
  readonly parents: readonly string[]
}

export const NO_DETAILS: Details = {
  death: 0,
  died: 0,
  firstError: undefined,
  lastError: undefined,
  progress: undefined,
  flow: undefined,
  edition: 0,
  place: 0,
  parents: [],
}

export interface NewMessage {
  readonly key: string
  readonly priority: number
  readonly due: LeaderMicros
  /** Whether `due` stands for a date, which a correction of the calendar keeps. */
  readonly isDated?: boolean
  /** Infinity for never. */
  readonly expires: LeaderMicros
  readonly deduplication: string
  /** The headers and the payload: `[headers blob, payload blob]`. */
  readonly body: Uint8Array
  readonly flow?: Flow | undefined
  /** The number of the upload, for a message whose payload came in pieces. */
  readonly upload?: number | undefined
}

/** The position of each field in a row. `marks` has the priority in its lowest byte, and the flags above it. */
const FIELD = { id: 0, time: 2, address: 4, length: 5, key: 6, marks: 7 } as const
const ROW_WORDS = 8
const FLAGS_SHIFT = 8

function newRows(cold: ColdStore | undefined): Rows {
  return new Rows(ROW_WORDS, cold)
}

/** The fields that every message has, in one row for each slot. */
export class MessageRows {
  readonly rows: Rows

  constructor(rows: Rows) {
    this.rows = rows
  }

  idOf(slot: number): number {
    return this.rows.double(slot, FIELD.id)
  }

  /** When the message was sent. */
  timeOf(slot: number): LeaderMicros {
    return this.rows.double(slot, FIELD.time)
  }

  /** The address of the message's body. */
  addressOf(slot: number): Address {
    return this.rows.word(slot, FIELD.address)
  }

  /** The length of the message's body. */
  lengthOf(slot: number): number {
    return this.rows.word(slot, FIELD.length)
  }

  /** The number of the message's key; see `KeyNames`. */
  keyNumberOf(slot: number): number {
    return this.rows.word(slot, FIELD.key)
  }

  priorityOf(slot: number): number {
    return this.rows.word(slot, FIELD.marks) & 0xff
  }

  flagsOf(slot: number): number {
    return this.rows.word(slot, FIELD.marks) >>> FLAGS_SHIFT
  }
}

/**
 * The messages of a queue. An object for each message would need three times the memory, and time of the garbage
 * collector.
 */
export class Messages extends MessageRows {
  place: Uint8Array = new Uint8Array(0)
  readonly keys: KeyNames = new KeyNames()
  /** When each message is due; 0 stands for the time when it was sent. */
  readonly due: SparseColumn = new SparseColumn(0)
  readonly expires: SparseColumn = new SparseColumn(Number.POSITIVE_INFINITY)
  /** A copy of the flag `delayed` that stays in memory, so that a search need not load the rows of all messages. */
  readonly delayed: SparseBits = new SparseBits()
  readonly attempts: SparseColumn = new SparseColumn(0)
  readonly deduplication: SparseTexts = new SparseTexts()
  /** By slot. */
  readonly details: Map<number, Details> = new Map()
  /** The upload of each message with a large payload, by slot. */
  readonly uploadOf: Map<number, number> = new Map()
  readonly bodies: BodyStore
  readonly #uploads: Uploads
  readonly lines: Lines
  readonly dueHeap: DueHeap = new DueHeap((slot) => this.idOf(slot))
  bytes = 0
  /** The slot that became free last; -1 if none is free. Each free slot has the next one in the place of its address. */
  #free = -1
  #used = 0
  #size = 0

  constructor(bodies: BodyStore, uploads: Uploads, cold?: ColdStore) {
    super(newRows(cold))
    this.bodies = bodies
    this.#uploads = uploads
    this.lines = new Lines(cold)
  }

  /** Moves rows to the cold store; see `Rows.evict`. */
  evict(bytes: number): number {
    const moved = this.rows.evict(bytes)
    return moved + this.lines.items.evict(bytes - moved)
  }

  /** Removes all rows, also from the cold store. */
  clear(): void {
    this.rows.clear()
    this.lines.items.clear()
    this.#free = -1
    this.#used = 0
  }

  /** Copies the body. */
  add(id: number, time: LeaderMicros, message: NewMessage): number {
    const slot = this.#takeSlot()
    const { rows } = this
    const { body, due, upload } = message
    if (upload !== undefined) {
      this.#uploads.take(upload)
      this.uploadOf.set(slot, upload)
    }
    const { words, doubles } = rows.writable(slot)
    const at = rows.startOf(slot)
    doubles[(at + FIELD.id) >>> 1] = id
    doubles[(at + FIELD.time) >>> 1] = time
    words[at + FIELD.address] = this.bodies.put(body)
    words[at + FIELD.length] = body.length
    words[at + FIELD.key] = this.keys.take(message.key)
    words[at + FIELD.marks] = message.priority
    this.bytes += body.length
    this.place[slot] = PLACE.none
    this.due.set(slot, due === time ? 0 : due)
    this.expires.set(slot, message.expires)
    this.attempts.set(slot, 0)
    this.deduplication.set(slot, message.deduplication)
    return slot
  }

  /** Returns the body of a message as a view, valid until the next change. */
  body(slot: number): Uint8Array {
    return this.bodies.get(this.addressOf(slot), this.lengthOf(slot))
  }

  keyOf(slot: number): string {
    return this.keys.name(this.keyNumberOf(slot))
  }

  /** Returns the test whether a message has this key. Without a key, each message passes, and no row is read. */
  hasKey(key: string | undefined): (slot: number) => boolean {
    if (key === undefined) return () => true
    const number = this.keys.find(key)
    return (slot) => number !== -1 && this.keyNumberOf(slot) === number
  }

  dueOf(slot: number): LeaderMicros {
    return this.due.get(slot) || this.timeOf(slot)
  }

  /**
   * Returns the number by which a consumer settles the message that it holds. It changes when the message is replaced or
   * moved.
   */
  editionOf(slot: number): number {
    const edition = this.details.size === 0 ? 0 : (this.details.get(slot)?.edition ?? 0)
    return edition || this.idOf(slot)
  }

  /** Returns the number that decides about the place of a message among those of its key. */
  placeOf(slot: number): number {
    const place = this.details.size === 0 ? 0 : (this.details.get(slot)?.place ?? 0)
    return place || this.editionOf(slot)
  }

  rename(slot: number, key: string): void {
    const before = this.keyNumberOf(slot)
    this.rows.setWord(slot, FIELD.key, this.keys.take(key))
    this.keys.release(before)
  }

  remove(slot: number): void {
    const length = this.lengthOf(slot)
    this.dueHeap.set(slot, Number.POSITIVE_INFINITY)
    this.bodies.delete(this.addressOf(slot), length)
    this.bytes -= length
    if (this.details.size > 0) this.details.delete(slot)
    if (this.uploadOf.size > 0) this.#release(slot)
    this.keys.release(this.keyNumberOf(slot))
    this.deduplication.set(slot, '')
    this.#freeSlot(slot)
  }

  #release(slot: number): void {
    const upload = this.uploadOf.get(slot)
    if (upload === undefined) return
    this.uploadOf.delete(slot)
    this.#uploads.release(upload)
  }

  has(slot: number, flag: number): boolean {
    return (this.flagsOf(slot) & flag) !== 0
  }

  detail(slot: number, change: Partial<Details>): void {
    this.details.set(slot, { ...(this.details.get(slot) ?? NO_DETAILS), ...change })
  }

  /** Moves the times of a message for a correction of the calendar. */
  postpone(slot: number, { jump, dates }: Correction): void {
    const details = this.details.get(slot)
    if (details !== undefined && details.died > 0) this.detail(slot, { died: moved(details.died, jump) })
    const due = moved(this.dueOf(slot), this.has(slot, FLAG.dated) ? dates : jump)
    const time = moved(this.timeOf(slot), jump)
    if (jump > 0) this.rows.setDouble(slot, FIELD.time, time)
    this.due.set(slot, due === time ? 0 : due)
    this.expires.set(slot, moved(this.expires.get(slot), jump))
  }

  setFlags(slot: number, flags: number): void {
    this.delayed.set(slot, (flags & FLAG.delayed) !== 0)
    if (flags !== this.flagsOf(slot))
      this.rows.setWord(slot, FIELD.marks, this.priorityOf(slot) | (flags << FLAGS_SHIFT))
  }

  #takeSlot(): number {
    const slot = this.#free === -1 ? this.#used++ : this.#free
    if (this.#free !== -1) this.#free = this.addressOf(slot)
    const { place } = this
    if (slot >= place.length) this.place = resized(place, new Uint8Array(roomFor(slot, place.length)))
    this.#size++
    return slot
  }

  #freeSlot(slot: number): void {
    assert(this.#size > 0, 'a queue frees only the slots that it has taken')
    this.rows.setWord(slot, FIELD.address, this.#free)
    this.#free = slot
    this.#size--
    // An empty queue must have nothing in the cold store, because it may be dropped at any time.
    if (this.#size === 0 && this.rows.isLong) this.clear()
  }
}

/** The number of the key `''`, which stands for messages without a key. */
export const NO_KEY = 0

/** A key keeps its number while the queue has a message with this key. Afterwards another key can get the number. */
class KeyNames {
  readonly #numbers: Map<string, number> = new Map()
  readonly #names: string[] = ['']
  /** How many messages each key has, by the key's number. */
  #counts: Uint32Array = new Uint32Array(1)
  readonly #free: number[] = []

  /** The number that follows the highest number of a key. */
  get end(): number {
    return this.#names.length
  }

  /** Finds the number of a key; -1 if no message has the key. */
  find(name: string): number {
    return name === '' ? NO_KEY : (this.#numbers.get(name) ?? -1)
  }

  /** Counts one more message of this key, and returns the key's number. */
  take(name: string): number {
    if (name === '') return NO_KEY
    let number = this.#numbers.get(name)
    if (number === undefined) {
      number = this.#free.pop() ?? this.#names.length
      this.#numbers.set(name, number)
      this.#names[number] = name
      if (number >= this.#counts.length) {
        this.#counts = resized(this.#counts, new Uint32Array(roomFor(number, this.#counts.length)))
      }
    }
    this.#counts[number] = required(this.#counts[number], 'the count of a key') + 1
    return number
  }

  /** Counts one message of this key less. Without any message, the key's number becomes free. */
  release(number: number): void {
    if (number === NO_KEY) return
    const count = required(this.#counts[number], 'the count of a key') - 1
    assert(count >= 0, 'a released key has a message')
    this.#counts[number] = count
    if (count > 0) return
    this.#numbers.delete(this.name(number))
    this.#names[number] = ''
    this.#free.push(number)
  }

  /** How many messages a key has, live and dead. Those without a key are not counted. */
  countOf(number: number): number {
    return this.#counts[number] ?? 0
  }

  name(number: number): string {
    return required(this.#names[number], 'the name of a key')
  }

  all(): readonly string[] {
    return this.#names.slice()
  }
}

/** The store of message bodies. Callers must not assume that bodies are in memory. */
export interface BodyStore {
  put(body: Uint8Array): Address
  /** Returns the body at an address as a view, valid until the next change. */
  get(address: Address, length: number): Uint8Array
  delete(address: Address, length: number): void
  /** Keeps deleted bodies readable until `thaw` was called once for each `freeze`. */
  freeze(): void
  thaw(): void
}

export class MemoryBodies implements BodyStore {
  readonly #arena: ValueArena
  /** The addresses of bodies that were deleted while the store was frozen. */
  #departed: Address[] = []
  #frozen = 0
  #isDiscarded = false
  #bytes = 0
  /** The number of bodies that were not deleted. */
  count = 0

  constructor(cold?: ColdStore) {
    this.#arena = new ValueArena(cold)
  }

  /** The size of all bodies that were not deleted. */
  get bytes(): number {
    return this.#bytes
  }

  /** Moves bodies to the cold store; see `ValueArena.evict`. */
  evict(bytes: number): number {
    return this.#arena.evict(bytes)
  }

  /** Deletes everything from the cold store, once the last `thaw` was called. The store must not be used any more. */
  discard(): void {
    this.#isDiscarded = true
    if (this.#frozen === 0) this.#arena.discard()
  }

  put(body: Uint8Array): Address {
    this.#bytes += body.length
    this.count++
    return this.#arena.put(body)
  }

  get(address: Address, length: number): Uint8Array {
    return this.#arena.view(address, length)
  }

  delete(address: Address, length: number): void {
    this.#bytes -= length
    this.count--
    assert(this.count >= 0 && this.#bytes >= 0, 'a deleted body was stored')
    if (this.#frozen > 0) this.#departed.push(address)
    else this.#arena.free(address)
  }

  freeze(): void {
    this.#frozen++
  }

  thaw(): void {
    assert(this.#frozen > 0, 'only frozen bodies thaw')
    this.#frozen--
    if (this.#frozen > 0) return
    const departed = this.#departed
    this.#departed = []
    for (const address of departed) this.#arena.free(address)
    if (this.#isDiscarded) this.#arena.discard()
  }
}

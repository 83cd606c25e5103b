/** The messages of a queue. A slot is the number of a message's row, and its place in each column. */

import type { LeaderMicros } from '../../../format/command/batch.ts'
import type { ColdStore } from '../../records/cold-store.ts'
import type { BodyStore } from './bodies.ts'
import { resized, roomFor, SparseBits, SparseColumn, SparseTexts } from './column.ts'
import { DueHeap } from './due.ts'
import type { Flow } from './flow.ts'
import { KeyNames } from './keys.ts'
import { Lines } from './line.ts'
import { FIELD, FLAGS_SHIFT, MessageRows, newRows } from './message-rows.ts'
import type { Uploads } from './uploads.ts'

/**
 * The flags of a message. `delayed`: not delivered before `due`. `retried`: delayed because an attempt failed, so the
 * key waits.
 */
export const FLAG = { delayed: 1, retried: 2, dead: 4 } as const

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
  /** Infinity for never. */
  readonly expires: LeaderMicros
  readonly deduplication: string
  /** The headers and the payload: `[headers blob, payload blob]`. */
  readonly body: Uint8Array
  readonly flow?: Flow | undefined
  /** The number of the upload, for a message whose payload came in pieces. */
  readonly upload?: number | undefined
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

  /** Moves rows to the cold store; see `Rows.chill`. */
  chill(bytes: number): number {
    const moved = this.rows.chill(bytes)
    return moved + this.lines.items.chill(bytes - moved)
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
    this.rows.setWord(slot, FIELD.address, this.#free)
    this.#free = slot
    this.#size--
    // An empty queue must have nothing in the cold store, because it may be dropped at any time.
    if (this.#size === 0 && this.rows.isLong) this.clear()
  }
}

/** Keeps many small values in a few large buffers, because allocating a buffer for each costs more than filling it. */

import { assert, required } from '../base/assert.ts'
import { longLivedBuffer } from '../base/long-lived-buffer.ts'
import { copySpan, type Span } from '../base/span.ts'
import type { ColdStore } from './cold-store.ts'
import { HeadReader, packHeads } from './heads.ts'
import { SLOT_BITS, SLOT_MASK, type Slab, touchValues } from './slab.ts'
import { SlotSet } from './slot-set.ts'
import { SLAB_BYTES } from './spare-slabs.ts'

/** The place of a value in its arena, in 32 bits, signed or unsigned. It is used together with the value's length. */
export type Address = number

/**
 * The size of the first slab (a buffer for many values) of a size class. Each is twice as large as the one before, up to
 * `SLAB_BYTES`.
 */
const FIRST_SLAB_BYTES = 4096
/** From this number of slabs on, new ones are larger, so that their numbers suffice for hundreds of GiB. */
const MANY_SLABS = 65_536
const LARGEST_SLAB_BYTES = 1_048_576
const GRAIN_BYTES = 16
/** The size of the largest slot in a slab. A larger value has a buffer of its own. */
const LARGEST_SLOT_BYTES = 16_384
const SLABS_LIMIT: number = 2 ** (31 - SLOT_BITS)

/** The sizes of slots: each is about an eighth larger than the one before, in steps of at least 16 bytes. */
const SLOT_BYTES: readonly number[] = makeSlotSizes()
/** The size class of a value, indexed by its length in grains, rounded up. */
const CLASSES: Uint8Array = makeClasses()
/** For each size class, a view of one buffer with the length of a slot. It holds nothing between two calls. */
const STAGES: readonly Uint8Array[] = makeStages()

/** Smaller slabs stay in memory. */
const LEAST_COLD_BYTES = 2048
/** Longer heads leave the memory with their values. */
const LONGEST_HEAD_BYTES = 64
const NO_ADDRESS = Number.NaN

/**
 * A slab allocator (Bonwick 1994): values of about the same size reuse freed slots, and an empty slab is released. A
 * slot is larger than its value by at most an eighth, or 15 bytes.
 *
 * With a cold store, the arena can move slabs to the disk. Their values keep their addresses, and are read from there
 * one by one. A slab returns to memory when new values need its free slots.
 *
 * Invariant: the `#open` list of a class has its slabs with a free slot that are in memory.
 */
export class ValueArena {
  readonly #store: ColdStore | undefined
  readonly #slabs: (Slab | undefined)[] = []
  readonly #open: number[][] = SLOT_BYTES.map(() => [])
  /** The slabs of each class that were found to be sparse. Some may have been released or have returned since. */
  readonly #sparse: number[][] = SLOT_BYTES.map(() => [])
  /** How large the next slab of each class will be. */
  readonly #nextBytes: number[] = SLOT_BYTES.map((slotBytes) => Math.max(slotBytes, FIRST_SLAB_BYTES))
  /** The numbers of released slabs, for new ones. */
  readonly #vacant: number[] = []
  readonly #large: (Slab | undefined)[] = []
  /** The numbers of deleted large values, for new ones. */
  readonly #vacantLarge: number[] = []
  readonly #heads = new HeadReader()
  #size = 0
  /** The slabs that can move to the cold store, in the order in which a search visits them. */
  readonly #warm = new Set<Address>()
  /** The slabs in the cold store whose heads are in memory, oldest first. */
  readonly #headed = new Set<Address>()
  /** The last value that was read from the cold store. Its key and its content are often read one after the other. */
  #loaded: { readonly address: Address; readonly bytes: Uint8Array } = { address: NO_ADDRESS, bytes: new Uint8Array(0) }

  constructor(store?: ColdStore) {
    this.#store = store
  }

  /** The memory of all slabs and large values. */
  get size(): number {
    return this.#size
  }

  put(value: Uint8Array): Address {
    const address = this.allocate(value.length)
    this.write(address, value)
    return address
  }

  /** Stores a value that consists of a head and a rest; see `allocate`. */
  putWithHead(head: Span, rest: Span): Address {
    const headBytes = head.end - head.start
    const length = headBytes + rest.end - rest.start
    const address = this.allocate(length, headBytes)
    const stage = length > LARGEST_SLOT_BYTES ? undefined : STAGES[classOf(length)]
    const bytes = this.bytesAt(address)
    copySpan(head, stage ?? bytes, 0)
    copySpan(rest, stage ?? bytes, headBytes)
    if (stage !== undefined) bytes.set(stage, this.startOf(address))
    return address
  }

  /** Writes a value that was just allocated, or that `fits`. */
  write(address: Address, value: Uint8Array): void {
    this.bytesAt(address).set(aligned(value), this.startOf(address))
  }

  /**
   * Reserves room for a value, which the caller writes through `bytesAt`. The room contains old bytes.
   *
   * @param headBytes the length of the value's *head*: its first bytes, which are read more often than the rest, and leave
   * the memory last
   */
  allocate(length: number, headBytes = 0): Address {
    const address = length > LARGEST_SLOT_BYTES ? ~this.#addLarge(length) : this.#addSmall(length)
    const slab = this.#slabAt(address)
    if (headBytes > slab.headBytes && headBytes <= LONGEST_HEAD_BYTES) slab.headBytes = headBytes
    return address
  }

  #addSmall(length: number): Address {
    const number = this.#slabFor(length)
    const slab = this.#slab(number)
    const slot = slab.free.take() ?? slab.used++
    if (isFull(slab)) this.#open[classOf(length)]?.pop()
    return (number << SLOT_BITS) | slot
  }

  /** Overwrites a value, or moves it if the new one does not fit. */
  replace(address: Address, length: number, value: Uint8Array): Address {
    if (!this.fits(address, length, value.length)) {
      this.free(address, length)
      return this.put(value)
    }
    this.bytesAt(address).set(value, this.startOf(address))
    return address
  }

  /** Whether a value of `length` bytes can overwrite the one of `present` bytes at this address. */
  fits(address: Address, present: number, length: number): boolean {
    if (this.#slabAt(address).bytes === undefined) return false
    if (present > LARGEST_SLOT_BYTES || length > LARGEST_SLOT_BYTES) return present === length
    return classOf(present) === classOf(length)
  }

  /**
   * Returns the buffer in which the value begins at `startOf`. The buffer may contain other values, too. Only a value
   * that was just allocated, or that `fits`, may be written there.
   *
   * @param buffer may take a value from the disk. New buffers would cause garbage collections.
   */
  bytesAt(address: Address, buffer?: Uint8Array): Uint8Array {
    const slab = this.#slabAt(address)
    slab.isRecent = true
    return slab.bytes ?? (buffer === undefined ? this.#load(address, slab) : this.#read(address, slab, buffer))
  }

  /** Like `bytesAt`, as a `DataView`. The value must be in memory. */
  dataViewAt(address: Address): DataView {
    const slab = this.#slabAt(address)
    slab.view ??= new DataView(required(slab.bytes, 'the bytes of a slab in memory').buffer)
    return slab.view
  }

  /** Like `bytesAt`, for a reader that passes each value once. The value does not count as used. */
  pass(address: Address, buffer: Uint8Array): Uint8Array {
    const slab = this.#slabAt(address)
    return slab.bytes ?? this.#read(address, slab, buffer)
  }

  /** Loads these values into the processor's cache; see `Prefetch`. */
  touch(addresses: Int32Array, count: number): number {
    return touchValues(this.#slabs, addresses, count)
  }

  startOf(address: Address): number {
    if (isLarge(address)) return 0
    const slab = this.#slab(address >>> SLOT_BITS)
    return slab.bytes === undefined ? 0 : (address & SLOT_MASK) * slab.slotBytes
  }

  /** Points the span to the head of a value, like `view`. A head that is still in memory needs no read from the disk. */
  head(address: Address, length: number, span: Span): Span {
    const { heads, headBytes } = this.#slabAt(address)
    if (heads !== undefined && length <= headBytes) {
      this.#heads.read(heads, headBytes, slotOf(address), span)
    } else {
      span.bytes = this.bytesAt(address)
      span.start = this.startOf(address)
    }
    span.end = span.start + length
    return span
  }

  /** Returns a value as a view, valid until the value is replaced or freed. */
  view(address: Address, length: number): Uint8Array {
    const start = this.startOf(address)
    return this.bytesAt(address).subarray(start, start + length)
  }

  free(address: Address, length: number): void {
    const slab = this.#slabAt(address)
    if (isLarge(address)) {
      this.#forget(slab)
      this.#large[~address] = undefined
      this.#vacantLarge.push(~address)
      return
    }
    const number = address >>> SLOT_BITS
    const size = classOf(length)
    const open = required(this.#open[size], 'the slabs of a class')
    if (slab.bytes !== undefined && isFull(slab)) open.push(number)
    slab.free.add(address & SLOT_MASK)
    if (slab.bytes === undefined) this.#noteSparse(size, number, slab)
    // Keep the last slab of a size class, so that a value that comes and goes does not allocate each time.
    const isSpare = slab.free.size === slab.used && (slab.bytes === undefined || open.length !== 1)
    if (isSpare) this.#release(slab, open)
  }

  /**
   * Moves slabs to the cold store, until about `bytes` have left the memory. Begins with those that nobody has used since
   * the last search (the clock algorithm, Corbató 1968). Returns how many bytes have left; fewer if the store has no room.
   *
   * @param withHeads whether heads leave the memory too, if that is not enough
   */
  chill(bytes: number, withHeads = false): number {
    const before = this.#size
    for (const address of this.#warm) {
      if (before - this.#size >= bytes) break
      const slab = this.#slabAt(address)
      if (!slab.isRecent && this.#move(slab)) continue
      // The slab has its next turn after all others. A full disk may still have room for those of another size.
      this.#warm.delete(address)
      this.#warm.add(address)
      if (!slab.isRecent) break
      slab.isRecent = false
    }
    for (const address of withHeads ? this.#headed : []) {
      if (before - this.#size >= bytes) break
      this.#dropHeads(this.#slabAt(address))
    }
    return before - this.#size
  }

  /** Deletes all values from the cold store. The arena must not be used any more. */
  discard(): void {
    for (const slab of [...this.#slabs, ...this.#large])
      if (slab !== undefined && slab.bytes === undefined) this.#store?.delete(slab.block, slab)
    this.#slabs.length = 0
    this.#large.length = 0
    this.#warm.clear()
    this.#headed.clear()
  }

  /** Moves a slab to the cold store. Returns false if the store does not take it. */
  #move(slab: Slab): boolean {
    const store = required(this.#store, 'the store of a warm slab')
    const bytes = required(slab.bytes, 'the bytes of a warm slab')
    const number = slab.address >>> SLOT_BITS
    const isShared = slab.slotBytes <= LARGEST_SLOT_BYTES
    const size = isShared ? classOf(slab.slotBytes) : 0
    const open = required(this.#open[size], 'the slabs of a class')
    if (isShared && slab.free.size === slab.used) {
      this.#release(slab, open)
      return true
    }
    const block = store.put(bytes, slab)
    if (block === undefined) return false
    slab.block = block
    slab.bytes = slab.view = undefined
    this.#warm.delete(slab.address)
    slab.heads = packHeads(bytes, slab)
    if (slab.heads !== undefined) this.#headed.add(slab.address)
    this.#size -= bytes.length - (slab.heads?.length ?? 0)
    store.spare.keep(bytes)
    if (isShared && !isFull(slab)) open.splice(open.indexOf(number), 1)
    if (isShared) this.#noteSparse(size, number, slab)
    return true
  }

  #dropHeads(slab: Slab): void {
    if (slab.heads === undefined) return
    this.#headed.delete(slab.address)
    this.#size -= slab.heads.length
    slab.heads = undefined
  }

  #release(slab: Slab, open: number[]): void {
    const number = slab.address >>> SLOT_BITS
    if (slab.bytes !== undefined) open.splice(open.indexOf(number), 1)
    this.#forget(slab)
    this.#slabs[number] = undefined
    this.#vacant.push(number)
  }

  #noteSparse(size: number, number: number, slab: Slab): void {
    if (slab.isSparse || 2 * (slab.used - slab.free.size) > slab.slots) return
    slab.isSparse = true
    this.#sparse[size]?.push(number)
  }

  #load(address: Address, slab: Slab): Uint8Array {
    if (this.#loaded.address === (address | 0)) return this.#loaded.bytes
    const bytes = this.#read(address, slab)
    this.#loaded = { address: address | 0, bytes }
    return bytes
  }

  #read(address: Address, slab: Slab, into?: Uint8Array): Uint8Array {
    return required(this.#store, 'the store of a cold slab').get(slab.block, slotOf(address), slab, into)
  }

  /** Returns a sparse slab of a class to memory. Undefined if there is none. */
  #takeBack(size: number): number | undefined {
    const sparse = this.#sparse[size]
    for (let number = sparse?.pop(); number !== undefined; number = sparse?.pop()) {
      const slab = this.#slabs[number]
      if (slab?.isSparse !== true || classOf(slab.slotBytes) !== size) continue
      const bytes = this.#buffer(slab.slots * slab.slotBytes)
      for (let slot = 0; slot < slab.used; slot++) {
        if (!slab.free.has(slot)) bytes.set(this.#read(slot, slab, STAGES[size]), slot * slab.slotBytes)
      }
      this.#forget(slab)
      this.#count(slab.address, bytes)
      slab.bytes = bytes
      slab.isSparse = false
      return number
    }
    return undefined
  }

  #slabFor(length: number): number {
    const size = classOf(length)
    const open = required(this.#open[size], 'the slabs of a class')
    if (open.length === 0) open.push(this.#takeBack(size) ?? this.#add(size))
    return open[open.length - 1] ?? 0
  }

  /** The largest size of a slab for slots of this size. */
  #mostBytes(slotBytes: number): number {
    return this.#slabs.length < MANY_SLABS ? SLAB_BYTES : Math.min(slotBytes << SLOT_BITS, LARGEST_SLAB_BYTES)
  }

  #add(size: number): number {
    const slotBytes = SLOT_BYTES[size] ?? 0
    const bytes = this.#nextBytes[size] ?? 0
    this.#nextBytes[size] = Math.min(2 * bytes, this.#mostBytes(slotBytes))
    const number = this.#vacant.pop() ?? this.#slabs.length
    assert(number < SLABS_LIMIT, 'an arena has fewer slabs than there are numbers for them')
    this.#slabs[number] = this.#newSlab(number << SLOT_BITS, Math.floor(bytes / slotBytes), slotBytes)
    return number
  }

  #addLarge(length: number): number {
    const number = this.#vacantLarge.pop() ?? this.#large.length
    this.#large[number] = this.#newSlab(~number, 1, length)
    return number
  }

  #newSlab(address: Address, slots: number, slotBytes: number): Slab {
    const bytes = this.#buffer(slots * slotBytes)
    this.#count(address, bytes)
    return {
      address,
      slots,
      slotBytes,
      bytes,
      view: undefined,
      headBytes: 0,
      heads: undefined,
      block: 0,
      isRecent: true,
      isSparse: false,
      used: 0,
      free: new SlotSet(slots),
    }
  }

  /** Notes that a slab is in memory now. */
  #count(address: Address, bytes: Uint8Array): void {
    this.#size += bytes.length
    if (this.#store !== undefined && bytes.length >= LEAST_COLD_BYTES) this.#warm.add(address)
  }

  /** Returns a buffer for a slab. One that has about the usual size can be reused. */
  #buffer(length: number): Uint8Array {
    const isUsual = length <= SLAB_BYTES && length > SLAB_BYTES - SLAB_BYTES / 8
    return isUsual && this.#store !== undefined ? this.#store.spare.take().subarray(0, length) : longLivedBuffer(length)
  }

  /** Releases the memory of a slab, or its place in the cold store. */
  #forget(slab: Slab): void {
    this.#loaded = { address: NO_ADDRESS, bytes: this.#loaded.bytes }
    this.#dropHeads(slab)
    this.#warm.delete(slab.address)
    if (slab.bytes === undefined) this.#store?.delete(slab.block, slab)
    else this.#size -= slab.bytes.length
  }

  #slabAt(address: Address): Slab {
    if (isLarge(address)) return required(this.#large[~address], 'the large value at an address')
    return this.#slab(address >>> SLOT_BITS)
  }

  #slab(number: number): Slab {
    const slab = this.#slabs[number]
    assert(slab !== undefined, 'an address is of a slab that is there')
    return slab
  }
}

function isLarge(address: Address): boolean {
  return (address | 0) < 0
}

function slotOf(address: Address): number {
  return isLarge(address) ? 0 : address & SLOT_MASK
}

function isFull(slab: Slab): boolean {
  return slab.free.size === 0 && slab.used === slab.slots
}

function classOf(length: number): number {
  return CLASSES[(length + GRAIN_BYTES - 1) >>> 4] ?? 0
}

/**
 * Returns the content for a value's slot, which begins at a multiple of eight bytes. V8 copies from other addresses to
 * shared memory byte by byte, which is slower than two aligned copies.
 */
function aligned(value: Uint8Array): Uint8Array {
  const stage = value.length > LARGEST_SLOT_BYTES ? undefined : STAGES[classOf(value.length)]
  stage?.set(value)
  return stage ?? value
}

function makeStages(): readonly Uint8Array[] {
  const bytes = new Uint8Array(LARGEST_SLOT_BYTES)
  return SLOT_BYTES.map((length) => bytes.subarray(0, length))
}

function makeSlotSizes(): readonly number[] {
  const sizes: number[] = []
  for (let size = GRAIN_BYTES; size < LARGEST_SLOT_BYTES; ) {
    sizes.push(size)
    const step = Math.max(GRAIN_BYTES, 2 ** Math.floor(Math.log2(size / 8)))
    size += step
  }
  return [...sizes, LARGEST_SLOT_BYTES]
}

function makeClasses(): Uint8Array {
  const grains = LARGEST_SLOT_BYTES / GRAIN_BYTES
  return Uint8Array.from({ length: grains + 1 }, (_, grain) =>
    SLOT_BYTES.findIndex((size) => size >= grain * GRAIN_BYTES),
  )
}

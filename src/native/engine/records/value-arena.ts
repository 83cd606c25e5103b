/** Keeps many small values in a few large buffers, because allocating a buffer for each costs more than filling it. */

import { assert, required } from '../../../base/assert.ts'
import { copyBytes, longLivedBuffer } from '../../../base/binary/shared-memory.ts'
import { bytesIn, commonLength, copySpan, type Span, spanOf } from '../../../base/binary/span.ts'
import { ColdSlabs, hasBit, type SavedSlab, type UsedSlots } from './cold-slabs.ts'
import { type BlockShape, type ColdStore, SLAB_BYTES, type SpareSlabs } from './cold-store.ts'
import { Regions, ROOMY_SLABS } from './regions.ts'
import {
  type Address,
  classOf,
  clearVacant,
  isEmpty,
  isFull,
  isLarge,
  isStaged,
  LARGEST_SLOT_BYTES,
  SLOT_BITS,
  SLOT_BYTES,
  SLOT_MASK,
  type Slab,
  type SlabContent,
  SlotSet,
  slotOf,
  stageOf,
  touchValues,
} from './slab.ts'

/**
 * The size of the first slab (a buffer for many values) of a size class. A further one is larger by the size of all slabs
 * that the class has, up to `SLAB_BYTES`.
 */
const FIRST_SLAB_BYTES = 4096
/** The same for the notes about slabs on the disk, which must take less memory than a small arena gives up. */
const FIRST_NOTES_BYTES = 64
/** From this number of slabs on, new ones are larger, so that their numbers suffice for hundreds of GiB. */
const MANY_SLABS = 65_536
const LARGEST_SLAB_BYTES = 1_048_576
const SLABS_LIMIT: number = 2 ** (31 - SLOT_BITS)

/** Smaller slabs stay in memory. */
const LEAST_COLD_BYTES = 2048
/** Longer heads leave the memory with their values. */
const LONGEST_HEAD_BYTES = 64
/** Each new slab lets at most this many slabs without heads return to memory. This bounds the growth of the memory. */
const REGAINED_SLABS = 4

/**
 * A slab allocator (Bonwick 1994): values of about the same size reuse freed slots, and an empty slab is released. A
 * slot is larger than its value by at most an eighth, or 15 bytes.
 *
 * With a cold store, the arena can move slabs to the disk. Their values keep their addresses, and are read from there
 * one by one. A slab returns to memory when new values need its free slots, or writes need its dropped heads.
 */
export class ValueArena {
  readonly #store: ColdStore | undefined
  readonly #spare: SpareSlabs | undefined
  readonly #firstSlabBytes: number
  /** The slabs in memory, by their numbers. */
  readonly #slabs: (Slab | undefined)[] = []
  /** The numbers of released slabs, for new ones. */
  readonly #vacant: number[] = []
  readonly #large: (Slab | undefined)[] = []
  /** The numbers of deleted large values, for new ones. */
  readonly #vacantLarge: number[] = []
  readonly #regions = new Regions()
  /** For each size class, the size of its slabs in memory. */
  readonly #classBytes = new Map<number, number>()
  #size = 0
  /** The slabs that can move to the cold store, in the order in which a search visits them. */
  readonly #warm = new Set<Slab>()
  /** The slabs on the disk, from the first move on. */
  #cold: ColdSlabs | undefined
  /** How many slabs may return to memory now; see `#regainHeads`. */
  #regainable = 0
  /** Whether values may expire. Their slabs then come from `SpareSlabs.takeFleeting`. */
  isFleeting = false

  /** @param spare has the memory for new slabs. Default: that of the store. */
  constructor(store?: ColdStore, firstSlabBytes: number = FIRST_SLAB_BYTES, spare?: SpareSlabs) {
    this.#store = store
    this.#spare = spare ?? store?.spare
    this.#firstSlabBytes = firstSlabBytes
  }

  /** The memory of all slabs, large values and heads. */
  get size(): number {
    return this.#size + (this.#cold?.size ?? 0)
  }

  /** The size of the slabs on the disk. */
  get coldBytes(): number {
    return this.#cold?.storedBytes ?? 0
  }

  /** Whether values have ever moved to the disk. Regions do not matter before. */
  get hasEvicted(): boolean {
    return this.#cold !== undefined
  }

  /** Whether the heads of nearly all values are in memory. */
  get hasHeads(): boolean {
    return this.#cold?.hasHeads !== false
  }

  put(value: Uint8Array): Address {
    const address = this.allocate(value.length)
    this.write(address, value)
    return address
  }

  /** Stores a value that consists of a head and a rest; see `allocate`. */
  putWithHead(head: Span, rest: Span, region = 0): Address {
    const headBytes = head.end - head.start
    const length = headBytes + rest.end - rest.start
    const address = this.allocate(length, headBytes, region)
    const bytes = this.bytesAt(address)
    if (isStaged(head, rest)) {
      bytes.set(head.bytes.subarray(head.start, rest.end), this.startOf(address))
      this.clearAfter(address, length)
      return address
    }
    const stage = stageOf(length)
    copySpan(head, stage ?? bytes, 0)
    copySpan(rest, stage ?? bytes, headBytes)
    if (stage !== undefined) bytes.set(stage.fill(0, length), this.startOf(address))
    return address
  }

  /** Writes a value that was just allocated, or that `fits`. */
  write(address: Address, value: Uint8Array): void {
    const stage = stageOf(value.length)
    stage?.fill(0, value.length).set(value)
    copyBytes(stage ?? value, this.bytesAt(address), this.startOf(address))
  }

  /** Clears what an earlier value has left in the slot of a value of `length` bytes. */
  clearAfter(address: Address, length: number): void {
    const start = this.startOf(address)
    this.bytesAt(address).fill(0, start + length, start + (stageOf(length)?.length ?? 0))
  }

  /**
   * Reserves room for a value, which the caller writes through `bytesAt`. The room contains old bytes.
   *
   * @param headBytes the length of the value's *head*: its first bytes, which are read more often than the rest, and leave
   * the memory last
   * @param region below `REGIONS`; see `Regions`
   */
  allocate(length: number, headBytes = 0, region = 0): Address {
    const slab = length > LARGEST_SLOT_BYTES ? this.#addLarge(length) : this.#slabFor(length, region)
    const slot = slab.free.take() ?? slab.used++
    if (isFull(slab)) this.#regions.openOf(slab)?.pop()
    if (headBytes > slab.headBytes && headBytes <= LONGEST_HEAD_BYTES) slab.headBytes = headBytes
    return slab.address + slot
  }

  /** Whether a value of `length` bytes can overwrite the one of `present` bytes at this address. */
  fits(address: Address, present: number, length: number): boolean {
    if (this.#slabAt(address) === undefined) return false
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
    if (slab === undefined) return this.#coldSlabs().read(address, buffer)
    slab.isRecent = true
    return slab.bytes
  }

  /** See `ColdStore.preload`. Returns false for a value in memory. */
  preload(address: Address, done: () => void): boolean {
    return this.#slabAt(address) === undefined && this.#coldSlabs().preload(address, done)
  }

  /** Like `bytesAt`, as a `DataView`. The value must be in memory. */
  dataViewAt(address: Address): DataView {
    const slab = required(this.#slabAt(address), 'the slab of a value in memory')
    slab.view ??= new DataView(slab.bytes.buffer)
    return slab.view
  }

  /** Like `bytesAt`, for a reader that passes each value once. The value does not count as used. */
  pass(address: Address, buffer: Uint8Array): Uint8Array {
    return this.#slabAt(address)?.bytes ?? this.#coldSlabs().read(address, buffer)
  }

  /**
   * Loads these values into the processor's cache, or their heads if they are on the disk; see `Prefetch`. Overwrites the
   * list of addresses.
   */
  touch(addresses: Int32Array, count: number): number {
    const sum = touchValues(this.#slabs, addresses, count)
    if (this.#cold === undefined) return sum
    let cold = 0
    for (let at = 0; at < count; at++) {
      const address = required(addresses[at], 'an address')
      if (this.#slabAt(address) === undefined) addresses[cold++] = address
    }
    return sum ^ this.#cold.touch(addresses, cold)
  }

  startOf(address: Address): number {
    return isLarge(address) ? 0 : (address & SLOT_MASK) * (this.#slabs[address >>> SLOT_BITS]?.slotBytes ?? 0)
  }

  /** Points the span to the head of a value, like `view`. A head that is still in memory needs no read from the disk. */
  head(address: Address, length: number, span: Span): Span {
    if (this.#hasColdHead(address, length)) this.#coldSlabs().readHead(address, span)
    else {
      span.bytes = this.bytesAt(address)
      span.start = this.startOf(address)
    }
    span.end = span.start + length
    return span
  }

  /** Returns a copy of a head, also from a damaged block. Zeros stand for bytes that the disk cannot read. */
  uncheckedHead(address: Address, length: number): Uint8Array {
    const head = new Uint8Array(length)
    if (this.isDamaged(address) && !this.#hasColdHead(address, length))
      head.set(this.#coldSlabs().unchecked(address).subarray(0, length))
    else head.set(bytesIn(this.head(address, length, spanOf(head))))
    return head
  }

  /** Whether a value is in a block with known damage. The value itself may be intact. */
  isDamaged(address: Address): boolean {
    return this.#slabAt(address) === undefined && this.#coldSlabs().isDamaged(address)
  }

  /** Whether a value begins with a head, which must not be longer than the value. This copies less than `head`. */
  beginsWith(address: Address, head: Span): boolean {
    const length = head.end - head.start
    if (this.#hasColdHead(address, length)) return this.#coldSlabs().beginsWith(address, head)
    if (this.#slabAt(address) === undefined) this.#regainHeads(address)
    const start = this.startOf(address)
    return commonLength({ bytes: this.bytesAt(address), start, end: start + length }, head) === length
  }

  /** Returns a value as a view, valid until the value is replaced or freed. */
  view(address: Address, length: number): Uint8Array {
    const start = this.startOf(address)
    return this.bytesAt(address).subarray(start, start + length)
  }

  free(address: Address): void {
    const slab = this.#slabAt(address)
    if (slab === undefined) {
      if (this.#coldSlabs().free(address)) this.#vacate(address)
      return
    }
    const open = this.#regions.openOf(slab)
    if (isFull(slab)) open?.push(slab)
    slab.free.add(slotOf(address))
    // Keep the last slab of a size class, so that a value that comes and goes does not allocate each time.
    if (isEmpty(slab) && open?.length !== 1) this.#release(slab)
  }

  /**
   * Moves slabs to the cold store, until about `bytes` have left the memory. Begins with those that nobody has used since
   * the last search (the clock algorithm, Corbató 1968). Returns how many bytes have left; fewer if the store has no room.
   *
   * @param withHeads whether the slabs of the regions leave the memory too if that is not enough, and at last heads
   */
  evict(bytes: number, withHeads = false): number {
    const before = this.size
    this.#cold?.unload()
    this.#cold?.compact()
    this.#moveUntil(before - bytes)
    if (withHeads && this.size > before - bytes) {
      this.#regions.cramp()
      this.#moveUntil(before - bytes)
      // Each write of a key without its head reads the disk. So other arenas may give up their slabs first.
      if (before - this.size < bytes / 2) this.#cold?.dropHeads(this.size - (before - bytes))
    }
    return before - this.size
  }

  /** The number of slots in the slab of a value. */
  slotsOf(address: Address): number {
    return this.#slabAt(address)?.slots ?? this.#coldSlabs().slotsOf(address)
  }

  /** Describes a slab for an image that has these of its values. The result is valid until the next change. */
  save(used: UsedSlots): SavedSlab {
    const slab = this.#slabAt(used.address)
    if (slab === undefined) return this.#coldSlabs().save(used)
    clearVacant(slab)
    const { address, slots, slotBytes, region, headBytes, bytes } = slab
    return { address, slots, slotBytes, region, headBytes, sharedBytes: 0, block: undefined, bits: used.bits, bytes }
  }

  /** Adds the next slab of an image to a new arena; see `SlotCollector.sorted`. */
  load(saved: SavedSlab): void {
    const { address, block, bits } = saved
    const slabs = isLarge(address) ? this.#large : this.#slabs
    const vacant = isLarge(address) ? this.#vacantLarge : this.#vacant
    while (slabs.length < (isLarge(address) ? ~address : address >>> SLOT_BITS)) vacant.push(slabs.push(undefined) - 1)
    if (block !== undefined) {
      this.#place(address, undefined)
      this.#beginCold().load(saved, block)
      return
    }
    const slab = this.#newSlab(address, saved, saved.region)
    slab.bytes.set(saved.bytes)
    slab.headBytes = saved.headBytes
    slab.used = slab.slots
    for (let slot = 0; slot < slab.slots; slot++) if (!hasBit(bits, slot)) slab.free.add(slot)
    if (!isFull(slab)) this.#regions.openOf(slab)?.push(slab)
  }

  /** Deletes all values from the cold store. The arena must not be used any more. */
  discard(): void {
    this.#cold?.discard()
    this.#slabs.length = 0
    this.#large.length = 0
    this.#regions.clear()
    this.#warm.clear()
  }

  /** Like `discard`, and lets new slabs of other arenas have the memory. Nobody may have a view of a value any more. */
  recycle(): void {
    for (const slab of this.#slabs) if (slab !== undefined) this.#spare?.keep(slab.bytes)
    this.discard()
  }

  #moveUntil(size: number): void {
    for (const slab of this.#warm) {
      if (this.size <= size) break
      if (this.#regions.isFilling(slab) || (!slab.isRecent && this.#move(slab))) continue
      // The slab is tried again after all others. A full disk may still have room for those of another size.
      this.#warm.delete(slab)
      this.#warm.add(slab)
      if (!slab.isRecent) break
      slab.isRecent = false
    }
  }

  /** Moves a slab to the cold store. Returns false if the store does not take it. */
  #move(slab: Slab): boolean {
    if (isEmpty(slab)) {
      this.#release(slab)
      return true
    }
    clearVacant(slab)
    if (!this.#beginCold().add(slab)) return false
    this.#forget(slab)
    this.#spare?.keep(slab.bytes)
    return true
  }

  #release(slab: Slab): void {
    this.#forget(slab)
    this.#vacate(slab.address)
    this.#spare?.keepEmptied(slab.bytes)
  }

  /** Lets a new slab have the number of the one at this address. */
  #vacate(address: Address): void {
    if (isLarge(address)) this.#vacantLarge.push(~address)
    else this.#vacant.push(address >>> SLOT_BITS)
  }

  /** Notes that a slab is no longer in memory. */
  #forget(slab: Slab): void {
    this.#count(slab, -1)
    this.#warm.delete(slab)
    this.#place(slab.address, undefined)
    const open = this.#regions.openOf(slab)
    if (open !== undefined && !isFull(slab)) open.splice(open.indexOf(slab), 1)
  }

  /** Returns a slab with a free slot, which is the last one of its list in `Regions`. */
  #slabFor(length: number, region: number): Slab {
    return this.#regions.slabFor(length, region) ?? this.#addSlab(length, region)
  }

  /** Returns a sparse slab to memory, or makes a new one. */
  #addSlab(length: number, region: number): Slab {
    const sizeClass = classOf(length)
    const slotBytes = required(SLOT_BYTES[sizeClass], 'a size class')
    const { first, count } = this.#regions.rangeOf(length, region)
    this.#cold?.adapt(this.#regions.isCramped)
    const isHurried = this.#store?.isHurried === true && !this.#regions.isCramped
    const sparse = isHurried ? undefined : this.#cold?.chooseSparse(sizeClass, first, count)
    this.#regainable = this.#warm.size > ROOMY_SLABS ? REGAINED_SLABS : 0
    this.#regions.adapt(length, this.#cold?.countOf(sizeClass) ?? 0, this.#warm.size)
    const slab =
      (sparse === undefined ? undefined : this.#takeBack(sparse, first)) ??
      this.#newSlab(this.#nextAddress(), { slots: this.#nextSlots(sizeClass, slotBytes), slotBytes }, first)
    this.#regions.openOf(slab)?.push(slab)
    return slab
  }

  /**
   * Returns a slab whose heads were dropped to memory, if many others may stay there: values leave before heads do. The
   * slab keeps its heads when it leaves again.
   */
  #regainHeads(address: Address): void {
    const cold = this.#coldSlabs()
    if (this.#regainable === 0 || isLarge(address) || !cold.hasLostHeads(address)) return
    this.#regainable--
    const slab = this.#takeBack(address)
    if (slab !== undefined && !isFull(slab)) this.#regions.openOf(slab)?.push(slab)
  }

  /** Returns a slab to memory. A damaged one stays on the disk, until a reader or the daily check reports it. */
  #takeBack(address: Address, region?: number): Slab | undefined {
    const create = (content: SlabContent): Slab => this.#slabOf({ ...content, region: region ?? content.region })
    try {
      return this.#coldSlabs().takeBack(address, this.#buffer, create)
    } catch (error) {
      if (this.isDamaged(address)) return undefined
      throw error
    }
  }

  #nextSlots(sizeClass: number, slotBytes: number): number {
    const present = (this.#classBytes.get(sizeClass) ?? 0) + (this.#cold?.bytesOf(sizeClass) ?? 0)
    const most = this.#slabs.length < MANY_SLABS ? SLAB_BYTES : Math.min(slotBytes << SLOT_BITS, LARGEST_SLAB_BYTES)
    return Math.floor(Math.min(present + Math.max(slotBytes, this.#firstSlabBytes), most) / slotBytes)
  }

  #nextAddress(): Address {
    const number = this.#vacant.pop() ?? this.#slabs.length
    assert(number < SLABS_LIMIT, 'an arena has fewer slabs than there are numbers for them')
    return number << SLOT_BITS
  }

  #addLarge(length: number): Slab {
    return this.#newSlab(~(this.#vacantLarge.pop() ?? this.#large.length), { slots: 1, slotBytes: length }, 0)
  }

  #newSlab(address: Address, { slots, slotBytes }: BlockShape, region: number): Slab {
    return this.#slabOf({ address, slots, slotBytes, region, bytes: this.#buffer(slots * slotBytes) })
  }

  #slabOf({ address, slots, slotBytes, region, bytes }: SlabContent): Slab {
    const free = new SlotSet(slots)
    const slab = {
      address,
      slots,
      slotBytes,
      bytes,
      view: undefined,
      region,
      headBytes: 0,
      isRecent: true,
      used: 0,
      free,
    }
    this.#count(slab, 1)
    if (this.#store !== undefined && bytes.length >= LEAST_COLD_BYTES) this.#warm.add(slab)
    this.#place(address, slab)
    return slab
  }

  #count({ bytes, slotBytes }: Slab, change: number): void {
    this.#size += change * bytes.length
    if (slotBytes > LARGEST_SLOT_BYTES) return
    const sizeClass = classOf(slotBytes)
    this.#classBytes.set(sizeClass, (this.#classBytes.get(sizeClass) ?? 0) + change * bytes.length)
  }

  /** Returns a buffer for a slab. One that has about the usual size can be reused. */
  readonly #buffer = (length: number): Uint8Array => {
    const isUsual = length <= SLAB_BYTES && length > SLAB_BYTES - SLAB_BYTES / 8
    if (!isUsual || this.#spare === undefined) return longLivedBuffer(length)
    return (this.isFleeting ? this.#spare.takeFleeting() : this.#spare.take()).subarray(0, length)
  }

  #hasColdHead(address: Address, length: number): boolean {
    return this.#slabAt(address) === undefined && this.#coldSlabs().hasHead(address, length)
  }

  #beginCold(): ColdSlabs {
    const store = required(this.#store, 'a cold store')
    this.#cold ??= new ColdSlabs(store, () => new ValueArena(undefined, FIRST_NOTES_BYTES, store.spare))
    return this.#cold
  }

  #coldSlabs(): ColdSlabs {
    return required(this.#cold, 'the slab of an address')
  }

  /** Returns the slab of a value. Undefined if it is on the disk. */
  #slabAt(address: Address): Slab | undefined {
    return isLarge(address) ? this.#large[~address] : this.#slabs[address >>> SLOT_BITS]
  }

  #place(address: Address, slab: Slab | undefined): void {
    if (isLarge(address)) this.#large[~address] = slab
    else this.#slabs[address >>> SLOT_BITS] = slab
  }
}

/** One file of cold blocks, which all have the same room. */

import { assert } from '../../../../base/assert.ts'
import { SLAB_BYTES } from '../../records/cold-store.ts'
import { catchDiskError } from '../disk-error.ts'
import type { DiskFile, Done } from '../port.ts'
import { Syncer } from '../syncer.ts'
import { PAGE_BYTES } from './blocks.ts'

/**
 * A block has a *place*, by which tables know it, and a *position* in the file, by which snapshots know it. It keeps its
 * place when it moves. A position is *stale* if only snapshots need it, and a *gap* if nobody does.
 *
 * Invariant: nothing is written to a pinned position, and the file is never cut before one.
 */
export class BlockFile {
  readonly file: DiskFile
  readonly blockBytes: number
  readonly #syncer: Syncer
  /** For each place, how many holders its block has; 0 for a vacant place. */
  readonly #holders: number[] = []
  readonly #vacant: number[] = []
  /** For each place, the position of its block. */
  readonly #positions: number[] = []
  /** For each position, the place of its block, and how many snapshots have pinned it. */
  readonly #places: (number | undefined)[] = []
  readonly #pins: number[] = []
  /** The last one takes the next block. */
  #gaps: number[] = []
  #allPins = 0
  #pages: Uint8Array | undefined

  constructor(file: DiskFile, blockBytes: number) {
    this.file = file
    this.blockBytes = blockBytes
    this.#syncer = new Syncer(file)
  }

  get isPinned(): boolean {
    return this.#allPins > 0
  }

  /** The room of the blocks that tables hold. */
  get storedBytes(): number {
    return (this.#holders.length - this.#vacant.length) * this.blockBytes
  }

  /** The room of the gaps and the stale positions. */
  get unusedBytes(): number {
    return this.#places.length * this.blockBytes - this.storedBytes
  }

  /** The position after the last block that a table holds. */
  get end(): number {
    return this.#places.findLastIndex((place) => place !== undefined) + 1
  }

  positionOf(place: number): number {
    return this.#positions[place] ?? 0
  }

  /** Undefined for a gap or a stale position. */
  placeAt(position: number): number | undefined {
    return this.#places[position]
  }

  hasPin(position: number): boolean {
    return (this.#pins[position] ?? 0) > 0
  }

  /** Writes a new block, and returns its place. Throws `DISK_FAILED`. */
  add(bytes: Uint8Array): number {
    const position = this.#gaps.at(-1) ?? this.#places.length
    this.#write(position, bytes)
    this.#gaps.pop()
    return this.occupy(position)
  }

  /** Gives the block at a position a place, with one holder. */
  occupy(position: number): number {
    const place = this.#vacant.pop() ?? this.#holders.length
    this.#reach(position)
    this.#holders[place] = 1
    this.#positions[place] = position
    this.#places[position] = place
    return place
  }

  /** Returns the new number of a block's holders. Without one, its place is vacant. */
  addHolders(place: number, change: number): number {
    const before = this.#holders[place] ?? 0
    assert(before > 0, 'a cold block is there')
    this.#holders[place] = before + change
    if (before + change > 0) return before + change
    const position = this.positionOf(place)
    this.#places[position] = undefined
    if (this.#vacant.push(place) === this.#holders.length)
      for (const list of [this.#vacant, this.#holders, this.#positions]) list.length = 0
    this.#leave(position)
    return 0
  }

  addPins(position: number, change: number): void {
    this.#reach(position)
    this.#pins[position] = (this.#pins[position] ?? 0) + change
    this.#allPins += change
    this.#leave(position)
  }

  /** Makes gaps of all positions that nobody has pinned since the file was opened. */
  findGaps(): void {
    for (let at = this.#places.length - 1; at >= 0; at--) if (this.#isUnused(at)) this.#gaps.push(at)
    this.#cut()
  }

  /** Moves about so many bytes from the end into gaps, and shortens the file. Returns how many. Throws `DISK_FAILED`. */
  compact(bytes: number): number {
    const gaps = this.#gaps.sort((a, b) => b - a)
    let moved = 0
    for (let last = this.end - 1; moved < bytes && (gaps.at(-1) ?? last) < last; last--) {
      const [place, gap = 0] = [this.#places[last], gaps.at(-1)]
      if (place === undefined) continue
      this.#write(gap, this.file.read(last * this.blockBytes, this.blockBytes))
      gaps.pop()
      this.#places[gap] = place
      this.#positions[place] = gap
      this.#places[last] = undefined
      if (!this.hasPin(last)) gaps.unshift(last)
      moved += this.blockBytes
    }
    this.#cut()
    return moved
  }

  sync(done: Done): void {
    this.#syncer.sync(done)
  }

  close(): void {
    this.#syncer.close()
  }

  #write(position: number, bytes: Uint8Array): void {
    const offset = position * this.blockBytes
    this.file.write(offset, offset + bytes.length < this.file.size ? this.#inWholePages(bytes) : bytes)
    // A file to which no snapshot refers may never need a sync.
    if (this.isPinned) this.#syncer.wrote(bytes.length)
  }

  /** Fills the last page of a slab with zeros. To overwrite a part of a page, the operating system first reads the disk. */
  #inWholePages(bytes: Uint8Array): Uint8Array {
    const length = Math.ceil(bytes.length / PAGE_BYTES) * PAGE_BYTES
    if (length === bytes.length || length > SLAB_BYTES) return bytes
    this.#pages ??= new Uint8Array(this.blockBytes)
    this.#pages.set(bytes)
    return this.#pages.subarray(0, length).fill(0, bytes.length)
  }

  #reach(position: number): void {
    while (this.#places.length <= position) this.#pins[this.#places.push(undefined) - 1] = 0
  }

  #isUnused(position: number): boolean {
    return this.#places[position] === undefined && !this.hasPin(position)
  }

  #leave(position: number): void {
    // A disk that cannot shorten a file keeps it as it is, for new blocks.
    if (this.#isUnused(position) && this.#gaps.push(position) === this.#places.length) catchDiskError(() => this.#cut())
  }

  /** Removes the gaps at the end of the file. */
  #cut(): void {
    let end = this.#places.length
    while (end > 0 && this.#isUnused(end - 1)) end--
    this.#places.length = this.#pins.length = end
    this.#gaps = this.#gaps.filter((gap) => gap < end)
    if (this.file.size > end * this.blockBytes) this.file.truncate(end * this.blockBytes)
  }
}

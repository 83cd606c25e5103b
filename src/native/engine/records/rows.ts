/** Rows of numbers in pages. A copy shares the pages, and pages can leave the memory. */

import { assert, required } from '../../../base/assert.ts'
import { longLivedBuffer } from '../../../base/binary/shared-memory.ts'
import { type BlockId, type BlockShape, type ColdStore, SLAB_BYTES } from './cold-store.ts'

/** A whole page is as large as a slab, so that pages and values reuse each other's memory. */
const PAGE: BlockShape = { slots: 1, slotBytes: SLAB_BYTES }
const PAGE_BITS = 14
const WORD_MASK: number = (1 << PAGE_BITS) - 1
/** The size from which the first page doubles, so that a few rows take little memory. */
const FEWEST_WORDS = 64
const NO_MEMORY = new ArrayBuffer(0)

/** Two views of the same memory. */
export interface PageContent {
  readonly words: Int32Array
  readonly doubles: Float64Array
}

/** Invariant: a page with writable words is recent, has one holder, and no block. A recent page is in memory. */
class Page implements PageContent {
  words: Int32Array = new Int32Array(NO_MEMORY)
  doubles: Float64Array = new Float64Array(NO_MEMORY)
  /** The copy of the page in the cold store. A page that has returned to memory keeps it until its first change. */
  block: BlockId | undefined
  /** How many copies of the rows have this page. */
  holders = 1
  /** Whether somebody has used the page since the last search for cold pages. */
  isRecent = false
  /** How many words may be changed without `Rows.#prepare`: all or none. */
  writableWords = 0

  get isCold(): boolean {
    return this.words.length === 0
  }

  use(memory: ArrayBufferLike): void {
    this.words = new Int32Array(memory)
    this.doubles = new Float64Array(memory)
  }
}

/** Stands for the pages of rows that were never set. */
const NO_PAGE = new Page()
NO_PAGE.isRecent = true

/**
 * Each row has the same number of words. A field is a word, or a double in two words from an even one on. Fields that
 * were never set are 0.
 *
 * Growing copies at most one page. A copy shares all pages, and a page is copied only when it changes (copy-on-write).
 * A page in the cold store returns to memory when somebody uses it.
 */
export class Rows {
  readonly #rowWords: number
  readonly #store: ColdStore | undefined
  #pages: Page[] = []
  /** The page at which the next search for cold pages begins. */
  #hand = 0

  /** @param rowWords a power of two, so that each row lies in one page */
  constructor(rowWords: number, store?: ColdStore) {
    this.#rowWords = rowWords
    this.#store = store
  }

  /** Whether the rows need more than one page. */
  get isLong(): boolean {
    return this.#pages.length > 1
  }

  /** The place of a row in the words of its page. */
  startOf(row: number): number {
    return (row * this.#rowWords) & WORD_MASK
  }

  /** Returns the page of a row for reading. It is valid until the next call that changes or moves rows. */
  readable(row: number): PageContent {
    const page = this.#pages[(row * this.#rowWords) >>> PAGE_BITS] ?? NO_PAGE
    return page.isRecent ? page : this.#wake(page)
  }

  /** Like `readable`, for changes of the row. Setting several fields through one page is faster than `setWord`. */
  writable(row: number): PageContent {
    const at = row * this.#rowWords
    const page = this.#pages[at >>> PAGE_BITS] ?? NO_PAGE
    return (at & WORD_MASK) < page.writableWords ? page : this.#prepare(at)
  }

  /** Loads these rows into the processor's cache, if they are in memory; see `Prefetch`. */
  touch(rows: Int32Array, count: number): number {
    const pages = this.#pages
    const bits = 31 - Math.clz32(this.#rowWords)
    const shift = PAGE_BITS - bits
    let sum = 0
    for (let at = 0; at < count; at++) sum ^= pages[(rows[at] ?? 0) >>> shift]?.writableWords ?? 0
    for (let at = 0; at < count; at++) sum ^= pages[(rows[at] ?? 0) >>> shift]?.words.length ?? 0
    for (let at = 0; at < count; at++) {
      const row = rows[at] ?? 0
      sum ^= pages[row >>> shift]?.words[(row << bits) & WORD_MASK] ?? 0
    }
    return sum
  }

  word(row: number, field: number): number {
    return this.readable(row).words[this.startOf(row) + field] ?? 0
  }

  double(row: number, field: number): number {
    return this.readable(row).doubles[(this.startOf(row) + field) >>> 1] ?? 0
  }

  setWord(row: number, field: number, value: number): void {
    this.writable(row).words[this.startOf(row) + field] = value
  }

  setDouble(row: number, field: number, value: number): void {
    this.writable(row).doubles[(this.startOf(row) + field) >>> 1] = value
  }

  /** Returns rows that later changes do not reach. Call `clear` on them after use. */
  copy(): Rows {
    const copy = new Rows(this.#rowWords, this.#store)
    copy.#pages = this.#pages.slice()
    for (const page of this.#pages) {
      page.holders++
      page.writableWords = 0
    }
    return copy
  }

  /** Removes all rows, from memory and from the cold store. */
  clear(): void {
    for (const page of this.#pages.splice(0)) this.#leave(page)
  }

  /**
   * Moves pages to the cold store, until about `bytes` have left the memory. Begins with those that nobody has used
   * since the last search. Returns how many bytes have left. A single page stays.
   */
  evict(bytes: number): number {
    const pages = this.#pages
    const store = this.#store
    let moved = 0
    let hasRoom = true
    if (store === undefined || !this.isLong) return 0
    for (let visits = 0; visits < 2 * pages.length && moved < bytes; visits++) {
      this.#hand = (this.#hand + 1) % pages.length
      const page = required(pages[this.#hand], 'a page of the rows')
      const isWanted = page.isRecent
      page.isRecent = false
      page.writableWords = 0
      if (isWanted || page.isCold) continue
      if (hasRoom) page.block ??= store.put(new Uint8Array(page.words.buffer), PAGE)
      if (page.block === undefined) {
        // Pages that still have their block can leave without room on the disk.
        hasRoom = false
        continue
      }
      this.#freeMemory(page)
      moved += SLAB_BYTES
    }
    return moved
  }

  #wake(page: Page): Page {
    if (page.isCold) {
      const store = required(this.#store, 'the store of a cold page')
      const content = store.get(required(page.block, 'the block of a cold page'), 0, PAGE)
      const slab = store.spare.take()
      slab.set(content)
      page.use(slab.buffer)
    }
    page.isRecent = true
    return page
  }

  /** Makes the page of a word writable, and adds the missing rows before the word. */
  #prepare(at: number): Page {
    const number = at >>> PAGE_BITS
    let words = number === 0 ? FEWEST_WORDS : 1 << PAGE_BITS
    while (words <= (at & WORD_MASK)) words *= 2
    for (let before = Math.max(0, this.#pages.length - 1); before < number; before++) this.#own(before, 1 << PAGE_BITS)
    return this.#own(number, words)
  }

  /** Returns a writable page of at least so many words, which takes the place of one that is shared or too short. */
  #own(number: number, words: number): Page {
    const present = this.#pages[number]
    let page = present && this.#wake(present)
    if (page === undefined || page.holders > 1 || page.words.length < words) {
      page = this.#newPage(Math.max(words, present?.words.length ?? 0))
      this.#pages[number] = page
      if (present !== undefined) {
        page.words.set(present.words)
        this.#leave(present)
      }
    }
    this.#freeBlock(page)
    page.isRecent = true
    page.writableWords = page.words.length
    return page
  }

  #newPage(words: number): Page {
    const page = new Page()
    const bytes = words * Int32Array.BYTES_PER_ELEMENT
    if (bytes < SLAB_BYTES) page.use(new ArrayBuffer(bytes))
    else if (this.#store === undefined) page.use(longLivedBuffer(bytes).buffer)
    else {
      page.use(this.#store.spare.take().buffer)
      page.doubles.fill(0)
    }
    return page
  }

  #leave(page: Page): void {
    assert(page.holders > 0, 'each holder leaves a page once')
    page.holders--
    if (page.holders > 0) return
    this.#freeBlock(page)
    this.#freeMemory(page)
  }

  #freeBlock(page: Page): void {
    if (page.block !== undefined) this.#store?.delete(page.block)
    page.block = undefined
  }

  #freeMemory(page: Page): void {
    this.#store?.spare.keep(new Uint8Array(page.words.buffer))
    page.use(NO_MEMORY)
  }
}

/** Rows of numbers that are added at the end, and removed at both ends. */

/** A page has 32 KiB. Larger buffers would not fit into the memory that cold data has left. */
const PAGE_BITS = 13
const PAGE_WORDS: number = 1 << PAGE_BITS
const FEWEST_WORDS = 32
const NO_PAGE: Uint32Array = new Uint32Array(0)

/**
 * The rows lie in pages, so a long queue neither copies them nor keeps much unused memory. A single page can be smaller.
 * Each field is an unsigned word. Rows are counted from the first one that is left.
 */
export class RowQueue {
  readonly #rowWords: number
  #pages: Uint32Array[] = [new Uint32Array(FEWEST_WORDS)]
  /** The first word of the first row, in the first page. */
  #head = 0
  #length = 0

  /** @param rowWords a power of two up to 32, so that each row lies in one page */
  constructor(rowWords: number) {
    this.#rowWords = rowWords
  }

  get length(): number {
    return this.#length
  }

  get(row: number, field: number): number {
    const at = this.#head + row * this.#rowWords + field
    return (this.#pages[at >>> PAGE_BITS] ?? NO_PAGE)[at & (PAGE_WORDS - 1)] ?? 0
  }

  set(row: number, field: number, value: number): void {
    const at = this.#head + row * this.#rowWords + field
    const page = this.#pages[at >>> PAGE_BITS] ?? NO_PAGE
    page[at & (PAGE_WORDS - 1)] = value
  }

  /** Adds a row, whose fields the caller must set. Returns its number. */
  push(): number {
    const at = this.#head + this.#length * this.#rowWords
    const first = this.#pages[0] ?? NO_PAGE
    if (at === first.length && at < PAGE_WORDS) this.#resize(first)
    else if (at >>> PAGE_BITS === this.#pages.length) this.#pages.push(new Uint32Array(PAGE_WORDS))
    return this.#length++
  }

  /** Removes so many rows at the end. */
  pop(count: number): void {
    this.#length -= count
  }

  /** Removes so many rows at the beginning. */
  shift(count: number): void {
    this.#length -= count
    this.#head += count * this.#rowWords
    if (this.#head < PAGE_WORDS) return
    this.#pages = this.#pages.slice(this.#head >>> PAGE_BITS)
    this.#head &= PAGE_WORDS - 1
    if (this.#pages.length === 0) this.#pages.push(new Uint32Array(FEWEST_WORDS))
  }

  /** Moves the rows of a small page to the front of one with twice their size. */
  #resize(page: Uint32Array): void {
    const kept = page.subarray(this.#head)
    const resized = new Uint32Array(Math.min(PAGE_WORDS, Math.max(FEWEST_WORDS, 2 * kept.length)))
    resized.set(kept)
    this.#pages[0] = resized
    this.#head = 0
  }
}

/** Gives the entries of a scan to its reader one by one, and needs no promise for those that have arrived. */

import type { ScannedEntry } from '../../../contract/contract.ts'
import type { PolledIterator } from '../../../contract/facet/call.ts'
import type { PageEntry } from '../../format/command/command.ts'

/** The entries of a scan in order, some at a time. */
export type Pages = AsyncGenerator<readonly PageEntry[], undefined>

export class PagedScan implements PolledIterator<ScannedEntry>, AsyncIterable<ScannedEntry> {
  readonly #pages: Pages
  readonly #signal: AbortSignal | undefined
  #page: readonly PageEntry[] = []
  #at = 0
  /** Resolves with false after the last page. Undefined while no page is awaited. */
  #turning: Promise<boolean> | undefined

  constructor(pages: Pages, signal: AbortSignal | undefined) {
    this.#pages = pages
    this.#signal = signal
  }

  [Symbol.asyncIterator](): this {
    return this
  }

  poll(): ScannedEntry | undefined {
    const entry = this.#page[this.#at]
    if (entry === undefined || this.#signal?.aborted === true) return undefined
    this.#at++
    return { key: entry.key, value: entry.value, revision: BigInt(entry.revision) }
  }

  async next(): Promise<IteratorResult<ScannedEntry, undefined>> {
    for (;;) {
      const value = this.poll()
      if (value !== undefined) return { done: false, value }
      if (this.#at < this.#page.length) {
        await this.return()
        throw this.#signal?.reason
      }
      this.#turning ??= this.#turn()
      if (!(await this.#turning)) return { done: true, value: undefined }
    }
  }

  async return(): Promise<IteratorResult<ScannedEntry, undefined>> {
    await this.#pages.return(undefined)
    this.#page = []
    return { done: true, value: undefined }
  }

  async #turn(): Promise<boolean> {
    try {
      const { done, value = [] } = await this.#pages.next()
      this.#page = value
      this.#at = 0
      return done !== true
    } finally {
      this.#turning = undefined
    }
  }
}

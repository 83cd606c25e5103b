/** Reads files on libuv's thread pool, and leaves one of its threads free for syncs and for the application. */

import { read } from 'node:fs'
import process from 'node:process'
import { Ring } from '../../base/ring.ts'

/** The size of libuv's pool unless `UV_THREADPOOL_SIZE` sets another one. */
const USUAL_THREADS = 4

interface Fetch {
  readonly descriptor: number
  readonly position: number
  readonly into: Uint8Array
  /** Called with the number of bytes that were read; 0 after an error. */
  readonly done: (bytes: number) => void
}

export class Fetches {
  /** Each caller limits its own fetches. */
  readonly #waiting = new Ring<Fetch>(Number.POSITIVE_INFINITY)
  #freeThreads = Math.max(1, (Number.parseInt(process.env.UV_THREADPOOL_SIZE ?? '', 10) || USUAL_THREADS) - 1)

  add(fetch: Fetch): void {
    this.#waiting.push(fetch)
    this.#begin()
  }

  #begin(): void {
    const fetch = this.#freeThreads > 0 ? this.#waiting.shift() : undefined
    if (fetch === undefined) return
    const { descriptor, position, into, done } = fetch
    this.#freeThreads--
    read(descriptor, into, 0, into.length, position, (error, bytes) => {
      this.#freeThreads++
      this.#begin()
      done(error === null ? bytes : 0)
    })
  }
}

/** Reads files on libuv's thread pool, and leaves one of its threads free for syncs and for the application. */

import { read } from 'node:fs'
import process from 'node:process'
import { required } from '../../base/assert.ts'
import { Ring } from '../../base/collection/ring.ts'

/** The size of libuv's pool unless `UV_THREADPOOL_SIZE` sets another one. */
const USUAL_THREADS = 4

interface Fetch {
  readonly position: number
  readonly into: Uint8Array
  /** Called with the number of bytes that were read; 0 after an error. */
  readonly done: (bytes: number) => void
}

/** Files take turns, so that many reads of cold values do not hold up a snapshot. Each caller limits its own fetches. */
export class Fetches {
  /** By the descriptor of their file. The first file has the next turn. */
  readonly #waiting = new Map<number, Ring<Fetch>>()
  #freeThreads = Math.max(1, (Number.parseInt(process.env.UV_THREADPOOL_SIZE ?? '', 10) || USUAL_THREADS) - 1)

  add(descriptor: number, fetch: Fetch): void {
    const line = this.#waiting.get(descriptor) ?? new Ring(Number.POSITIVE_INFINITY)
    line.push(fetch)
    this.#waiting.set(descriptor, line)
    this.#begin()
  }

  /** Drops the fetches of a file that have not begun, without calling them back. Returns their number. */
  cancel(descriptor: number): number {
    const count = this.#waiting.get(descriptor)?.length ?? 0
    this.#waiting.delete(descriptor)
    return count
  }

  #begin(): void {
    const [first] = this.#waiting
    if (first === undefined || this.#freeThreads === 0) return
    const [descriptor, line] = first
    const { position, into, done } = required(line.shift(), 'a waiting fetch')
    this.#waiting.delete(descriptor)
    if (line.length > 0) this.#waiting.set(descriptor, line)
    this.#freeThreads--
    read(descriptor, into, 0, into.length, position, (error, bytes) => {
      this.#freeThreads++
      this.#begin()
      done(error === null ? bytes : 0)
    })
  }
}

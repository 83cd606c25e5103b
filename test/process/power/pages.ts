/** Overwrites large values, so that a power cut also meets snapshots, cold blocks and reused files of the log. */

import { setTimeout as sleep } from 'node:timers/promises'
import { defineMap } from '../../../src/api/data/map/map.ts'
import type { Troupe } from '../../../src/api/runtime/troupe.ts'
import { isTroupeError } from '../../../src/base/error.ts'

const pages = defineMap<string>('pages')
const PAGE_BYTES = 16_000
const WRITERS = 16

export class Pages {
  readonly #count: number
  /** For each key, the number of its last acknowledged write. */
  readonly #acknowledged = new Map<string, number>()
  /** The keys that have a write under way, or one with an unknown outcome, which could overtake the next one. */
  readonly #unsettled = new Set<string>()
  #begun = 0
  acknowledgedWrites = 0

  constructor(count: number) {
    this.#count = count
  }

  /** Writes until the signal aborts. */
  async write(client: Troupe, signal: AbortSignal): Promise<void> {
    const work = async (): Promise<void> => {
      while (!signal.aborted) if (!(await this.#writeOne(client))) await sleep(10)
    }
    await Promise.all(Array.from({ length: WRITERS }, work))
  }

  /** Returns the keys that are missing, outdated or damaged. */
  async lost(client: Troupe): Promise<readonly string[]> {
    const lost = new Set(this.#acknowledged.keys())
    for await (const { key, value } of client.map(pages).scan({ timeout: 120_000 })) {
      const number = Number.parseInt(value, 10)
      if (number >= (this.#acknowledged.get(key) ?? 0) && value === pageOf(key, number)) lost.delete(key)
      else lost.add(key)
    }
    return [...lost]
  }

  async #writeOne(client: Troupe): Promise<boolean> {
    const number = this.#begun++
    const key = `page-${Math.floor(Math.random() * this.#count)}`
    if (this.#unsettled.has(key)) return false
    this.#unsettled.add(key)
    try {
      await client.map(pages).set(key, pageOf(key, number), { timeout: 120_000 })
    } catch (error) {
      if (!isTroupeError(error)) throw error
      if (error.outcome === 'failed') this.#unsettled.delete(key)
      return false
    }
    this.#unsettled.delete(key)
    this.#acknowledged.set(key, number)
    this.acknowledgedWrites++
    return true
  }
}

function pageOf(key: string, number: number): string {
  return ''.padEnd(PAGE_BYTES, `${number} ${key} `)
}

/** Collects the keys that programs change in the source while they are being copied. */

import type { Millis } from '../../../base/time.ts'
import { repeat } from '../../../call/pause.ts'
import type { Migration } from '../../../contract/contract.ts'
import type { MigrationPorts } from './side.ts'

/** An engine keeps only its latest changes, so they are fetched often. */
const POLL_MS: Millis = 100
/** The most changed keys of a map that are remembered. Beyond that, the whole map is compared again. */
const MOST_KEYS = 1_000_000

export interface Changes {
  /** Whether any map may have changed. */
  isAll: boolean
  /** The changed keys of each map; `'all'` if they are not known. */
  readonly maps: Map<string, Set<string> | 'all'>
}

export class ChangedKeys {
  readonly #source: Migration
  readonly #ports: MigrationPorts
  #changes: Changes = { isAll: true, maps: new Map() }
  #position: string | undefined
  #polled: Promise<unknown> = Promise.resolve()
  readonly end: () => void

  constructor(source: Migration, ports: MigrationPorts) {
    this.#source = source
    this.#ports = ports
    // A failed poll loses nothing, because the next one asks from the same position.
    this.end = repeat(ports, POLL_MS, () => this.#poll().then(ignore, ignore))
  }

  /** Returns all changes from the previous call until now. For the first call, everything has changed. */
  async take(): Promise<Changes> {
    await this.#poll()
    const changes = this.#changes
    this.#changes = { isAll: false, maps: new Map() }
    return changes
  }

  #poll(): Promise<void> {
    const polled = this.#polled.then(() => this.#fetch())
    this.#polled = polled.catch(ignore)
    return polled
  }

  async #fetch(): Promise<void> {
    for (let isComplete = false; !isComplete;) {
      const page = await this.#source.changes(this.#position, this.#ports.call)
      const { maps } = this.#changes
      if (page.maps === 'all') this.#changes.isAll = true
      else for (const map of page.maps) maps.set(map, 'all')
      for (const { map, key } of page.keys) {
        const keys = maps.get(map) ?? new Set()
        maps.set(map, keys === 'all' || keys.add(key).size > MOST_KEYS ? 'all' : keys)
      }
      this.#position = page.position
      isComplete = page.isComplete
    }
  }
}

function ignore(): Millis {
  return POLL_MS
}

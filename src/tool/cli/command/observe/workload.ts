/** The operations that `troupe bench` measures, and the map on which they work. */

import { defineMap, type TroupeMap } from '../../../../api/data/map/map.ts'
import type { Client } from '../../line/command.ts'

export const WORKLOADS = ['map.set', 'map.get linearizable'] as const
export type Workload = (typeof WORKLOADS)[number]

const MAP = defineMap<Uint8Array>('troupe-bench')
/** The keys of the measured map: enough to use all shards, and few enough to remove them in a moment. */
const KEYS = Array.from({ length: 1000 }, (_, at) => `k${at}`)

const KEYS_AT_ONCE = 50

/** Calls `change` for each key. After a failure, no call is still under way. */
async function forEachKey(change: (key: string) => Promise<unknown>): Promise<void> {
  for (let at = 0; at < KEYS.length; at += KEYS_AT_ONCE) {
    const ended = await Promise.allSettled(KEYS.slice(at, at + KEYS_AT_ONCE).map(change))
    for (const each of ended) if (each.status === 'rejected') throw each.reason
  }
}

export class BenchMap {
  readonly name: string = MAP.name
  readonly #map: TroupeMap<Uint8Array>
  readonly #value: Uint8Array

  constructor(client: Client, valueBytes: number) {
    this.#map = client.map(MAP)
    this.#value = new Uint8Array(valueBytes)
  }

  /** Gives each key a value, so that reads find something. */
  async fill(): Promise<void> {
    await forEachKey((key) => this.#map.set(key, this.#value))
  }

  async remove(): Promise<void> {
    await forEachKey((key) => this.#map.delete(key))
  }

  /** Returns the function that runs one operation of a workload. */
  operation(workload: Workload): (worker: number, sequence: number) => Promise<unknown> {
    const key = (sequence: number): string => KEYS[sequence % KEYS.length] ?? ''
    if (workload === 'map.set') return (_, sequence) => this.#map.set(key(sequence), this.#value)
    return (_, sequence) => this.#map.get(key(sequence))
  }
}

/** Shares the list of maps among the requests that need it to resolve a name. A list asks all shards, and reads all Paxos keys. */

import { type MapIdentity, shortName } from '../../../api/data/map/catalogue.ts'
import type { MapLister } from '../../../api/data/map/find-map.ts'
import { defined } from '../../../base/argument.ts'
import type { Clock, Millis } from '../../../base/time.ts'
import { orAborted } from '../../../call/pause.ts'
import type { CallOptions } from '../../../contract/contract.ts'

/** How long a list counts for the names that it has. */
const RECENT_MS: Millis = 1000

export class RecentMaps {
  readonly #lister: MapLister
  readonly #clock: Clock
  #latest: { readonly at: Millis; readonly maps: Promise<readonly MapIdentity[]> } | undefined

  constructor(lister: MapLister, clock: Clock) {
    this.#lister = lister
    this.#clock = clock
  }

  /** Returns the means to resolve this short name. */
  listerOf(name: string): MapLister {
    return {
      map: (definition) => this.#lister.map(definition),
      cluster: { maps: (options) => orAborted(this.#list(name, options), options.signal) },
    }
  }

  /** Only a list that begins after the call can tell that no map has the name. */
  async #list(name: string, { timeout }: CallOptions): Promise<readonly MapIdentity[]> {
    const earlier = this.#latest
    if (earlier !== undefined && this.#clock.now() - earlier.at < RECENT_MS) {
      const maps = await earlier.maps
      if (maps.some((map) => shortName(map.name) === name)) return maps
    }
    if (this.#latest === undefined || this.#latest === earlier)
      this.#latest = { at: this.#clock.now(), maps: this.#lister.cluster.maps(defined({ timeout })) }
    return this.#latest.maps
  }
}

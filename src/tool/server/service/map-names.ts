/**
 * Remembers what the names of maps mean, because a lookup asks all shards. Each request still reads the name's entry in
 * the catalogue: it has the `ttl`, and each conversion rewrites it.
 */

import { catalogueOf, entryKey, type KnownMap, type MapIdentity, shortName } from '../../../api/data/map/catalogue.ts'
import { type GivenMap, type MapLister, type MeantMaps, mapsMeant } from '../../../api/data/map/find-map.ts'
import { defined } from '../../../base/argument.ts'
import { setNewest } from '../../../base/collection/set-newest.ts'
import type { Millis, TimePorts } from '../../../base/time.ts'
import { orAborted } from '../../../call/pause.ts'
import type { CallOptions, Revision } from '../../../contract/contract.ts'
import { type SharedRead, sharedInTurn } from './turn.ts'

/** How long a meaning, or a list of maps, counts. */
const RECENT_MS: Millis = 1000
const MOST_NAMES = 1000
/** How long a request waits for the catalogue, before it looks the name up without it. */
const ENTRY_READ = { read: 'local', timeout: 500 } as const

export interface Resolved extends MeantMaps {
  /** The maps of this name that programs have defined; undefined if the catalogue has not answered. */
  readonly definitions?: readonly KnownMap[] | undefined
}

interface Known {
  /** The revision of the name's entry in the catalogue. */
  readonly revision: Revision
  /** The newest list that may be older than this revision. */
  readonly outdated: List | undefined
  meant?: (MeantMaps & { readonly until: Millis }) | undefined
}

interface List {
  readonly at: Millis
  readonly maps: Promise<readonly MapIdentity[]>
}

export class MapNames {
  readonly #lister: MapLister
  readonly #ports: TimePorts
  readonly #known = new Map<string, Known>()
  readonly #shared: SharedRead<Resolved>
  #latest: List | undefined

  constructor(lister: MapLister, ports: TimePorts) {
    this.#lister = lister
    this.#ports = ports
    this.#shared = sharedInTurn(ports.scheduler)
  }

  resolve(given: GivenMap, options: CallOptions): Promise<Resolved> {
    return this.#shared(`${given.kind} ${given.isCleared} ${given.name}`, options, (call) => this.#resolve(given, call))
  }

  /** Forgets all meanings, because a map has lost its keys. */
  forget(): void {
    this.#known.clear()
    this.#latest = undefined
  }

  /** Lists the maps for a request that looks for this short name. */
  list(name: string, options: CallOptions): Promise<readonly MapIdentity[]> {
    const maps = this.#list(name, options).then((list) => list.maps)
    return orAborted(maps, options.signal)
  }

  async #resolve(given: GivenMap, options: CallOptions): Promise<Resolved> {
    const entry = await catalogueOf(this.#lister)
      .get(entryKey('defined', given.name), ENTRY_READ)
      .then((found) => found ?? { value: [], revision: 0n })
      .catch(() => undefined)
    const key = `${given.kind} ${given.name}`
    let known = this.#known.get(key)
    if (entry === undefined || known?.revision !== entry.revision || given.isCleared === true) {
      const isUntouched = known === undefined && entry?.revision === 0n
      known = { revision: entry?.revision ?? -1n, outdated: isUntouched ? undefined : this.#latest }
    }
    const { meant } = known
    const isRecent = meant !== undefined && this.#ports.clock.now() < meant.until
    return { ...(isRecent ? meant : await this.#lookUp(key, given, known, options)), definitions: entry?.value }
  }

  /** Remembers only a strong map with keys, because only such a map refuses calls after its conversion. */
  async #lookUp(key: string, given: GivenMap, known: Known, options: CallOptions): Promise<MeantMaps> {
    let at = this.#ports.clock.now()
    const maps = async (call: CallOptions): Promise<readonly MapIdentity[]> => {
      const list = await this.#list(given.name, call, known.outdated)
      at = Math.min(at, list.at)
      return list.maps
    }
    const meant = await mapsMeant({ map: (one) => this.#lister.map(one), cluster: { maps } }, given, options)
    const isKept = meant.hasKeys && given.isCleared !== true && meant.maps.every(({ kind }) => kind === 'strong')
    known.meant = isKept ? { ...meant, until: at + RECENT_MS } : undefined
    setNewest(this.#known, key, known, MOST_NAMES)
    return meant
  }

  /** A list asks all shards, and reads all Paxos keys. Only one that begins now can tell that no map has the name. */
  async #list(name: string, { timeout }: CallOptions, outdated?: List): Promise<List> {
    const [earlier, { clock }] = [this.#latest, this.#ports]
    const isRecent = earlier !== undefined && earlier !== outdated && clock.now() - earlier.at < RECENT_MS
    if (isRecent && (await earlier.maps).some((map) => shortName(map.name) === name)) return earlier
    if (this.#latest === undefined || this.#latest === earlier)
      this.#latest = { at: clock.now(), maps: this.#lister.cluster.maps(defined({ timeout })) }
    return this.#latest
  }
}

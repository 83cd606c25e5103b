/** Keeps a changed `placement` from starting stored entities again with an empty state. */

import { isTroupeError, TroupeError } from '../../../base/error.ts'
import type { Millis } from '../../../base/time.ts'
import { Once } from '../../../call/once.ts'
import type { Absent, CallOptions, Maps, StoredValue } from '../../../contract/contract.ts'
import { convertCommand, shortName } from '../../data/map/catalogue.ts'
import { placeOf } from '../../data/name.ts'
import type { EntityDefinition } from '../definition/entity.ts'

/** How long the first new entity of a definition waits for shards that it does not need otherwise. */
const TIMEOUT_MS: Millis = 1000
const ALL_KEYS = { from: '', until: '' }

export class PlacementCheck {
  readonly #definition: EntityDefinition
  readonly #maps: Maps
  readonly #once = new Once<true>()

  constructor(definition: EntityDefinition, maps: Maps) {
    this.#definition = definition
    this.#maps = maps
  }

  /** Reads the key of an entity. Rejects like `pass` if it is absent. */
  load(id: string, options: CallOptions): Promise<StoredValue | Absent> {
    const found = this.#maps.get(this.#definition.map, id, options)
    if (this.#once.get('') === true) return found
    return found.then(async (entry) => {
      await (entry.value === undefined ? this.pass() : this.#once.ensure('', async () => true))
      return entry
    })
  }

  /**
   * Call this before an entity counts as absent. Rejects with `CONVERTED` if the definition has no entities, while the
   * same name has some with another placement. Two placements that both have entities go on working.
   */
  async pass(): Promise<void> {
    await this.#once.ensure('', async () => {
      const { map } = this.#definition
      const filled = await this.#filledMaps()
      const [other] = filled
      if (other !== undefined && !filled.includes(map)) throw refusal(this.#definition, other)
      return true
    })
  }

  async #filledMaps(): Promise<readonly string[]> {
    const { map } = this.#definition
    const plain = shortName(map)
    if (await this.#hasKeys(map)) return [map]
    const listed = await this.#maps.list?.({ timeout: TIMEOUT_MS, enough: 1 }).catch((error: unknown) => {
      if (!isTroupeError(error) || error.code === 'CLOSED') throw error
    })
    if (listed !== undefined) return listed.map(({ name }) => name).filter((name) => shortName(name) === plain)
    // Without the list, only the map without a placement has a known name.
    return map !== plain && (await this.#hasKeys(plain)) ? [plain] : []
  }

  /** Asks the nearest replicas, which need no majority. */
  async #hasKeys(map: string): Promise<boolean> {
    const first = { read: 'local', timeout: TIMEOUT_MS, reverse: false, limit: 1, onMissing: (): void => {} } as const
    try {
      for await (const _ of this.#maps.scan(map, ALL_KEYS, first)) return true
    } catch (error) {
      if (!isTroupeError(error, 'CONVERTED', 'OVERLOADED')) throw error
    }
    return false
  }
}

function refusal({ name, map }: EntityDefinition, stored: string): TroupeError {
  const text = (full: string): string => {
    const { placement } = placeOf(full)
    return placement === undefined ? 'no placement' : `the placement '${placement}'`
  }
  const command = convertCommand({ from: { name: stored, kind: 'strong' }, to: { name: map, kind: 'strong' } })
  return new TroupeError(
    'CONVERTED',
    `the stored entities '${name}' have ${text(stored)}, and this definition with ${text(map)} would start them again: ` +
      `restore the former \`placement\`, or move them with \`${command}\``,
    { details: { entity: name } },
  )
}

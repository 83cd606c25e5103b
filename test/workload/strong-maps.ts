/** Defines a map of each kind of sharding, and moves their keys between shards. */

import { defineMap, type MapDefinition, type MapOptions } from '../../src/api/data/map/map.ts'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import { pick, type Random } from '../../src/base/random.ts'
import type { RareState } from '../../src/testing/simulation/world/coverage.ts'
import { attempt } from './workload.ts'

/** Each key begins with an owner and a slash. The owner is the key's tenant, and its range. */
export const OWNERS = ['ann', 'bob', 'eve'] as const

const CALL = { timeout: 5000 }
/** The keys of this owner move. Each further shard would add a group with replicas, which the simulation has to run. */
const MOVED = OWNERS[1]

export type StrongMaps<Value> = readonly [
  hash: MapDefinition<Value>,
  range: MapDefinition<Value>,
  hashRange: MapDefinition<Value>,
  directory: MapDefinition<Value>,
]

export function defineStrongMaps<Value>(name: string, options: MapOptions = {}): StrongMaps<Value> {
  const define = (sharding: NonNullable<MapOptions['sharding']>): MapDefinition<Value> =>
    defineMap<Value>(`${name}-${sharding}`, { ...options, sharding })
  return [define('hash'), define('range'), define('hash-range'), define('directory')]
}

/** Makes the moves of one kind of map in turn: some keys leave their shard, and the next move brings them back. */
export class Mover {
  readonly #maps: StrongMaps<unknown>
  readonly #nodes: readonly string[]
  /** The kinds whose keys were last told to leave. */
  readonly #away = new Set<string>()

  /** @param nodes the nodes on which a tenant may be placed */
  constructor(maps: StrongMaps<unknown>, nodes: readonly string[]) {
    this.#maps = maps
    this.#nodes = nodes
  }

  /** Makes a random move. Resolves with the state that it has reached; with undefined if it has failed. */
  async move({ cluster }: Troupe, random: Random): Promise<RareState | undefined> {
    const [, range, hashRange, directory] = this.#maps
    const map = pick(random, [range, hashRange, directory])
    const isBack = this.#away.delete(map.name)
    if (!isBack) this.#away.add(map.name)
    const change = async (): Promise<RareState> => {
      if (map === hashRange) await cluster.resize(map, isBack ? 1 : 2, CALL)
      else if (isBack) await cluster.merge(map, `${MOVED}/`, CALL)
      else if (map === range) await cluster.split(map, `${MOVED}/`, CALL)
      else await cluster.placeTenant(MOVED, { on: pick(random, this.#nodes), ...CALL })
      return isBack ? 'range-merged' : map === directory ? 'tenant-placed' : 'range-split'
    }
    if (isBack && map === directory) await attempt(cluster.placeTenant(MOVED, CALL), ...REFUSALS)
    const moved = await attempt(change(), ...REFUSALS)
    return moved.outcome === 'ok' ? moved.value : undefined
  }
}

/** An earlier move may have failed or be under way, and a node may be down. */
const REFUSALS: readonly string[] = ['CONFLICT', 'NOT_FOUND']

/** Divides the children of one definition over several supervisors. */

import { checkInteger } from '../../../base/argument.ts'
import { hashText } from '../../../base/binary/hash.ts'
import type { Spawnable } from '../process/definition.ts'
import { defineSupervisor, type SupervisorDefinition } from './definition.ts'

/** The most partitions into which the children of one definition can be divided. */
const MOST_PARTITIONS = 1024

/**
 * Divides the children of a dynamic supervisor among `count` supervisors, the partitions. `run` is the definition of each
 * partition. Their names are `name/0`, `name/1` and so on; `partitionOf` tells to which one a key belongs.
 *
 * A supervisor starts its children one after the other, so a slow start delays all others. With partitions, it delays only
 * the children of the same partition.
 *
 * @example
 * await troupe.spawn(definePartitions('customers', defineDynamicSupervisor('customers'), 8))
 * const part = troupe.whereis<DynamicSupervisorDefinition>(partitionOf('customers', 'ann', 8))
 */
export function definePartitions(name: string, run: Spawnable, count: number): SupervisorDefinition {
  checkInteger('count', count, 1, MOST_PARTITIONS)
  const children = Array.from({ length: count }, (_, at) => ({ run, id: `${at}`, name: `${name}/${at}` }))
  return defineSupervisor(name, { children })
}

/** The name of the partition to which a key belongs. Equal keys give equal names. */
export function partitionOf(name: string, key: string, count: number): string {
  checkInteger('count', count, 1, MOST_PARTITIONS)
  return `${name}/${hashText(key) % count}`
}

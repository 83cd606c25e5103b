/** The figures that a node reports about its shards, for metrics. */

import type { Millis } from '../../base/time.ts'
import type { NodeMeasures } from '../model/measures.ts'

/** How far a consumer group is behind, over all partitions of its topic. */
export interface GroupLag {
  /** The topic that the consumer group reads. */
  readonly topic: string
  /** The name of the consumer group. */
  readonly group: string
  /**
   * How many records of the topic the group has yet to commit. Records that were removed before the group read them do
   * not count.
   */
  readonly records: number
  /** How long the oldest record that the group has yet to commit has waited; 0 if there is none. */
  readonly ms: Millis
}

export interface Measures extends Omit<NodeMeasures, 'groups'> {
  readonly groups: readonly GroupLag[]
}

/** Describes a Kafka cluster as Troupe describes its own. */

import type { CallOptions, ClusterStatus } from '../../contract/contract.ts'
import type { KafkaCluster } from './cluster.ts'

export function kafkaStatus(kafka: KafkaCluster, options: CallOptions): Promise<ClusterStatus> {
  return kafka.run(options, 'describe the cluster', async (signal) => {
    const { cluster, brokers } = await kafka.describe([], signal)
    // Kafka names only the brokers that are up.
    const members = brokers.map(({ id, host, port }) => ({
      node: `${id}`,
      address: `${host}:${port}`,
      state: 'up' as const,
      generation: 0,
    }))
    return { cluster, answeredBy: undefined, level: undefined, mendedPieces: 0, members, groups: [] }
  })
}

/** The memory driver keeps everything in this process. It is a readable specification of the driver contract. */

import type { TimePorts } from '../../base/time.ts'
import type { CallOptions, ClusterStatus, Driver, Fence, OperationOutcome } from '../../contract/contract.ts'
import type { PlanCron } from '../../contract/convention/schedule.ts'
import { MemoryCalls } from './calls.ts'
import { MemoryEventualMaps } from './eventual.ts'
import { MemoryKeyValue } from './key-value.ts'
import { MemoryLeases } from './lease.ts'
import { MemoryPeers } from './peers.ts'
import { MemoryPlaces } from './places.ts'
import { MemoryQueues } from './queue.ts'
import { MemoryRegisters } from './registers.ts'
import { MemorySchedules } from './schedule.ts'
import { MemoryTopics } from './topic.ts'
import { MemoryTransactions } from './transactions.ts'

/** Options of the memory driver. */
export interface MemoryDriverOptions {
  /**
   * How many of the newest changes are kept for watches. A watch that needs an older one ends with `COMPACTED`. Default
   * 65,536.
   */
  readonly history?: number
  /**
   * The number of shards that an engine would have. Writes can be atomic only within one shard, so this decides which
   * may go together. Default 16, as for an engine.
   */
  readonly shards?: number
}

/** The clock, the timers and the cron planner that the memory driver uses. */
export interface MemoryPorts extends TimePorts {
  readonly planCron: PlanCron
}

/**
 * Creates the memory driver. Without ports it has only maps, because queues, topics and leases need a clock and timers.
 */
export function memoryDriver(options: MemoryDriverOptions = {}, ports?: MemoryPorts): Driver {
  const calls = new MemoryCalls()
  const places = new MemoryPlaces(options.shards ?? 16)
  const lease = ports === undefined ? undefined : new MemoryLeases(ports, calls, places)
  const keyValue = new MemoryKeyValue(options.history ?? 65_536, calls, (fence, map, key) =>
    lease?.checkFence(fence, places.ofKey(map, key)),
  )
  lease?.keepKeysIn(keyValue)
  return {
    name: 'memory',
    keyValue,
    eventualMaps: new MemoryEventualMaps(calls, ports?.clock),
    registers: new MemoryRegisters(calls),
    ...(ports === undefined || lease === undefined ? {} : timedFacets(ports, calls, { lease, keyValue, places })),
    outcome: (_operationId: string, call: CallOptions): Promise<OperationOutcome> =>
      calls.answer(call, () => 'unknown'),
    status: (call: CallOptions): Promise<ClusterStatus> =>
      calls.answer(call, () => {
        return { cluster: 'memory', answeredBy: undefined, level: undefined, mendedPieces: 0, members: [], groups: [] }
      }),
    close: async (): Promise<void> => calls.close(),
  }
}

interface Stores {
  readonly lease: MemoryLeases
  readonly keyValue: MemoryKeyValue
  readonly places: MemoryPlaces
}

function timedFacets(
  ports: MemoryPorts,
  calls: MemoryCalls,
  { lease, keyValue, places }: Stores,
): Required<Pick<Driver, 'queue' | 'topic' | 'lease' | 'peers' | 'transactions'>> {
  const checkFence = (fence: Fence, shard: number): void => lease.checkFence(fence, shard)
  const topic = new MemoryTopics(ports, calls, (fence, name, partition) =>
    checkFence(fence, places.ofPartition(name, partition)),
  )
  const queue = new MemoryQueues(ports, calls, {
    keyValue,
    topic,
    places,
    checkFence,
    schedules: (queues) => new MemorySchedules(ports, calls, queues),
  })
  const transactions = new MemoryTransactions(calls, { keyValue, queue, places, checkFence })
  return { queue, topic, lease, peers: new MemoryPeers(ports.scheduler, calls), transactions }
}

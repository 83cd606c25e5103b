/** The memory driver keeps everything in this process. It is a readable specification of the driver contract. */

import type { TimePorts } from '../../base/time.ts'
import type {
  Connection,
  Elections,
  Facets,
  Fence,
  Flows,
  Leases,
  Locks,
  Maps,
  Messages,
  QueueAdmin,
  Queues,
  Schedules,
  TopicAdmin,
  Topics,
  Watches,
} from '../../contract/contract.ts'
import type { PlanCron } from '../../contract/convention/schedule.ts'
import type { FacetsOfData } from '../../contract/middleware/drivers.ts'
import { MemoryAtomics } from './atomics.ts'
import { MemoryCalls } from './calls.ts'
import { MemoryEventualMaps } from './eventual.ts'
import { MemoryKeyValue } from './key-value.ts'
import { MemoryLeases } from './lease.ts'
import { MemoryPeers } from './peers.ts'
import { MemoryPlaces } from './places.ts'
import { MemoryQueues } from './queue.ts'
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
   * The number of shards that an engine would have. Limits count in each of them.
   * Default 16, as for an engine.
   */
  readonly shards?: number
}

/** The clock, the timers and the cron planner that the memory driver uses. */
export interface MemoryPorts extends TimePorts {
  readonly planCron: PlanCron
}

/** The facets that need a clock and timers. Each of these objects has all facets of its kind of data. */
type TimedFacets = Record<
  FacetsOfData['queues'],
  Pick<MemoryQueues, 'consume'> & Omit<Queues, 'consume'> & QueueAdmin & Messages & Flows & Schedules
> &
  Record<FacetsOfData['topics'], Topics & TopicAdmin> &
  Record<FacetsOfData['locks'], Locks & Elections & Leases> &
  Pick<Facets, 'expiry' | 'atomics' | 'peers' | 'transactions'>

type UntimedDriver = Connection &
  Required<Pick<Connection, 'outcome' | 'status'>> &
  Record<'maps' | 'watches', Maps & Watches> &
  Pick<Facets, 'eventualMaps' | 'registers'>

export type MemoryDriver = UntimedDriver & TimedFacets

/**
 * Creates the memory driver. Without ports it has only maps, because expiry, queues, topics and leases need a clock and timers.
 */
export function memoryDriver(options: MemoryDriverOptions, ports: MemoryPorts): MemoryDriver
export function memoryDriver(options?: MemoryDriverOptions): UntimedDriver
export function memoryDriver(options: MemoryDriverOptions = {}, ports?: MemoryPorts): UntimedDriver {
  const calls = new MemoryCalls()
  const places = new MemoryPlaces(options.shards ?? 16)
  const locks = ports && new MemoryLeases(ports, calls)
  const checkFence = (fence: Fence): void => locks?.checkFence(fence)
  const maps = new MemoryKeyValue(options.history ?? 65_536, calls, checkFence, ports)
  locks?.keepKeysIn(maps)
  return {
    name: 'memory',
    maps,
    watches: maps,
    eventualMaps: new MemoryEventualMaps(calls, ports),
    // A single copy needs no consensus, so registers are maps of their own, without watches and fences.
    registers: new MemoryKeyValue(1, calls, () => {}),
    ...(ports && locks && timedFacets(ports, calls, { locks, keyValue: maps, places })),
    outcome: (_operationId, call) => calls.answer(call, () => 'unknown'),
    status: (call) =>
      calls.answer(call, () => {
        return { cluster: 'memory', answeredBy: undefined, level: undefined, mendedPieces: 0, members: [], groups: [] }
      }),
    close: async () => calls.close(),
  }
}

interface Stores {
  readonly locks: MemoryLeases
  readonly keyValue: MemoryKeyValue
  readonly places: MemoryPlaces
}

function timedFacets(ports: MemoryPorts, calls: MemoryCalls, { locks, keyValue, places }: Stores): TimedFacets {
  const checkFence = (fence: Fence): void => locks.checkFence(fence)
  const topics = new MemoryTopics(ports, calls, checkFence)
  const queues = new MemoryQueues(ports, calls, {
    keyValue,
    topic: topics,
    places,
    checkFence,
    schedules: (scheduled) => new MemorySchedules(ports, calls, scheduled),
  })
  keyValue.fed.targets = queues
  return {
    expiry: keyValue,
    atomics: new MemoryAtomics(keyValue, calls, ports.clock),
    queues,
    queueAdmin: queues,
    messages: queues,
    flows: queues,
    schedules: queues,
    topics,
    topicAdmin: topics,
    locks,
    elections: locks,
    leases: locks,
    peers: new MemoryPeers(ports.scheduler, calls),
    transactions: new MemoryTransactions(calls, { ports, keyValue, queue: queues, places, checkFence }),
  }
}

/** Collects the figures of the shards that this node leads. */

import type { Clock, Millis } from '../../../../../base/time.ts'
import { isHiddenQueue } from '../../../../../contract/convention/death-notice.ts'
import { NO_MESSAGES } from '../../../../../contract/convention/unused-queue.ts'
import type { NodeMeasures, QueueTraffic } from '../../../../../contract/model/measures.ts'
import { servingGroups } from '../../../../format/sharding/shard-map.ts'
import type { Group } from '../../group/group.ts'
import type { ShardReplica } from '../../group/shard-replica.ts'
import type { NodeView } from './node-view.ts'

/** How many queues are reported by name. */
const QUEUE_LIMIT = 1000
/** How many consumer groups report their progress. */
const GROUP_LIMIT = 200

const COUNTS = ['waiting', 'delayed', 'leased', 'dead'] as const
const TRAFFIC = ['sent', 'acknowledged', 'failed'] as const
const NOTHING = { ...NO_MESSAGES, sent: 0, acknowledged: 0, failed: 0 }

type Counts = Record<(typeof COUNTS)[number], number>

/** The messages of a queue in the shards that were counted so far. */
interface Sum extends Counts, QueueTraffic {
  readonly queue: string
  /** The age of the oldest waiting message; undefined if it takes too long to find out. */
  oldestMs: Millis | undefined
}

/** How long a measurement may take before it lets the node do other work. */
const TURN_MS: Millis = 2

export interface TurnPorts {
  readonly clock: Clock
  /** Runs the task in a later turn of the event loop. */
  readonly later: (task: () => void) => void
}

/** Runs a measurement in steps, as many in each turn of the event loop as fit, so that no command waits long. */
export function takeTurns<Result>(
  steps: Iterator<void, Result>,
  ports: TurnPorts,
  done: (result: Result) => void,
): void {
  const end = ports.clock.now() + TURN_MS
  let step = steps.next()
  while (step.done !== true && ports.clock.now() < end) step = steps.next()
  if (step.done === true) done(step.value)
  else ports.later(() => takeTurns(steps, ports, done))
}

/** Collects the figures of a node in short steps. */
export function* measuresOf({ settings, ports, groups, leaders }: NodeView): Generator<void, NodeMeasures> {
  const all = [...groups.all.values()]
  const led = all.filter((group) => group.isLeader && group.applied.term === group.core.term)
  const replicasOf = (group: Group): readonly ShardReplica[] =>
    groups.shardsOf(group.id).flatMap((shard) => group.shard(shard) ?? [])
  const replicas = led.flatMap(replicasOf)
  const shards = led.flatMap((group) => groups.shardsOf(group.id).map((shard) => shardMeasures(group, shard)))
  const queues = yield* measureQueues(replicas, all.flatMap(replicasOf))
  const consumers = yield* furthestGroups(replicas, all.flatMap(replicasOf))
  if (queues.omittedQueues > 0) ports.meters?.reached('series', 'queue')
  if (consumers.omittedGroups > 0) ports.meters?.reached('series', 'group')
  return {
    node: settings.node,
    leaderless: servingGroups(groups.shardMap).filter((group) => leaders.leaderOf(group) === undefined).length,
    shards,
    ...queues,
    ...consumers,
  }
}

/** Returns the size of the keys, values, messages and records in each of these groups that this node leads. */
export function sizesOf(groups: Iterable<Group>): readonly (readonly [group: number, bytes: number])[] {
  return [...groups]
    .filter(({ isLeader }) => isLeader)
    .map(({ id, machine }) => {
      const shards = [...machine.shards.values()]
      return [id, shards.reduce((bytes, { view }) => bytes + view.intervals.bytes, machine.backlogBytes)]
    })
}

function shardMeasures({ core, machine }: Group, shard: number): NodeMeasures['shards'][number] {
  return {
    shard: shard < 0 ? 'meta' : shard,
    commitIndex: core.commit,
    logEntries: core.last.index - core.first.index,
    intents: machine.shards.get(shard)?.view.intents.size ?? 0,
  }
}

/** Chooses the consumer groups of the led shards that are furthest behind in the partitions of which this node has a replica. */
function* furthestGroups(
  led: readonly ShardReplica[],
  all: readonly ShardReplica[],
): Generator<void, Required<Pick<NodeMeasures, 'groups' | 'omittedGroups'>>> {
  const found: { readonly key: string; readonly records: number }[] = []
  for (const replica of led) {
    for (const { key, topic, offsets } of replica.machine.view.topics.commits()) {
      const records = all.reduce((sum, { machine }) => sum + machine.view.topics.behind(topic, offsets), 0)
      if (found.push({ key, records }) % GROUP_LIMIT === 0) yield
    }
  }
  if (found.length > GROUP_LIMIT) found.sort((a, b) => b.records - a.records)
  const groups = found.slice(0, GROUP_LIMIT).map(({ key }) => key)
  return { groups, omittedGroups: found.length - groups.length }
}

/** Counts the queues of these shards that are not measured. */
function* countOmitted(led: readonly ShardReplica[], measured: readonly Sum[]): Generator<void, number> {
  const names = new Set<string>()
  for (const { machine } of led) {
    for (const name of machine.view.queues.names) if (!isHiddenQueue(name)) names.add(name)
    yield
  }
  for (const { queue } of measured) names.delete(queue)
  return names.size
}

/**
 * Measures the queues with the most messages, and all others together. A queue may be in several shards, so its
 * messages in all of them are added up. The traffic of a shard stays counted when another node takes over: a counter
 * that falls would look like a restart.
 */
function* measureQueues(
  led: readonly ShardReplica[],
  all: readonly ShardReplica[],
): Generator<void, Required<Pick<NodeMeasures, 'queues' | 'otherQueues' | 'omittedQueues'>>> {
  const sizes = new Map<string, number>()
  for (const replica of all) {
    const { queues } = replica.machine.view
    for (const [name, size] of queues.fullest(QUEUE_LIMIT)) {
      if (led.includes(replica)) sizes.set(name, (sizes.get(name) ?? 0) + size)
      else if (TRAFFIC.some((field) => queues.count(name)?.[field] !== 0)) sizes.set(name, sizes.get(name) ?? 0)
    }
    yield
  }
  const fullest = [...sizes].sort(([, a], [, b]) => b - a).slice(0, QUEUE_LIMIT)
  const queues = fullest.map(([queue]): Sum => ({ queue, ...NOTHING, oldestMs: 0 }))
  const otherQueues = { ...NO_MESSAGES }
  for (const replica of all) {
    yield
    addTraffic(replica, queues)
    if (!led.includes(replica)) continue
    const waiting = addCounts(replica, queues, otherQueues)
    for (const sum of waiting) {
      yield
      addAge(replica, sum)
    }
  }
  return {
    queues: queues.map(({ oldestMs, ...sum }) => (oldestMs === undefined ? sum : { ...sum, oldestMs })),
    otherQueues,
    omittedQueues: yield* countOmitted(led, queues),
  }
}

function addTraffic({ machine }: ShardReplica, queues: readonly Sum[]): void {
  for (const sum of queues) {
    const counts = machine.view.queues.count(sum.queue)
    if (counts !== undefined) for (const field of TRAFFIC) sum[field] += counts[field]
  }
}

/** Counts a shard in one step, so that its parts agree with its total. Returns the queues with waiting messages. */
function addCounts({ machine }: ShardReplica, queues: readonly Sum[], other: Counts): readonly Sum[] {
  const view = machine.view.queues
  const total = view.total()
  for (const state of COUNTS) other[state] += total[state]
  const waiting: Sum[] = []
  for (const sum of queues) {
    const counts = view.count(sum.queue)
    if (counts === undefined) continue
    for (const state of COUNTS) {
      sum[state] += counts[state]
      other[state] -= counts[state]
    }
    if (counts.waiting > 0) waiting.push(sum)
  }
  return waiting
}

function addAge({ machine, time }: ShardReplica, sum: Sum): void {
  const oldest = machine.view.queues.oldestWaiting(sum.queue)
  if (oldest === undefined) sum.oldestMs = undefined
  else if (oldest > 0 && sum.oldestMs !== undefined) {
    sum.oldestMs = Math.max(sum.oldestMs, (time.now() - oldest) / 1000)
  }
}

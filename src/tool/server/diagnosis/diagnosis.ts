/** Finds slow and stuck parts of a cluster, and the causes. */

import type { LockState } from '../../../api/data/lock/lock.ts'
import type { NameProblem } from '../../../api/data/map/namesakes.ts'
import type { NodeReport } from '../../../api/runtime/nodes.ts'
import { SLOT_BYTES } from '../../../base/key/hash-range.ts'
import { isHashRanged } from '../../../base/key/ranged-name.ts'
import type { WallMillis } from '../../../base/time.ts'
import type { ClusterStatus, NamedQueueStats } from '../../../contract/contract.ts'
import type { MovePlan } from '../../../contract/model/moves.ts'
import { isServing } from '../../../contract/model/status.ts'
import type { LogEvent } from '../../../telemetry/log/event.ts'
import { lockTitle } from '../../../telemetry/log/redact.ts'
import { describeExpiry } from '../../../telemetry/node/certificate.ts'
import type { BusyKey } from '../../../telemetry/node/facts.ts'
import { isWorkflowData } from '../workflow/data.ts'
import { type Found, findProblems } from './problems.ts'
import { slowNodesOf } from './slow.ts'

/** The answers of a cluster to the questions about its state. Answers that did not come are undefined. */
export interface Observation {
  readonly status: ClusterStatus
  /** The time of the observer when the status came. Undefined if the reports of the nodes are older. */
  readonly now?: WallMillis
  readonly nodes: readonly NodeReport[]
  /** The nodes that answer this program, although the node that gave the status does not reach them. */
  readonly reachable: ReadonlySet<string>
  readonly queues: readonly NamedQueueStats[] | undefined
  /** The locks at two times, a second or more apart. */
  readonly locks: readonly [before: readonly LockState[], after: readonly LockState[]] | undefined
  /** The events that all logs of the cluster got in the last minute. */
  readonly events: readonly LogEvent[]
  /** The reports of damaged data that the logs got in the last day. Default: none. */
  readonly damages?: readonly LogEvent[]
  /** The events of limits that may still be reached. Default: none. */
  readonly limits?: readonly LogEvent[]
  readonly moves?: MovePlan | undefined
  readonly names?: readonly NameProblem[] | undefined
  /** The problems of the runs of workflows. */
  readonly runs?: readonly Found[] | undefined
}

const SLOW_SYNC_MS = 100
const SLOW_LOOP_MS = 250
const CATCH_UP_MS = 15_000
/** The least part of a disk that should be free. */
const LEAST_FREE = 0.05
/** The largest difference between two clocks that leases and schedules tolerate. */
const MOST_SKEW_MS = 500
/** A smaller lead of the log's time also comes from a restore, which adds a minute. */
const MOST_LEAD_MS = 120_000
/** The fewest calls in a sample from which to judge whether one key is too busy. */
const LEAST_CALLS = 100
const HOT_PART = 0.5
const LEAST_REDRIVES = 3
const MOST_DAMAGES = 10
const MOST_LIMITS = 20
/** The lock of a shard of entities or workflows. A second program waits for it on purpose, to take over. */
const SHARD_LOCK = /^(?:~[\w.-]+~)?entity\/.+@.+#/s

/** Lists the causes of slow and stuck parts: the worst first. */
export function diagnose(observation: Observation): readonly Found[] {
  // A slow node misses some round trips, which is no fault of its neighbours.
  const slow = slowNodesOf(observation.status)
  const cutOff = cutOffNodes(observation)
  const broken = brokenLinks(observation).filter((link) => !link.some((node) => [...slow, ...cutOff].includes(node)))
  const found = [
    ...cutOff.map((node) => error('PARTITION', `${node} runs, but is cut off from the others. ${CHECK_NODE}`)),
    ...partitions(broken, observation.status),
    ...silences(observation),
    ...laggards(observation),
    ...disks(observation),
    ...damages(observation),
    ...clocks(observation),
    ...loops(observation),
    ...versions(observation),
    ...credentials(observation),
    ...(observation.names ?? []).map(({ code, message }) => warning(code, message)),
    ...hotKeys(observation),
    ...pausedMoves(observation),
    ...queues(observation),
    ...locks(observation),
    ...(observation.runs ?? []),
    ...findProblems(observation),
    ...limits(observation),
  ]
  const isExplained = ({ code, message }: Found): boolean =>
    (code === 'NODE_DOWN' || code === 'NODE_SILENT') &&
    [...cutOff, ...broken.flat()].some((node) => message.startsWith(`${node} `))
  return found
    .filter((problem) => !isExplained(problem))
    .sort((one, other) => Number(other.severity === 'error') - Number(one.severity === 'error'))
}

function warning(code: string, message: string): Found {
  return { code, severity: 'warning', message }
}

function error(code: string, message: string): Found {
  return { code, severity: 'error', message }
}

type Link = readonly [string, string]

const CHECK_NODE = 'Check its network, its load, and its address in `advertise`.'

/** Finds the nodes that answer this program, but none of the several nodes that have reported. */
function cutOffNodes({ nodes, reachable }: Observation): readonly string[] {
  const reports = nodes.flatMap(({ facts }) => facts ?? [])
  const isLost = (node: string): boolean => reports.every(({ roundTrips }) => roundTrips[node] === undefined)
  return reports.length > 1 ? [...reachable].filter(isLost) : []
}

/** Finds the links on which neither node has measured a round trip, although both have answered somebody. */
function brokenLinks({ status, nodes, reachable }: Observation): readonly Link[] {
  const reports = new Map(nodes.flatMap(({ node, facts }) => (facts === undefined ? [] : [[node, facts.roundTrips]])))
  const reaches = (node: string, peer: string): boolean => reports.get(node)?.[peer] !== undefined
  const reporters = [...reports.keys()]
  const running = status.members
    .map(({ node }) => node)
    .filter((node) => reports.has(node) || reporters.some((by) => reaches(by, node)))
  return [
    ...Array.from(reachable, (node): Link => [status.answeredBy ?? 'another node', node]),
    ...reporters.flatMap((node) =>
      running.flatMap((peer): Link[] =>
        peer === node || reaches(node, peer) || reaches(peer, node) ? [] : [[node, peer]],
      ),
    ),
  ]
}

/** Finds the nodes that seem to be up, but could not be checked. */
function silences({ status, nodes }: Observation): readonly Found[] {
  const remedy = 'Its disk may hang, or its machine may be overloaded.'
  return nodes
    .filter(
      ({ node, facts }) => facts === undefined && status.members.some((each) => each.node === node && isServing(each)),
    )
    .map(({ node }) => error('NODE_SILENT', `${node} is connected, but has not reported its state in time. ${remedy}`))
}

/** Finds the nodes that need long to catch up after their start. */
function laggards({ status, nodes, now = 0 }: Observation): readonly Found[] {
  const remedy = 'If this lasts, check its network and its disk.'
  return nodes
    .filter(({ node }) => status.members.some((each) => each.node === node && each.state === 'starting'))
    .filter(({ facts, clockAheadMs }) => facts !== undefined && now + clockAheadMs - facts.startedAt >= CATCH_UP_MS)
    .map(({ node }) => warning('NODE_BEHIND', `${node} is still catching up, so the data has a copy fewer. ${remedy}`))
}

/** Names the node that all of several broken links have in common, or else each link. */
function partitions(broken: readonly Link[], { members }: ClusterStatus): readonly Found[] {
  // Both nodes of a pair that do not reach each other may report that, so count each pair once.
  const known = new Set(broken.map((pair) => pair.toSorted().join(' and ')))
  const culprit = broken[0]?.find((node) => known.size > 1 && broken.every((link) => link.includes(node)))
  if (culprit === undefined) {
    const remedy = 'Check the network between them, and the addresses in `advertise`.'
    return [...known].map((pair) =>
      error('PARTITION', `${pair} both run, but do not reach each other in time. ${remedy}`),
    )
  }
  const others = [...new Set(broken.flat())].filter((node) => node !== culprit).sort()
  const unreached = others.length === members.length - 1 ? 'any other node' : others.join(', ')
  return [error('PARTITION', `${culprit} runs, but does not reach ${unreached} in time. ${CHECK_NODE}`)]
}

function disks({ nodes }: Observation): readonly Found[] {
  return nodes.flatMap(({ node, facts }) => {
    if (facts?.disk === undefined) return []
    const { syncMs, freeBytes, totalBytes } = facts.disk
    const slow = `the disk of ${node} took ${Math.round(syncMs)} ms for a small write, and each write to its shards waits for it.`
    const full = `the disk of ${node} has ${percent(freeBytes / totalBytes)} of its space left. Writes fail when it is full: make room.`
    return [
      ...(syncMs < SLOW_SYNC_MS
        ? []
        : [warning('SLOW_DISK', `${slow} Look for other programs on this disk, or use a faster one.`)]),
      ...(freeBytes / totalBytes > LEAST_FREE ? [] : [error('DISK_NEARLY_FULL', full)]),
    ]
  })
}

/** The cluster repairs damaged data by itself, but the machine that has damaged it needs a look. */
function damages({ damages: events = [] }: Observation): readonly Found[] {
  const messages = new Set(
    events.map(({ node = 'a client', program = node, message }) => `${program} has reported: ${message}`),
  )
  return Array.from(messages, (message) => warning('DATA_DAMAGED', message)).slice(-MOST_DAMAGES)
}

function limits({ limits: events = [] }: Observation): readonly Found[] {
  const found = events.map(({ node = 'a client', program = node, message }) => `On ${program}, ${message}`)
  const more = found.length > MOST_LIMITS ? [`The log names ${found.length - MOST_LIMITS} earlier limits.`] : []
  return [...found.slice(-MOST_LIMITS), ...more].map((message) => warning('LIMIT_REACHED', message))
}

function pausedMoves({ moves }: Observation): readonly Found[] {
  if (moves?.isPaused !== true) return []
  const effect = 'So no node takes over the replicas of a lost one, and no shard is split'
  return [warning('MOVES_PAUSED', `somebody has paused the moves of data. ${effect}: run \`troupe plan --resume\`.`)]
}

/** Compares each node's clock, and the cluster's time, with the median clock, because most clocks are right. */
function clocks({ nodes }: Observation): readonly Found[] {
  const known = nodes.filter(({ facts }) => facts !== undefined)
  const sorted = known.map(({ clockAheadMs }) => clockAheadMs).sort((one, other) => one - other)
  const middle = sorted[Math.floor((sorted.length - 1) / 2)] ?? 0
  const skews = known.flatMap(({ node, clockAheadMs, travelMs }) => {
    const ahead = clockAheadMs - middle
    if (Math.abs(ahead) < MOST_SKEW_MS + travelMs) return []
    const direction = ahead > 0 ? 'ahead of' : 'behind'
    const remedy = 'The cluster follows the majority of its clocks. Start NTP on its machine.'
    return [
      warning('CLOCK_SKEW', `the clock of ${node} is ${seconds(Math.abs(ahead))} ${direction} the others. ${remedy}`),
    ]
  })
  return [...skews, ...calendars(known, middle), ...leads(known)]
}

/** Names the largest difference between the calendar of a shard and the median clock. */
function calendars(nodes: readonly NodeReport[], middle: number): readonly Found[] {
  const [ahead] = nodes
    .flatMap(({ facts, clockAheadMs, travelMs }) => {
      const time = facts?.clusterTime
      const both = time === undefined ? [] : [time.leastAheadMs, time.mostAheadMs]
      return both.map((ms) => ms + clockAheadMs - middle).filter((ms) => Math.abs(ms) >= MOST_SKEW_MS + travelMs)
    })
    .sort((one, other) => Math.abs(other) - Math.abs(one))
  if (ahead === undefined) return []
  const [direction, effect] = ahead > 0 ? ['ahead of', 'early'] : ['behind', 'late']
  const message = `the cluster's time is ${seconds(Math.abs(ahead))} ${direction} the clocks of its nodes, so schedules and messages with \`at\` come ${effect}.`
  const remedy = 'Check the clocks. The cluster follows a majority of them within ten minutes.'
  return [warning('CLUSTER_TIME', `${message} ${remedy}`)]
}

/**
 * Whether an operator should act. A lead of the log's time does no harm, and nobody can end it. An application may reach a
 * limit on purpose.
 */
export function needsAction({ code }: Found): boolean {
  return code !== 'CLOCK_SET_BACK' && code !== 'LIMIT_REACHED' && code !== 'DISK_HELD'
}

function leads(nodes: readonly NodeReport[]): readonly Found[] {
  const leadMs = Math.max(0, ...nodes.map(({ facts }) => facts?.clusterTime?.leadMs ?? 0))
  if (leadMs < MOST_LEAD_MS) return []
  const message = `the time in the cluster's log is ${seconds(leadMs)} ahead of the clocks, because they were set back.`
  const effect =
    'Durations and schedules are right. A backup that you restore in another engine keeps its keys longer by this time.'
  return [warning('CLOCK_SET_BACK', `${message} ${effect}`)]
}

function loops({ nodes }: Observation): readonly Found[] {
  return nodes.flatMap(({ node, facts }) => {
    if (facts === undefined) return []
    const { engineDelayMs, engineLoad, memoryBytes, memoryLimitBytes, isMemoryShort } = facts
    const late = `the engine of ${node} was blocked for ${Math.round(engineDelayMs)} ms, and is ${percent(engineLoad)} busy.`
    const full = `${node} uses ${percent(memoryBytes / memoryLimitBytes)} of its memory, and soon refuses writes.`
    return [
      ...(engineDelayMs < SLOW_LOOP_MS
        ? []
        : [warning('ENGINE_BUSY', `${late} Give its machine more processor time.`)]),
      ...(isMemoryShort ? [warning('MEMORY_NEARLY_FULL', `${full} Delete data, or raise the option \`memory\`.`)] : []),
    ]
  })
}

function versions({ nodes }: Observation): readonly Found[] {
  const known = nodes.flatMap(({ node, facts }) => (facts === undefined ? [] : [[node, facts.version] as const]))
  if (new Set(known.map(([, version]) => version)).size < 2) return []
  const list = known.map(([node, version]) => `${node} has ${version}`).join(', ')
  return [
    warning('VERSIONS_DIFFER', `the nodes have different versions: ${list}. Upgrade all of them to get new features.`),
  ]
}

/** Finds certificates that expire, and connections that the end of a change of the secret would close. */
function credentials({ nodes }: Observation): readonly Found[] {
  return nodes.flatMap(({ node, facts }) => {
    const due = (facts?.certificates ?? []).filter(({ isDue }) => isDue)
    const expiring = due.map((certificate) => {
      const message = `on ${node}, ${describeExpiry(certificate)}`
      return certificate.hasExpired ? error('CERTIFICATE_EXPIRED', message) : warning('CERTIFICATE_EXPIRES', message)
    })
    const { nodes: others = [], clients = 0 } = facts?.formerSecret ?? {}
    const users = [...others, ...(clients === 0 ? [] : [clients === 1 ? '1 client' : `${clients} clients`])]
    if (users.length === 0) return expiring
    const remedy = 'Give them the new secret before you remove the former one.'
    return [
      ...expiring,
      warning('FORMER_SECRET', `${users.join(', ')} of ${node} still use the former secret. ${remedy}`),
    ]
  })
}

/** Adds up the samples of all nodes. The busiest key comes first. */
export function busiestKeys(nodes: readonly NodeReport[]): readonly BusyKey[] {
  const places = new Map<string, BusyKey>()
  const answers = nodes.map(({ facts }) => facts?.busyKeys ?? [])
  const allCalls = answers.reduce((sum, [first]) => sum + (first?.allCalls ?? 0), 0)
  for (const busy of answers.flat()) {
    const place = JSON.stringify([busy.kind, busy.name, busy.key])
    const key = isHashRanged(busy.name) ? busy.key.slice(SLOT_BYTES) : busy.key
    places.set(place, { ...busy, key, allCalls, calls: busy.calls + (places.get(place)?.calls ?? 0) })
  }
  return [...places.values()].sort((one, other) => other.calls - one.calls)
}

function hotKeys({ nodes }: Observation): readonly Found[] {
  return busiestKeys(nodes)
    .filter(
      ({ name, calls, allCalls }) => allCalls >= LEAST_CALLS && calls > allCalls * HOT_PART && !isWorkflowData(name),
    )
    .map(({ kind, name, calls, allCalls: all }) => {
      const remedy =
        'One node handles all calls of a key, one after the other. `troupe top` shows the key: spread its calls over several.'
      return warning('HOT_KEY', `one key of the ${kind} '${name}' gets ${percent(calls / all)} of all calls. ${remedy}`)
    })
}

function queues({ nodes, queues: all = [] }: Observation): readonly Found[] {
  const full = all
    .filter(({ isFull }) => isFull === true)
    .map(({ name }) =>
      warning('QUEUE_FULL', `the queue '${name}' is full, and refuses messages. Add workers, or raise its \`limit\`.`),
    )
  const redrives = nodes.map(({ facts }) => new Map(Object.entries(facts?.redrives ?? {})))
  const loops = all.flatMap(({ name, dead }) => {
    // A client tells the leader of each shard, so several nodes may have seen the same call.
    const times = Math.max(0, ...redrives.map((ofNode) => ofNode.get(name) ?? 0))
    if (times < LEAST_REDRIVES || dead === 0) return []
    const remedy = `Look at the error with 'troupe queue peek ${name} --state dead', and mend the handler first.`
    const message = `the dead letters of the queue '${name}' were sent back ${times} times in ten minutes, and die again. ${remedy}`
    return [warning('DEAD_LETTER_LOOP', message)]
  })
  return [...full, ...loops]
}

/** Finds stuck locks: the same holder has the lock at both times, and somebody waits for it at both. */
function locks({ locks: looks }: Observation): readonly Found[] {
  const [before = [], after = []] = looks ?? []
  const earlier = new Map(before.map((lock) => [lock.name, lock]))
  return after.flatMap(({ name, holders, waiting }) => {
    const known = earlier.get(name)
    const token = holders.find((holder) => known?.holders.some((other) => other.token === holder.token))?.token
    if (token === undefined || waiting === 0 || (known?.waiting ?? 0) === 0 || SHARD_LOCK.test(name)) return []
    const calls = waiting === 1 ? '1 call waits' : `${waiting} calls wait`
    const shown = lockTitle(name)
    const remedy = `'troupe locks${shown === name ? ` ${name}` : ''}' describes the holder: let it finish, or end its process.`
    return [
      warning('LOCK_WAIT', `${calls} for the lock '${shown}', which the holder with token ${token} keeps. ${remedy}`),
    ]
  })
}

function percent(part: number): string {
  return `${Math.round(part * 100)} %`
}

function seconds(ms: number): string {
  return ms < 10_000 ? `${(ms / 1000).toFixed(1)} s` : `${Math.round(ms / 1000)} s`
}

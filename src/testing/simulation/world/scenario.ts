/**
 * Draws a scenario from a seed, before the first event: the size of the cluster, the quality of its network and disks,
 * and its faults.
 */

import { checkChoice, refuseUnknownOptions } from '../../../base/argument.ts'
import { checkedDuration, type Duration } from '../../../base/duration.ts'
import { pick, type SeededRandom } from '../../../base/random.ts'
import type { Millis } from '../../../base/time.ts'
import type { NodeSettings } from '../../../native/engine/cluster/node/shared/settings.ts'
import { MACHINE_LIMITS, type MachineLimits } from '../../../native/engine/machine/table/limits.ts'
import { DEFAULT_LIMITS } from '../../../native/engine/protocol/raft/config.ts'
import type { LinkQuality } from './link.ts'
import { PARTITIONS, type PartitionKind } from './partition.ts'

export const FAULTS = [
  'crash',
  'power',
  'pause',
  'partition',
  'clock',
  'slow-disk',
  'failing-disk',
  'network',
  'direct-disk',
  'full-disk',
  'torn-page',
  'brownout',
  'clocks',
  'slow-link',
  'hanging-disk',
  'old-copy',
  'members',
  'restart',
  'broken-replica',
  'replacement',
  'damaged-disk',
  'transfer',
  'resize',
  'twin',
  'wrong-start',
] as const
/**
 * How many faults at the beginning of the list are usual: each of them is in half of the seeds with faults. The others
 * are rarer.
 */
const USUAL_FAULTS = 8
/** The faults that start more processes of nodes. */
export const PROCESS_FAULTS: readonly FaultKind[] = ['resize', 'twin']
/** The faults of programs, not of nodes. */
export const PROGRAM_FAULTS = ['kill', 'stall'] as const
/** The fault that damages the files of large payloads, on one node of at least three. */
export const PIECE_FAULT = 'rot'
/**
 * The fault that cuts off a leader together with the programs that use it, so that a lock holder hears as little as its
 * node.
 */
export const EXILE_FAULT = 'exile'

/**
 * A kind of fault.
 *
 * - `'crash'`: a node loses its power and everything that it has not synced.
 * - `'power'`: all nodes lose their power at once.
 * - `'brownout'`: like `'power'`, again and again while the nodes start.
 * - `'pause'`: a node is suspended.
 * - `'partition'`: links between nodes are cut, in several patterns.
 * - `'network'`: frames are lost and delayed, and in some seeds repeated and reordered.
 * - `'slow-link'`: a link passes only a few bytes a millisecond in one direction.
 * - `'clock'`: the wall clock of a node jumps. `'clocks'`: those of all nodes jump by the same amount.
 * - `'wrong-start'`: all of at least three nodes lose their power, and one starts with a wrong wall clock. Often another
 *   one starts later.
 * - `'slow-disk'`: syncs take up to two seconds. `'hanging-disk'`: up to half a minute.
 * - `'failing-disk'`: a write or a sync fails, and the node stops.
 * - `'full-disk'`: a disk without a reserve has hardly any room left, and the node stops.
 * - `'direct-disk'`: each write to the log blocks the node.
 * - `'torn-page'`: like `'crash'`, and the disk cannot read a partly written page for a while.
 * - `'old-copy'`: one of at least three nodes restarts with an older copy of its disk.
 * - `'members'`: groups change which of their replicas vote.
 * - `'restart'`: a node hands over its leaderships, stops, and starts again, as in a rolling deployment.
 * - `'broken-replica'`: a replica stops with an error, as after a bug in Troupe. Its node goes on.
 * - `'replacement'`: one of at least three nodes loses its disk, and a new node takes its place.
 * - `'damaged-disk'`: while one of at least three nodes is down, its disk damages a bit or a sector of the log, a
 *   snapshot or a cold file.
 * - `'transfer'`: an operator lets other nodes lead in the place of a node.
 * - `'resize'`: a new node joins the cluster, or an operator removes a member that no program uses as its only node.
 * - `'twin'`: a second process runs beside one of at least three nodes, on a copy of its disk from before its last start.
 * - `'kill'` and `'stall'`: a program of the workload is killed and started again, or suspended.
 * - `'rot'` (workload `queue`): one node damages a bit of each large payload.
 * - `'exile'` (workloads `lock` and `share`): a leader is cut off together with the programs that use it.
 */
export type FaultKind = (typeof FAULTS)[number] | (typeof PROGRAM_FAULTS)[number] | 'rot' | 'exile'

/** The faults after which a group may need every node: one may have the only vote, or data that no other has. */
export const NEED_ALL_NODES: readonly FaultKind[] = [
  PIECE_FAULT,
  'old-copy',
  'members',
  'replacement',
  'damaged-disk',
  'resize',
  'twin',
]

/** The size and speed of Troupe's own workload `map`. */
export interface WorkloadShape {
  /** How many different keys the clients use. */
  readonly keys: number
  /** The mean pause of a client after an operation. */
  readonly pauseMs: Millis
  /** The timeout of each operation. */
  readonly timeoutMs: Millis
  /** The longest padding that is added to a value. */
  readonly paddingBytes: number
}

/** All settings of a run, which its seed decides. */
export interface Scenario {
  /** The seed from which all other settings were drawn. */
  readonly seed: number
  /** The number of nodes that found the cluster. */
  readonly nodes: number
  /** How many of these nodes are enough to found the cluster. Undefined: all. */
  readonly founders?: number
  /** How many voters each shard has, 3 or 5, if there are enough nodes. Undefined: three, and five in every twentieth seed. */
  readonly copies?: number
  /** The number of shards. */
  readonly shards: number
  /** The number of clients in Troupe's own workload `map`. Other workloads have programs instead. */
  readonly clients: number
  /** How many operations each client may have in flight. */
  readonly concurrency: number
  /** How long faults happen. After that, all work must end. */
  readonly virtualSeconds: number
  /** The kinds of faults that may happen. */
  readonly faults: readonly FaultKind[]
  /** The kinds of network partitions that may happen. */
  readonly partitions: readonly PartitionKind[]
  /** The mean time between two faults. */
  readonly faultEveryMs: Millis
  /** The quality of each link between two nodes. */
  readonly network: LinkQuality
  /** The shortest and the mean duration of a disk's sync. */
  readonly syncMs: readonly [Millis, Millis]
  /** The speed of each node's clock: 1 is exact. */
  readonly clockRates: readonly number[]
  /** The length at which a node begins a new file of its log. */
  readonly segmentBytes: number
  /** The length of a group's log beyond which the group is compacted. */
  readonly logBytes: number
  /** The size of each disk, on which the node then holds a reserve. Undefined: disks have no size and no reserve. */
  readonly diskBytes?: number
  /** The most bytes of entries in one append message; at least one entry is sent. */
  readonly appendBytes: number
  /** The size and speed of Troupe's own workload `map`. */
  readonly workload: WorkloadShape
  /** The limits of each shard. Small limits are reached, so that calls are refused. Undefined: as in production. */
  readonly limits?: MachineLimits
  /** How often the replicas of a group compare their states. Undefined: once a day, as in production. */
  readonly compareMs?: Millis
  /**
   * How long the engines seem busy, and then idle, in turns, so that the work spreads and gathers. Undefined: it stays
   * gathered. Infinity: it is spread from the start.
   */
  readonly loadMs?: Millis | undefined
}

/** Settings that replace those drawn from the seed. */
export type ScenarioChoice = Partial<Pick<Scenario, 'nodes' | 'copies' | 'shards' | 'clients' | 'faults'>> & {
  /** How long the faults last, in virtual time. */
  readonly duration?: Duration
}

const CHOICES = ['nodes', 'copies', 'shards', 'clients', 'faults', 'duration']
const OPTIONS: ReadonlySet<string> = new Set([...CHOICES, 'seed', 'print', 'consensus', 'workload', 'small'])

export function drawScenario(seed: number, choice: ScenarioChoice, random: SeededRandom): Scenario {
  refuseUnknownOptions('the simulation', choice, OPTIONS)
  checkChoice('copies', choice.copies ?? 3, [3, 5])
  // Draw every setting, also those that the caller has set, so that the rest of the scenario stays the same.
  const nodes = pick(random, [1, 3, 3, 3, 3, 5, 5])
  const shards = pick(random, [1, 1, 2, 3])
  const clients = 2 + random.below(5)
  const concurrency = pick(random, [1, 2, 6])
  const drawn = drawFaults(random)
  const faults = choice.faults ?? drawn
  const network = drawNetwork(random)
  const clockRates = Array.from({ length: 16 }, () => (faults.includes('clock') ? 0.95 + random.next() / 10 : 1))
  const drawnBytes = pick(random, [16, 64, 256]) * 1024
  const segmentBytes = hasImages(seed) ? 16 * 1024 : drawnBytes
  const scenario: Scenario = {
    seed,
    nodes: choice.nodes ?? nodes,
    ...(choice.copies === undefined ? {} : { copies: choice.copies }),
    shards: choice.shards ?? shards,
    clients: choice.clients ?? clients,
    concurrency,
    virtualSeconds: secondsOf(choice) ?? 20 + random.below(30),
    faults,
    partitions: subset(random, PARTITIONS),
    faultEveryMs: 500 + random.below(5000),
    network: faults.includes('network') ? network : { ...QUIET, delayMs: network.delayMs },
    syncMs: [0.1, pick(random, [0.2, 1, 5, 20])],
    clockRates,
    segmentBytes,
    logBytes: segmentBytes * Math.min(pick(random, [2, 4, 64]), hasImages(seed) ? 2 : 64),
    appendBytes: pick(random, [1, 1000, DEFAULT_LIMITS.appendBytes]),
    loadMs: faults.length === 0 ? undefined : 6000 + 500 * (seed % 13),
    workload: {
      keys: 1 + random.below(5),
      pauseMs: ((choice.clients ?? clients) * concurrency * 1000) / pick(random, [5, 20, 50, 100]),
      timeoutMs: pick(random, [500, 2000, 5000]),
      paddingBytes: pick(random, [0, 50, 2000]),
    },
  }
  // Draw the rare faults last, so that seeds keep their scenarios when a fault is added.
  const rare = FAULTS.slice(USUAL_FAULTS).filter((fault) => random.next() < shareOf(fault, drawn))
  return drawn.length === 0 || choice.faults !== undefined ? scenario : { ...scenario, faults: [...drawn, ...rare] }
}

/** The probability that a seed with faults has this rare fault. */
function shareOf(fault: FaultKind, usual: readonly FaultKind[]): number {
  // A wrong start would turn off checks of time. Seeds with a wrong clock lack these checks anyway.
  if (fault === 'wrong-start') return usual.includes('clock') ? 0.4 : 0
  return PROCESS_FAULTS.includes(fault) ? 0.4 : 0.2
}

/** How many groups own the shards. Every fourth seed has groups with two shards. */
export function groupsOf({ seed, shards }: Scenario): number {
  return seed % 4 === 3 ? Math.ceil(shards / 2) : shards
}

/** How often the nodes move data from memory to their disks. Only every third seed has nodes with little memory. */
export function evictionMsOf({ seed }: Scenario): Millis | undefined {
  return seed % 3 === 1 ? 20 + 100 * (seed % 7) : undefined
}

/** Half of the seeds with little memory have the shortest log, so that snapshots often refer to cold blocks. */
function hasImages(seed: number): boolean {
  return seed % 6 === 1
}

/**
 * The options of the nodes: every tenth seed has leases for reads, five copies of each shard, and members that take over
 * the copies of one that stays away. Some seeds have so small a window that frames wait for it.
 *
 * @internal Its type would bring the engine's declarations into the package.
 */
export function optionsOf({
  seed,
  copies,
  network,
  loadMs,
}: Scenario): Pick<NodeSettings, 'busyMs' | 'copies' | 'leaseReads' | 'takeOverAfterMs' | 'windowBytes'> {
  const rare = seed % 10 === 9 ? { copies: seed % 20 === 9 ? 3 : 5, leaseReads: true, takeOverAfterMs: 12_000 } : {}
  // A window relies on a connection that loses no frame.
  const isNarrow = seed % 7 < 2 && network.mode === 'stream'
  const chosen = copies === undefined ? {} : { copies }
  return { ...rare, ...chosen, busyMs: loadMs && loadMs / 16, windowBytes: isNarrow ? 256 : undefined }
}

/**
 * Draws limits that are so small that a run reaches them, but a single program does not.
 *
 * @param refuses whether calls may be refused; if not, only those limits are small at which old data is dropped
 */
export function drawSmallLimits(random: SeededRandom, refuses: boolean): MachineLimits {
  const few = (least = 1): number => least + random.below(8)
  const forgetful = {
    ...MACHINE_LIMITS,
    changes: 16 * few(),
    changeBytes: 16_384 * few(),
    forgottenMaps: few(),
    sessions: few(4),
    endedSchedules: few(),
    fences: few(),
    readyQueues: 1,
  }
  if (!refuses) return forgetful
  return {
    ...forgetful,
    pending: 16 * few(),
    pendingBytes: 16_384 * few(),
    lanes: few(2),
    lanesReceived: few(2),
    queues: few(),
    windows: few(),
    results: few(),
    resultBytes: 256 * few(),
    uploads: few(),
    schedules: few(),
    topics: few(),
    groups: few(),
    members: few(),
    leases: few(2),
    claims: few(2),
    waiters: few(),
    attachedKeys: few(),
  }
}

/** The quality of a network without faults. */
export const QUIET: LinkQuality = { mode: 'stream', delayMs: [0.2, 1], loss: 0, duplicate: 0, tail: 0, tailMs: 0 }

/** Draws the faults of a run. A quarter of the seeds has no faults, the others a random set. */
function drawFaults(random: SeededRandom): FaultKind[] {
  const drawn = subset(random, FAULTS.slice(0, USUAL_FAULTS))
  return random.next() < 0.25 ? [] : drawn
}

function drawNetwork(random: SeededRandom): LinkQuality {
  const least = pick(random, [0.1, 0.5, 2, 30])
  return {
    mode: random.next() < 0.3 ? 'datagram' : 'stream',
    delayMs: [least, least * (1 + random.next() * 2)],
    loss: random.next() < 0.5 ? random.next() * 0.3 : 0,
    duplicate: random.next() < 0.5 ? random.next() * 0.5 : 0,
    tail: random.next() < 0.5 ? random.next() * 0.05 : 0,
    tailMs: pick(random, [100, 1000, 5000]),
  }
}

function subset<Value>(random: SeededRandom, all: readonly Value[]): Value[] {
  const kept = all.filter(() => random.next() < 0.5)
  return kept.length > 0 ? kept : [pick(random, all)]
}

export function secondsOf({ duration }: ScenarioChoice): number | undefined {
  return duration === undefined ? undefined : checkedDuration('duration', duration) / 1000
}

/** Simulates the programs of a workload on a cluster under faults, and checks what they saw. */

import { isTroupeError } from '../../../src/base/error.ts'
import type { NodeId } from '../../../src/base/identity.ts'
import { SeededRandom } from '../../../src/base/random.ts'
import type { Millis } from '../../../src/base/time.ts'
import { describeFailure, Violation } from '../../../src/testing/simulation/check/ledger.ts'
import { SimulatedCluster } from '../../../src/testing/simulation/cluster/cluster.ts'
import { type Program, ProgramNemesis, SimulatedPrograms } from '../../../src/testing/simulation/cluster/program.ts'
import { Nemesis } from '../../../src/testing/simulation/fault/nemesis.ts'
import { Computer } from '../../../src/testing/simulation/world/computer.ts'
import type { VirtualDisk } from '../../../src/testing/simulation/world/disk.ts'
import {
  drawScenario,
  drawSmallLimits,
  EXILE_FAULT,
  type FaultKind,
  NEED_ALL_NODES,
  PIECE_FAULT,
  PROGRAM_FAULTS,
  QUIET,
  type Scenario,
  type ScenarioChoice,
  secondsOf,
} from '../../../src/testing/simulation/world/scenario.ts'
import { withoutStacks } from '../../../src/testing/simulation/world/stacks.ts'
import { accountsWorkload } from '../accounts/accounts.ts'
import { actorWorkload } from '../actor.ts'
import { backupWorkload } from '../backup.ts'
import { bankWorkload } from '../bank.ts'
import { bookingsWorkload } from '../bookings.ts'
import { clocksWorkload, withWrongStarts } from '../clocks.ts'
import { continuousWorkload } from '../continuous.ts'
import { deletionWorkload } from '../deletion.ts'
import { deployWorkload } from '../deploy.ts'
import { drainWorkload } from '../drain.ts'
import { entityWorkload } from '../entity.ts'
import { eventualWorkload } from '../eventual.ts'
import { expiryWorkload } from '../expiry/expiry.ts'
import { feedWorkload } from '../feed.ts'
import { lifetimeWorkload } from '../lifetime.ts'
import { lockWorkload } from '../lock.ts'
import { mapsWorkload } from '../maps.ts'
import { emptiedWorkload } from '../mixed/emptied.ts'
import { mixedWorkload } from '../mixed/mixed.ts'
import { queueWorkload } from '../queue.ts'
import { rangeWorkload } from '../range.ts'
import { removalWorkload } from '../removal.ts'
import { scheduleWorkload } from '../schedule.ts'
import { shareWorkload } from '../share.ts'
import { spaceWorkload, withSmallDisks } from '../space.ts'
import { tenantWorkload } from '../tenant.ts'
import { conversionWorkload } from '../tools/conversion.ts'
import { migrationWorkload } from '../tools/migration.ts'
import { topicWorkload } from '../topic.ts'
import { transactionWorkload } from '../transaction.ts'
import { transferWorkload } from '../transfer.ts'
import { turnsWorkload } from '../turns.ts'
import { unattendedWorkload, withPlatform } from '../unattended/unattended.ts'
import { watchWorkload } from '../watch.ts'
import { workflowsWorkload } from '../workflows/workflows.ts'
import type { Workload, WorkloadPorts } from '../workload.ts'
import { catchUp } from './catch-up.ts'
import { checkRescue } from './rescue.ts'
import { checkRestoration } from './restoration.ts'
import type { SimulationResult } from './simulate.ts'

/** The workloads of `simulateWorkload`. The function `simulate` has another one, for maps. */
export const WORKLOADS = [
  'queue',
  'lifetime',
  'topic',
  'lock',
  'share',
  'schedule',
  'transaction',
  'transfer',
  'deletion',
  'watch',
  'feed',
  'drain',
  'mixed',
  'emptied',
  'entity',
  'deploy',
  'eventual',
  'range',
  'tenant',
  'backup',
  'removal',
  'bank',
  'maps',
  'actor',
  'space',
  'accounts',
  'bookings',
  'turns',
  'expiry',
  'workflows',
  'conversion',
  'migration',
  'clocks',
  'unattended',
  'continuous',
] as const
/** The name of a workload. */
export type WorkloadName = (typeof WORKLOADS)[number]

const MAKERS: Readonly<Record<WorkloadName, (ports: WorkloadPorts) => Workload>> = {
  queue: queueWorkload,
  lifetime: lifetimeWorkload,
  topic: topicWorkload,
  lock: lockWorkload,
  share: shareWorkload,
  schedule: scheduleWorkload,
  transaction: transactionWorkload,
  transfer: transferWorkload,
  deletion: deletionWorkload,
  watch: watchWorkload,
  feed: feedWorkload,
  drain: drainWorkload,
  mixed: mixedWorkload,
  emptied: emptiedWorkload,
  entity: entityWorkload,
  bank: bankWorkload,
  deploy: deployWorkload,
  eventual: eventualWorkload,
  range: rangeWorkload,
  tenant: tenantWorkload,
  backup: backupWorkload,
  maps: mapsWorkload,
  removal: removalWorkload,
  actor: actorWorkload,
  space: spaceWorkload,
  accounts: accountsWorkload,
  bookings: bookingsWorkload,
  turns: turnsWorkload,
  expiry: expiryWorkload,
  workflows: workflowsWorkload,
  conversion: conversionWorkload,
  migration: migrationWorkload,
  clocks: clocksWorkload,
  unattended: unattendedWorkload,
  continuous: continuousWorkload,
}

/** The workload and the seed of a simulated run, and settings that replace those drawn from the seed. */
export interface WorkloadOptions extends ScenarioChoice {
  /** The name of the workload that the programs run. */
  readonly workload: WorkloadName
  /** The seed, which decides everything that the other options leave open. */
  readonly seed: number
  /** Whether shards have small limits, so that they refuse calls of some workloads. Default: the seed decides. */
  readonly small?: boolean
  /** Receives a line of text for each event. */
  readonly print?: (line: string) => void
}

/** The result of a simulated workload. */
export interface WorkloadResult extends Omit<SimulationResult, 'history'> {
  /** The calls of the programs with their results. */
  readonly history: readonly object[]
}

const SPECIAL_SCENARIOS: Partial<Record<WorkloadName, (scenario: Scenario) => Scenario>> = {
  space: withSmallDisks,
  clocks: withWrongStarts,
  unattended: withPlatform,
}

/** The workloads whose programs expect refused calls. */
const REFUSED: ReadonlySet<WorkloadName> = new Set(['mixed', 'emptied', 'queue', 'topic'])

/** The workloads with commits over several shards. In every third seed, half of their programs are far from the nodes. */
const DISTANT: ReadonlySet<WorkloadName> = new Set(['accounts', 'turns', 'expiry', 'transaction', 'transfer'])
/** The delay of each frame of a distant program: a round trip to another continent takes twice as long. */
const DISTANCE_MS: Millis = 110

/** The faults of nodes in three of four seeds of the workload `actor`. */
const ACTOR_FAULTS: readonly (readonly FaultKind[])[] = [[], ['restart'], ['restart']]

/** How long a run lasts before the first fault. */
const CALM_MS: Millis = 2000
/** How long a majority of healthy nodes may take to finish all work after the faults. */
const LIVENESS_MS: Millis = 90_000
/** How long programs may take to return when all work is done. */
const RETURN_MS: Millis = 30_000
/** How often replicas compare their states in the `backup` workload. */
const COMPARE_MS: Millis = 4000
const MOST_REPORTED = 3

/**
 * Simulates the programs of a workload while nodes and programs have faults, and checks two promises.
 *
 * - Safety: the invariants of Raft hold after every event, and the programs see no broken promise.
 * - Liveness: when the faults have ended on all nodes, or on all but one, all work that was begun ends.
 *
 * @example
 * const { ok, failure } = await simulateWorkload({ workload: 'lock', seed: 7, faults: ['stall', 'partition'] })
 */
export function simulateWorkload(options: WorkloadOptions): Promise<WorkloadResult> {
  return simulateVariant(options, { make: MAKERS[options.workload], special: SPECIAL_SCENARIOS[options.workload] })
}

interface Variant {
  readonly make: (ports: WorkloadPorts) => Workload
  readonly special: ((scenario: Scenario) => Scenario) | undefined
}

/** Simulates other programs in the place of a workload of `WORKLOADS`. */
export function simulateVariant(options: WorkloadOptions, variant: Variant): Promise<WorkloadResult> {
  return withoutStacks(() => run(options, variant))
}

async function run(options: WorkloadOptions, { make, special }: Variant): Promise<WorkloadResult> {
  const random = new SeededRandom(options.seed)
  const adapted = adapt(drawScenario(options.seed, options, random.fork()), options, random.fork())
  const scenario = special?.(adapted) ?? adapted
  const cluster = new SimulatedCluster(scenario, options.print)
  const { queue, coverage, trace } = cluster
  const workload = make({ cluster, scenario, coverage, random: random.fork() })
  const programs = new SimulatedPrograms(cluster, withDistance(workload.programs, options))
  const nemesis = new Nemesis(cluster, scenario, { queue, trace, coverage, random: random.fork() })
  const programNemesis = new ProgramNemesis(programs, scenario, { queue, random: random.fork() })
  try {
    cluster.start()
    programs.start()
    queue.at(CALM_MS, () => {
      nemesis.start()
      programNemesis.start()
    })
    await cluster.run(CALM_MS + scenario.virtualSeconds * 1000)
    const healed = coreOf(cluster, random, workload)
    nemesis.stop(healed)
    programNemesis.stop()
    cluster.network.quality = QUIET
    await finish(cluster, healed, programs, workload)
  } finally {
    cluster.close()
  }
  if (cluster.failure === undefined) judge(cluster, workload)
  for (const backup of workload.backups?.() ?? [])
    cluster.failure ??= await checkRestoration(scenario, backup, queue.now())
  if (options.workload === 'backup') cluster.failure ??= await checkRescue(scenario)
  return {
    ok: cluster.failure === undefined,
    failure: describeFailure(cluster.failure),
    scenario,
    traceHash: trace.hash,
    virtualMs: queue.now(),
    events: queue.steps,
    faults: nemesis.faults + programNemesis.faults,
    history: workload.history,
    coverage: coverage.counts(),
  }
}

/**
 * Adapts a scenario to a workload. Most seeds also get faults of programs. Frames arrive once and in order, as on TCP:
 * only Raft messages must tolerate more, which `simulate` tests.
 */
function adapt(drawn: Scenario, options: WorkloadOptions, random: SeededRandom): Scenario {
  const { faults, workload } = options
  const more: FaultKind[] = PROGRAM_FAULTS.filter(() => random.next() < 0.5)
  // Most promises of the workload `deploy` hold only without faults.
  const isQuiet = (drawn.faults.length === 0 || workload === 'deploy') && random.next() < 0.5
  if (workload === 'queue' && drawn.nodes > 2 && random.next() < 0.4) more.push(PIECE_FAULT)
  if ((workload === 'lock' || workload === 'share') && random.next() < 0.4) more.push(EXILE_FAULT)
  // Links between programs must outlast orderly restarts of nodes, but not all other faults.
  const ofNodes = workload === 'actor' && faults === undefined ? ACTOR_FAULTS[random.below(4)] : undefined
  // Draw this last, so that small limits do not change the rest of the scenario.
  const isSmall = options.small ?? (faults === undefined && random.next() < 0.3)
  const isFlawless =
    ofNodes !== undefined || (workload === 'deploy' && (faults?.length === 0 || (faults === undefined && isQuiet)))
  return {
    ...drawn,
    faults: faults ?? (isQuiet ? [] : [...(ofNodes ?? drawn.faults), ...more]),
    virtualSeconds: secondsOf(options) ?? Math.ceil(drawn.virtualSeconds / 2),
    network: isFlawless ? { ...QUIET, delayMs: drawn.network.delayMs } : { ...drawn.network, mode: 'stream' },
    ...(workload === 'backup' ? { compareMs: COMPARE_MS } : {}),
    ...(isSmall ? { limits: drawSmallLimits(random, REFUSED.has(workload)) } : {}),
  }
}

function withDistance(programs: readonly Program[], { workload, seed }: WorkloadOptions): readonly Program[] {
  if (!DISTANT.has(workload) || seed % 3 !== 0) return programs
  const isFar = ({ isSpared }: Program, at: number): boolean => isSpared !== true && (at + seed) % 2 === 0
  return programs.map((program, at) => (isFar(program, at) ? { ...program, lagMs: DISTANCE_MS } : program))
}

/**
 * Returns the nodes that are healed after the faults: all but one, if the workload and the faults allow it. Programs
 * that use a single node need all.
 */
function coreOf({ nodes, scenario }: SimulatedCluster, random: SeededRandom, workload: Workload): readonly NodeId[] {
  const needsAll =
    nodes.length < 3 || workload.needsAll === true || NEED_ALL_NODES.some((fault) => scenario.faults.includes(fault))
  const spare = needsAll ? undefined : nodes[random.below(nodes.length * 2)]
  return nodes.filter((node) => node !== spare)
}

async function finish(
  cluster: SimulatedCluster,
  healed: readonly NodeId[],
  programs: SimulatedPrograms,
  workload: Workload,
): Promise<void> {
  const { queue } = cluster
  programs.close()
  await cluster.run(queue.now() + LIVENESS_MS, () => workload.isDone())
  if (cluster.failure === undefined && !workload.isDone()) {
    const broken = [`work is not finished ${LIVENESS_MS / 1000} s after the last fault`, ...workload.judge()]
    cluster.failure = new Violation(summarize(broken))
  }
  programs.end()
  await cluster.run(queue.now() + (workload.emptyingMs ?? RETURN_MS), () => programs.running.length === 0)
  const { running } = programs
  if (running.length > 0) cluster.failure ??= new Violation(`${running.join(', ')} did not return`)
  await catchUp(cluster, healed)
  cluster.checkDigests()
  if (workload.emptyingMs === undefined || cluster.failure !== undefined) return
  cluster.checkEmptiness()
  for (const node of cluster.nodes.slice(0, 1)) await checkDamage(cluster, node)
}

function judge(cluster: SimulatedCluster, workload: Workload): void {
  const broken = workload.judge()
  if (broken.length > 0) cluster.failure = new Violation(summarize(broken))
}

function summarize(broken: readonly string[]): string {
  const more = broken.length - MOST_REPORTED
  return [...broken.slice(0, MOST_REPORTED), ...(more > 0 ? [`and ${more} more`] : [])].join('; ')
}

const OPENING_MS: Millis = 60_000

const DAMAGES: Readonly<Record<string, (disk: VirtualDisk, name: string) => void>> = {
  'a wrong bit at the beginning of': (disk, name) => disk.flip(name, 0),
  'a wrong bit in the middle of': (disk, name) => disk.flip(name, Math.floor(disk.open(name).size / 2)),
  'the first half only of': (disk, name) => disk.open(name).truncate(Math.floor(disk.open(name).size / 2)),
  'nothing in': (disk, name) => disk.open(name).truncate(0),
  'no file': (disk, name) => disk.remove(name),
}

/**
 * Opens copies of a node's disk, each with one damaged file. If a node does not start, its error must be about the
 * disk, and name the damage.
 */
async function checkDamage(cluster: SimulatedCluster, node: NodeId): Promise<void> {
  const { queue } = cluster
  const storage = cluster.storageOf(node)
  const computer = new Computer(queue, `damaged-${node}`)
  computer.hasPromises = true
  for (const name of storage.files) {
    for (const [damage, apply] of Object.entries(DAMAGES)) {
      let end: unknown = 'it does not end'
      let isOpen = false
      const done = (error?: unknown): void => {
        isOpen = true
        end = error
      }
      storage
        .copy((disk) => apply(disk, name))
        .open(node, computer, () => {})
        .then(() => done(), done)
      await cluster.run(queue.now() + OPENING_MS, () => isOpen)
      if (end === undefined || isTroupeError(end, 'DATA_DAMAGED', 'VERSION_SKEW', 'DIRECTORY_UNUSABLE')) continue
      cluster.failure ??= new Violation(`${node} starts with ${damage} ${name}: ${describeFailure(end)}`)
    }
  }
}

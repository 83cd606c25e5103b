import type { NodeId } from '../../../src/base/identity.ts'
import { SeededRandom } from '../../../src/base/random.ts'
import type { Millis } from '../../../src/base/time.ts'
import type { CompleteDriver } from '../../../src/contract/middleware/complete.ts'
import { describeFailure } from '../../../src/testing/simulation/check/ledger.ts'
import { SimulatedCluster } from '../../../src/testing/simulation/cluster/cluster.ts'
import { Nemesis } from '../../../src/testing/simulation/fault/nemesis.ts'
import { Computer } from '../../../src/testing/simulation/world/computer.ts'
import type { RareState } from '../../../src/testing/simulation/world/coverage.ts'
import {
  drawScenario,
  NEED_ALL_NODES,
  QUIET,
  type Scenario,
  type ScenarioChoice,
} from '../../../src/testing/simulation/world/scenario.ts'
import { History } from '../check/history.ts'
import { checkLinearizable, type Verdict } from '../check/linearizability.ts'
import { Client, keysOf } from '../register.ts'
import { catchUp } from './catch-up.ts'

/** The seed of a simulated run, and settings that replace those drawn from the seed. */
export interface SimulationOptions extends ScenarioChoice {
  /** The seed, which decides everything that the other options leave open. */
  readonly seed: number
  /** Whether the keys are those of an ordinary map, or Paxos registers. Default `'raft'`. */
  readonly consensus?: 'raft' | 'paxos'
  /** Receives a line of text for each event. */
  readonly print?: (line: string) => void
}

/** The result of a simulated run. */
export interface SimulationResult {
  /** Whether the cluster kept all promises. */
  readonly ok: boolean
  /** The reason if `ok` is false, such as the promise that the cluster broke. */
  readonly failure: string | undefined
  /** The settings of the run. */
  readonly scenario: Scenario
  /** A hash of all events, which is equal for runs with the same seed and code. */
  readonly traceHash: string
  /** How long the run took on its virtual clock. */
  readonly virtualMs: Millis
  /** How many steps the simulation executed, such as timers and arriving frames. */
  readonly events: number
  /** How many faults the simulation injected. */
  readonly faults: number
  /** All operations of the clients. */
  readonly history: History
  /** How often the run reached each rare state. */
  readonly coverage: Record<RareState, number>
}

/** How long a majority of healthy nodes may take to finish all work after the faults. */
const LIVENESS_MS: Millis = 60_000
/**
 * The step between two numbers that a client uses in the history. With fewer clients than this, no two use the same
 * number.
 */
const NUMBERS_APART = 1000
/** How long a run lasts before the first fault. */
const CALM_MS: Millis = 2000

/**
 * Simulates clients that read and write a few keys under faults, and checks two promises.
 *
 * - Safety: the invariants of Raft hold after every event, and the history of each key is linearizable.
 * - Liveness: when the faults have ended on all nodes, or on all but one, operations end, every key can be read, and
 *   each replica on a healed node catches up.
 *
 * @example
 * const { ok, failure } = await simulate({ seed: 7, nodes: 3, faults: ['crash', 'partition'] })
 */
export async function simulate(options: SimulationOptions): Promise<SimulationResult> {
  const random = new SeededRandom(options.seed)
  const scenario = drawScenario(options.seed, options, random.fork())
  const cluster = new SimulatedCluster(scenario, options.print)
  const run = new SimulationRun(cluster, random, options.consensus ?? 'raft')
  try {
    await run.safetyPhase()
    await run.livenessPhase()
  } finally {
    cluster.close()
  }
  return run.result()
}

class SimulationRun {
  readonly #cluster: SimulatedCluster
  readonly #random: SeededRandom
  readonly #history = new History()
  readonly #nemesis: Nemesis
  readonly #clients: Client[]
  readonly #consensus: 'raft' | 'paxos'

  constructor(cluster: SimulatedCluster, random: SeededRandom, consensus: 'raft' | 'paxos') {
    this.#cluster = cluster
    this.#consensus = consensus
    this.#random = random
    const { scenario, queue, trace, coverage } = cluster
    this.#nemesis = new Nemesis(cluster, scenario, { queue, trace, coverage, random: random.fork() })
    this.#clients = Array.from({ length: scenario.clients }, (_, at) => this.#connect(at)).flat()
  }

  async safetyPhase(): Promise<void> {
    const { queue, scenario } = this.#cluster
    this.#cluster.start()
    for (const client of this.#clients) client.start()
    queue.at(CALM_MS, () => this.#nemesis.start())
    await this.#cluster.run(CALM_MS + scenario.virtualSeconds * 1000)
  }

  async livenessPhase(): Promise<void> {
    const cluster = this.#cluster
    const { queue } = cluster
    const healed = this.#core()
    this.#nemesis.stop(healed)
    cluster.network.quality = QUIET
    for (const client of this.#clients) client.isStopped = true
    await cluster.run(queue.now() + LIVENESS_MS, () => this.#clients.every(({ pending }) => pending === 0))
    this.#require(
      this.#clients.every(({ pending }) => pending === 0),
      'every operation must end after the faults, and one has not',
    )
    await this.#readAll()
    await catchUp(cluster, healed)
    cluster.checkDigests()
  }

  result(): SimulationResult {
    const { scenario, trace, queue, coverage } = this.#cluster
    this.#judge(checkLinearizable(this.#history.operations))
    const { failure } = this.#cluster
    return {
      ok: failure === undefined,
      failure: describeFailure(failure),
      scenario,
      traceHash: trace.hash,
      virtualMs: queue.now(),
      events: queue.steps,
      faults: this.#nemesis.faults,
      history: this.#history,
      coverage: coverage.counts(),
    }
  }

  /** Returns the nodes that are healed after the faults: all, or all but one if the cluster can work without it. */
  #core(): readonly NodeId[] {
    const { nodes } = this.#cluster
    const spare = nodes.length < 3 ? undefined : nodes[this.#random.below(nodes.length * 2)]
    const needsAll = NEED_ALL_NODES.some((fault) => this.#cluster.scenario.faults.includes(fault))
    return needsAll ? nodes : nodes.filter((node) => node !== spare)
  }

  /** Reads every key with a new client, so that the checker finds lost writes. */
  async #readAll(): Promise<void> {
    const cluster = this.#cluster
    const [reader] = this.#connect(2 * cluster.scenario.clients)
    if (reader === undefined) return
    const keys = keysOf(cluster.scenario.workload)
    const unread = new Set(keys)
    const read = async (key: string): Promise<void> => {
      while (!(await reader.read(key)));
      unread.delete(key)
    }
    for (const key of keys) void read(key)
    await cluster.run(cluster.queue.now() + LIVENESS_MS, () => unread.size === 0)
    this.#require(
      unread.size === 0,
      `${[...unread].join(', ')} cannot be read ${LIVENESS_MS / 1000} s after the last fault`,
    )
  }

  /**
   * Opens the drivers of the clients. Half of the clients use only one node, as an embedded application does. The
   * others connect to each leader.
   */
  #connect(at: number): Client[] {
    const cluster = this.#cluster
    const { queue, coverage, scenario } = cluster
    const computer = new Computer(queue, `client-${at}`)
    const beside = at % 2 === 1 ? cluster.nodes[at % cluster.nodes.length] : undefined
    const native = cluster.connect(computer, beside === undefined ? cluster.nodes : [beside])
    const driver: CompleteDriver =
      this.#consensus === 'raft' ? native : Object.create(native, { maps: { value: native.registers } })
    const { concurrency } = scenario
    return Array.from({ length: concurrency }, (_, lane) => {
      const random = this.#random.fork()
      const ports = { computer, driver, random, coverage, history: this.#history, trueNow: () => queue.now() }
      const readsOnly = beside !== undefined && (at + lane) % 4 < 2
      const role = { first: at * concurrency + lane, step: NUMBERS_APART, readsOnly }
      return new Client(scenario.workload, role, ports)
    })
  }

  #judge(verdict: Verdict): void {
    if (verdict.verdict === 'gave-up') this.#require(false, `the checker gave up on ${verdict.key}`)
    if (verdict.verdict !== 'not-linearizable') return
    const { key, stuck } = verdict
    const details = { explained: stuck.explained, state: stuck.state, candidates: stuck.candidates }
    this.#require(false, `the history of ${key} is not linearizable: ${JSON.stringify(details, shorten)}`)
  }

  #require(condition: boolean, promise: string): void {
    if (!condition) this.#cluster.failure ??= promise
  }
}

/** Leaves out the padding of values in the history. */
function shorten(_: string, value: unknown): unknown {
  return typeof value === 'string' ? value.replace(/x+$/, '') : value
}

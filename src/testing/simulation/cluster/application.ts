import { createTroupe } from '../../../api/runtime/open-troupe.ts'
import type { Troupe } from '../../../api/runtime/troupe.ts'
import { LONGEST_MS } from '../../../base/argument.ts'
import { checkedDuration, type Duration } from '../../../base/duration.ts'
import type { NodeId } from '../../../base/identity.ts'
import { type Random, SeededRandom } from '../../../base/random.ts'
import type { Millis } from '../../../base/time.ts'
import { describeFailure } from '../check/ledger.ts'
import { Nemesis } from '../fault/nemesis.ts'
import { Computer } from '../world/computer.ts'
import { drawScenario, QUIET, type Scenario, type ScenarioChoice } from '../world/scenario.ts'
import { SimulatedCluster } from './cluster.ts'
import { SimulatedNotes } from './program.ts'

/** Where an application runs, and its clock and randomness. */
export interface ApplicationContext {
  /** The name of the node on which the application runs. */
  readonly node: string
  /**
   * The number of this start of the application on this node, from 1. When the node crashes, the application ends
   * without notice.
   */
  readonly start: number
  /** Random numbers that follow from the seed. */
  readonly random: Random
  /** Aborts when the faults are over. The application must then return within a virtual minute. */
  readonly signal: AbortSignal
  /** Virtual milliseconds. */
  now(): Millis
  /** Pauses the application for this long in virtual time. */
  readonly sleep: (duration: Duration) => Promise<void>
}

/**
 * The type of your application, which runs on every node. The simulation fails if the application rejects, so let it
 * throw when it finds a contradiction.
 */
export type Application = (troupe: Troupe, context: ApplicationContext) => Promise<void>

/** The seed of a simulated run, and settings that replace those drawn from the seed. */
export interface ApplicationOptions extends ScenarioChoice {
  /** The seed, which decides everything that the other options leave open. */
  readonly seed: number
  /** Receives a line of text for each event. */
  readonly print?: (line: string) => void
}

/** The result of a simulated application. */
export interface ApplicationResult {
  /** Whether every application has returned, except on crashed nodes, and the cluster kept its invariants. */
  readonly ok: boolean
  /** The reason if `ok` is false; undefined otherwise. */
  readonly failure: string | undefined
  /** The settings of the run. */
  readonly scenario: Scenario
  /** A hash of all events, which is equal for runs with the same seed and code. */
  readonly traceHash: string
  /** How long the run took on its virtual clock. */
  readonly virtualMs: Millis
}

/** How long a run lasts before the first fault. */
const CALM_MS: Millis = 2000
const RETURN_MS: Millis = 60_000

/**
 * Runs an application on each node of a simulated cluster. The seed decides the size of the cluster, its network and
 * its faults. Only virtual time passes: use `context.sleep` instead of `setTimeout`, and no files or sockets, or runs
 * with the same seed will differ.
 *
 * @example
 * const counters = defineMap('counters')
 * const { ok, failure } = await simulateApplication(
 *   async (troupe, { node, signal, sleep }) => {
 *     for (; !signal.aborted; await sleep(100)) await troupe.map(counters).set(node, 1, { timeout: '1m' })
 *   },
 *   { seed: 7, nodes: 3, faults: ['crash', 'partition'] },
 * )
 */
export async function simulateApplication(
  application: Application,
  options: ApplicationOptions,
): Promise<ApplicationResult> {
  const random = new SeededRandom(options.seed)
  const scenario = drawScenario(options.seed, options, random.fork())
  const cluster = new SimulatedCluster(scenario, options.print)
  const { queue, trace, coverage } = cluster
  const nemesis = new Nemesis(cluster, scenario, { queue, trace, coverage, random: random.fork() })
  const hosts = new ApplicationHosts(cluster, application)
  cluster.onNode = hosts
  try {
    cluster.start()
    queue.at(CALM_MS, () => nemesis.start())
    await cluster.run(CALM_MS + scenario.virtualSeconds * 1000)
    nemesis.stop(cluster.nodes)
    cluster.network.quality = QUIET
    // Start all nodes first, so that each application can finish.
    await cluster.run(queue.now() + RETURN_MS, () => cluster.nodes.every((node) => cluster.isRunning(node)))
    hosts.end()
    await cluster.run(queue.now() + RETURN_MS, () => hosts.running === 0)
    if (hosts.running > 0) cluster.failure ??= `${hosts.running} applications did not return within a virtual minute`
  } finally {
    cluster.close()
  }
  const { failure } = cluster
  return {
    ok: failure === undefined,
    failure: describeFailure(failure),
    scenario,
    traceHash: trace.hash,
    virtualMs: queue.now(),
  }
}

class ApplicationHosts {
  readonly #cluster: SimulatedCluster
  readonly #application: Application
  readonly #ending = new AbortController()
  readonly #running = new Map<NodeId, Computer>()
  readonly #starts = new Map<NodeId, number>()
  readonly #notes = new Map<NodeId, SimulatedNotes>()

  constructor(cluster: SimulatedCluster, application: Application) {
    this.#cluster = cluster
    this.#application = application
  }

  get running(): number {
    return this.#running.size
  }

  end(): void {
    this.#ending.abort()
  }

  started(node: NodeId): void {
    if (this.#ending.signal.aborted) return
    const computer = new Computer(this.#cluster.queue, `app-${node}`)
    const start = (this.#starts.get(node) ?? 0) + 1
    this.#starts.set(node, start)
    this.#running.set(node, computer)
    const notes = this.#notes.getOrInsertComputed(node, () => new SimulatedNotes())
    const driver = this.#cluster.connect(computer, [node], undefined, notes)
    const random = this.#cluster.fork()
    const context: ApplicationContext = {
      node,
      start,
      random,
      signal: this.#ending.signal,
      now: () => computer.now(),
      sleep: (duration) =>
        new Promise(
          (resolve) =>
            void computer.at(
              computer.now() +
                checkedDuration('the length of a sleep', duration, -LONGEST_MS, Number.POSITIVE_INFINITY),
              resolve,
            ),
        ),
    }
    computer.defer(() => {
      this.#application(
        createTroupe({ driver, clock: computer, scheduler: computer, random: random.fork() }),
        context,
      ).then(
        () => this.#ended(node, computer),
        (error: unknown) => {
          this.#ended(node, computer)
          this.#cluster.failure ??= error
        },
      )
    })
  }

  stopped(node: NodeId): void {
    this.#running.get(node)?.powerOff()
    this.#running.delete(node)
  }

  #ended(node: NodeId, computer: Computer): void {
    if (this.#running.get(node) === computer) this.#running.delete(node)
  }
}

/**
 * Simulates the first start of more nodes than a cluster needs, which all have the same settings. They start in any
 * order, pause, lose links and crash. They must form exactly one cluster.
 */

import { required } from '../../../src/base/assert.ts'
import type { NodeId } from '../../../src/base/identity.ts'
import { SeededRandom } from '../../../src/base/random.ts'
import type { Millis } from '../../../src/base/time.ts'
import { describeFailure, Violation } from '../../../src/testing/simulation/check/ledger.ts'
import { SimulatedCluster } from '../../../src/testing/simulation/cluster/cluster.ts'
import { drawScenario, QUIET } from '../../../src/testing/simulation/world/scenario.ts'
import type { WorkloadResult } from './simulate-workload.ts'

const FAULTY_MS: Millis = 12_000
const LONGEST_FAULT_MS: Millis = 6000
const LIVENESS_MS: Millis = 120_000

export async function simulateFounding(seed: number, print?: (line: string) => void): Promise<WorkloadResult> {
  const random = new SeededRandom(seed)
  const founders = random.next() < 0.2 ? 1 : 3
  const drawn = drawScenario(seed, { nodes: 4 + random.below(4), shards: 1, faults: [] }, random.fork())
  const scenario = { ...drawn, founders, network: { ...QUIET, delayMs: drawn.network.delayMs } }
  const cluster = new SimulatedCluster(scenario, print)
  const { queue, trace, coverage, nodes } = cluster
  const history = watchFoundings(cluster)
  const faults = new FoundingFaults(cluster, random)
  const isOneCluster = (): boolean => nodes.every((node) => cluster.status(node)?.members.length === nodes.length)
  try {
    faults.plan()
    await cluster.run(FAULTY_MS + LONGEST_FAULT_MS)
    const end = queue.now() + LIVENESS_MS
    for (let at = queue.now(); at < end && cluster.failure === undefined && !isOneCluster(); at += 500)
      await cluster.run(at + 500)
    if (!isOneCluster()) cluster.failure ??= new Violation(`the ${nodes.length} nodes have not become one cluster`)
  } finally {
    cluster.close()
  }
  const { failure } = cluster
  const run = { scenario, traceHash: trace.hash, virtualMs: queue.now(), events: queue.steps, faults: faults.count }
  return { ok: failure === undefined, failure: describeFailure(failure), ...run, history, coverage: coverage.counts() }
}

/** Fails the run as soon as two nodes name different founders. */
function watchFoundings(cluster: SimulatedCluster): readonly object[] {
  const lists: (readonly string[])[] = []
  cluster.onEvent = (event) => {
    if (event.type !== 'founded') return
    const [first = event.members] = lists
    lists.push(event.members)
    if (first.join() !== event.members.join())
      cluster.failure ??= new Violation(
        `there are two clusters: one of ${first.join()}, and one of ${event.members.join()}`,
      )
  }
  return lists
}

class FoundingFaults {
  count = 0
  readonly #cluster: SimulatedCluster
  readonly #random: SeededRandom
  readonly #started = new Set<NodeId>()
  /** The nodes that are paused or have crashed. */
  readonly #away = new Set<NodeId>()
  #crashed = 0

  constructor(cluster: SimulatedCluster, random: SeededRandom) {
    this.#cluster = cluster
    this.#random = random
  }

  /** Starts the nodes in one or two batches, and draws the faults. */
  plan(): void {
    const { queue, nodes } = this.#cluster
    const random = this.#random
    const spreadMs = required([1, 300, 3000][random.below(3)], 'a spread')
    const secondBatch = random.next() < 0.3 ? 0 : random.next() * (FAULTY_MS / 2)
    for (const node of nodes) {
      queue.at((random.next() < 0.5 ? 0 : secondBatch) + random.next() * spreadMs, () => {
        this.#started.add(node)
        this.#cluster.restart(node)
      })
    }
    for (let left = random.below(16); left > 0; left--) {
      // Half of the faults happen shortly before a batch or during it.
      const atBatch = (random.next() < 0.3 ? 0 : secondBatch) + (random.next() - 0.3) * 1000
      queue.at(Math.max(0, random.next() < 0.5 ? atBatch : random.next() * FAULTY_MS), () => this.#inject())
    }
  }

  #inject(): void {
    const cluster = this.#cluster
    const random = this.#random
    const present = [...this.#started].filter((node) => !this.#away.has(node))
    const node = present[random.below(present.length)]
    if (node === undefined) return
    const kind = random.next()
    const undo = kind < 0.5 ? this.#pause(node) : kind < 0.7 ? this.#isolate(node) : this.#crash(node)
    if (undo === undefined) return
    this.count++
    this.#away.add(node)
    cluster.queue.at(cluster.queue.now() + random.next() * LONGEST_FAULT_MS, () => {
      this.#away.delete(node)
      undo()
    })
  }

  #pause(node: NodeId): () => void {
    this.#cluster.pause(node)
    return () => this.#cluster.resume(node)
  }

  #isolate(node: NodeId): () => void {
    const cluster = this.#cluster
    const others = cluster.nodes.filter((other) => other !== node)
    for (const other of others) cluster.network.cut(node, other)
    return () => {
      for (const other of others) cluster.network.heal(node, other)
    }
  }

  /** Some founder of each list stays: nobody can know of a cluster whose nodes are all off. */
  #crash(node: NodeId): (() => void) | undefined {
    const cluster = this.#cluster
    if (this.#crashed + 1 >= (cluster.scenario.founders ?? 0)) return undefined
    this.#crashed++
    cluster.crash(node)
    return () => {
      this.#crashed--
      cluster.restart(node)
    }
  }
}

/**
 * The `unattended` workload: a platform runs the replicas of an application, and no operator helps. It scales and deploys
 * them at any time. Whenever the cluster is at rest, a replica may also be killed, lose its disk, fill it, or get a wrong
 * clock. Each acknowledged request must take effect once, and only the death of a replica may fail a request.
 */

import { required } from '../../../../base/assert.ts'
import type { NodeId } from '../../../../base/identity.ts'
import type { SeededRandom } from '../../../../base/random.ts'
import type { Millis } from '../../../../base/time.ts'
import { Violation } from '../../check/ledger.ts'
import type { SimulatedCluster } from '../../cluster/cluster.ts'
import { Fleet } from '../../cluster/fleet.ts'
import type { ProgramContext } from '../../cluster/program.ts'
import { QUIET, type Scenario } from '../../world/scenario.ts'
import { untilEmpty, type Workload, type WorkloadPorts } from '../workload.ts'
import { audit, JOBS, Replica, type Request } from './replica.ts'

const MOST_REPLICAS = 7
/** How long the platform waits for anything. */
const TIMEOUT_MS: Millis = 80_000
const DAY_MS: Millis = 86_400_000

/** Lets three nodes begin on a sound network. The workload causes all faults itself, and needs time for them. */
export function withPlatform({ limits: _limits, ...scenario }: Scenario): Scenario {
  const network = { ...QUIET, delayMs: scenario.network.delayMs }
  const virtualSeconds = 4 * scenario.virtualSeconds
  return { ...scenario, nodes: 3, founders: 3, faults: [], network, virtualSeconds, diskBytes: 8 * 2 ** 20 }
}

export function unattendedWorkload({ cluster, scenario }: WorkloadPorts): Workload {
  // In every fourth seed, all replicas keep data.
  cluster.settings = { choosesRoles: scenario.seed % 4 !== 3, replacesEmptied: true, takeOverAfterMs: 12_000 }
  const history: Request[] = []
  let broken: readonly string[] | undefined
  return {
    programs: [
      {
        name: 'platform',
        isSpared: true,
        async run(troupe, context) {
          await troupe.close()
          broken = await new Platform(cluster, context, history).run()
        },
      },
    ],
    needsAll: true,
    isDone: () => broken !== undefined,
    judge: () => broken ?? [],
    history,
  }
}

class Platform {
  readonly #cluster: SimulatedCluster
  readonly #context: ProgramContext
  readonly #random: SeededRandom
  readonly #fleet: Fleet
  readonly #ledger: Request[]
  readonly #replicas = new Map<NodeId, Replica>()
  readonly #accidents: { readonly from: Millis; readonly until: Millis }[] = []

  constructor(cluster: SimulatedCluster, context: ProgramContext, ledger: Request[]) {
    this.#cluster = cluster
    this.#context = context
    this.#random = context.random
    this.#fleet = new Fleet(cluster)
    this.#ledger = ledger
  }

  /** Returns a sentence for each broken promise. */
  async run(): Promise<readonly string[]> {
    const { closing, sleep } = this.#context
    await Promise.all(this.#cluster.nodes.map((node) => this.#start(node)))
    while (!closing.aborted) {
      await this.#anyOf([() => this.#scale(), () => this.#deploy(), () => this.#accident()])()
      await sleep(2000 * this.#random.next())
    }
    for (const replica of this.#replicas.values()) replica.hasLoad = false
    await this.#rest()
    await sleep(6000)
    const { troupe } = this.#anyOf([...this.#replicas.values()])
    await untilEmpty(this.#context, () => troupe.queue(JOBS).stats())
    const wrong = await Promise.all(this.#ledger.map((request) => audit(troupe, request)))
    const failed = this.#ledger.filter((request) => request.code !== undefined && !this.#hadAccident(request))
    return [
      ...wrong.filter((sentence) => sentence !== undefined),
      ...failed.map((request) => `${JSON.stringify(request)} has failed without an accident`),
    ]
  }

  #hadAccident({ begunAt, endedAt = begunAt }: Request): boolean {
    return this.#accidents.some(({ from, until }) => from <= endedAt && begunAt <= until)
  }

  async #scale(): Promise<void> {
    const fewest = this.#choosesRoles && this.#cluster.scenario.seed % 4 === 2 ? 1 : 3
    const wanted = fewest + this.#random.below(MOST_REPLICAS + 1 - fewest)
    const added = Array.from({ length: Math.max(0, wanted - this.#replicas.size) }, () =>
      this.#start(this.#random.next() < 0.5 ? this.#fleet.parked[0] : undefined),
    )
    await Promise.all(added)
    while (this.#replicas.size > wanted && !this.#context.closing.aborted) await this.#stop(this.#anyNode())
  }

  async #deploy(): Promise<void> {
    const ways =
      this.#replicas.size < 3 ? ['surge'] : ['restart', 'surge', ...(this.#choosesRoles ? ['rename', 'wipe'] : [])]
    const way = this.#anyOf(ways)
    const outdated = [...this.#replicas.keys()]
    for (const node of outdated) {
      if (this.#context.closing.aborted) return
      if (way === 'surge') await this.#start()
      await this.#stop(node)
      if (way === 'wipe') this.#cluster.wipe(node)
      if (way !== 'surge') await this.#start(way === 'rename' ? undefined : node)
    }
  }

  async #accident(): Promise<void> {
    const cluster = this.#cluster
    const { sleep, now } = this.#context
    if (this.#replicas.size < 3) return
    await this.#rest()
    const kind = this.#anyOf(['kill', 'wipe', 'fill', 'clock', ...(this.#choosesRoles ? ['lose'] : [])])
    const [node, from, duration] = [this.#anyNode(), now(), 20_000 * this.#random.next()]
    cluster.trace.record(`accident ${kind} ${node}`)
    if (kind === 'fill') {
      cluster.storageOf(node).crowd()
      await sleep(duration)
      cluster.storageOf(node).repair()
    } else if (kind === 'clock') {
      const error = this.#anyOf([DAY_MS, -DAY_MS])
      cluster.stepClock(node, error)
      await sleep(duration)
      cluster.stepClock(node, -error)
    } else {
      this.#take(node).kill()
      this.#fleet.kill(node)
      if (kind === 'wipe') cluster.wipe(node)
      await sleep(duration)
      await this.#start(kind === 'lose' ? undefined : node)
      this.#accidents.push({ from, until: now() })
    }
  }

  async #start(parked?: NodeId): Promise<void> {
    const node = this.#fleet.start(parked)
    await this.#until(() => (this.#cluster.isRunning(node) ? undefined : `${node} does not start`))
    const replica = new Replica(this.#cluster, node, this.#ledger)
    this.#replicas.set(node, replica)
    await this.#until(() => (replica.state === 'serving' ? undefined : `${node} does not become ready`))
  }

  async #stop(node: NodeId): Promise<void> {
    const replica = this.#take(node)
    this.#cluster.trace.record(`stop ${node}`)
    replica.state = 'stopping'
    await this.#until(() => (replica.state === 'stopped' ? undefined : `the application on ${node} does not stop`))
    this.#fleet.stop(node)
    await this.#until(() => (this.#cluster.isRunning(node) ? `${node} does not stop` : undefined))
  }

  /** A cluster that has fewer nodes than copies waits for its former members for minutes, so it grows first. */
  async #rest(): Promise<void> {
    const copies = this.#cluster.roster.site(this.#anyNode()).running?.node.settings.copies ?? 3
    while (this.#replicas.size < copies) await this.#start()
    await this.#until(() => this.#fleet.unrest)
  }

  async #until(obstacle: () => string | undefined): Promise<void> {
    const { now, sleep } = this.#context
    for (const end = now() + TIMEOUT_MS; obstacle() !== undefined; await sleep(200))
      if (now() > end) throw new Violation(`after ${TIMEOUT_MS / 1000} s, ${obstacle()}`)
  }

  get #choosesRoles(): boolean {
    return this.#cluster.settings.choosesRoles === true
  }

  #take(node: NodeId): Replica {
    const replica = required(this.#replicas.get(node), 'a replica')
    this.#replicas.delete(node)
    return replica
  }

  #anyNode(): NodeId {
    return this.#anyOf([...this.#replicas.keys()])
  }

  #anyOf<Item>(items: readonly Item[]): Item {
    return required(items[this.#random.below(items.length)], 'a choice')
  }
}

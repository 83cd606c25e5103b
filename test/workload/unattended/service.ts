/** The replicas of an application, as a platform starts and stops them, and the audit of their requests. */

import { required } from '../../../src/base/assert.ts'
import type { NodeId } from '../../../src/base/identity.ts'
import type { Millis } from '../../../src/base/time.ts'
import { Violation } from '../../../src/testing/simulation/check/ledger.ts'
import type { SimulatedCluster } from '../../../src/testing/simulation/cluster/cluster.ts'
import type { ProgramContext } from '../../../src/testing/simulation/cluster/program.ts'
import { Fleet } from '../fleet.ts'
import { untilEmpty, type Workload } from '../workload.ts'
import { audit, JOBS, Replica, type Request } from './replica.ts'

/** How long the platform waits for anything. */
const TIMEOUT_MS: Millis = 80_000

/** Returns a workload in which the first replicas start, and `act` changes them again and again. */
export function serviceWorkload(cluster: SimulatedCluster, act: (service: Service) => Promise<void>): Workload {
  const history: Request[] = []
  let broken: readonly string[] | undefined
  return {
    programs: [
      {
        name: 'platform',
        isSpared: true,
        async run(troupe, context) {
          await troupe.close()
          const service = new Service(cluster, context, history)
          await Promise.all(cluster.nodes.map((node) => service.start(node)))
          while (!context.closing.aborted) {
            await act(service)
            await context.sleep(2000 * context.random.next())
          }
          broken = await service.audit()
        },
      },
    ],
    needsAll: true,
    isDone: () => broken !== undefined,
    judge: () => broken ?? [],
    history,
  }
}

export class Service {
  readonly cluster: SimulatedCluster
  readonly context: ProgramContext
  readonly fleet: Fleet
  /** The replicas that have not been told to stop, the oldest first. */
  readonly replicas: Map<NodeId, Replica> = new Map()
  /** The times in which a request may fail. */
  readonly accidents: { readonly from: Millis; readonly until: Millis }[] = []
  readonly #ledger: Request[]

  constructor(cluster: SimulatedCluster, context: ProgramContext, ledger: Request[]) {
    this.cluster = cluster
    this.context = context
    this.fleet = new Fleet(cluster)
    this.#ledger = ledger
  }

  get nodes(): readonly NodeId[] {
    return [...this.replicas.keys()]
  }

  /** Starts a replica on a parked disk, or else with a new name and disk. Does not wait until it is ready. */
  async launch(parked?: NodeId): Promise<NodeId> {
    const node = this.fleet.start(parked)
    await this.until(() => (this.cluster.isRunning(node) ? undefined : `${node} does not start`))
    this.replicas.set(node, new Replica(this.cluster, node, this.#ledger))
    return node
  }

  async start(parked?: NodeId): Promise<NodeId> {
    const node = await this.launch(parked)
    await this.until(() => (this.replicas.get(node)?.state === 'serving' ? undefined : `${node} does not become ready`))
    return node
  }

  async stop(node: NodeId): Promise<void> {
    const replica = this.#take(node)
    this.cluster.trace.record(`stop ${node}`)
    replica.state = 'stopping'
    await this.until(() => (replica.state === 'stopped' ? undefined : `the application on ${node} does not stop`))
    this.fleet.stop(node)
    await this.until(() => (this.cluster.isRunning(node) ? `${node} does not stop` : undefined))
  }

  kill(node: NodeId): void {
    this.#take(node).kill()
    this.fleet.kill(node)
  }

  /** A cluster that has fewer nodes than copies keeps the votes of its former members for minutes. */
  async growToCopies(): Promise<void> {
    const copies = this.cluster.roster.site(this.anyOf(this.nodes)).running?.node.settings.copies ?? 3
    while (this.replicas.size < copies) await this.start()
  }

  async rest(): Promise<void> {
    await this.growToCopies()
    await this.until(() => this.fleet.unrest)
  }

  /** Returns a sentence for each broken promise. */
  async audit(): Promise<readonly string[]> {
    for (const replica of this.replicas.values()) replica.hasLoad = false
    await this.rest()
    await this.context.sleep(6000)
    const { troupe } = this.anyOf([...this.replicas.values()])
    await untilEmpty(this.context, () => troupe.queue(JOBS).stats())
    const wrong = await Promise.all(this.#ledger.map((request) => audit(troupe, request)))
    const failed = this.#ledger.filter((request) => request.code !== undefined && !this.#hadAccident(request))
    return [
      ...wrong.filter((sentence) => sentence !== undefined),
      ...failed.map((request) => `${JSON.stringify(request)} has failed without an accident`),
    ]
  }

  async until(obstacle: () => string | undefined): Promise<void> {
    const { now, sleep } = this.context
    for (const end = now() + TIMEOUT_MS; obstacle() !== undefined; await sleep(200))
      if (now() > end) throw new Violation(`after ${TIMEOUT_MS / 1000} s, ${obstacle()}`)
  }

  anyOf<Item>(items: readonly Item[]): Item {
    return required(items[this.context.random.below(items.length)], 'a choice')
  }

  #hadAccident({ begunAt, endedAt = begunAt }: Request): boolean {
    return this.accidents.some(({ from, until }) => from <= endedAt && begunAt <= until)
  }

  #take(node: NodeId): Replica {
    const replica = required(this.replicas.get(node), 'a replica')
    this.replicas.delete(node)
    return replica
  }
}

/** Runs a simulated cluster with applications for a test, which controls time and faults. */

import type { MapDefinition } from '../../src/api/data/map/map.ts'
import { createTroupe } from '../../src/api/runtime/open-troupe.ts'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import { required } from '../../src/base/assert.ts'
import type { NodeId } from '../../src/base/identity.ts'
import { SeededRandom } from '../../src/base/random.ts'
import type { Millis } from '../../src/base/time.ts'
import type { BalanceLimits } from '../../src/native/engine/cluster/member/balancer.ts'
import type { NodeEvent } from '../../src/native/engine/cluster/node/shared/ports.ts'
import type { Leaderless } from '../../src/native/engine/cluster/node/store/leaderless.ts'
import { DEFAULT_LIMITS } from '../../src/native/engine/protocol/raft/config.ts'
import { SimulatedCluster } from '../../src/testing/simulation/cluster/cluster.ts'
import { Computer } from '../../src/testing/simulation/world/computer.ts'
import { drawScenario, QUIET } from '../../src/testing/simulation/world/scenario.ts'

export interface SceneOptions {
  readonly nodes?: number
  readonly shards?: number
  readonly seed?: number
  /** The size of the log at which groups are compacted. Default: 4 MiB. */
  readonly logBytes?: number
  /** The size of each disk, on which its node then holds a reserve. Default: no limit. */
  readonly diskBytes?: number
  /** The level of the version that all nodes start with. Default: the current one. */
  readonly level?: number
  /** The zone of each node. Default: none. */
  readonly zones?: readonly (string | undefined)[]
  /** The zone whose nodes should lead. Default: any. */
  readonly leaderZone?: string
  /** The speed of each node's clock. Default: all are exact. */
  readonly clockRates?: readonly number[]
  /** How long each message between nodes is under way. Default: less than a millisecond. */
  readonly delayMs?: Millis
  /** How long a sync of a disk takes, at least and at most. Default: up to a millisecond. */
  readonly syncMs?: readonly [Millis, Millis]
  /** When range shards are split and merged. Default: only on request. */
  readonly balance?: BalanceLimits
  /** How often replicas compare their states. Default: once a day. */
  readonly compareMs?: Millis
  /** How long the engines seem busy, and then idle, in turns. Default: always idle. */
  readonly loadMs?: Millis
}

/** The option for a cluster whose nodes all lead shards, as under heavy load. */
export const SPREAD = { loadMs: Infinity } as const

export interface Application {
  readonly troupe: Troupe
  readonly computer: Computer
}

export class Scene {
  readonly cluster: SimulatedCluster
  /** Random numbers for the test. */
  readonly random: SeededRandom
  /** The events of all nodes, except those of Raft. */
  readonly events: NodeEvent[] = []
  #applications = 0

  private constructor(options: SceneOptions) {
    const { nodes = 3, shards = 1, seed = 5, logBytes = 4 * 1024 * 1024, level, clockRates, delayMs } = options
    const drawn = drawScenario(seed, { nodes, shards, faults: [] }, new SeededRandom(seed))
    const limits = { segmentBytes: logBytes / 4, logBytes, appendBytes: DEFAULT_LIMITS.appendBytes }
    const rates = { ...(clockRates && { clockRates }), ...(options.diskBytes && { diskBytes: options.diskBytes }) }
    const network = delayMs === undefined ? QUIET : { ...QUIET, delayMs: [delayMs, delayMs] as const }
    const times = { syncMs: options.syncMs ?? [0.1, 1], ...(options.compareMs && { compareMs: options.compareMs }) }
    this.cluster = new SimulatedCluster({ ...drawn, ...limits, ...rates, ...times, network, loadMs: options.loadMs })
    this.random = new SeededRandom(seed + 1)
    if (level !== undefined) for (const node of this.cluster.nodes) this.cluster.install(node, level)
    for (const site of this.cluster.roster.present)
      Object.assign(site, { zone: options.zones?.[site.number], leaderZone: options.leaderZone })
    this.cluster.balance = options.balance
    this.cluster.onEvent = (event) => {
      if (event.type !== 'raft') this.events.push(event)
    }
    this.cluster.start()
  }

  /** Starts the nodes of a new cluster, which have not met yet. */
  static unfounded(options: SceneOptions = {}): Scene {
    return new Scene(options)
  }

  /** Starts a cluster, and waits until each shard has its leader. */
  static async begin(options: SceneOptions = {}): Promise<Scene> {
    const scene = new Scene(options)
    await scene.pass(5000)
    return scene
  }

  get now(): Millis {
    return this.cluster.queue.now()
  }

  get leader(): NodeId {
    const leader = this.cluster.leader()
    if (leader === undefined) throw new Error('there is no leader')
    return leader
  }

  get followers(): readonly NodeId[] {
    return this.cluster.nodes.filter((node) => node !== this.leader)
  }

  /**
   * Starts an application on a computer of its own. It connects to each leader, or uses only one node if `nodes` has
   * one.
   */
  application(nodes: readonly NodeId[] = this.cluster.nodes): Application {
    const computer = new Computer(this.cluster.queue, `application-${++this.#applications}`)
    const driver = this.cluster.connect(computer, nodes)
    const random = this.cluster.fork()
    return { computer, troupe: createTroupe({ driver, clock: computer, scheduler: computer, random }) }
  }

  /** Cuts the links between these nodes and all others, or heals them. */
  split(side: readonly string[], isCut = true): void {
    const { cluster } = this
    const others = cluster.nodes.filter((node) => !side.includes(node))
    for (const [one, other] of side.flatMap((node) => others.map((far) => [node as NodeId, far] as const))) {
      for (const [from, to] of [[one, other] as const, [other, one] as const]) {
        if (isCut) cluster.network.cut(from, to)
        else cluster.network.heal(from, to)
      }
    }
  }

  /** The eventually consistent maps and the Paxos registers of a running node. */
  leaderless(node: string): Leaderless {
    return required(this.cluster.roster.site(node as NodeId).running, 'a running node').node.leaderless
  }

  async pass(duration: Millis): Promise<void> {
    await this.until(this.now + duration, () => false)
  }

  /** The number of keys that a new application finds in a map. */
  count(map: MapDefinition<unknown>): Promise<number> {
    const { troupe } = this.application()
    const keys = async (): Promise<number> => {
      let found = 0
      for await (const _ of troupe.map(map).scan()) found++
      return found
    }
    return this.settled(keys())
  }

  /** Lets time pass until the promise settles, for at most ten virtual minutes. */
  async settled<Value>(promise: Promise<Value>): Promise<Value> {
    let isSettled = false
    const settle = (): void => {
      isSettled = true
    }
    promise.then(settle, settle)
    await this.until(this.now + 600_000, () => isSettled)
    if (!isSettled) throw new Error('the promise is still pending after ten virtual minutes')
    return await promise
  }

  /** Lets time pass until `end`, or until `isSo` returns true. */
  async until(end: Millis, isSo: () => boolean): Promise<void> {
    await this.cluster.run(end, isSo)
    if (this.cluster.failure !== undefined) throw this.cluster.failure
  }

  async restart(node: NodeId, downMs: Millis): Promise<void> {
    this.cluster.crash(node)
    await this.pass(downMs)
    this.cluster.restart(node)
    await this.pass(1500)
  }

  close(): void {
    this.cluster.close()
  }
}

/** A cluster for tests: nodes without disks on one virtual clock, and applications that connect to them. */

import type { NodeId } from '../../../../../src/base/identity.ts'
import { SeededRandom } from '../../../../../src/base/random.ts'
import type { Millis } from '../../../../../src/base/time.ts'
import type { CompleteDriver } from '../../../../../src/contract/middleware/complete.ts'
import { nativeDriver } from '../../../../../src/native/client/native.ts'
import type { NoteFile } from '../../../../../src/native/client/queue/notes.ts'
import type { NodeMeters } from '../../../../../src/native/engine/cluster/group/execution.ts'
import { ClusterNode } from '../../../../../src/native/engine/cluster/node/node.ts'
import type { MemoryBudget } from '../../../../../src/native/engine/cluster/node/shared/memory-budget.ts'
import type {
  AnswerQuestion,
  ManifestStore,
  NodeEvent,
} from '../../../../../src/native/engine/cluster/node/shared/ports.ts'
import type { NodeSettings } from '../../../../../src/native/engine/cluster/node/shared/settings.ts'
import { MemoryLog } from '../../../../../src/native/engine/host/log/memory-log.ts'
import type { SnapshotStore } from '../../../../../src/native/engine/host/log-device.ts'
import { MemoryPieceStores } from '../../../../../src/native/engine/host/piece-files.ts'
import type { Network } from '../../../../../src/native/engine/host/port.ts'
import { type CompactionLimits, DEFAULT_COMPACTION } from '../../../../../src/native/engine/host/snapshot-policy.ts'
import { DEFAULT_LIMITS, DEFAULT_TIMING } from '../../../../../src/native/engine/protocol/raft/config.ts'
import type { ColdStore } from '../../../../../src/native/engine/records/cold-store.ts'
import { connectChannels, type SimulatedChannel } from '../../../../../src/testing/simulation/world/client-channel.ts'
import { Computer } from '../../../../../src/testing/simulation/world/computer.ts'
import { EventQueue } from '../../../../../src/testing/simulation/world/event-queue.ts'
import type { LinkQuality } from '../../../../../src/testing/simulation/world/link.ts'
import { SimulatedNetwork } from '../../../../../src/testing/simulation/world/network.ts'
import { Trace } from '../../../../../src/testing/simulation/world/trace.ts'

const QUALITY: LinkQuality = { mode: 'stream', loss: 0, duplicate: 0, delayMs: [0.2, 0.4], tail: 0, tailMs: 0 }

const NO_SNAPSHOTS: SnapshotStore = {
  newest: () => undefined,
  remove: () => undefined,
  begin: () => {
    throw new Error('no snapshots here')
  },
}

interface ClusterOptions {
  /** The snapshot store of each node. */
  readonly snapshots?: () => SnapshotStore
  /** Delay in one direction between two nodes. */
  readonly delayMs?: Millis
  readonly compaction?: CompactionLimits
  /** The memory budget of each node. */
  readonly memory?: MemoryBudget
  readonly memoryOf?: (node: string) => MemoryBudget | undefined
  readonly meters?: NodeMeters
  /** The store for the data that leaves the memory of a node. */
  readonly cold?: ColdStore
  readonly manifest?: (node: string) => ManifestStore
  /** The entries that the log of each node had before the node started. */
  readonly recovered?: MemoryLog['recovered']
  /** Answers the questions to a node. */
  readonly answer?: (node: string) => AnswerQuestion
  /** Returns the network port that a node gets in the place of the simulated one. */
  readonly network?: (node: string, simulated: Network) => Network
  /** How many groups own the shards. */
  readonly groups?: number
  /** Settings of every node, besides those that the cluster chooses. */
  readonly settings?: Partial<NodeSettings>
  /** Settings in which the nodes differ. */
  readonly settingsOf?: (node: string) => Partial<NodeSettings>
}

interface StartOptions {
  /** The names of the nodes that the new one knows. */
  readonly join: readonly string[]
  readonly shards: number
  readonly founders?: number
  readonly directory?: string | undefined
}

const NO_MANIFEST: ManifestStore = { read: () => undefined, replace: (_, done) => done(undefined) }

interface Place {
  readonly computer: Computer
  readonly channels: SimulatedChannel[]
  isCutOff: boolean
  /** Whether the next received frame is lost. */
  loses: () => boolean
  receivedBytes: number
}

export class TestCluster {
  readonly queue = new EventQueue()
  readonly random = new SeededRandom(7)
  readonly trace = new Trace(this.queue)
  readonly network: SimulatedNetwork
  readonly nodes: ClusterNode[] = []
  readonly computers: Computer[] = []
  readonly failures: unknown[] = []
  /** The events that the nodes have reported, the oldest first. */
  readonly events: NodeEvent[] = []
  readonly #places = new Map<CompleteDriver, Place>()
  /** Commits of all nodes' logs. On a disk, each is one write and one sync. */
  commits = 0

  readonly #options: ClusterOptions

  constructor(names: readonly string[], shards = 4, options: ClusterOptions = {}) {
    this.#options = options
    const { delayMs = 0.3 } = options
    const quality = { ...QUALITY, delayMs: [delayMs * 0.7, delayMs * 1.3] as const }
    this.network = new SimulatedNetwork(quality, { queue: this.queue, random: this.random, trace: this.trace })
    for (const name of names) this.#start(name, { join: names, shards })
  }

  /** Starts a node without data, which knows one member and asks the cluster to take it in. */
  join(name: string, member: string, directory?: string, founders = 0): ClusterNode {
    return this.#start(name, { join: [member], shards: 1, founders, directory })
  }

  #start(name: string, { join, shards, founders, directory = `directory of ${name}` }: StartOptions): ClusterNode {
    const computer = new Computer(this.queue, name)
    const {
      snapshots = () => NO_SNAPSHOTS,
      compaction = DEFAULT_COMPACTION,
      memory = this.#options.memoryOf?.(name),
      manifest,
      groups,
      answer,
      network = (_, simulated) => simulated,
    } = this.#options
    const node = new ClusterNode(
      {
        clock: computer,
        scheduler: computer,
        random: this.random.fork(),
        network: network(name, this.network.join(name as NodeId, computer, 1)),
        log: this.#countedLog(),
        unanswered: () => this.network.unanswered(name as NodeId),
        snapshots: snapshots(),
        pieces: new MemoryPieceStores(),
        ...(memory === undefined ? {} : { memory }),
        cold: this.#options.cold,
        meters: this.#options.meters,
        manifest: manifest?.(name) ?? NO_MANIFEST,
        ...(answer === undefined ? {} : { answer: answer(name) }),
        fatal: (error) => this.failures.push(error),
        observe: (event) => void this.events.push(event),
      },
      {
        node: name as NodeId,
        directory,
        generation: 1,
        cluster: 'test',
        address: `${name}:7400`,
        join: join.map((other) => `${other}:7400`),
        founders,
        shards,
        groups,
        durability: 'memory',
        hashSecret: { low: this.nodes.length, high: 0 },
        timing: DEFAULT_TIMING,
        limits: DEFAULT_LIMITS,
        compaction,
        ...this.#options.settings,
        ...this.#options.settingsOf?.(name),
      },
    )
    this.nodes.push(node)
    this.computers.push(computer)
    node.start()
    return node
  }

  #countedLog(): MemoryLog {
    const log = new MemoryLog()
    const { recovered = log.recovered } = this.#options
    Object.assign(log, { recovered })
    const commit = log.commit.bind(log)
    log.commit = (done) => {
      this.commits++
      commit(done)
    }
    return log
  }

  /** An application on a computer of its own, connected to the first node only or to all. */
  application(direct: boolean, notes?: NoteFile): CompleteDriver {
    return this.#connect(direct ? this.nodes.map(({ settings }) => settings.address) : ['n1:7400'], direct, notes)
  }

  /** An application that is connected to one node only. */
  applicationAt(node: string): CompleteDriver {
    return this.#connect([`${node}:7400`], false)
  }

  #connect(seeds: readonly string[], direct: boolean, notes?: NoteFile): CompleteDriver {
    const computer = new Computer(this.queue, 'application')
    const place: Place = { computer, channels: [], isCutOff: false, loses: () => false, receivedBytes: 0 }
    const ports = { queue: this.queue, random: this.random, trace: this.trace }
    const driver = nativeDriver({
      clock: computer,
      scheduler: computer,
      random: this.random.fork(),
      direct,
      seeds,
      notes,
      connect: (address) => {
        const at = this.nodes.findIndex(({ settings }) => settings.address === address)
        if (place.isCutOff || this.computers[at]?.isOff) return Promise.reject(new Error('cut off'))
        const [near, far] = connectChannels([computer, this.computers[at] as Computer], () => QUALITY, ports)
        place.channels.push(near)
        const onFrame = near.onFrame.bind(near)
        near.onFrame = (received) =>
          onFrame((frame) => {
            place.receivedBytes += frame.length
            if (!place.loses()) received(frame)
          })
        this.nodes[at]?.accept(far)
        return Promise.resolve(near)
      },
    })
    this.#places.set(driver, place)
    return driver
  }

  /** The computer that the application of this driver runs on. Tests pause it or switch it off. */
  computerOf(driver: CompleteDriver): Computer {
    return this.#place(driver).computer
  }

  /** Bytes that this driver has received over all its channels. */
  receivedBytes(driver: CompleteDriver): number {
    return this.#place(driver).receivedBytes
  }

  /** From now on, frames to this driver are lost whenever `loses` returns true. */
  loseAnswers(driver: CompleteDriver, loses: () => boolean): void {
    this.#place(driver).loses = loses
  }

  /** Breaks the connections of this driver, which opens new ones. */
  disconnect(driver: CompleteDriver): void {
    for (const channel of this.#place(driver).channels.splice(0)) channel.close()
  }

  /** Keeps the connections of this driver open, but they carry nothing any more. New ones work, after `pauseMs`. */
  silence(driver: CompleteDriver, pauseMs = 0): void {
    const place = this.#place(driver)
    for (const channel of place.channels.splice(0)) channel.cut()
    place.isCutOff = true
    this.queue.at(this.queue.now() + pauseMs, () => {
      place.isCutOff = false
    })
  }

  /** Breaks the driver's connections, and refuses new ones. */
  cutOff(driver: CompleteDriver): void {
    this.#place(driver).isCutOff = true
    this.disconnect(driver)
  }

  /** Kills the application of this driver: the nodes notice that its connections are closed. */
  kill(driver: CompleteDriver): void {
    this.computerOf(driver).powerOff()
    this.cutOff(driver)
  }

  /** Stops a node for good: it has no disk from which it could start again. */
  crash(node: string): void {
    const at = this.nodes.findIndex(({ settings }) => settings.node === node)
    this.computers[at]?.powerOff()
    this.nodes[at]?.stop()
  }

  #place(driver: CompleteDriver): Place {
    const place = this.#places.get(driver)
    if (place === undefined) throw new Error('this driver belongs to another cluster')
    return place
  }

  /** Lets virtual time pass, and promises settle. */
  async run(ms: number): Promise<void> {
    const until = this.queue.now() + ms
    while (this.queue.step(until)) await new Promise((resolve) => setImmediate(resolve))
    if (this.failures.length > 0) throw this.failures[0]
  }
}

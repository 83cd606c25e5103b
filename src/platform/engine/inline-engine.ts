/**
 * An engine that runs on the event loop of the code that starts it: in the engine's own thread, or in a process that
 * runs nothing else.
 */

import { nextTick } from 'node:process'
import { clearInterval, setInterval } from 'node:timers'
import { BroadcastChannel, type MessagePort } from 'node:worker_threads'
import { type Address, formatAddress } from '../../api/runtime/address.ts'
import type { TroupeError } from '../../base/error.ts'
import { SeededRandom } from '../../base/random.ts'
import type { Millis, Scheduler } from '../../base/time.ts'
import type { ClusterStatus } from '../../contract/model/status.ts'
import { BALANCE_LIMITS } from '../../native/engine/cluster/member/balancer.ts'
import { ClusterNode } from '../../native/engine/cluster/node/node.ts'
import { sizesOf } from '../../native/engine/cluster/node/serve/measures.ts'
import type { NodeSettings } from '../../native/engine/cluster/node/shared/settings.ts'
import { DEFAULT_COMPACTION, MEMORY_COMPACTION } from '../../native/engine/host/snapshot-policy.ts'
import { MACHINE_LIMITS } from '../../native/engine/machine/table/limits.ts'
import { DEFAULT_LIMITS, DEFAULT_TIMING } from '../../native/engine/protocol/raft/config.ts'
import type { Level } from '../../native/format/command/level.ts'
import type { Channel } from '../../native/format/wire/channel.ts'
import { directChannels } from '../../native/format/wire/direct-channel.ts'
import type { LogEvent } from '../../telemetry/log/event.ts'
import type { Log } from '../../telemetry/log/log.ts'
import { LogStore } from '../../telemetry/log/store.ts'
import { allocateMeters } from '../../telemetry/metric/memory.ts'
import { Meters } from '../../telemetry/metric/meters.ts'
import type { NodeBackups } from '../backup/node-backups.ts'
import { openStorage, type Storage } from '../disk/storage.ts'
import { BufferReclaimer } from '../network/buffer-reclaimer.ts'
import { CredentialFiles } from '../network/credentials.ts'
import { openLocalSocket } from '../network/local-socket.ts'
import { MeteredNetwork } from '../network/metered-network.ts'
import { advertisedAddress } from '../network/own-address.ts'
import { SplitNetwork } from '../network/split-network.ts'
import { TcpNetwork } from '../network/tcp-network.ts'
import { userKey } from '../network/user-key.ts'
import { measureThread } from '../otel/thread-meters.ts'
import { RealClock, RealScheduler } from '../system/clock.ts'
import { EagerScheduler } from '../system/eager-scheduler.ts'
import { randomSecret, randomSeed } from '../system/random.ts'
import { LoopWatch } from '../thread/loop-watch.ts'
import { type ConnectRequest, PortChannel } from '../thread/port-channel.ts'
import { PROCESS_EVENTS } from '../thread/watchdog.ts'
import type { Engine, EngineSettings } from './engine.ts'
import { EngineMeters } from './engine-meters.ts'
import { EventLog } from './event-log.ts'
import { foundersOf } from './founders.ts'
import { cacheScale, MemoryGuard, memoryLimit } from './memory-guard.ts'
import { MeteredLog } from './metered-log.ts'
import { nodeAnswers } from './node-answers.ts'
import { ranMs, workClock } from './work-clock.ts'

const NO_DATA_DIR =
  'this member of a cluster keeps everything in memory: after it stops it cannot rejoin, and the cluster is lost ' +
  'when a majority has stopped. Give each member its own `dataDir`.'

/** How often this thread reports how much of its log it has executed, until it has executed everything. */
const PROGRESS_MS: Millis = 250

/** The cluster's name when none is given. */
const DEFAULT_CLUSTER = 'troupe'

type Warn = (module: string, code: string, message: string) => void

/**
 * Starts an engine on this event loop.
 *
 * @param log gets the events of the node
 * @param ownsProcess whether this process runs nothing else: then the engine uses less memory
 *
 * Rejects, and leaves nothing open, with `ADDRESS_IN_USE`, `ADDRESS_INVALID`, `DIRECTORY_IN_USE`, `DIRECTORY_UNUSABLE`,
 * `WRONG_CLUSTER`, `DATA_DAMAGED`, `VERSION_SKEW`, `DISK_FAILED`, `INSECURE`, or `INVALID_ARGUMENT` for certificates and
 * secrets.
 */
export async function startInlineEngine(
  settings: EngineSettings,
  log: Log,
  ownsProcess = false,
): Promise<InlineEngine> {
  const warn: Warn = (module, code, message) => log.add({ level: 'warn', module, code, message })
  const advertise = advertisedAddress(settings)
  const credentials = await CredentialFiles.load(settings, log)
  // Without its key, the node could admit nobody.
  if (settings.listen !== undefined && credentials.secrets.length === 0 && credentials.tls === undefined) userKey()
  const backups = await loadBackups(settings, log).catch((error: unknown) => {
    credentials.close()
    throw error
  })
  const scheduler = new EagerScheduler(new RealScheduler(new RealClock()))
  const reclaimer = ownsProcess || cacheScale(settings.memory) < 1 ? new BufferReclaimer() : undefined
  const network = await TcpNetwork.bind({
    listen: optionalAddress(settings.listen),
    advertise: optionalAddress(advertise),
    credentials,
    random: new SeededRandom(randomSeed()),
    refused: (address, error) =>
      warn('network', error.code, `cannot connect to the node at ${address}: ${error.message}`),
    refusedStranger: (from, error) =>
      warn('network', error.code, `refused a connection from ${from}: ${error.message}`),
    reached: log.limits.reached,
    reclaimer,
    input: scheduler,
  }).catch(async (error: unknown) => {
    await backups?.stop()
    credentials.close()
    throw error
  })
  if (settings.join.length > 1 && settings.dataDir === undefined) warn('disk', 'NO_DATA_DIR', NO_DATA_DIR)
  let storage: Storage | undefined
  try {
    const cluster = settings.cluster ?? DEFAULT_CLUSTER
    storage = await openStorage({
      ...settings,
      cluster,
      ownsProcess,
      cacheScale: cacheScale(settings.memory),
      tailBytes: backups?.tailBytes ?? 0,
      pieceUsed: () => reclaimer?.expectPieces(),
      notice: (message, code) => warn('disk', code, message),
    })
    const engine = new InlineEngine(settings, { scheduler, network, credentials, storage, backups, log })
    if (settings.invitation !== undefined) await engine.openLocalSocket(settings.invitation.key, warn)
    return engine
  } catch (error) {
    credentials.close()
    network.close()
    await backups?.stop()
    await storage?.close()
    throw error
  }
}

async function loadBackups({ backup, dataDir, memory }: EngineSettings, log: Log): Promise<NodeBackups | undefined> {
  if (backup === undefined) return undefined
  const memoryBytes = memoryLimit(memory && memory * 2 ** 20)
  const backups = new (await import('../backup/node-backups.ts')).NodeBackups({ ...backup, memoryBytes }, dataDir, log)
  await backups.load()
  return backups
}

interface EngineParts {
  readonly scheduler: Scheduler
  readonly network: TcpNetwork
  readonly credentials: CredentialFiles
  readonly storage: Storage
  readonly backups: NodeBackups | undefined
  readonly log: Log
}

export class InlineEngine implements Engine {
  readonly node: string
  readonly cluster: string
  readonly address: string
  readonly meters: SharedArrayBuffer
  readonly #node: ClusterNode
  readonly #loaded: Float64Array | undefined
  readonly #storage: Storage
  readonly #backups: NodeBackups | undefined
  readonly #credentials: CredentialFiles
  readonly #memory: MemoryGuard
  readonly #events: LogStore
  readonly #loop = new LoopWatch()
  readonly #processEvents = new BroadcastChannel(PROCESS_EVENTS)
  readonly #failure = new AbortController()
  readonly #stopMeasuring: () => void
  /** A timer that keeps the process alive until the node is closed. The scheduler's timers do not. */
  readonly #alive: NodeJS.Timeout
  #closeLocalSocket: (() => void) | undefined
  #closed: Promise<void> | undefined

  constructor(
    settings: EngineSettings,
    { scheduler, network, credentials, storage, backups, log: events }: EngineParts,
  ) {
    const clock = new RealClock()
    this.#events = new LogStore(() => clock.wallTime())
    this.#storage = storage
    this.#backups = backups
    this.#credentials = credentials
    this.#loaded = settings.loaded
    ;({ node: this.node, cluster: this.cluster } = storage.identity)
    this.address = network.address ?? ''
    const { log, identity } = storage
    this.meters = settings.meters ?? allocateMeters()
    const meters = new Meters(this.meters)
    const measuredNetwork = new MeteredNetwork(network, meters, clock)
    const splitNetwork = new SplitNetwork(measuredNetwork, { clock, scheduler })
    const engineMeters = new EngineMeters(meters, events.limits)
    this.#memory = new MemoryGuard(settings.memory === undefined ? undefined : settings.memory * 2 ** 20)
    const answer = nodeAnswers({
      ...identity,
      dataDir: settings.dataDir,
      memory: this.#memory.budget,
      log: events,
      events: this.#events,
      loop: this.#loop,
      backups,
      credentials: () => ({ certificates: credentials.certificates, formerSecret: network.formerSecret }),
      split: (others, duration) => splitNetwork.split(others, duration),
      sizes: () => sizesOf(this.#node.groups.values()),
      measure: (sampleMs, done) => this.#node.measure(sampleMs, done),
    })
    const ports = {
      ...storage,
      answer,
      backups,
      memory: this.#memory.budget,
      clock,
      scheduler,
      random: new SeededRandom(randomSeed()),
      network: splitNetwork,
      workedMs: workClock(storage),
      ranMs,
      unanswered: () => network.unanswered,
      sawLevel: (level: Level) => network.sawLevel(level),
      log: new MeteredLog(log, meters, clock),
      meters: engineMeters,
    }
    this.#keepEvents(events)
    const eventLog = new EventLog(this.node, events)
    this.#node = new ClusterNode(
      {
        ...ports,
        fatal: (error) => this.#failure.abort(error),
        observe: (event) => {
          engineMeters.observe(event)
          eventLog.add(event)
        },
      },
      nodeSettings(settings, storage, this.address),
    )
    storage.onLost((error) => this.#yieldPlace(error))
    network.onDisplaced((error) => this.#yieldPlace(error))
    network.onClient((channel) => this.#node.accept(channel))
    this.#node.start()
    backups?.start(this.#node, meters, (error) => this.#yieldPlace(error))
    network.start({ ...identity, start: identity.starts.at(-1) })
    this.#alive = setInterval(() => {}, 2 ** 30)
    this.#stopMeasuring = measureThread(meters, 'engine', (delayMs) => this.#loop.beat(delayMs))
  }

  get failed(): AbortSignal {
    return this.#failure.signal
  }

  /** Opens a channel within this thread. Its frames arrive before the event loop continues. */
  connect(): Channel {
    const [near, far] = directChannels({ defer: nextTick })
    this.accept(far)
    return near
  }

  /** Serves the application at the other end of this channel. */
  accept(channel: Channel): void {
    this.#node.accept(channel)
  }

  /** Lets other programs of this machine use the node. Without its local socket the node still serves this program. */
  async openLocalSocket(key: string, warn: Warn): Promise<void> {
    try {
      this.#closeLocalSocket = await openLocalSocket(key, this)
    } catch (error) {
      warn('network', 'UNSUPPORTED', `other workers and reloaded modules cannot share this node: ${String(error)}`)
    }
  }

  admit(port: MessagePort): void {
    port.on('message', ({ end }: ConnectRequest) => this.accept(new PortChannel(end)))
    port.unref()
    const progress = setInterval(() => {
      this.#loaded?.set([1, this.#node.loaded])
      if (this.#node.loaded === 1) clearInterval(progress)
    }, PROGRESS_MS)
    progress.unref()
    port.once('close', () => clearInterval(progress))
  }

  /** Sets the function that asks the application's thread to collect its garbage. */
  onFullMemory(collect: () => void): void {
    this.#memory.collectElsewhere = collect
  }

  /** Stores an event of the application's thread in the node's log. */
  record(event: LogEvent): void {
    this.#events.add({ node: this.node, ...event })
  }

  status(): ClusterStatus {
    return this.#node.status()
  }

  announceStop(timeout: Millis): void {
    this.#node.announceStop(timeout)
  }

  drain(timeout: Millis): Promise<boolean> {
    return new Promise((resolve) => this.#node.drain(timeout, () => resolve(!this.#node.isUnsaved)))
  }

  #keepEvents(events: Log): void {
    events.node = this.node
    events.attach((event) => this.#events.add(event))
    this.#processEvents.onmessage = ({ data }) => this.record(data as LogEvent)
    this.#processEvents.unref()
  }

  /** Stops the node, because another process has taken its place, or its cluster is gone. */
  #yieldPlace(error: TroupeError): void {
    this.#node.stop()
    this.#failure.abort(error)
  }

  close(): Promise<void> {
    const stop = (): Promise<void> => this.#backups?.stop().then(() => this.#stop()) ?? this.#stop()
    this.#closed ??= new Promise((resolve) => this.#node.release(() => resolve(stop())))
    return this.#closed
  }

  #stop(): Promise<void> {
    clearInterval(this.#alive)
    this.#closeLocalSocket?.()
    this.#processEvents.close()
    this.#stopMeasuring()
    this.#memory.close()
    this.#credentials.close()
    this.#node.stop()
    return this.#storage.close()
  }
}

function nodeSettings(settings: EngineSettings, { identity }: Storage, address: string): NodeSettings {
  const { electionTimeout, heartbeatInterval, join, shards, durability } = settings
  return {
    ...identity,
    address,
    join: join.map(formatAddress),
    founders: foundersOf(address, join.map(formatAddress), settings.founders),
    shards,
    zone: settings.zone,
    leaderZone: settings.leaderZone,
    copies: settings.copies,
    takeOverAfterMs: settings.takeOverAfter,
    choosesRoles: settings.roles === 'automatic',
    restores: settings.roles === 'automatic' && settings.backup?.restores === true && !settings.backup.isCopy,
    replacesEmptied: settings.rejoin === 'automatic',
    balance: settings.balancing === 'automatic' ? BALANCE_LIMITS : undefined,
    holdsLevel: settings.activation === 'manual',
    leaseReads: settings.reads === 'lease',
    durability,
    hashSecret: randomSecret(),
    timing: { ...DEFAULT_TIMING, electionTimeoutMs: electionTimeout, heartbeatMs: heartbeatInterval },
    limits: DEFAULT_LIMITS,
    machine: { ...MACHINE_LIMITS, changeBytes: MACHINE_LIMITS.changeBytes * cacheScale(settings.memory) },
    compaction: durability === 'memory' ? MEMORY_COMPACTION : DEFAULT_COMPACTION,
  }
}

function optionalAddress(address: Address | undefined): string | undefined {
  return address === undefined ? undefined : formatAddress(address)
}

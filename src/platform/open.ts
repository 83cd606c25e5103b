/** `open()`: the entry point of an application. It starts a node, connects to a cluster, or uses another driver. */

import { mayBeAbsent } from '../api/runtime/absent-broker.ts'
import { formatAddress } from '../api/runtime/address.ts'
import { barOf } from '../api/runtime/health.ts'
import type { DriverOptions, DriversOptions, OpenOptions, Settings } from '../api/runtime/options.ts'
import type { Troupe } from '../api/runtime/troupe.ts'
import type { TroupeWith } from '../api/runtime/troupe-with.ts'
import { required } from '../base/assert.ts'
import { TroupeError } from '../base/error.ts'
import { forCaller } from '../call/caller-stack.ts'
import { publicCall } from '../call/public-call.ts'
import type { FacetDriver } from '../contract/contract.ts'
import { combineDrivers, withBrokers } from '../contract/middleware/combined.ts'
import type { CombinedDriver, Drivers } from '../contract/middleware/drivers.ts'
import { nativeDriver } from '../native/client/native.ts'
import type { Connect } from '../native/client/route/links.ts'
import type { Level } from '../native/format/command/level.ts'
import type { Channel } from '../native/format/wire/channel.ts'
import { importing } from './actor/thread-task.ts'
import { FirstContact } from './first-contact.ts'
import { ProcessLog, reporter } from './log/process-log.ts'
import { CredentialFiles, credentialsIn } from './network/credentials.ts'
import { type Connected, connectChannel } from './network/tcp-channel.ts'
import { nodeStart } from './node-start.ts'
import { loadOpenTelemetry } from './otel/otel.ts'
import { type ProgramMeters, processUsage, startCounting } from './otel/thread-meters.ts'
import { keepAlive, programPorts } from './program-ports.ts'
import { startRenewerThread, ThreadRenewer } from './renewer/thread-renewer.ts'
import { checkEnvironment, readSettings } from './settings.ts'
import { type Early, openEarly, openFully, type Start, whenConnected } from './start.ts'
import { detach } from './system/async-context.ts'
import { RealScheduler } from './system/clock.ts'
import { FakeableClock } from './system/fakeable-clock.ts'
import { realPorts } from './system/ports.ts'
import { measuresOfOthers } from './telemetry/engine-metrics.ts'
import { createMountableTroupe } from './telemetry/mountable.ts'
import { startTelemetry, type Telemetry } from './telemetry/telemetry.ts'

/** Callbacks of `open`. */
export interface OpenHooks {
  /**
   * Called when the node of this process stops by itself: its disk has failed (`DISK_FAILED`,
   * `DATA_DAMAGED`), its data directory was deleted (`DIRECTORY_UNUSABLE`),
   * another process has its data directory or its name (`DIRECTORY_IN_USE`), the cluster refuses it
   * (`WRONG_CLUSTER`), or it found an internal contradiction (`INTERNAL`). `troupe.signal` aborts with the error. Calls
   * fail with the error too, or with `OUTCOME_UNKNOWN` if they may have had an effect.
   *
   * Default: prints the error on stderr. If the disk failed for lack of room, the process continues, so that the application can make
   * room, close and open again. Otherwise it exits, with code 74 for the disk, 78 for a wrong setting or version, and
   * 70 for an internal error.
   */
  readonly onFatal?: (error: TroupeError, exitCode: number) => void
}

/**
 * Opens a Troupe. Without options it is a single node, which keeps its data in memory, runs in a thread of this process
 * and opens no port. The process stays alive until the Troupe is closed.
 *
 * - `dataDir`: the node keeps its data in this directory.
 * - `join`: the node is a member of a cluster.
 * - `connect`: no node, but a client of a cluster.
 * - `driver`: another engine instead of Troupe's own.
 * - `drivers`: other engines for some kinds of data, or for some queues. `driver` then has the rest.
 *
 * Workers of `node:cluster` or pm2 that open the same `dataDir` share its node. So do several calls in one process, as
 * after a hot reload: then the handlers of the later Troupe replace those with the same names in earlier ones.
 *
 * Options that are not given are taken from the environment (`TROUPE_…`).
 *
 * If `open` rejects, it has changed nothing, and the error names the option and the remedy. Its code is usually `INVALID_ARGUMENT`,
 * `ADDRESS_INVALID`, `ADDRESS_IN_USE`, `INSECURE`, `DIRECTORY_UNUSABLE`, `DIRECTORY_IN_USE`, `WRONG_CLUSTER`,
 * `UNAUTHENTICATED`, `VERSION_SKEW`, `DATA_DAMAGED`, `UNREACHABLE` or, with another engine, `UNSUPPORTED`. After
 * `waitForCluster` it is `NO_QUORUM`, and the node may have written to its directory.
 *
 * @example
 * await using troupe = await open({ dataDir: './data' })
 * await troupe.map(defineMap('users')).set('ann', { name: 'Ann' })
 */
export function open<Given extends FacetDriver>(
  options: DriverOptions<Given>,
  hooks?: OpenHooks,
): Promise<TroupeWith<Given>>
export function open<Given extends Drivers, Rest extends FacetDriver | undefined = undefined>(
  options: DriversOptions<Given, Rest>,
  hooks?: OpenHooks,
): Promise<TroupeWith<CombinedDriver<Given, Rest>>>
export function open(options?: OpenOptions, hooks?: OpenHooks): Promise<Troupe>
export async function open(
  options: OpenOptions | DriverOptions | DriversOptions = {},
  hooks: OpenHooks = {},
): Promise<Troupe> {
  // A Troupe serves all requests, also if the first of them opens it.
  return forCaller(detach(() => openTroupe(options, hooks)))
}

/** The addition of {@link openNow} to a Troupe. */
export interface Opened {
  /**
   * Settles when `open` would. If the opening fails and nobody handles this rejection, Node ends the process with the
   * error. After an earlier `close`, this promise rejects with `CLOSED`, which needs no handler.
   */
  readonly opened: Promise<void>
}

/**
 * Like {@link open}, but returns the Troupe at once, for modules that cannot `await`. Calls wait for the opening in their
 * order, and the wait counts towards their `timeout`.
 *
 * Wrong options throw. If the opening fails later, `opened` and the waiting calls reject with its error, and the Troupe
 * closes.
 *
 * @example
 * const troupe = openNow({ dataDir: './data' })
 * troupe.queue(defineQueue('emails')).work(({ value }) => console.log(value))
 */
export function openNow<Given extends FacetDriver>(
  options: DriverOptions<Given>,
  hooks?: OpenHooks,
): TroupeWith<Given> & Opened
export function openNow<Given extends Drivers, Rest extends FacetDriver | undefined = undefined>(
  options: DriversOptions<Given, Rest>,
  hooks?: OpenHooks,
): TroupeWith<CombinedDriver<Given, Rest>> & Opened
export function openNow(options?: OpenOptions, hooks?: OpenHooks): Troupe & Opened
export function openNow(options: AnyOptions = {}, hooks: OpenHooks = {}): Troupe & Opened {
  return publicCall(detach)(() => openEarly(startOf(settingsOf(options), hooks)))
}

export type AnyOptions = OpenOptions | DriverOptions | DriversOptions

/** Begins to open the Troupe of one call of `workDue`. */
export function openBriefly(options: AnyOptions): Troupe & Opened {
  return openEarly(startOf(settingsOf(options), {}), true)
}

async function openTroupe(options: AnyOptions, hooks: OpenHooks): Promise<Troupe> {
  const settings = settingsOf(options)
  await loadOpenTelemetry()
  return openFully(startOf(settings, hooks))
}

function settingsOf(options: AnyOptions): Settings {
  refuseWhileImporting()
  return readSettings(options, process.env)
}

function startOf(settings: Settings, hooks: OpenHooks): Start {
  const log = new ProcessLog(settings)
  checkEnvironment(settings, log)
  const { driver, drivers } = settings
  if (driver !== undefined) return driverStart(driver, settings, log)
  if (drivers === undefined || settings.hasEngine) return engineStart(settings, log, hooks)
  const tolerant = withBrokers(drivers, (broker) => mayBeAbsent(broker, { ...realPorts(), log }))
  return driverStart(combineDrivers(tolerant), { ...settings, drivers: tolerant }, log)
}

/**
 * Refuses to open a Troupe while an actor's thread imports its module. Otherwise the thread would start the whole
 * application again, with another such thread.
 */
function refuseWhileImporting(): void {
  const { module } = importing
  if (module === undefined) return
  throw new TroupeError(
    'CONFLICT',
    `${module} calls \`open\` while the thread of an isolated actor imports it: define the actor in a module of its own`,
    { details: { module } },
  )
}

/** Opens a Troupe on Troupe's own engine, and waits for its cluster if the settings ask for that. */
function engineStart(settings: Settings, log: ProcessLog, hooks: OpenHooks): Start {
  const contact = new FirstContact(settings, log)
  const others = settings.drivers && combineDrivers(settings.drivers)
  const own =
    settings.connect.length > 0 ? clientStart(settings, log, contact) : nodeStart(settings, log, hooks.onFatal)
  return {
    create: own.create,
    connect: async () => {
      if (others !== undefined) await contact.engine(others)
      if (!contact.isCancelled) await own.connect()
    },
    finish: async (troupe) => {
      await own.finish?.(troupe)
      if (settings.waitForCluster > 0) await contact.writable(troupe)
      else if (settings.backup?.restores === true && settings.join.length === 0) await contact.restored(troupe)
    },
    cancel: () => {
      contact.isCancelled = true
    },
    release: async () => {
      await own.release()
      await others?.close()
    },
  }
}

function clientStart(settings: Settings, log: ProcessLog, contact: FirstContact): Start {
  let credentials: CredentialFiles | undefined
  let spare: { readonly address: string; readonly channel: Channel } | undefined
  let telemetry: Telemetry | undefined
  const dial = (address: string, level: Level = 0): Promise<Connected> =>
    connectChannel(address, {
      credentials: required(credentials, 'the credentials'),
      cluster: settings.cluster ?? '',
      level,
    })
  const release = async (): Promise<void> => {
    credentials?.close()
    spare?.channel.close()
  }
  return {
    // Connect once at first, so that a wrong secret or address is an error of `open` and not of every later call.
    connect: async () => {
      credentials = await CredentialFiles.load(settings, log)
      spare = await contact.firstNode(dial)
    },
    create: (early) => {
      const connect: Connect = async (address, level) => {
        if (early !== undefined) await early.opening.connected
        if (address !== spare?.address) return (await dial(address, level)).channel
        const { channel } = spare
        spare = undefined
        return channel
      }
      const counting = startCounting()
      telemetry = startTelemetry(settings, log, counting.memory)
      return clientTroupe({ connect, release, counting, telemetry }, settings, log, early)
    },
    finish: async () => telemetry?.announce(),
    release,
  }
}

interface ClientParts extends Pick<Start, 'release'> {
  readonly connect: Connect
  readonly counting: ProgramMeters
  readonly telemetry: Telemetry | undefined
}

function clientTroupe(client: ClientParts, settings: Settings, log: ProcessLog, early: Early | undefined): Troupe {
  const { connect, release, counting, telemetry } = client
  const addresses = settings.connect.map(formatAddress)
  const ports = programPorts(log)
  const { meters } = counting
  const way = { ...credentialsIn(settings), connect: addresses, cluster: settings.cluster }
  const renewer = new ThreadRenewer((port) => startRenewerThread(way, port), log)
  // If only variables ask for the export, the console of a node still shows this client's spans.
  const spans = settings.http !== undefined || log.program.hasOption ? telemetry : undefined
  const driver = nativeDriver({ ...ports, connect, seeds: addresses, direct: true, spans, meters, renewer })
  whenConnected(early, () => log.attach(reporter(driver.nodes, log)))
  const close = keepAlive(log, counting, telemetry)
  const others = measuresOfOthers(settings, ports)
  const troupe = createMountableTroupe(settings, {
    driver: settings.drivers === undefined ? driver : combineDrivers(settings.drivers, driver),
    lastCall: driver.lastCall,
    ...ports,
    spans: spans === undefined ? telemetry?.beside(driver.spans) : undefined,
    entities: settings.entities,
    workflows: settings.workflows,
    around: settings.around,
    namespace: settings.namespace,
    metrics: { memories: [counting.memory], origin: {}, usage: processUsage, counting, others },
    retire: () => telemetry?.retire() ?? false,
    ...early?.parts(),
    close: async () => {
      await release()
      await close()
    },
  })
  telemetry?.follow(troupe)
  return troupe
}

/** Opens a Troupe with the option `driver`. Its timers follow the fake timers of a test. */
function driverStart(driver: FacetDriver, settings: Settings, log: ProcessLog): Start {
  const { entities, workflows, around, namespace } = settings
  const contact = new FirstContact(settings, log)
  let telemetry: Telemetry | undefined
  const create = (early?: Early): Troupe => {
    const clock = new FakeableClock(globalThis)
    const ports = { ...programPorts(log), clock, scheduler: new RealScheduler(clock, globalThis) }
    const counting = startCounting()
    const metrics = {
      memories: [counting.memory],
      origin: {},
      usage: processUsage,
      counting: { ...counting, isForCalls: true },
      others: measuresOfOthers(settings, ports),
    }
    telemetry = startTelemetry(settings, log, counting.memory)
    const close = keepAlive(log, counting, telemetry)
    const served = telemetry && { spans: telemetry, retire: telemetry.retire.bind(telemetry) }
    const troupe = createMountableTroupe(settings, {
      driver,
      ...ports,
      ...served,
      ...early?.parts(),
      entities,
      workflows,
      around,
      namespace,
      metrics,
      close,
    })
    telemetry?.follow(troupe)
    return troupe
  }
  return {
    connect: async () => {
      await contact.engine(driver)
      if (settings.waitForCluster > 0) await contact.filled(() => barOf({ members: [] }, driver.migration, {}))
    },
    create,
    finish: async () => telemetry?.announce(),
    cancel: () => {
      contact.isCancelled = true
    },
    release: () => driver.close(),
  }
}

/** Opens a Troupe whose node runs in this process, or in another one of the same application. */

import { writeSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Settings } from '../api/runtime/options.ts'
import type { Troupe } from '../api/runtime/troupe.ts'
import { isTroupeError, messageOf, TroupeError } from '../base/error.ts'
import type { Millis } from '../base/time.ts'
import type { SpanExchange } from '../contract/contract.ts'
import { combineDrivers } from '../contract/middleware/combined.ts'
import { type NativeDriver, nativeDriver } from '../native/client/native.ts'
import type { Connect } from '../native/client/route/links.ts'
import { isDiskFull } from '../native/engine/host/disk-error.ts'
import { endDeadLeases, LeaseFile } from './disk/lease-notes.ts'
import { openNoteFile } from './disk/note-file.ts'
import { refuseVanishingData } from './disk/vanishing-data.ts'
import { exitCodeOf } from './engine/engine.ts'
import { bugMessage } from './engine/message.ts'
import { shareOf } from './engine/sharing.ts'
import { LocalNode } from './local-node.ts'
import { type ProcessLog, reporter } from './log/process-log.ts'
import { type ProgramMeters, processUsage, startCounting } from './otel/thread-meters.ts'
import { keepAlive, programPorts } from './program-ports.ts'
import { ThreadRenewer } from './renewer/thread-renewer.ts'
import { type Early, type Start, whenConnected } from './start.ts'
import { RUNTIME } from './system/runtime.ts'
import { measuresOfOthers } from './telemetry/engine-metrics.ts'
import { createMountableTroupe } from './telemetry/mountable.ts'

type OnFatal = (error: TroupeError, exitCode: number) => void

/** How long `open` waits until the leases of dead programs have ended, if its node needs no others for that. */
const CLEAN_UP_MS: Millis = 2000

interface NodeParts {
  readonly node: LocalNode
  readonly counting: ProgramMeters
  readonly onFatal: OnFatal
  /** Settles when the leases of dead programs have ended. */
  cleanedUp?: Promise<void>
}

export function nodeStart(settings: Settings, log: ProcessLog, onFatal: OnFatal = reportFatal): Start {
  refuseVanishingData(settings, process.env)
  const counting = startCounting()
  const node = new LocalNode(settings, log, counting.memory)
  const parts: NodeParts = { node, counting, onFatal }
  return {
    connect: async () => {
      refuseDeno()
      await node.reach()
    },
    create: (early) => nodeTroupe(parts, settings, log, early),
    finish: async () => {
      if (settings.join.length === 0)
        await Promise.race([parts.cleanedUp, sleep(CLEAN_UP_MS, undefined, { ref: false })])
    },
    release: async () => counting.stop(),
  }
}

function nodeTroupe(parts: NodeParts, settings: Settings, log: ProcessLog, early: Early | undefined): Troupe {
  const { node, counting, onFatal } = parts
  const ports = programPorts(log)
  const { own, failed } = node
  const { entities, workflows, around, namespace } = settings
  const share = shareOf(settings)
  const leaseNotes = share && new LeaseFile(share.directory)
  const seed = own?.engine.address ?? ''
  const connect: Connect = (address, level) => (address === seed ? node.connect() : node.connectOther(address, level))
  const driver = nativeDriver({
    ...ports,
    connect: (address, level) =>
      early?.opening.connected.then(() => connect(address, level)) ?? connect(address, level),
    seeds: [seed],
    direct: false,
    isInProcess: true,
    ownNode: { sharesThread: () => node.own !== undefined && settings.engine === 'inline' },
    failed,
    renewer: new ThreadRenewer((port) => node.startRenewer(port), log),
    sharedNotes: share,
    leaseNotes,
    spans: own?.telemetry,
    meters: counting.meters,
  })
  if (share !== undefined) parts.cleanedUp = takeOverNotes(share.directory, node, driver, log)
  const report = reporter(driver.nodes, log)
  whenConnected(early, () => log.attach((event) => node.own === undefined && report(event)))
  failed.addEventListener('abort', () => {
    void driver.close()
    onFatal(fatalError(failed.reason), exitCodeOf(failed.reason))
  })
  const troupe = createMountableTroupe(settings, {
    driver: settings.drivers === undefined ? driver : combineDrivers(settings.drivers, driver),
    lastCall: driver.lastCall,
    ...ports,
    entities,
    workflows,
    around,
    namespace,
    spans: early && driver.spans && spansOf(node, driver.spans),
    troupes: share?.troupes,
    announceStop: (timeout) => node.own?.engine.announceStop(timeout),
    drain: (timeout) => node.drain(timeout),
    retire: () => node.own?.telemetry?.retire() ?? false,
    close: keepAlive(log, counting, { close: () => node.close().finally(() => leaseNotes?.close()) }),
    failed,
    ...early?.parts(failed),
    metrics: metricsOf(node, counting, measuresOfOthers(settings, ports)),
  })
  node.whenOwn(() => node.own?.telemetry?.follow(troupe))
  return troupe
}

/** Ends what dead programs have left in the directory: at once, and again when this program takes over the node. */
function takeOverNotes(directory: string, node: LocalNode, driver: NativeDriver, log: ProcessLog): Promise<void> {
  const isGuest = node.own === undefined
  node.whenOwn(() => {
    const notes = openNoteFile(directory, warnOfNotes(log))
    if (notes !== undefined) driver.keepNotes(notes)
    if (isGuest) void endDeadLeases(directory, driver.revokeLeases)
  })
  return endDeadLeases(directory, driver.revokeLeases)
}

/** Gives the spans to the telemetry of this process, once its node has started one. */
function spansOf(node: LocalNode, ofDriver: SpanExchange): SpanExchange {
  const present = (): SpanExchange => node.own?.telemetry ?? ofDriver
  return {
    get isWanted() {
      return present().isWanted
    },
    report: (spans) => present().report(spans),
    collect: (receive) => present().collect(receive),
  }
}

function metricsOf(node: LocalNode, counting: ProgramMeters, others: ReturnType<typeof measuresOfOthers>) {
  return {
    get memories() {
      return [counting.memory, ...(node.own === undefined ? [] : [node.own.engine.meters])]
    },
    get origin() {
      return node.own === undefined ? {} : { node: node.own.engine.node }
    },
    usage: processUsage,
    counting,
    others,
  }
}

function refuseDeno(): void {
  if (RUNTIME !== 'Deno') return
  throw new TroupeError(
    'UNSUPPORTED',
    'a node cannot run under Deno, whose threads do not share open files. Run this program with Node or Bun, or start ' +
      'a node with `troupe start` and use `open({ connect })`.',
    { details: { runtime: RUNTIME } },
  )
}

function warnOfNotes(log: ProcessLog): (error: unknown) => void {
  const message =
    'cannot note which messages handlers work on, so a message that kills this process does not count as failed'
  return (error) => {
    log.add({ level: 'warn', module: 'disk', code: 'DISK_FAILED', message: `${message}: ${messageOf(error)}` })
  }
}

function fatalError(reason: unknown): TroupeError {
  if (isTroupeError(reason)) return reason
  return new TroupeError('INTERNAL', bugMessage(reason), { cause: reason })
}

function reportFatal(error: TroupeError, exitCode: number): void {
  const cause = error.code === 'INTERNAL' && error.cause instanceof Error ? `\n${error.cause.stack}` : ''
  try {
    writeSync(2, `troupe: the node has stopped: ${error.code}: ${error.message}${cause}\n`)
  } finally {
    if (!isDiskFull(error)) process.exit(exitCode)
  }
}

/** A running node, as the process around it sees it. */

import type { MessagePort } from 'node:worker_threads'
import type { Settings } from '../../api/runtime/options.ts'
import { isTroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import type { Channel } from '../../native/format/wire/channel.ts'
import type { Invitation } from '../disk/directory-lock.ts'

export interface Engine {
  readonly node: string
  readonly cluster: string
  /** The `host:port` at which other nodes reach this node; `''` when it does not listen. */
  readonly address: string
  /** The shared memory in which the node's thread keeps its counters; see `telemetry/metric/memory.ts`. */
  readonly meters: SharedArrayBuffer
  /** Opens a channel for an application of this process. */
  connect(): Channel
  /** Accepts channels for a program in another thread, which asks for them through this port. */
  admit(port: MessagePort): void
  /** Runs a program's renewer in the engine's thread. Absent if the engine has no thread of its own. */
  runRenewer?(port: MessagePort): void
  /** Lets the cluster prepare for the stop of this node within `timeout` milliseconds. The node goes on serving. */
  announceStop(timeout: Millis): void
  /**
   * Waits until the stop costs no majority, and transfers leaderships. Takes at most `timeout` milliseconds. Resolves with
   * false if the node leaves the only copy of data behind without a last backup.
   */
  drain(timeout: Millis): Promise<boolean>
  close(): Promise<void>
  /** Aborts with the error when the engine stops by itself, because its disk failed or it found a contradiction. */
  readonly failed: AbortSignal
}

/** The settings of an engine: {@link Settings} without the values that cannot be passed to a thread. */
type ForProgram =
  | 'drivers'
  | 'hasEngine'
  | 'choosesMemory'
  | 'driver'
  | 'entities'
  | 'workflows'
  | 'around'
  | 'connect'
  | 'engine'
  | 'http'
  | 'httpHosts'
  | 'logger'
  | 'otlp'
  | 'waitForCluster'
  | 'zipkin'

export interface EngineSettings extends Omit<Settings, ForProgram> {
  /** The memory in which the engine counts. Default: new memory. */
  readonly meters?: SharedArrayBuffer
  /**
   * Shared memory in which the engine notes which part of its log it has read, and which part it has executed, from 0
   * to 1.
   */
  readonly loaded?: Float64Array | undefined
  /** Lets other programs of the application use this node. Default: they cannot. */
  readonly invitation?: Invitation | undefined
}

/** The exit code `EX_IOERR` of sysexits.h: the disk failed, or its data is damaged. */
const EXIT_DISK = 74
/** The exit code `EX_CONFIG`: the node needs another version of Troupe, another data directory or another cluster. */
const EXIT_SETTINGS = 78
/** The exit code `EX_SOFTWARE`: an internal error. */
const EXIT_INTERNAL = 70

/** The exit code of a process whose engine stopped, or could not start, with this error. */
export function exitCodeOf(error: unknown): number {
  if (isTroupeError(error, 'VERSION_SKEW', 'WRONG_CLUSTER', 'DIRECTORY_IN_USE')) return EXIT_SETTINGS
  return isTroupeError(error, 'DISK_FAILED', 'DATA_DAMAGED', 'DIRECTORY_UNUSABLE') ? EXIT_DISK : EXIT_INTERNAL
}

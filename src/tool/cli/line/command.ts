/** Defines what a subcommand of `troupe` is, and the interface by which it uses the terminal and the cluster. */

import type { OpenOptions } from '../../../api/runtime/options.ts'
import type { Troupe } from '../../../api/runtime/troupe.ts'
import type { FacetDriver } from '../../../contract/contract.ts'
import type { TraceReader } from '../../telemetry/trace-reader.ts'
import type { Screen } from '../terminal/screen.ts'
import type { BackupClient, NodeClient } from './clients.ts'
import type { CommandLine, Syntax } from './command-line.ts'
import type { Printer, Results } from './result.ts'

export interface Command extends Syntax {
  readonly summary: string
  /** The examples of the help page: command lines, each with its effect. */
  readonly examples: readonly (readonly [line: string, meaning: string])[]
  /** The paragraphs of the help page that follow the examples. */
  readonly notes: readonly string[]
  /** Says what the command waits for on a healthy cluster, before its first output; undefined if it does not wait. */
  awaits?(line: CommandLine, client: Client): string | undefined | Promise<string | undefined>
  /** Says what the command waits for before it connects to a cluster. */
  readonly awaitsFirst?: string
  /** The operations that the command shares with routes of the HTTP API. */
  readonly operations?: readonly object[]
  run(line: CommandLine, terminal: Terminal): Results
}

/** The part of `Troupe` that commands use. */
export type Client = Pick<
  Troupe,
  | 'map'
  | 'queue'
  | 'topic'
  | 'subscribe'
  | 'schedule'
  | 'schedules'
  | 'lock'
  | 'rateLimit'
  | 'transaction'
  | 'observe'
  | 'actors'
  | 'workflow'
  | 'workflows'
  | 'cluster'
  | 'health'
  | 'signal'
  | 'close'
>

/** The options of `open` for a client, besides `connect`. Those that are not given come from the environment. */
export type ClientOptions = Pick<OpenOptions, 'namespace' | 'secretFile' | 'tlsCertificate' | 'tlsKey' | 'tlsAuthority'>

/** The options of `open` for other engines. */
export interface DriverChoice extends Pick<OpenOptions, 'drivers'> {
  readonly driver?: FacetDriver
}

/** The terminal and process in which a command runs. */
export interface Terminal extends Printer {
  /** The path of the file that Node runs for the command `troupe`. */
  readonly program: string
  readonly environment: Readonly<Record<string, string | undefined>>
  /** Writes bytes to standard output, and resolves when they are written. */
  write(bytes: Uint8Array): Promise<void>
  /** Yields the bytes of standard input as they arrive. */
  input(): AsyncIterable<Uint8Array>
  /**
   * Returns a signal that SIGINT, SIGTERM and SIGHUP abort from now on, with their name as the reason. They no longer
   * end the process.
   */
  interruption(): AbortSignal
  /** Finds the cluster on this machine. Each call has the same result. */
  localAddresses(): Promise<readonly string[]>
  /** Opens a client of the cluster at these addresses. Without addresses, it has only the engines of `options`. */
  connect(addresses: readonly string[], options?: ClientOptions & DriverChoice): Promise<Client>
  /** Opens a client that uses only the node at this address. */
  connectNode(address: string, options?: ClientOptions): Promise<NodeClient>
  /** Opens the traces that the HTTP servers of the cluster keep. */
  openTraces(addresses: readonly string[], options?: ClientOptions): Promise<TraceReader>
  /** Opens a client that can back up and restore the cluster at these addresses. */
  openBackups(addresses: readonly string[], options?: ClientOptions): Promise<BackupClient>
  /** Opens the driver of the cluster at these addresses, for a migration. */
  openDriver(addresses: readonly string[], options?: ClientOptions): Promise<FacetDriver>
  /** The number of columns of standard output; 120 if it is no terminal. */
  readonly width: number
  /** The screen of the terminal; undefined if standard output is no terminal. */
  readonly screen: Screen | undefined
}

/** Connects the commands to this process and its terminal. */

import type { OpenOptions } from '../../api/runtime/options.ts'
import type { Troupe } from '../../api/runtime/troupe.ts'
import { LONGEST_TIMER_MS } from '../../base/time.ts'
import { COMMAND } from '../../platform/system/command.ts'
import { signalCounter } from '../../platform/system/stop.ts'
import { cleanEnvironment } from '../../platform/system/variables.ts'
import { VERSION } from '../../platform/system/version.ts'
import { secretIn } from './client/client-command.ts'
import { localAddresses } from './client/local-cluster.ts'
import type { ClientSettings } from './line/clients.ts'
import type { ClientOptions, DriverChoice, Terminal } from './line/command.ts'
import type { Run } from './runner.ts'
import {
  drawsProgress,
  eraseProgress,
  ignoreStreamErrors,
  print,
  printError,
  printProgress,
  write,
} from './terminal/output.ts'
import { TerminalScreen } from './terminal/screen.ts'

const CLIENT_VARIABLES: ReadonlySet<string> = new Set([
  'TROUPE_CLUSTER',
  'TROUPE_SECRET',
  'TROUPE_SECRET_FILE',
  'TROUPE_TLS_CERTIFICATE',
  'TROUPE_TLS_KEY',
  'TROUPE_TLS_AUTHORITY',
])

/** How long a process whose command has finished waits for open connections and files before it ends. */
const LEFTOVER_MS = 200
/** The width of tables that go to a file or a pipe. */
const PLAIN_WIDTH = 120

const terminalOf = (program: string): Terminal => ({
  program,
  // The command gets a copy of the environment, because `connect` removes variables from it.
  environment: { ...process.env },
  print,
  write,
  printError,
  printProgress,
  drawsProgress: drawsProgress(),
  input: () => process.stdin,
  interruption,
  localAddresses: localFinder(),
  connect,
  // These clients are loaded on demand, like `open`.
  connectNode: async (address, options) =>
    (await import('./line/clients.ts')).openNodeClient(clientSettings([address], options)),
  openTraces: async (addresses, options) =>
    (await import('../telemetry/trace-reader.ts')).openTraceReader(clientSettings(addresses, options)),
  openBackups: async (addresses, options) =>
    (await import('./line/clients.ts')).openBackupClient(clientSettings(addresses, options)),
  openDriver: async (addresses, options) =>
    (await import('./line/clients.ts')).openClusterDriver(clientSettings(addresses, options)),
  // Ask for the width each time, because the user can resize the terminal.
  get width(): number {
    return process.stdout.columns ?? PLAIN_WIDTH
  },
  screen: process.stdout.isTTY && process.env.TERM !== 'dumb' ? new TerminalScreen() : undefined,
})

function localFinder(): Terminal['localAddresses'] {
  let found: Promise<readonly string[]> | undefined
  return () => (found ??= localAddresses())
}

/** Changes the environment itself, so that all commands and their child processes read the same variables. */
function cleanVariables(): void {
  const clean = cleanEnvironment(process.env)
  for (const name of Object.keys(process.env)) if (!(name in clean)) delete process.env[name]
  for (const [name, text] of Object.entries(clean)) if (process.env[name] !== text) process.env[name] = text
}

/** @param program the file of the `troupe` command */
export async function runInThisProcess(run: Run, program: string): Promise<void> {
  cleanVariables()
  const terminal = terminalOf(program)
  COMMAND.isRunning = true
  ignoreStreamErrors()
  // The timers of drivers keep no process alive, so a command would end while it waits to connect again.
  const alive = setInterval(() => {}, LONGEST_TIMER_MS)
  process.exitCode = await run(process.argv.slice(2), terminal, VERSION).finally(() => clearInterval(alive))
  eraseProgress()
  // End the process: otherwise an attempt to connect to a node that hangs would keep it alive for seconds.
  setTimeout(() => process.exit(), LEFTOVER_MS).unref()
}

/**
 * Removes the environment variables that configure a node, which `open` would read: a client may run in the shell of a
 * node.
 */
async function connect(addresses: readonly string[], options: ClientOptions & DriverChoice = {}): Promise<Troupe> {
  for (const name of Object.keys(process.env)) {
    if (name.startsWith('TROUPE_') && !CLIENT_VARIABLES.has(name)) delete process.env[name]
  }
  COMMAND.isClient = true
  // `troupe start` needs no client, and starts faster without it.
  const { open } = await import('./line/clients.ts')
  return open({ ...options, ...(addresses.length > 0 && { connect: addresses }) } as OpenOptions)
}

/** The settings of a client that is not made by `open`. */
function clientSettings(connect: readonly string[], options: ClientOptions = {}): ClientSettings {
  const { TROUPE_TLS_CERTIFICATE, TROUPE_TLS_KEY, TROUPE_TLS_AUTHORITY, TROUPE_CLUSTER } = process.env
  return {
    connect,
    cluster: TROUPE_CLUSTER || undefined,
    ...secretIn(process.env),
    tlsCertificate: TROUPE_TLS_CERTIFICATE || undefined,
    tlsKey: TROUPE_TLS_KEY || undefined,
    tlsAuthority: TROUPE_TLS_AUTHORITY || undefined,
    ...options,
  }
}

/**
 * Returns a signal that ends the command. The first signal of the system lets the command end in order. One that
 * comes a second or more after it ends the process. The end of the parent process counts as a first signal.
 */
function interruption(): AbortSignal {
  const controller = new AbortController()
  const count = signalCounter()
  const stop = (signal: NodeJS.Signals): void => {
    if (count() === 'second') process.exit(130)
    controller.abort(signal)
  }
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGBREAK'] as const) process.on(signal, stop)
  process.once('disconnect', () => controller.abort('SIGTERM'))
  // Listening for the end of the parent process must not keep this process alive.
  process.channel?.unref()
  return controller.signal
}

/** Runs another program: for a message, or while a lock is held. */

import { type ChildProcess, type SpawnOptions, spawn } from 'node:child_process'
import { constants } from 'node:os'
import { StringDecoder } from 'node:string_decoder'
import { runSystemProgram } from '../../../platform/system/windows.ts'
import { findBatchFile, spawnBatchFile } from './batch-file.ts'

export interface ChildOptions {
  readonly environment: Readonly<Record<string, string | undefined>>
  /** The standard input of the program; undefined: that of this process. */
  readonly input: string | Uint8Array | undefined
  /** Aborts to end the program: with SIGTERM, and after 5 s with SIGKILL. Windows kills it at once. */
  readonly signal: AbortSignal
  /** Whether the program stays in this process's group, so that Ctrl-C at the terminal reaches it too. */
  readonly isForeground: boolean
}

export interface ChildEnding {
  /** The exit code of the program as a shell reports it: 128 plus the signal's number if a signal ended the program. */
  readonly exitCode: number
  readonly how: string
  /** The end of what the program wrote to standard error; empty when that goes directly to the terminal. */
  readonly errorOutput: string
}

/** The exit code that shells report for a command that is not found. */
export const NOT_FOUND = 127

/** The error for a program that cannot be started, because it does not exist or is not executable. */
export class CommandNotRunnable extends Error {
  override readonly name = 'CommandNotRunnable'
}

const REASONS: Readonly<Record<string, string>> = {
  ENOENT: 'there is no such program',
  EACCES: 'it is not executable (chmod +x makes it so)',
}
const KILL_AFTER_MS = 5_000
const COMPLAINT_LIMIT = 300

/** Runs a program to its end. Rejects with {@link CommandNotRunnable} when it cannot be started. */
export async function runChild(words: readonly string[], options: ChildOptions): Promise<ChildEnding> {
  const [file = '', ...rest] = words
  const child = start(file, rest, spawnOptions(options))
  child.stdout?.on('data', (chunk: Buffer) => process.stdout.write(chunk))
  const errorOutput = forwardErrors(child)
  feed(child, options.input)
  const kill = killer(child, options.isForeground)
  let killTimer: NodeJS.Timeout | undefined
  const end = (): void => {
    kill('SIGTERM')
    killTimer = setTimeout(() => kill('SIGKILL'), KILL_AFTER_MS)
  }
  const die = (): void => kill('SIGKILL')
  // The program must not outlive this process, which holds the lock or settles the message.
  process.once('exit', die)
  try {
    const ended = ending(child, file)
    if (options.signal.aborted) end()
    else options.signal.addEventListener('abort', end, { once: true })
    return { ...(await ended), errorOutput: errorOutput() }
  } finally {
    clearTimeout(killTimer)
    options.signal.removeEventListener('abort', end)
    process.off('exit', die)
  }
}

function spawnOptions({ environment: env, input, isForeground }: ChildOptions): SpawnOptions {
  const isWindows = process.platform === 'win32'
  // Windows has no process groups. A hidden console keeps Ctrl-C away, and a program gets one if it inherits no stream.
  if (isWindows && !isForeground && input !== undefined) return { env, stdio: 'pipe', windowsHide: true }
  return {
    env,
    detached: !isForeground && !isWindows,
    stdio: [input === undefined ? 'inherit' : 'pipe', 'inherit', isForeground ? 'inherit' : 'pipe'],
  }
}

function start(file: string, words: readonly string[], options: SpawnOptions): ChildProcess {
  const batchFile = findBatchFile(file)
  if (batchFile === undefined) return spawn(file, words, options)
  if (words.some((word) => /[\r\n]/.test(word)))
    throw new CommandNotRunnable(
      `'${file}' cannot be run: a batch file takes no line break in an argument, so remove it`,
    )
  return spawnBatchFile(batchFile, words, options)
}

function ending(child: ChildProcess, file: string): Promise<Omit<ChildEnding, 'errorOutput'>> {
  return new Promise((resolve, reject) => {
    child.once('error', (error: NodeJS.ErrnoException) => {
      reject(new CommandNotRunnable(`'${file}' cannot be run: ${REASONS[error.code ?? ''] ?? error.message}`))
    })
    child.once('close', (code, signal) => {
      if (signal === null) resolve({ exitCode: code ?? 1, how: `exit code ${code}` })
      else resolve({ exitCode: 128 + (constants.signals[signal] ?? 0), how: `ended by ${signal}` })
    })
  })
}

/**
 * Returns a function that sends a signal to the program. A program in the background has a process group of its own,
 * which ends as a whole.
 */
function killer(child: ChildProcess, isForeground: boolean): (signal: NodeJS.Signals) => void {
  return (signal) => {
    const { pid } = child
    if (pid === undefined) return
    try {
      if (process.platform === 'win32') killTree(child)
      else process.kill(isForeground ? pid : -pid, signal)
    } catch {
      // Ignore the failure: the program has ended already.
    }
  }
}

/** Kills a program on Windows, with the programs that it has started. */
function killTree(child: ChildProcess): void {
  // The id of a program that has ended may belong to another one.
  if (child.exitCode !== null || child.signalCode !== null) return
  runSystemProgram('taskkill', ['/pid', String(child.pid), '/t', '/f'])
  child.kill('SIGKILL')
}

function feed(child: ChildProcess, input: string | Uint8Array | undefined): void {
  // The program may end without reading its input.
  child.stdin?.on('error', () => undefined)
  if (input !== undefined) child.stdin?.end(input)
}

/** Passes the program's standard error on, and remembers its end. */
function forwardErrors(child: ChildProcess): () => string {
  let last = ''
  // A UTF-8 character can lie in two chunks, so the decoder waits for its end.
  const decoder = new StringDecoder('utf8')
  child.stderr?.on('data', (chunk: Buffer) => {
    process.stderr.write(chunk)
    last = (last + decoder.write(chunk)).slice(-COMPLAINT_LIMIT)
  })
  return () => last.trim()
}

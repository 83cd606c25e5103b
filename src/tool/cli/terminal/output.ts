/** Writes the output of commands. A command ends when its output cannot be written. */

import { fstatSync, writeFileSync } from 'node:fs'
import { safeLines } from './text.ts'

/** The error when an output cannot be written: its disk is full, or the program that reads it has ended. */
export class OutputError extends Error {
  override readonly name = 'OutputError'
  /**
   * The exit code of the command: 141 if the reader has closed the pipe, as shells report a program that SIGPIPE has
   * ended; otherwise 1.
   */
  readonly exitCode: number
  /** Whether the reader has closed the pipe, as `head` does: this needs no message. */
  readonly isReaderGone: boolean

  constructor(cause: NodeJS.ErrnoException, name = 'standard output') {
    super(`${name} cannot be written (${cause.code ?? cause.message}): the output is incomplete`, { cause })
    // Windows has two codes for a closed pipe.
    this.isReaderGone = cause.code === 'EPIPE' || cause.code === 'EOF'
    this.exitCode = this.isReaderGone ? 141 : 1
  }
}

/**
 * Writes lines to standard output. Resolves when they are written, and rejects with {@link OutputError}. Files and
 * pipes get them unchanged; for a terminal, control characters are written as in JSON.
 */
export function print(lines: string | readonly string[]): Promise<void> {
  const text = typeof lines === 'string' ? lines : lines.join('\n')
  return write(`${process.stdout.isTTY ? safeLines(text) : text}\n`)
}

/** Writes bytes to standard output, like `print`. */
export function write(bytes: Uint8Array | string): Promise<void> {
  if (process.stdout.isTTY) eraseProgress()
  return new Promise<void>((resolve, reject) => {
    // Node's stream reports success if a file has taken only a part of the bytes.
    if (printsToFile()) resolve(writeFileSync(process.stdout.fd, bytes))
    else process.stdout.write(bytes, (error) => (error ? reject(error) : resolve()))
  }).catch((error: NodeJS.ErrnoException) => {
    throw new OutputError(error)
  })
}

let isFile: boolean | undefined

function printsToFile(): boolean {
  try {
    isFile ??= fstatSync(process.stdout.fd).isFile()
  } catch {
    // Windows cannot describe some devices.
    isFile = false
  }
  return isFile
}

/** Writes a line to standard error, and ignores a failure. */
export function printError(line: string): void {
  eraseProgress()
  process.stderr.write(`${process.stderr.isTTY ? safeLines(line) : line}\n`)
}

export function drawsProgress(): boolean {
  return process.stderr.isTTY === true && process.env.TERM !== 'dumb'
}

const ERASE_LINE = '\r\u001b[K'
/** A program that reads the output may print to the same terminal. A short command draws nothing between its lines. */
const QUIET_MS = 2000
let drawsFrom: number | undefined
let hasProgress = false

/** Writes a line about progress to standard error. In a terminal, the next output replaces it. */
export function printProgress(line: string): void {
  if (drawsProgress()) draw(line)
  else printError(line)
}

function draw(line: string): void {
  drawsFrom ??= performance.now() + (process.stdout.isTTY ? 0 : QUIET_MS)
  if (performance.now() < drawsFrom) return
  // A line that wraps could not be erased.
  process.stderr.write(ERASE_LINE + line.slice(0, (process.stderr.columns || Number.POSITIVE_INFINITY) - 1))
  hasProgress = true
}

export function eraseProgress(): void {
  if (hasProgress) process.stderr.write(ERASE_LINE)
  hasProgress = false
}

/**
 * Listens for errors of the output streams: without a listener, they would end the process. `print` reports errors of
 * standard output.
 */
export function ignoreStreamErrors(): void {
  for (const stream of [process.stdout, process.stderr]) stream.on('error', () => undefined)
}

/** The result of a command, and the one place that prints it: as text for people, or with `--json` for programs. */

import { columns } from '../terminal/layout.ts'
import { json } from '../terminal/text.ts'
import type { CommandLine } from './command-line.ts'
import { EXIT } from './failure.ts'

type Lines = string | readonly string[]

/** A result without `json` and `jsonLines` prints its text also with `--json`. */
export interface Result {
  /** The document that `--json` prints. */
  readonly json?: unknown
  /** The documents that `--json` prints for a list, one in each line. */
  readonly jsonLines?: readonly unknown[]
  /** The output for people. A function saves the work if nobody reads it. */
  readonly text?: Lines | (() => Iterable<string> | Promise<Lines>)
  /** A remark for people, which follows the text on standard error. */
  readonly note?: string | undefined
  /** Whether the result goes to standard error, because it is no part of the command's output. */
  readonly isAside?: boolean
  /** The default is `EXIT.done`. The last result of a command decides. */
  readonly exitCode?: number
}

/** A command returns one result, or yields many. Each is printed before the command goes on. */
export type Results = Result | AsyncIterable<Result> | Promise<Result | AsyncIterable<Result>>

/** The two streams to which a command prints. */
export interface Printer {
  /** Writes lines to standard output, and resolves when they are written. */
  print(lines: Lines): Promise<void>
  /** Writes a line to standard error. */
  printError(line: string): void
  /** Writes a line about progress to standard error. Unlike all other lines, it depends on the speed of the machine. */
  printProgress(line: string): void
  /** Whether standard error is a terminal, in which each line about progress replaces the one before. */
  readonly drawsProgress: boolean
}

export async function printResult(
  result: Result,
  line: CommandLine,
  printer: Pick<Printer, 'print' | 'printError'>,
): Promise<void> {
  const { text = [], note, isAside } = result
  const documents = result.json === undefined ? result.jsonLines : [result.json]
  const isJson = documents !== undefined && line.has('json')
  const given = isJson ? documents.values().map(json) : typeof text === 'function' ? await text() : text
  const lines: string[] = []
  try {
    for (const each of typeof given === 'string' ? [given] : given) lines.push(each)
  } finally {
    // The lines before an unreadable value still count.
    if (isAside === true) for (const each of lines) printer.printError(each)
    else if (lines.length > 0) await printer.print(lines)
  }
  if (note !== undefined && !isJson) printer.printError(note)
}

export async function* eachResult(results: Results): AsyncGenerator<Result> {
  const given = await results
  if (Symbol.asyncIterator in given) yield* given
  else yield given
}

/** Yields the results of `use`, and closes the resource after the last one is printed, or after an error. */
export async function* closing<Resource extends { close(): Promise<void> }>(
  open: () => Promise<Resource>,
  use: (resource: Resource) => Results,
): AsyncGenerator<Result> {
  const resource = await open()
  try {
    yield* eachResult(use(resource))
  } finally {
    await resource.close()
  }
}

/** The result of a command that lists things: a table, or the sentence `none`. */
export function listing(items: readonly unknown[], none: string, rows: readonly (readonly string[])[]): Result {
  return { jsonLines: items, text: items.length === 0 ? none : () => columns(rows) }
}

/** A heading or a summary, which `--json` leaves out. */
export function forPeople(text: Lines): Result {
  return { jsonLines: [], text }
}

/** The result of a command that has not found what it needs. */
export function failed(reason: string, exitCode: number = EXIT.failed): Result {
  return { text: reason, isAside: true, exitCode }
}

/** Yields a result for each item of a stream, until the signal of Ctrl-C aborts, or `--limit` is reached. */
export async function* following<Item>(
  line: CommandLine,
  signal: AbortSignal,
  items: AsyncIterable<Item>,
  resultOf: (item: Item) => Result,
): AsyncGenerator<Result> {
  let left = line.count('limit', 1) ?? Number.POSITIVE_INFINITY
  try {
    for await (const item of items) {
      yield resultOf(item)
      if (--left === 0) break
    }
  } catch (error) {
    if (!signal.aborted) throw error
  }
}

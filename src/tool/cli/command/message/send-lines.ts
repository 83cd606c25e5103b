/** Sends each line of standard input, and says after a failure which lines have taken effect. */

import { isTroupeError, TroupeError } from '../../../../base/error.ts'
import type { Terminal } from '../../line/command.ts'
import { type CommandLine, UsageError } from '../../line/command-line.ts'
import { type InputLine, readLines } from '../../line/input.ts'

/** How many ranges of lines an error names. */
const SHOWN_RANGES = 10

/** The functions that read and send lines. */
export interface LinePorts<Value> {
  /** Reads a line, which an error names as `what`. */
  readonly parse: (text: string, what: string) => Value
  readonly send: (values: readonly Value[]) => Promise<unknown>
}

/**
 * Sends the lines of standard input that have arrived together in one call of `send`, and none of them if one is
 * invalid. Resolves with the number of sent values.
 */
export async function sendLines<Value>(
  line: CommandLine,
  terminal: Terminal,
  { parse, send }: LinePorts<Value>,
): Promise<number> {
  let sent = 0
  let next = 1
  let batch: readonly InputLine[] = []
  try {
    for await (const lines of readLines(line, terminal)) {
      batch = lines
      const values = lines.map(({ number, text }) => parse(text, `line ${number}`))
      if (values.length > 0) await send(values)
      sent += values.length
      next = (lines.at(-1)?.number ?? next - 1) + 1
      batch = []
    }
  } catch (error) {
    throw failureOf(error, next, batch)
  }
  return sent
}

/**
 * Tells after a failed call which lines of standard input have taken effect.
 *
 * @param next the first line that was not sent before the failed call
 * @param batch the lines of the failed call
 */
function failureOf(error: unknown, next: number, batch: readonly InputLine[]): unknown {
  const done = next === 1 ? 'no line was sent' : `the lines before ${next} were sent: go on with line ${next}`
  if (error instanceof UsageError) return new UsageError(`${error.message}; ${done}`, error.command)
  if (!isTroupeError(error)) return error
  const { sent } = error.details
  const cause = Array.isArray(sent) && isTroupeError(error.cause) ? error.cause : error
  const { code, message, outcome } = cause
  const state = outcome === 'unknown' ? 'may not have been sent' : 'were not sent'
  const left = Array.isArray(sent) ? batch.filter((_, at) => sent[at] === undefined) : batch
  const places = [...ranges(left.map(({ number }) => number)), `all after ${batch.at(-1)?.number}`].join(', ')
  const effect = batch.length === 0 ? done : `these lines ${state}: ${places}`
  return new TroupeError(code, `${message}; ${effect}`, { cause: error, outcome })
}

/** Formats numbers of lines as ranges, such as `5` and `9-12`. */
function ranges(numbers: readonly number[]): readonly string[] {
  const found: [number, number][] = []
  for (const number of numbers) {
    const last = found.at(-1)
    if (last?.[1] === number - 1) last[1] = number
    else found.push([number, number])
  }
  const texts = found.map(([from, to]) => (from === to ? `${from}` : `${from}-${to}`))
  return texts.length <= SHOWN_RANGES ? texts : [...texts.slice(0, SHOWN_RANGES), '…']
}

/** Reads values and headers from the command line. */

import { getHeapStatistics } from 'node:v8'
import { defined } from '../../../base/argument.ts'
import { messageOf } from '../../../base/error.ts'
import { JSON_ITEMS_LIMIT } from '../../../base/limit.ts'
import { checkNesting, type JsonLimits, roundedNumber } from '../../../base/value/json.ts'
import { HEADERS } from '../../operation/dataset.ts'
import type { Terminal } from './command.ts'
import type { CommandLine, Flags } from './command-line.ts'
import { ENCODING_FLAG, isFilled, readInput, readLines, standardInput } from './input.ts'

export const JSON_VALUE_FLAG: Flags = { 'json-value': { help: 'parse VALUE as JSON' } }
/** The options of commands that can read a value from standard input. */
export const VALUE_FLAGS: Flags = { ...JSON_VALUE_FLAG, ...ENCODING_FLAG }

/** A record can have two values of the full size, if they are in conflict. */
const OF_VALUE: JsonLimits = { parts: JSON_ITEMS_LIMIT, items: 2 * JSON_ITEMS_LIMIT, remedy: 'divide it' }
/** A message or a transaction can have more. Reading takes up to 400 bytes for an object, and 100 for an item. */
const OF_MESSAGE: JsonLimits = {
  parts: Math.floor(getHeapStatistics().heap_size_limit / 800),
  items: Math.floor(getHeapStatistics().heap_size_limit / 200),
  remedy: 'divide it, or give this command more memory with NODE_OPTIONS=--max-old-space-size=MEGABYTES',
}

/** Reads the parameter at this place as a value. For the parameter `-` it reads standard input. */
export async function givenValue(line: CommandLine, at: number, terminal: Terminal): Promise<unknown> {
  const given = line.parameter(at)
  const text = given === '-' ? await readInput(line, terminal) : given
  // Warn about a text that looks like an object: `troupe map get` prints both alike.
  if (terminal.screen !== undefined && !line.has('json-value') && /^\s*[{[].*[}\]]\s*$/s.test(text)) {
    terminal.printError('troupe: this value is a text; with --json-value it becomes an object')
  }
  return parseValue(line, text)
}

/** Reads a value from each line of standard input that is not blank. */
export async function* lineValues(
  line: CommandLine,
  terminal: Terminal,
): AsyncGenerator<readonly { readonly number: number; readonly value: unknown }[]> {
  for await (const lines of readLines(line, standardInput(terminal)))
    yield lines
      .filter(isFilled)
      .map(({ number, text }) => ({ number, value: parseValue(line, text, `line ${number}`) }))
}

/**
 * Parses a value of the command line.
 *
 * @param what the text, as the subject of an error message
 */
export function parseValue(line: CommandLine, text: string, what = 'VALUE'): unknown {
  return line.has('json-value') ? parseJson(line, text, { what, where: 'with --json-value, ' }) : text
}

/** Parses JSON of the user. Refuses numbers that JavaScript would round. */
export function parseJson(
  line: CommandLine,
  text: string,
  { what, where = '' }: { readonly what: string; readonly where?: string },
): unknown {
  checkNesting(text, what, ['queue send', 'import queue', 'transaction'].includes(line.name) ? OF_MESSAGE : OF_VALUE)
  let value: unknown
  try {
    value = JSON.parse(text)
  } catch (error) {
    const problem = `got '${text.trim().slice(0, 40)}': ${messageOf(error)}`
    throw line.wrong(`${where}${what} must be JSON, ${problem.replaceAll(/\s*\n\s*/g, ' ')}`)
  }
  const rounded = roundedNumber(text)
  if (rounded === undefined) return value
  throw line.wrong(`${what}: a JSON number cannot hold ${rounded} exactly: put the number in quotes`)
}

/** Returns the headers that the option `--header` gives. */
export function headersOf(line: CommandLine): { readonly headers?: Readonly<Record<string, string>> } {
  return defined({ headers: line.read('header', HEADERS) })
}

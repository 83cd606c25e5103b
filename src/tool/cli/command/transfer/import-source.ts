/** Opens the input of `troupe import`, recognises its format, and reads its records. */

import { createReadStream } from 'node:fs'
import { stat } from 'node:fs/promises'
import { unknownName } from '../../../../base/argument.ts'
import type { Terminal } from '../../line/command.ts'
import type { CommandLine, Flags } from '../../line/command-line.ts'
import { ENCODING_FLAG, type Input, isFilled, lookAhead, readLines, standardInput } from '../../line/input.ts'
import type { Numbered } from '../message/send-lines.ts'
import { type Item, type Items, inOtherCase } from './format/item.ts'
import { jsonItems } from './format/json-reader.ts'
import { type RecordLine, readRecord } from './format/record-line.ts'

export const SOURCE_FLAGS: Flags = {
  key: { value: 'NAME', help: 'the member or column that has the key of a plain object' },
  plain: { help: 'each object or row is a value as a whole, even if it has a member "value"' },
  format: { value: 'FORMAT', help: 'json, jsonl (a value in each line) or csv; default: detected from the input' },
  typed: { value: 'NAME,…', help: 'CSV: these columns have numbers, true, false or other JSON; all others have texts' },
  separator: { value: 'CHARACTER', help: "CSV: default: the one of , ; | and 'tab' that fits" },
  'header-line': { value: 'N', help: 'CSV: the line with the names of the columns; default: the first below a title' },
  columns: { value: 'NAME,…', help: 'CSV: the names for a file without a header; with --header-line, they replace it' },
  decimal: { value: 'MARK', help: 'CSV: point or comma, for --typed; default: the one that the first numbers show' },
  ...ENCODING_FLAG,
}

/** From how many lines the separator of CSV is guessed. */
const FIRST_LINES = 100
/** How many keys of plain objects are kept, to notice a column whose values are not unique. */
const COMPARED_KEYS = 100_000
/** The first bytes of files that people take for tables, each with the way to get the text. */
const PACKED: readonly (readonly [start: string, what: string])[] = [
  ['PK\u0003\u0004', 'a workbook or a ZIP file: save its sheet as CSV'],
  ['\u00d0\u00cf\u0011\u00e0', 'a workbook: save its sheet as CSV'],
  ['\u001f\u008b', 'compressed: unpack it with gunzip'],
]

export interface ImportSource extends Input {
  /** The bytes of a file; undefined for a pipe, which cannot be read twice. */
  readonly size: number | undefined
}

export async function sourceOf(line: CommandLine, terminal: Terminal): Promise<ImportSource> {
  const name = line.parameter(1)
  if (name === '' || name === '-') return { ...standardInput(terminal), size: undefined }
  const refuse = (error: NodeJS.ErrnoException): never => {
    throw line.wrong(`${name} cannot be read (${error.code ?? error.message})`)
  }
  async function* bytes(): AsyncGenerator<Uint8Array> {
    try {
      yield* createReadStream(name)
    } catch (error) {
      refuse(error as NodeJS.ErrnoException)
    }
  }
  const found = await stat(name).catch(refuse)
  return { name, bytes, size: found.isFile() ? found.size : undefined }
}

export interface Reading {
  /** The members that a record can have. It must have the first one. */
  readonly fields: ReadonlySet<string>
  /** Gets remarks about input that is valid, but may not be meant. */
  readonly onNote: (note: string) => void
}

export async function readRecords(line: CommandLine, input: Input, reading: Reading): Promise<Numbered<RecordLine>> {
  const { fields, onNote } = reading
  const lines = readLines(line, { name: input.name, bytes: () => refusingPacked(line, input) })
  // JSON Lines take effect while they arrive, so only CSV waits for more lines.
  const [start, all] = await lookAhead(lines, (read) => read.length >= FIRST_LINES || read.some(looksLikeJson))
  const first = start.find(isFilled)?.text ?? '{}'
  const format = line.choice('format', ['json', 'jsonl', 'csv']) ?? formatOf(line, input, start.slice(0, FIRST_LINES))
  if (format !== 'csv') return recordsOf(line, jsonItems(line, all, first), reading)
  const { csvItems } = await import('./format/csv-reader.ts')
  const options = {
    start: start.slice(0, FIRST_LINES),
    fields: asksForPlain(line) ? new Set<string>() : fields,
    onNote,
  }
  return recordsOf(line, csvItems(line, all, options), reading)
}

async function* refusingPacked(line: CommandLine, input: Input): AsyncGenerator<Uint8Array> {
  let isFirst = true
  for await (const chunk of input.bytes()) {
    const start = isFirst ? String.fromCharCode(...chunk.subarray(0, 4)) : ''
    const [, what] = PACKED.find(([mark]) => start.startsWith(mark)) ?? []
    if (what !== undefined) throw line.wrong(`${input.name} is ${what}`)
    isFirst = false
    yield chunk
  }
}

function asksForPlain(line: CommandLine): boolean {
  return line.has('plain') || line.has('key')
}

function looksLikeJson({ text }: { readonly text: string }): boolean {
  return /^\s*(\{|\[\s*($|[[\]{"\d]|-\d|(true|false|null)\s*($|[,\]])))/.test(text)
}

function formatOf(line: CommandLine, { name }: Input, start: readonly { readonly text: string }[]): 'json' | 'csv' {
  if (
    /\.[ct]sv$/i.test(name) ||
    ['typed', 'separator', 'header-line', 'columns', 'decimal'].some((flag) => line.has(flag))
  )
    return 'csv'
  if (/\.(jsonl?|ndjson)$/i.test(name) || start.some(looksLikeJson) || !start.some(isFilled)) return 'json'
  if (line.has('key') || start.some(({ text }) => /[,;\t|]/.test(text))) return 'csv'
  throw line.wrong(
    `${name} has neither JSON objects nor several columns: name its format with --format, or give --columns value for a list`,
  )
}

/** The first item decides whether all are records, such as {"key":…,"value":…}, or plain values. */
function recordsOf(line: CommandLine, { unit, batches }: Items, { fields, onNote }: Reading): Numbered<RecordLine> {
  const isTold = asksForPlain(line)
  const isMap = fields.values().next().value === 'key'
  const key = line.text('key') ?? (isMap ? 'key' : undefined)
  let isPlain: boolean | undefined = isTold || undefined
  const recordOf = ({ number, content, length }: Item): RecordLine => {
    const what = `${unit} ${number}`
    const hasValue = typeof content === 'object' && content !== null && 'value' in content
    isPlain ??= !hasValue
    if (isPlain && hasValue && !isTold)
      throw line.wrong(`${what} has the member "value", unlike the first ${unit}: add --plain if it is a plain object`)
    const given = isPlain
      ? { value: content, ...(key !== undefined && { key: keyIn(line, content, key, what) }) }
      : content
    return readRecord(line, { given, number, length, what }, fields)
  }
  async function* records(): AsyncGenerator<readonly RecordLine[]> {
    const keys = new Set<string | undefined>()
    let repeated = 0
    for await (const items of batches) {
      const found = items.map(recordOf)
      for (const { options } of isMap && isPlain === true ? found : []) {
        if (keys.has(options.key)) repeated++
        else if (keys.size < COMPARED_KEYS) keys.add(options.key)
      }
      yield found
    }
    if (repeated > 0)
      onNote(
        `troupe: a later record replaces an earlier one with the same key, ${repeated} ${repeated === 1 ? 'time' : 'times'}`,
      )
  }
  return { unit, batches: records() }
}

function keyIn(line: CommandLine, content: unknown, name: string, what: string): string {
  const members = new Map(typeof content === 'object' && content !== null ? Object.entries(content) : [])
  const found = members.has(name) ? name : inOtherCase(line, name, [...members.keys()])
  const key: unknown = members.get(found ?? name)
  if (typeof key === 'number' || (typeof key === 'string' && key !== '')) return String(key)
  if (found !== undefined) throw line.wrong(`${what}: its key '${name}' must be a number, or a text that is not empty`)
  const missing = unknownName(`${what} has no member or column`, name, [...members.keys()].slice(0, 20))
  throw line.wrong(`${missing} (--key names the one that has the key)`)
}

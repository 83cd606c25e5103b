/** Splits CSV into rows while it arrives, and finds its separator. */

import { CsvError, Parser } from 'csv-parse'
import { PAYLOAD_LIMIT_BYTES } from '../../../../../base/limit.ts'
import type { CommandLine } from '../../../line/command-line.ts'
import { type InputLine, isFilled, type Lines } from '../../../line/input.ts'
import { MOST_COLUMNS } from './csv-cell.ts'

/** A row that is not empty. */
export interface Row {
  /** The line in which it begins. */
  readonly number: number
  readonly cells: readonly string[]
}

/** From how many characters the separator is guessed. */
const GUESSED_FROM = 1_000_000
const SEPARATORS = [',', ';', '\t', '|']
/** Excel reads the separator from a first line such as `sep=;`. */
const SEPARATOR_LINE = /^"?sep=(.)"?\s*$/i

/**
 * Returns the separator that occurs in the most of the first lines, outside of quotes. The library's `delimiter_auto`
 * throws for a character beyond ASCII.
 */
export function separatorOf(line: CommandLine, start: readonly InputLine[]): string {
  const given = line.text('separator')?.replace(/^(tab|\\t)$/, '\t')
  if (given !== undefined && !/^[^"\n\r]$/.test(given))
    throw line.wrong(`--separator must be one character or 'tab', got '${given}'`)
  const named = given ?? SEPARATOR_LINE.exec(start[0]?.text ?? '')?.[1]
  if (named !== undefined) return named
  const heads = start.map((each) => each.text.slice(0, GUESSED_FROM))
  const text = heads.join('\n').slice(0, GUESSED_FROM)
  const unquoted = text.replaceAll(/"(?<=(?:^|[,;\t|] *)")[^"]*(?:""[^"]*)*(?:"|$(?!.))/gms, '').split('\n')
  const counts = SEPARATORS.map((separator) => unquoted.filter((row) => row.includes(separator)).length)
  const most = Math.max(1, ...counts)
  const [found = ',', other] = SEPARATORS.filter((_, at) => counts[at] === most)
  if (other === undefined) return found
  const shown = (separator: string): string => separator.replace('\t', 'tab')
  throw line.wrong(`both '${shown(found)}' and '${shown(other)}' can separate the cells: choose one with --separator`)
}

export async function* readRows(line: CommandLine, lines: Lines, separator: string): AsyncGenerator<readonly Row[]> {
  const rows: Row[] = []
  let next = 1
  const parser = new Parser({
    delimiter: separator,
    record_delimiter: '\n',
    trim: true,
    relax_quotes: true,
    relax_column_count: true,
    max_record_size: PAYLOAD_LIMIT_BYTES,
    ignore_last_delimiters: MOST_COLUMNS + 1,
    on_record: (cells, { lines: last }) => {
      if (cells.length > MOST_COLUMNS)
        throw line.wrong(`the row in line ${next} must have at most ${MOST_COLUMNS} cells, and has more: divide it`)
      if (cells.some((text) => isFilled({ text }))) rows.push({ number: next, cells })
      next = last + 1
      return null
    },
  })
  const refuse = (error: unknown): never => {
    if (!(error instanceof CsvError)) throw error
    const cause = error.code.includes('QUOTE') ? 'a quote that is not closed where its cell ends' : error.message
    throw line.wrong(`the row in line ${next} has ${cause}: write a quote within a cell as ""`)
  }
  // The callbacks get each error as well.
  parser.on('error', () => undefined)
  const feed = (act: (done: (error?: Error | null) => void) => void): Promise<void> =>
    new Promise<void>((resolve, reject) => act((error) => (error ? reject(error) : resolve()))).catch(refuse)
  for await (const batch of lines) {
    const texts = batch.map(({ number, text }) => (number === 1 && SEPARATOR_LINE.test(text) ? '\n' : `${text}\n`))
    await feed((done) => parser.write(texts.join(''), done))
    yield rows.splice(0)
  }
  await feed((done) => parser.end(done))
  yield rows
}

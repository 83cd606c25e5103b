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

/** Returns the separator that splits the most of the first lines into equally many cells. */
export function separatorOf(line: CommandLine, start: readonly InputLine[]): string {
  const given = line.text('separator')?.replace(/^(tab|\\t)$/, '\t')
  if (given !== undefined && !/^[^"\n\r]$/.test(given))
    throw line.wrong(`--separator must be one character or 'tab', got '${given}'`)
  const named = given ?? SEPARATOR_LINE.exec(start[0]?.text ?? '')?.[1]
  if (named !== undefined) return named
  const heads = start.map((each) => each.text.slice(0, GUESSED_FROM))
  const text = heads.join('\n').slice(0, GUESSED_FROM)
  const unquoted = text.replaceAll(/"(?<=(?:^|[,;\t|] *)")[^"]*(?:""[^"]*)*(?:"|$(?!.))/gms, '').split('\n')
  const fits = SEPARATORS.map((separator) => ({ separator, ...commonWidth(unquoted, separator) }))
  const [best, second] = fits.sort((a, b) => b.rows - a.rows || b.width - a.width)
  if (best === undefined || second === undefined || second.rows === 0 || second.rows < best.rows)
    return best?.separator ?? ','
  const width = line.list('columns')?.length
  if (best.width === width && second.width !== width) return best.separator
  // Commas between digits are decimal commas, and those before a blank in the header belong to a name.
  const hasCommas = unquoted.some((row, at) => /(?<!\d),|,(?!\d)/.test(at === 0 ? row.replaceAll(', ', '') : row))
  const isDecimal = best.separator === ',' && !hasCommas
  if (isDecimal || (second.width === width && best.width !== width)) return second.separator
  if (best.width === width)
    throw line.wrong(
      `both '${best.separator}' and '${second.separator}' give ${width} columns: choose one with --separator`,
    )
  return best.separator
}

function commonWidth(lines: readonly string[], separator: string): { readonly width: number; readonly rows: number } {
  const widths = lines.map((text) => text.split(separator).length).filter((width) => width > 1)
  const counts = widths.map((width) => ({ width, rows: widths.filter((other) => other === width).length }))
  return counts.sort((a, b) => b.rows - a.rows || b.width - a.width)[0] ?? { width: 1, rows: 0 }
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

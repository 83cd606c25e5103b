/** Finds the header of a table, and tells it from a row of data. */

import type { CommandLine } from '../../../line/command-line.ts'
import { MEMBER_PREFIX } from './csv-cell.ts'
import type { Row } from './csv-rows.ts'

/** Among how many rows the header must be. */
export const FIRST_ROWS = 100
/** The forms of e-mail addresses and UUIDs. */
const IDS = [/^[^\s@]{1,64}@[\w-]{1,63}\.[a-z]/i, /^[\da-f]{8}-[\da-f]{4}-/i]
/** The same, and those of URLs and dates. */
const DATA = [...IDS, /^https?:\/\//, /^\d{1,4}([-./])\d\d?\1\d/]
const NUMBER = /^[-+]?\d[\d.,]*$/
const NO_HEADER = 'name the columns with --columns'

/** Returns the names of the columns. Their row has the number 0 if the file has no header. */
export function headerOf(line: CommandLine, read: readonly Row[]): Row | undefined {
  const given = line.count('header-line', 1)
  const named = read.find(({ number }) => number === given)
  if (given !== undefined && named === undefined) throw line.wrong(`--header-line is ${given}, but no row begins there`)
  const cells = line.list('columns')
  if (cells === undefined) return named ?? guessedHeader(line, read.slice(0, FIRST_ROWS))
  if (cells.length === 0) throw line.wrong('--columns must have names, such as id,email, but is empty')
  const [first] = read
  const hasThem = first !== undefined && first.cells.join().toLowerCase() === cells.join().toLowerCase()
  return { number: given ?? (hasThem ? first.number : 0), cells }
}

/** The header is the row that names the key, or else the first one that is more than a title in its first cell. */
function guessedHeader(line: CommandLine, rows: readonly Row[]): Row | undefined {
  const key = line.text('key')?.toLowerCase()
  const left = Math.min(...rows.map(({ cells }) => cells.findIndex((cell) => cell !== '')))
  const header =
    rows.find(({ cells }) => cells.some((cell) => cell.toLowerCase() === key)) ??
    rows.find(({ cells }) => cells.slice(left + 1).some((cell) => cell !== '')) ??
    rows[0]
  if (header === undefined) return undefined
  const data = dataIn(header, rows[rows.indexOf(header) + 1] ?? header)
  if (data === undefined || isNamed(line, header)) return header
  const remedy = `${NO_HEADER}, or give --header-line ${header.number} if it is the header`
  throw line.wrong(`line ${header.number} must be the header, but '${data}' looks like data: ${remedy}`)
}

/** Returns a cell that has the form of the data below it. Beside a word, dates and URLs can be names. */
function dataIn({ cells }: Row, below: Row): string | undefined {
  const hasWord = cells.some((cell) => cell !== '' && ![...DATA, NUMBER].some((form) => form.test(cell)))
  const forms = hasWord ? IDS : DATA
  return cells.find((cell, at) => {
    return !cell.startsWith(MEMBER_PREFIX) && forms.some((form) => form.test(cell) && form.test(below.cells[at] ?? ''))
  })
}

/** Whether an option has a name of this row. A number may be meant as the position of a column, and proves nothing. */
function isNamed(line: CommandLine, { cells }: Row): boolean {
  const names = [line.text('key') ?? [], line.list('typed') ?? []].flat().map((name) => name.toLowerCase())
  return cells.some((cell) => !NUMBER.test(cell) && names.includes(cell.toLowerCase()))
}

/** Says which line counts as the header, unless the options or the fields of records prove it. */
export function headerNote(
  line: CommandLine,
  header: Row,
  rows: readonly Row[],
  hasRecords: boolean,
): string | undefined {
  const { number, cells } = header
  if (number === 0) return undefined
  if (number !== rows[0]?.number) return `the header is in line ${number}; the lines above it are left out`
  if (line.has('header-line')) return undefined
  if (line.has('columns')) return `line ${number} has the names of --columns, and is left out`
  if (hasRecords || isNamed(line, header)) return undefined
  const remedy = `if it is data, ${NO_HEADER}; if it is a title, give --header-line`
  return `line ${number} counts as the header (${cells.join().slice(0, 60)}): ${remedy}`
}

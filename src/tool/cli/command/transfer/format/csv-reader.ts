/** Reads CSV as spreadsheets save it: finds the header below any title, and makes an object of each further row. */

import { unknownName } from '../../../../../base/argument.ts'
import type { CommandLine } from '../../../line/command-line.ts'
import { type InputLine, type Lines, lookAhead } from '../../../line/input.ts'
import { parseJson } from '../../../line/value.ts'
import { MEMBER_PREFIX, unguarded } from './csv-cell.ts'
import { FIRST_ROWS, headerNote, headerOf } from './csv-header.ts'
import { CsvNumbers } from './csv-numbers.ts'
import { type Row, readRows, separatorOf } from './csv-rows.ts'
import { type Item, type Items, inOtherCase } from './item.ts'

/** About how many members the objects of a batch may have. A short row has one for each column, too. */
const BATCH_CELLS = 100_000
const SUM = /^(grand )?(totals?|sum|summe|gesamt):?$/i
/** The fields of records that are no texts. */
const TYPED_FIELDS = ['headers', 'priority', 'others']

export interface CsvOptions {
  /** The first lines of the input. */
  readonly start: readonly InputLine[]
  /** The fields of a record; none if the rows are plain objects in any case. */
  readonly fields: ReadonlySet<string>
  readonly onNote: (note: string) => void
}

export function csvItems(line: CommandLine, lines: Lines, { start, fields, onNote }: CsvOptions): Items {
  const tell = (note: string): void => onNote(`troupe: ${note}`)
  async function* batches(): AsyncGenerator<readonly Item[]> {
    const separator = separatorOf(line, start)
    const [first, all] = await lookAhead(readRows(line, lines, separator), (rows) => {
      return rows.length >= FIRST_ROWS && (rows.at(-FIRST_ROWS)?.number ?? 0) >= (line.count('header-line') ?? 0)
    })
    const header = headerOf(line, first)
    if (header === undefined) return
    const table = new Table(line, header, fields, new CsvNumbers(line, separator))
    const sample = first.filter(({ number }) => number > header.number).slice(0, FIRST_ROWS)
    for (const row of sample) table.learn(row)
    const note = headerNote(line, header, first, table.hasRecords)
    if (note !== undefined) tell(note)
    if (table.otherReading !== undefined) {
      const options = `${header.number > 0 ? `--header-line ${header.number} ` : ''}--columns ${table.otherReading.join()}`
      tell(`each row counts as a plain object: if the columns are the fields of records, give ${options}`)
    }
    let hasIndex = false
    let last = header
    for await (const rows of all) {
      last = rows.at(-1) ?? last
      const below = rows.filter(({ number }) => number > header.number)
      for (const { number } of below.filter((row) => table.isHeader(row)))
        tell(`line ${number} repeats the header, and is left out`)
      if (!hasIndex && below.some((row) => table.hasIndex(row))) {
        hasIndex = true
        tell(
          `the first column has no name, and is left out as the numbers of the rows: to keep it, ${renaming(header)}`,
        )
      }
      const data = below.filter((row) => !table.isHeader(row))
      const step = Math.ceil(BATCH_CELLS / header.cells.length)
      for (let at = 0; at < data.length; at += step) yield data.slice(at, at + step).map((row) => table.itemOf(row))
    }
    if (last !== header && SUM.test(last.cells.find((cell) => cell !== '') ?? ''))
      tell(`line ${last.number} counts as a record, although it looks like the sum of the others`)
  }
  return { unit: 'line', batches: batches() }
}

function renaming({ number }: Row): string {
  return `give --header-line ${number} and name all columns with --columns`
}

/** Returns the names as records spell them; undefined unless they are the fields of records, in any case. */
function recordNames(given: readonly string[], fields: ReadonlySet<string>): readonly string[] | undefined {
  const spelled = new Map(Array.from(fields, (field) => [field.toLowerCase(), field]))
  const all = given.map((name) => spelled.get(name.toLowerCase()) ?? name.replace(/^value\./i, MEMBER_PREFIX))
  const names = all.filter((name) => name !== '')
  const isOfValue = (name: string): boolean => name === 'value' || name.startsWith(MEMBER_PREFIX)
  const areFields = fields.size > 0 && names.some(isOfValue) && names.every((n) => fields.has(n) || isOfValue(n))
  return areFields && new Set(names).size === names.length ? all : undefined
}

/** A plain object has no member `value`, and in a map it has the member `key`. */
function canBePlain(names: readonly string[], [needed]: ReadonlySet<string>): boolean {
  return !names.includes('value') && (needed !== 'key' || names.includes(needed))
}

class Table {
  readonly #line: CommandLine
  readonly #header: Row
  /** The name of each column; empty for a column that must have no content. */
  readonly #names: readonly string[]
  readonly #numbers: CsvNumbers
  readonly #typed: ReadonlySet<string>
  /** Whether the columns are the fields of records, as in an export. */
  readonly hasRecords: boolean
  /** The names that would make records of these plain objects. They differ only in their case. */
  readonly otherReading: readonly string[] | undefined

  constructor(line: CommandLine, header: Row, fields: ReadonlySet<string>, numbers: CsvNumbers) {
    this.#line = line
    this.#header = header
    this.#numbers = numbers
    const given = header.cells.map((cell) => cell.trim())
    const ofRecords = recordNames(given, fields)
    this.hasRecords = ofRecords !== undefined && (ofRecords.join() === given.join() || !canBePlain(given, fields))
    this.#names = (this.hasRecords && ofRecords) || given
    this.otherReading = this.hasRecords ? undefined : ofRecords
    const names = this.#names.filter((name) => name !== '')
    if (new Set(names).size < names.length) {
      const sorted = names.toSorted()
      throw this.#wrongHeader(`has the name '${sorted.find((name, at) => name === sorted[at + 1])}' twice`)
    }
    const typed = (line.list('typed') ?? []).map((name) => {
      const found =
        [name, MEMBER_PREFIX + name].find((each) => names.includes(each)) ??
        inOtherCase(line, name, names) ??
        inOtherCase(line, MEMBER_PREFIX + name, names)
      if (found === undefined) throw line.wrong(unknownName('the table has no column', name, names))
      return found
    })
    this.#typed = new Set([...typed, ...(this.hasRecords ? TYPED_FIELDS : [])])
  }

  /** Files that were joined repeat their header. */
  isHeader({ cells }: Row): boolean {
    return this.#header.number > 0 && this.#header.cells.every((name, at) => name.trim() === (cells[at] ?? '').trim())
  }

  /** pandas and R write the number of each row into a first column without a name. */
  hasIndex({ cells }: Row): boolean {
    return this.#names[0] === '' && /^\d+$/.test(cells[0] ?? '')
  }

  /** Looks for the decimal mark. */
  learn({ number, cells }: Row): void {
    for (const [at, column] of this.#names.entries())
      if (this.#typed.has(column)) this.#numbers.learn({ column, number, text: cells[at] ?? '' })
  }

  itemOf(row: Row): Item {
    const { number, cells } = row
    const stray = cells.findIndex((cell, at) => cell !== '' && !this.#names[at] && (at > 0 || !this.hasIndex(row)))
    if (stray >= 0)
      throw this.#wrongHeader(
        `has no name for column ${stray + 1}, in which line ${number} has '${cells[stray]}'`,
        stray < this.#names.length ? renaming(this.#header) : undefined,
      )
    // Spreadsheets leave out empty cells at the end of a row. A single cell is rather a remark, or has another separator.
    if (cells.length === 1 && this.#names.length > 1)
      throw this.#wrongHeader(`has ${this.#names.length} columns, but line ${number} has only one`)
    const given = this.#names.flatMap((name, at) => (name === '' ? [] : [[name, cells[at] ?? ''] as const]))
    const length = cells.reduce((sum, cell) => sum + cell.length, 0)
    if (this.hasRecords) return { number, length, content: this.#recordOf(given, number) }
    const members = given.map(([name, cell]) => [name, this.#valueOf(name, cell, number)])
    return { number, length, content: Object.fromEntries(members) }
  }

  #recordOf(given: readonly (readonly [name: string, cell: string])[], number: number): object {
    const fields: [string, unknown][] = []
    const members: [string, unknown][] = []
    for (const [name, cell] of given) {
      const value = this.#valueOf(name, unguarded(cell), number)
      if (name.startsWith(MEMBER_PREFIX)) members.push([unguarded(name).slice(MEMBER_PREFIX.length), value])
      else if (cell !== '' || name === 'value') fields.push([name, value])
    }
    const record = Object.fromEntries(fields)
    const isWhole = members.length === 0 || (record.value ?? '') !== ''
    return isWhole ? record : { ...record, value: Object.fromEntries(members) }
  }

  #valueOf(name: string, cell: string, number: number): unknown {
    if (!this.#typed.has(name)) return cell
    // Spreadsheets write TRUE and FALSE.
    const text = cell === '' ? 'null' : cell.replace(/^(true|false)$/i, (word) => word.toLowerCase())
    const json = this.#numbers.jsonOf({ column: name, number, text })
    return parseJson(this.#line, json, { what: `the column '${name}' in line ${number}`, where: 'with --typed, ' })
  }

  #wrongHeader(problem: string, remedy = 'give --separator, --header-line or --columns'): Error {
    const names = this.#line.has('columns') ? '--columns' : `the header in line ${this.#header.number}`
    return this.#line.wrong(`${names} ${problem}: correct the file, or ${remedy}`)
  }
}

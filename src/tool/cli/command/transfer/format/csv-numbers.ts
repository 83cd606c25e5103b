/** Reads numbers with decimal commas and thousands separators. All numbers of a file have the same decimal mark. */

import type { CommandLine } from '../../../line/command-line.ts'

const DECIMAL_MARKS = ['point', 'comma'] as const
type DecimalMark = (typeof DECIMAL_MARKS)[number]

/** The groups of digits may be those of India, such as 12,34,567. */
const FORMS: Readonly<Record<DecimalMark, RegExp>> = {
  point:
    /^([-−+]?)(\d+|[1-9]\d{0,2}([,'’\p{Zs}])(?:(?:\d{3}\3){0,99}|(?:\d\d,){1,99})\d{3})(?:\.(\d+))?(e[-+]?\d+)?$/iu,
  comma: /^([-−+]?)(\d+|[1-9]\d{0,2}([.'’\p{Zs}])(?:\d{3}\3){0,99}\d{3})(?:,(\d+))?(e[-+]?\d+)?$/iu,
}
const REMEDY = 'give --decimal point or --decimal comma'

export interface Cell {
  readonly column: string
  /** The line of its row. */
  readonly number: number
  readonly text: string
}

export class CsvNumbers {
  readonly #line: CommandLine
  readonly #given: DecimalMark | undefined
  readonly #isCommaSeparated: boolean
  /** The mark of the file, and the cell that has decided it. */
  #known: (Cell & { readonly mark: DecimalMark }) | undefined

  constructor(line: CommandLine, separator: string) {
    this.#line = line
    this.#given = line.choice('decimal', DECIMAL_MARKS)
    this.#isCommaSeparated = separator === ','
  }

  /** Notes the mark if only one fits this cell. */
  learn(cell: Cell): void {
    const [mark, other] = DECIMAL_MARKS.filter((each) => FORMS[each].test(cell.text))
    if (mark !== undefined && other === undefined) this.#known ??= { ...cell, mark }
  }

  /** Returns the JSON of a number, and any other text as it is. */
  jsonOf(cell: Cell): string {
    const readings = { point: read(cell.text, 'point'), comma: read(cell.text, 'comma') }
    if (readings.point === readings.comma) return readings.point ?? cell.text
    this.learn(cell)
    // Programs that separate cells with commas write decimal points.
    if (this.#isCommaSeparated && !cell.text.includes(',')) this.#known ??= { ...cell, mark: 'point' }
    const mark = this.#given ?? this.#known?.mark
    if (mark === undefined)
      throw this.#line.wrong(`${described(cell)}, which can be ${readings.point} or ${readings.comma}: ${REMEDY}`)
    const json = readings[mark]
    if (json !== undefined) return json
    const reason =
      this.#given === undefined
        ? `'${this.#known?.text}' in line ${this.#known?.number} was read with a decimal ${mark}: write all numbers alike, or ${REMEDY}`
        : `--decimal is ${mark}: correct the number or the option`
    throw this.#line.wrong(`${described(cell)}, but ${reason}`)
  }
}

function read(text: string, mark: DecimalMark): string | undefined {
  const [, sign, whole, , fraction, exponent = ''] = FORMS[mark].exec(text) ?? []
  if (whole === undefined) return undefined
  const digits = whole.replaceAll(/\D/g, '') + (fraction === undefined ? '' : `.${fraction}`)
  return `${sign === '' || sign === '+' ? '' : '-'}${digits}${exponent}`
}

function described({ column, number, text }: Cell): string {
  return `the column '${column}' in line ${number} has '${text}'`
}

/** Reads numbers with decimal commas and thousands separators. All numbers of a column have the same decimal mark. */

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
  readonly #onGuess: ((note: string) => void) | undefined
  /** The mark of each column, and the cell that has decided it. */
  readonly #known = new Map<string, Cell & { readonly mark: DecimalMark }>()

  /** @param onGuess told when a number such as 1.234 is read as JSON, although no other number shows its mark */
  constructor(line: CommandLine, onGuess: ((note: string) => void) | undefined) {
    this.#line = line
    this.#given = line.choice('decimal', DECIMAL_MARKS)
    this.#onGuess = onGuess
  }

  /** Notes the mark of a column if only one fits this cell. */
  learn(cell: Cell): void {
    if (this.#known.has(cell.column)) return
    const [mark, other] = DECIMAL_MARKS.filter((each) => FORMS[each].test(cell.text))
    if (mark !== undefined && other === undefined) this.#known.set(cell.column, { ...cell, mark })
  }

  /** Returns the JSON of a number, and any other text as it is. */
  jsonOf(cell: Cell): string {
    const readings = { point: read(cell.text, 'point'), comma: read(cell.text, 'comma') }
    if (readings.point === readings.comma) return readings.point ?? cell.text
    this.learn(cell)
    const known = this.#known.get(cell.column)
    const mark = this.#given ?? known?.mark ?? this.#guess(cell)
    const json = readings[mark]
    if (json !== undefined) return json
    const reason =
      this.#given === undefined
        ? `'${known?.text}' in line ${known?.number} was read with a decimal ${mark}: write all numbers alike, or ${REMEDY}`
        : `--decimal is ${mark}: correct the number or the option`
    throw this.#line.wrong(`${described(cell)}, but ${reason}`)
  }

  /** Follows the other columns if they agree, and one of them uses the same sign. */
  #guess(cell: Cell): DecimalMark {
    const sign = cell.text.includes(',') ? ',' : '.'
    const others = [...this.#known.values()]
    const model = others.find(({ text }) => text.includes(sign))
    const mark = model?.mark ?? 'point'
    const doubt = `${described(cell)}, which can be ${DECIMAL_MARKS.map((each) => read(cell.text, each)).join(' or ')}`
    if ((model === undefined && sign === ',') || others.some((other) => other.mark !== mark))
      throw this.#line.wrong(`${doubt}: ${REMEDY}`)
    if (model === undefined) this.#onGuess?.(`${doubt}; it counts as the first, unless you give --decimal comma`)
    this.#known.set(cell.column, { ...cell, mark })
    return mark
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

/** Writes exported records as CSV, with a column for each field and for each member of the values. */

import type { JsonValue } from '../../../../server/schema/answer/basic.ts'
import { json } from '../../../terminal/text.ts'
import { csvCell, MEMBER_PREFIX, MOST_COLUMNS } from './csv-cell.ts'
import { type ExportedRecord, notCarried } from './record-line.ts'

/** Without a byte order mark, Excel reads UTF-8 in the encoding of the country. */
const BYTE_ORDER_MARK = '\ufeff'

export class CsvTable {
  readonly #columns = new Set<string>()

  /** Notes the columns that a record needs, and returns the new ones. */
  add(record: ExportedRecord): readonly string[] {
    const names = [...cellsOf(record).keys()].filter((name) => !this.#columns.has(name))
    if (this.#columns.size + names.length > MOST_COLUMNS)
      throw notCarried(`its members would give the table more than ${MOST_COLUMNS} columns`)
    for (const name of names) this.#columns.add(name)
    return names
  }

  /** The first line; none for a table without records. */
  get header(): readonly string[] {
    return this.#columns.size === 0 ? [] : [BYTE_ORDER_MARK + [...this.#columns].map(csvCell).join()]
  }

  row(record: ExportedRecord): string {
    const cells = cellsOf(record)
    const late = [...cells.keys()].find((name) => !this.#columns.has(name))
    if (late !== undefined) throw notCarried(`the table has no column '${late}' for it`)
    return Array.from(this.#columns, (name) => csvCell(plain(cells.get(name)))).join()
  }
}

function cellsOf({ value, ...fields }: ExportedRecord): ReadonlyMap<string, JsonValue | undefined> {
  const members = isObject(value) ? Object.entries(value) : []
  // A form such as {"$date":…} is one value.
  const isSpread = members.length > 0 && !members.some(([name]) => name.startsWith('$'))
  const own = isSpread ? members.map(([name, member]) => [MEMBER_PREFIX + name, member] as const) : []
  const others = Object.entries(fields).filter(([, field]) => field !== undefined)
  return new Map([...others, ...(isSpread ? own : [['value', value] as const])])
}

function plain(value: JsonValue | undefined): string | number | boolean | undefined {
  if (typeof value !== 'object') return value
  return value === null ? undefined : json(value)
}

function isObject(value: JsonValue): value is Readonly<Record<string, JsonValue>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

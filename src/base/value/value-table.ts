/**
 * Lists the objects of a value with their contents, so that MessagePack can represent what it has no encoding for:
 * array holes, cycles, lone surrogates and so on.
 */

import { isTroupeError, TroupeError } from '../error.ts'
import { VALUE_LIMIT_DEPTH } from '../limit.ts'
import { classOf, ERROR_FIELDS, heldFields, kindOf } from './hidden-content.ts'
import { refusal } from './loss-check.ts'
import { isCommonName, UNSTORABLE } from './simple-value.ts'
import { ValueSize } from './value-size.ts'

/** The kinds of rows in a value table. These numbers are part of the format. */
const OBJECT = 0
/** An object with property names that MessagePack cannot encode: its row lists the names. */
const NAMED = 1
const ARRAY = 2
/** An array with holes, or with properties besides its indexes. */
const SPARSE = 3
const MAP = 4
const SET = 5
const PATTERN = 6
const ERROR = 7
/** An object that MessagePack can encode itself: a date, a buffer, a typed array. */
const WHOLE = 8
/** An object that {@link StandIns} replaced with a text, such as a reference to an actor. */
const STAND_IN = 9

/**
 * An item of a row: `[row]` for an object, `['', units]` for a string with lone surrogates, `['']` for -0; others as
 * they are.
 */
type Cell = unknown
type Row = readonly unknown[]

export interface ValueTable {
  readonly root: Cell
  readonly rows: readonly Row[]
}

/**
 * Replaces objects that structured clone cannot copy by texts, such as references to actors. With stand-ins, errors
 * also keep their own fields, and a `TroupeError` stays one.
 */
export interface StandIns {
  /** A string that stands for the object; undefined if the object is encoded like any other. */
  standInFor(value: object): string | undefined
  original(standIn: string): unknown
}

const VIEWS = {
  DataView,
  Int8Array,
  Uint8Array,
  Uint8ClampedArray,
  Int16Array,
  Uint16Array,
  Int32Array,
  Uint32Array,
  Float32Array,
  Float64Array,
  BigInt64Array,
  BigUint64Array,
} as const
const ERRORS = { Error, EvalError, RangeError, ReferenceError, SyntaxError, TypeError, URIError } as const

interface Listed {
  readonly value: object
  readonly parent: number
  /** The property or index that leads from the parent to this object, for the path in an error. */
  readonly step: string
  readonly depth: number
}

/** The most bytes of a value, and the most levels of its nesting. */
interface TableLimits {
  readonly limit: number
  readonly levels: number
}

/** Converts subclasses and objects of other realms as structured clone does. */
export class TableBuilder implements ValueTable {
  readonly root: Cell
  readonly rows: Row[] = []
  /** Whether MessagePack can encode the restored value itself, so that the table is not needed. */
  isPlain = true
  negativeZeros = 0
  readonly #dateOf: (time: number) => object
  readonly #standIns: StandIns | undefined
  readonly #size: ValueSize
  readonly #levels: number
  readonly #listed: Listed[] = []
  readonly #indexes = new Map<object, number>()
  #isShared = false
  #hasError = false

  /**
   * Lists the objects of a value. Throws `UNSERIALIZABLE` with the path of a part that cannot be stored, and
   * `TOO_LARGE`.
   */
  constructor(value: unknown, { limit, levels }: TableLimits, dateOf: (time: number) => object, standIns?: StandIns) {
    this.#levels = levels
    this.#dateOf = dateOf
    this.#standIns = standIns
    this.#size = new ValueSize(limit)
    this.root = this.#cell(value, -1, 'value')
    // The loop adds to `#listed` while it runs.
    for (let at = 0; at < this.#listed.length; at++) this.rows.push(this.#row(at))
    if (this.#isShared && this.#hasError) this.isPlain = false
  }

  #cell(value: unknown, parent: number, step: string): Cell {
    if (typeof value === 'function' || typeof value === 'symbol') this.#refuse(`is a ${typeof value}`, parent, step)
    this.#size.add(1)
    if (typeof value === 'string') return this.#text(value)
    if (typeof value === 'bigint') this.#size.addBigint(value)
    if (Object.is(value, -0)) {
      this.negativeZeros++
      return ['']
    }
    if (typeof value !== 'object' || value === null) return value
    const known = this.#indexes.get(value)
    if (known !== undefined) {
      this.#isShared = true
      return [known]
    }
    const depth = (this.#listed[parent]?.depth ?? -1) + 1
    if (depth >= this.#levels) this.#refuse(`is nested more than ${VALUE_LIMIT_DEPTH} levels deep`, parent, step)
    const index = this.#listed.push({ value, parent, step, depth }) - 1
    this.#indexes.set(value, index)
    return [index]
  }

  #text(text: string): Cell {
    this.#size.add(text.length)
    if (text.isWellFormed()) return text
    this.isPlain = false
    return ['', Uint16Array.from({ length: text.length }, (_, at) => text.charCodeAt(at))]
  }

  #row(at: number): Row {
    const value = this.#listed[at]?.value ?? {}
    const standIn = this.#standIns?.standInFor(value)
    if (standIn !== undefined) {
      this.isPlain = false
      return [STAND_IN, standIn]
    }
    // Node's `localStorage` claims to have each symbol.
    if (UNSTORABLE in value) this.#refuse((value[UNSTORABLE] as string | undefined) ?? 'is no plain data', at, '')
    const type = Object.prototype.toString.call(value).slice('[object '.length, -1)
    if (Array.isArray(value)) return this.#array(value, at)
    if (value instanceof Error || type === 'Error') return this.#error(value as Error, at)
    if (ArrayBuffer.isView(value) || type === 'ArrayBuffer') this.#size.add((value as ArrayBuffer).byteLength)
    if (ArrayBuffer.isView(value) && type in VIEWS) return [WHOLE, viewOf(value, type as keyof typeof VIEWS)]
    switch (type) {
      case 'Object':
        return this.#object(value as Readonly<Record<string, unknown>>, at)
      case 'Map': {
        const cells = Array.from(value as Map<unknown, unknown>, ([key, item]) => [
          this.#cell(key, at, '.keys()'),
          this.#cell(item, at, typeof key === 'string' ? `.get('${key}')` : '.values()'),
        ])
        return [MAP, ...cells.flat(1)]
      }
      case 'Set':
        return [SET, ...Array.from(value as Set<unknown>, (item) => this.#cell(item, at, '.values()'))]
      case 'Date':
        return [WHOLE, this.#dateOf((value as { getTime(): number }).getTime())]
      case 'RegExp':
        return [PATTERN, this.#text((value as RegExp).source), (value as RegExp).flags]
      case 'ArrayBuffer':
        return [WHOLE, new Uint8Array(value as ArrayBuffer).slice().buffer]
      default:
        return this.#refuse(`is of type ${type}`, at, '')
    }
  }

  #object(value: Readonly<Record<string, unknown>>, at: number): Row {
    const names = Object.keys(value)
    if (names.includes('__proto__')) throw refusal('__proto__', 'is not allowed as a property name')
    const cells = names.map((name) => this.#cell(value[name], at, `.${name}`))
    if (names.every(isCommonName)) return [OBJECT, Object.fromEntries(names.map((name, index) => [name, cells[index]]))]
    this.isPlain = false
    return [NAMED, names.map((name) => this.#text(name)), cells]
  }

  #array(value: readonly unknown[], at: number): Row {
    this.#size.checkList(value.length)
    const names = Object.keys(value)
    const isDense =
      names.length === value.length && names.at(-1) === (value.length > 0 ? `${value.length - 1}` : undefined)
    if (isDense) return [ARRAY, Array.from(value, (item, index) => this.#cell(item, at, `[${index}]`))]
    this.isPlain = false
    const items = value as unknown as Readonly<Record<string, unknown>>
    const cells = names.map((name) => this.#cell(items[name], at, `[${name}]`))
    return [SPARSE, value.length, names.map((name) => this.#text(name)), cells]
  }

  #error(value: Error & { readonly errors?: unknown }, at: number): Row {
    this.#hasError = true
    const name = String(value.name)
    const errors = name === 'AggregateError' ? value.errors : undefined
    if (name === 'AggregateError' || name in Object.prototype) this.isPlain = false
    const cells = [this.#cell(value.cause, at, '.cause'), this.#cell(errors, at, '.errors')]
    const row = [ERROR, this.#text(name), this.#text(String(value.message)), ...cells]
    const added = this.#standIns === undefined ? [] : Object.keys(value).filter((field) => !ERROR_FIELDS.has(field))
    const fields = [...new Set([...heldFields(value), ...added])]
    if (fields.length === 0) return row
    this.isPlain = false
    const outcome = isTroupeError(value) ? value.outcome : undefined
    const items = fields.flatMap((field) => [this.#text(field), this.#cell(Reflect.get(value, field), at, `.${field}`)])
    return [...row, outcome, ...items]
  }

  #refuse(why: string, parent: number, step: string): never {
    const line: Listed[] = []
    for (let above = this.#listed[parent]; above !== undefined; above = this.#listed[above.parent]) line.unshift(above)
    let path = ''
    const places = line.map(({ value, step: next }) => {
      path += next
      return { value, path }
    })
    // Name the object that the application knows, and not only one of its internals.
    const owner =
      places.find(({ value }) => 'toJSON' in value && !(UNSTORABLE in value)) ??
      places.findLast(({ value }) => classOf(value) !== kindOf(value) && !(UNSTORABLE in value))
    throw refusal(path + step, why, owner)
  }
}

/**
 * Restores a value from its table.
 *
 * @param negativeZero the value to use for -0
 */
export function restored({ root, rows }: ValueTable, negativeZero = -0, standIns?: StandIns): unknown {
  const values = rows.map((row) =>
    row[0] === STAND_IN ? standIns?.original(String(row[1])) : shellOf(row, (cell) => textOf(cell)),
  )
  const read = (cell: Cell): unknown => {
    if (!Array.isArray(cell)) return cell
    if (cell[0] !== '') return values[Number(cell[0])]
    return cell.length === 1 ? negativeZero : textOf(cell)
  }
  for (const [at, row] of rows.entries()) fill(values[at], row, read)
  return read(root)
}

/** Creates the object of a row, still without its contents. */
function shellOf([kind, first, second, , , outcome]: Row, text: (cell: Cell) => string): unknown {
  switch (kind) {
    case OBJECT:
    case NAMED:
      return {}
    case ARRAY:
    case SPARSE:
      return []
    case MAP:
      return new Map()
    case SET:
      return new Set()
    case PATTERN:
      return new RegExp(text(first), text(second))
    case ERROR:
      return outcome === 'failed' || outcome === 'unknown'
        ? new TroupeError('INTERNAL', text(second), { outcome })
        : errorOf(text(first), text(second))
    case WHOLE:
      return first
    default:
      throw new Error(`a table has no rows of kind ${String(kind)}`)
  }
}

function fill(value: unknown, row: Row, read: (cell: Cell) => unknown): void {
  const [kind, ...cells] = row
  if (kind === OBJECT) {
    for (const [name, cell] of Object.entries(cells[0] as object)) define(value, name, read(cell))
  } else if (kind === ARRAY) {
    for (const cell of cells[0] as readonly Cell[]) (value as unknown[]).push(read(cell))
  } else if (kind === NAMED || kind === SPARSE) {
    const [names, items] = cells.slice(kind === SPARSE ? 1 : 0) as [readonly Cell[], readonly Cell[]]
    if (kind === SPARSE) (value as unknown[]).length = Number(cells[0])
    for (const [at, name] of names.entries()) define(value, textOf(name), read(items[at]))
  } else if (kind === MAP) {
    for (let at = 0; at < cells.length; at += 2)
      (value as Map<unknown, unknown>).set(read(cells[at]), read(cells[at + 1]))
  } else if (kind === SET) {
    for (const cell of cells) (value as Set<unknown>).add(read(cell))
  } else if (kind === ERROR) {
    for (const [at, name] of ['cause', 'errors'].entries()) {
      const held = read(cells[at + 2])
      if (held !== undefined) define(value, name, held, false)
    }
    for (let at = 5; at < cells.length; at += 2) {
      const name = textOf(cells[at])
      define(value, name, read(cells[at + 1]), !heldFields(value as Error).includes(name))
    }
  }
}

function errorOf(name: string, message: string): Error {
  if (name === 'AggregateError') return new AggregateError([], message)
  if (name === 'SuppressedError') return new SuppressedError(undefined, undefined, message)
  if (Object.hasOwn(ERRORS, name)) return new ERRORS[name as keyof typeof ERRORS](message)
  const error = new Error(message)
  define(error, 'name', name)
  return error
}

function define(target: unknown, name: string, value: unknown, enumerable = true): void {
  Object.defineProperty(target, name, { value, enumerable, configurable: true, writable: true })
}

function textOf(cell: Cell): string {
  return Array.isArray(cell)
    ? Array.from(cell[1] as Uint16Array, (unit) => String.fromCharCode(unit)).join('')
    : String(cell)
}

/** Copies bytes into a buffer of their own in this realm. */
function viewOf({ buffer, byteOffset, byteLength }: ArrayBufferView, type: keyof typeof VIEWS): ArrayBufferView {
  const View: new (own: ArrayBuffer) => ArrayBufferView = VIEWS[type]
  return new View(new Uint8Array(buffer, byteOffset, byteLength).slice().buffer)
}

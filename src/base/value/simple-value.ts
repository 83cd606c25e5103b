import { VALUE_LIMIT_DEPTH } from '../limit.ts'
import { ERROR_FIELDS, heldFields } from './hidden-content.ts'
import type { LossCheck } from './loss-check.ts'
import { ValueSize } from './value-size.ts'

/**
 * The property that marks objects which cannot be stored. Its value is the reason, which follows "it" in the error
 * message.
 */
export const UNSTORABLE: unique symbol = Symbol('unstorable')

/**
 * Checks whether msgpackr would decode a value unchanged. Nearly all values pass, and need no {@link ValueTable}.
 * Create a new instance for each value.
 */
export class SimpleCheck {
  /** Prototypes of this realm's built-in types: maps, dates, typed arrays and so on. */
  readonly #own: ReadonlySet<unknown>
  /** Whether class instances, and errors with additional fields, need a {@link ValueTable}. */
  readonly #isStrict: boolean
  readonly #size: ValueSize
  /**
   * The visited objects, to detect shared references. Most values consist of one object, so the set is created only for
   * the second one.
   */
  #first: object | undefined
  #others: Set<object> | undefined
  #isShared = false
  #hasError = false
  readonly #losses: LossCheck | undefined
  /** Whether the value may lose content. */
  hasDoubts = false

  constructor(own: ReadonlySet<unknown>, limit: number, isStrict: boolean, losses: LossCheck | undefined) {
    this.#losses = losses
    this.#own = own
    this.#isStrict = isStrict
    this.#size = new ValueSize(limit)
  }

  /** Whether msgpackr would decode the value unchanged. Throws `TOO_LARGE` if the value cannot fit into the limit. */
  isSimple(value: unknown): boolean {
    // Refuse a value that has both errors and shared parts: msgpackr decodes an error that refers to itself as a plain
    // object.
    return this.#isKept(value, 0) && !(this.#isShared && this.#hasError)
  }

  #isKept(value: unknown, depth: number): boolean {
    switch (typeof value) {
      case 'string':
        this.#size.add(1 + value.length)
        return value.isWellFormed()
      case 'number':
        this.#size.add(1)
        return value !== 0 || 1 / value > 0
      case 'object':
        this.#size.add(1)
        return value === null || this.#isObjectKept(value, depth)
      case 'bigint':
        this.#size.add(1)
        this.#size.addBigint(value)
        return true
      case 'function':
      case 'symbol':
        return false
      default:
        this.#size.add(1)
        return true
    }
  }

  #isObjectKept(value: object, depth: number): boolean {
    if (this.#isSeen(value)) {
      this.#isShared = true
      return true
    }
    if (depth >= VALUE_LIMIT_DEPTH) return false
    const prototype: unknown = Object.getPrototypeOf(value)
    if (prototype === Object.prototype || prototype === null) return this.#areFieldsKept(value, depth)
    if (prototype === Array.prototype) return this.#areItemsKept(value as unknown[], depth)
    if (this.#own.has(prototype)) return this.#isBuiltInKept(value, depth)
    if (this.#isStrict || UNSTORABLE in value) return false
    if (this.#losses?.doubts(value) === true) this.hasDoubts = true
    return Object.prototype.toString.call(value) === '[object Object]' && this.#areFieldsKept(value, depth)
  }

  #isSeen(value: object): boolean {
    if (this.#first === undefined) {
      this.#first = value
      return false
    }
    if (value === this.#first) return true
    this.#others ??= new Set()
    const { size } = this.#others
    return this.#others.add(value).size === size
  }

  #areFieldsKept(value: object, depth: number): boolean {
    let last = '{}'
    let size = 0
    for (const key in value) {
      last = key
      size++
      if (key === '__proto__' || !isCommonName(key)) return false
      if (!this.#isKept((value as Readonly<Record<string, unknown>>)[key], depth + 1)) return false
    }
    if (this.#losses?.doubtsPlain(value, last, size) === true) this.hasDoubts = true
    return true
  }

  #areItemsKept(items: readonly unknown[], depth: number): boolean {
    this.#size.checkList(items.length)
    if (this.#losses?.doubtsBuiltIn(items) === true) this.hasDoubts = true
    // Refuse an array with holes, or with properties besides its indexes.
    if (Object.values(items).length !== items.length) return false
    for (let at = 0; at < items.length; at++) {
      const item = items[at]
      if (!this.#isKept(item, depth + 1) || (item === undefined && !(at in items))) return false
    }
    return true
  }

  #isBuiltInKept(value: object, depth: number): boolean {
    if (this.#losses?.doubtsBuiltIn(value) === true) this.hasDoubts = true
    if (value instanceof Map) {
      for (const [key, item] of value)
        if (!(this.#isKept(key, depth + 1) && this.#isKept(item, depth + 1))) return false
    } else if (value instanceof Set) {
      for (const item of value) if (!this.#isKept(item, depth + 1)) return false
    } else if (value instanceof Error) {
      this.#hasError = true
      if (heldFields(value).length > 0) return false
      if (this.#isStrict && Object.keys(value).some((field) => !ERROR_FIELDS.has(field))) return false
      const { name, message, cause } = value
      return !(String(name) in Object.prototype) && this.#areItemsKept([name, message, cause], depth)
    } else if (value instanceof RegExp) return this.#isKept(value.source, depth)
    else if (ArrayBuffer.isView(value) || value instanceof ArrayBuffer) this.#size.add(value.byteLength)
    return true
  }
}

/** Whether msgpackr can encode a property of this name. It uses `__keys__` itself. */
export function isCommonName(name: string): boolean {
  return name !== '__keys__' && name.isWellFormed()
}

/** Refuses objects that would lose some of their state, and warns of those that may (decision 106). */

import { RecentNames } from '../collection/recent-names.ts'
import { messageOf, TroupeError } from '../error.ts'
import { classOf, HiddenContent, heldFields, kindOf } from './hidden-content.ts'
import { ValueSize } from './value-size.ts'

/** How many objects of a shape are examined before sampling begins. */
const FIRST_LOOKS = 1000
/** A prime, so that the samples do not follow the rhythm of a program. */
const SAMPLE_EVERY = 251
const SHAPES = 1024

interface LossRules {
  /** Whether each loss is only a warning. */
  readonly isLenient: boolean
  /** Says which objects are replaced. A codec that has this also keeps the fields of errors. */
  readonly standIns: { standInFor(value: object): string | undefined } | undefined
}

type Replacer = (this: Record<string, unknown>, key: string, json: unknown) => unknown

export class LossCheck {
  readonly #warn: (message: string) => void
  readonly #hidden = new HiddenContent()
  readonly #warned = new RecentNames<true>()
  readonly #looks = new Uint16Array(SHAPES)

  /** @param warn is called once for each class and kind of loss */
  constructor(warn: (message: string) => void) {
    this.#warn = warn
  }

  /** Whether `report` would say anything about this object itself. */
  doubts(value: object): boolean {
    const loss = this.#hidden.lossOf(value, false)
    return loss !== undefined && (loss.isRefused === true || !this.#warned.get(this.#hidden.idOf(value) + loss.what))
  }

  /** A faster `doubts` for an object without a class. @param key any of its `size` enumerable keys */
  doubtsPlain(value: object, key: string, size: number): boolean {
    const isSuspect = size === 0 || Object.getOwnPropertyNames(value).length !== size
    return (isSuspect || this.#isSampled(key, size)) && this.doubts(value)
  }

  /** A faster `doubts` for an object of a built-in class. */
  doubtsBuiltIn(value: object): boolean {
    const hasIndexes = Array.isArray(value) || ArrayBuffer.isView(value)
    const isSuspect = hasIndexes
      ? 'toJSON' in value && Object.hasOwn(value, 'toJSON')
      : Object.getOwnPropertyNames(value).length > 0
    return (isSuspect || this.#isSampled(hasIndexes ? 'list' : 'other', 0)) && this.doubts(value)
  }

  /** Whether to look for symbols, too. Listing those of each object would slow encoding by up to a half. */
  #isSampled(name: string, size: number): boolean {
    const shape = (size * 131 + name.length * 31 + name.charCodeAt(0)) & (SHAPES - 1)
    const looks = (this.#looks[shape] ?? 0) + 1
    this.#looks[shape] = looks < FIRST_LOOKS + SAMPLE_EVERY - 1 ? looks : FIRST_LOOKS - 1
    return looks <= FIRST_LOOKS
  }

  /** Examines all objects of a value that could be encoded. Throws `UNSERIALIZABLE`, or warns. */
  report(root: unknown, { isLenient, standIns }: LossRules): void {
    if (!isObject(root)) return
    const found: [value: object, path: string, what: string][] = []
    // The loop adds to the map while it runs.
    const places = new Map([[root, 'value']])
    for (const [value, path] of places) {
      if (standIns?.standInFor(value) !== undefined) continue
      const loss = this.#hidden.lossOf(value, standIns !== undefined)
      if (loss?.isRefused === true && !isLenient) throw refusal(path, `would lose ${loss.what}`, { value, path })
      if (loss !== undefined) found.push([value, path, loss.what])
      if (loss?.isRefused === true) continue
      for (const [step, part] of partsOf(value, standIns !== undefined))
        if (isObject(part) && !places.has(part)) places.set(part, path + step)
    }
    for (const [value, path, what] of found) this.#note(value, path, what, remedyFor(value))
  }

  /**
   * Does what `JSON.stringify` does, but refuses or reports the objects that lose content. Stops when the value cannot
   * fit into `limit` bytes: JSON spells out each hole of an array, and each use of a shared object.
   */
  stringify(root: unknown, limit: number, isLenient = false, replace?: Replacer): string {
    const paths = new Map<object, string>()
    const size = new ValueSize(limit)
    const look = (holder: object, key: string, part: unknown): unknown => {
      if (part !== undefined || Array.isArray(holder)) size.add(typeof part === 'string' ? 1 + part.length : 1)
      if (Array.isArray(part)) size.checkList(part.length)
      if (!isObject(part) && typeof part !== 'bigint') return part
      const path = pathOf(paths.get(holder), holder, key)
      if (typeof part === 'bigint') throw refusal(path, 'is a BigInt, which JSON does not have')
      paths.set(part, path)
      const loss = this.#hidden.lossInJson(part)
      if (loss?.isRefused === true && !isLenient)
        throw refusal(path, `would lose ${loss.what} in JSON`, { value: part, path })
      if (loss !== undefined)
        this.#note(part, path, `${loss.what} in JSON`, 'Replace it with plain data, or give it a `toJSON`')
      return part
    }
    return JSON.stringify(root, function (this: Record<string, unknown>, key: string, json: unknown) {
      return look(this, key, replace === undefined ? json : replace.call(this, key, json))
    })
  }

  /** Returns the value as it comes back from JSON. One that has no JSON at all, such as undefined, stays as it is. */
  throughJson(value: unknown, limit: number, isLenient?: boolean): unknown {
    try {
      const text: string | undefined = this.stringify(value, limit, isLenient)
      return text === undefined ? value : JSON.parse(text)
    } catch (cause) {
      if (cause instanceof TroupeError) throw cause
      const remedy = "change the value, or leave out `values: 'json'`"
      throw new TroupeError('UNSERIALIZABLE', `the value has no JSON (${messageOf(cause)}): ${remedy}`, { cause })
    }
  }

  #note(value: object, path: string, what: string, remedy: string): void {
    const key = this.#hidden.idOf(value) + what
    if (this.#warned.get(key)) return
    this.#warned.set(key, true)
    // A step that is no identifier is a key of the application's data.
    const place = path.replace(/\.(?![A-Za-z_$][\w$]*(?:\(\))?(?:[.[]|$)).*/s, '.…')
    this.#warn(`${place}, of class ${classOf(value)}, is stored or sent without ${what}. ${remedy}`)
  }
}

/** The path of a part that `JSON.stringify` visits. @param above the path of the holder; undefined for the root */
export function pathOf(above: string | undefined, holder: object, key: string): string {
  return above === undefined ? 'value' : above + (Array.isArray(holder) ? `[${key}]` : `.${key}`)
}

/** @param owner the instance that is, or contains, the refused part */
export function refusal(
  path: string,
  why: string,
  owner?: { readonly value: object; readonly path: string },
): TroupeError {
  const subject = owner === undefined ? path : `${owner.path}, of class ${classOf(owner.value)},`
  const part = owner === undefined || owner.path === path ? 'it' : path
  const message = `${subject} cannot be stored or sent: ${part} ${why}. ${remedyFor(owner?.value ?? {})}`
  return new TroupeError('UNSERIALIZABLE', message, { details: { path } })
}

function remedyFor(value: object): string {
  if (kindOf(value) === 'Error') return 'If the reader needs more than its name and message, pass that as plain data'
  return 'toJSON' in value
    ? "Pass the result of its `toJSON()`, or give the map, queue, topic, entity or workflow the option `values: 'json'`"
    : 'Leave it out, or replace it with plain data'
}

function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null
}

function* partsOf(value: object, keepsErrors: boolean): Iterable<readonly [step: string, part: unknown]> {
  const kind = kindOf(value)
  if (kind === 'Map' && Symbol.iterator in value) {
    for (const [key, part] of value as Map<unknown, unknown>) {
      yield ['.keys()', key]
      yield [typeof key === 'string' ? `.get('${key}')` : '.values()', part]
    }
  } else if (kind === 'Set' && Symbol.iterator in value) {
    for (const part of value as Set<unknown>) yield ['.values()', part]
  } else if (kind === 'Error') {
    const { name, cause, errors } = value as AggregateError
    yield ['.cause', cause]
    if (name === 'AggregateError') yield ['.errors', errors]
    for (const field of heldFields(value as Error)) yield [`.${field}`, Reflect.get(value, field)]
  }
  if (kind === 'Object' || Array.isArray(value) || (kind === 'Error' && keepsErrors))
    for (const [key, part] of Object.entries(value)) if (isObject(part)) yield [pathOf('', value, key), part]
}

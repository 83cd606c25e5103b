/** Keeps the fields of a stored value that a schema drops in reading, when a program changes the value (decision 135). */

import { equalBytes } from '../../../base/binary/bytes.ts'
import { TroupeError } from '../../../base/error.ts'
import type { ValueCodec } from '../../../base/value/codec.ts'
import { kindOf } from '../../../base/value/hidden-content.ts'
import { type StandardSchema, validate } from '../schema.ts'

type Fields = Record<string, unknown>
type Parts = ReadonlyMap<unknown, unknown>
type Kept = readonly [holder: Fields, name: string, content: unknown]

export class DroppedFields {
  readonly #schema: StandardSchema
  readonly #codec: ValueCodec
  readonly #key: string
  /** A copy that neither the schema nor the program has touched. */
  readonly #stored: unknown
  /** For each object that the program has got, the stored one. And the reverse. */
  readonly #origins = new Map<unknown, unknown>()
  readonly #shown = new Map<unknown, unknown>()
  /** The names of the dropped fields of each stored object that has some. */
  readonly #dropped = new Map<unknown, readonly string[]>()
  #isMisaligned = false

  /** `read` is the output of the schema for `bytes`, before the program can change it. */
  constructor(schema: StandardSchema, codec: ValueCodec, key: string, [bytes, read]: readonly [Uint8Array, unknown]) {
    this.#schema = schema
    this.#codec = codec.unchecked
    this.#key = key
    this.#stored = codec.decode(bytes)
    this.#compare(read, this.#stored)
  }

  get isEmpty(): boolean {
    return this.#dropped.size === 0
  }

  #compare(read: unknown, stored: unknown): void {
    const [parts, shown] = [partsOf(stored), partsOf(read)]
    if (parts === undefined || shown === undefined || this.#origins.has(read)) return
    this.#origins.set(read, stored)
    this.#shown.set(stored, read)
    const before = this.#dropped.size
    const names = Object.keys(isFields(stored) && isFields(read) ? stored : {})
    const dropped = names.filter((name) => !shown.has(name) && parts.get(name) !== undefined)
    if (dropped.length > 0) this.#dropped.set(stored, dropped)
    for (const [step, part] of parts) this.#compare(shown.get(step), part)
    if (this.#dropped.size > before && isShuffled(stored, read)) this.#isMisaligned = true
  }

  /**
   * Adds the dropped fields to the next value. Rejects with `VERSION_SKEW` if their place is not certain.
   *
   * @param made the next value as the program has made it
   * @param bytes that value after the schema
   */
  async keep(made: unknown, bytes: Uint8Array): Promise<Uint8Array> {
    const next = this.#codec.decode(bytes)
    const kept = this.#place(made, next)
    const reading = async (): Promise<Uint8Array> => {
      try {
        const copy = this.#codec.decode(this.#codec.encode(next))
        return this.#codec.encode(await validate(this.#schema, copy, 'the next value'))
      } catch (cause) {
        throw this.#skew('the schema refuses the next value with them', cause)
      }
    }
    const expected = await reading()
    for (const name of new Set(kept.map(([, name]) => name))) {
      const fields = kept.filter(([, other]) => other === name)
      for (const [holder, , content] of fields) holder[name] = content
      if (equalBytes(await reading(), expected)) continue
      // The schema knows this field, and for example renames it. It would override the change.
      for (const [holder] of fields) delete holder[name]
      if (!equalBytes(await reading(), expected)) throw this.#skew('the schema gives another result each time')
    }
    return this.#codec.encode(next)
  }

  /** An object continues the stored one that it is, or else the one whose place it has. */
  #place(made: unknown, next: unknown): readonly Kept[] {
    const kept: Kept[] = []
    const [successors, seen] = [new Map<unknown, unknown>(), new Set<unknown>()]
    let isUnclear = this.#isMisaligned
    let hasNewObject = false
    const visit = (given: unknown, valid: unknown, former: unknown): void => {
      const parts = partsOf(valid)
      if (parts === undefined || seen.has(valid)) return
      seen.add(valid)
      const origin =
        this.#origins.get(given) ??
        (valid instanceof Map || mayContinue(partsOf(this.#shown.get(former)), parts) ? former : undefined)
      const before = kept.length
      if (isFields(valid)) {
        hasNewObject ||= origin === undefined
        for (const name of this.#dropped.get(origin) ?? [])
          if (!parts.has(name)) kept.push([valid, name, (origin as Fields)[name]])
        // The object has moved, and its successor may be a copy or something new.
        isUnclear ||=
          kept.length > before && successors.has(origin) && successors.get(origin) !== this.#origins.has(given)
        successors.set(origin, this.#origins.has(given))
      }
      const [givens, formers] = [partsOf(given), partsOf(origin)]
      for (const [step, part] of parts) {
        const item = givens?.get(step)
        visit(item, part, isList(valid) ? this.#formerItem(item, step, formers) : formers?.get(step))
      }
      isUnclear ||= kept.length > before && isShuffled(given, valid)
    }
    visit(made, next, this.#stored)
    if (isUnclear || (hasNewObject && [...this.#dropped.keys()].some((stored) => !successors.has(stored))))
      throw this.#skew('it is not clear which objects of the next value they belong to')
    return kept
  }

  /** Items move, so the index of a copy counts only if it is unchanged. Otherwise its `id` does. */
  #formerItem(item: unknown, index: unknown, formers: Parts | undefined): unknown {
    if (this.#origins.has(item) || partsOf(item) === undefined) return undefined
    const { id } = item as Fields
    const same = [...((id !== undefined && formers?.values()) || [])].filter((former) => Object(former).id === id)
    const former = formers?.get(index)
    return same.length === 1 ? same[0] : isAlike(item, this.#shown.get(former), true) ? former : undefined
  }

  #skew(why: string, cause?: unknown): TroupeError {
    const remedy =
      'add them to the schema, change objects in place instead of copying them, or replace all with `map.set`'
    const message = `the stored value of '${this.#key}' has fields that this program's schema drops, and ${why}: ${remedy}`
    return new TroupeError('VERSION_SKEW', message, { cause })
  }
}

function isFields(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null && kindOf(value) === 'Object'
}

function isList(value: unknown): value is Iterable<unknown> {
  return Array.isArray(value) || value instanceof Set
}

function partsOf(value: unknown): Parts | undefined {
  if (isList(value)) return new Map([...value].entries())
  return isFields(value) ? new Map(Object.entries(value)) : value instanceof Map ? value : undefined
}

/** An object that has both lost and gained fields may be another member of a union. */
function mayContinue(former: Parts | undefined, next: Parts): boolean {
  const hasMore = (one: Parts, other: Parts): boolean => [...one.keys()].some((name) => !other.has(name))
  return former !== undefined && !(hasMore(former, next) && hasMore(next, former))
}

/** Whether a schema may have sorted or filtered a list, so that equal indexes do not mean the same item. */
function isShuffled(input: unknown, output: unknown): boolean {
  if (!isList(input) || !isList(output)) return false
  const [items, others] = [[...input], [...output]]
  const hasMoved = (item: unknown, at: number): boolean =>
    !isAlike(item, others[at], false) && others.some((other) => isAlike(item, other, false))
  return items.length !== others.length || items.some(hasMoved)
}

/** Compares two values. Unless `isExact`, it ignores what schemas mostly do: add or drop fields, and change types. */
function isAlike(one: unknown, other: unknown, isExact: boolean, seen = new Set<unknown>()): boolean {
  const [parts, others] = [partsOf(one), partsOf(other)]
  if ([one, other].every((each) => kindOf(Object(each)) === 'Date')) return Object.is(Number(one), Number(other))
  if (parts === undefined || others === undefined)
    return Object.is(one, other) || (!isExact && (typeof one !== typeof other || typeof one === 'object'))
  if (seen.has(one)) return true
  seen.add(one)
  if ((isExact || isList(one)) && parts.size !== others.size) return false
  return [...parts].every(([step, part]) => isAlike(part, others.get(step), isExact, seen))
}

/** Makes states read-only, and copies them. No object of the application is frozen, or becomes part of a state. */

import type { ValueCodec } from '../../../base/value/codec.ts'

type Parts = Record<string, unknown>

/** A state that is decoded and read-only. */
export interface View {
  readonly state: unknown
  /** Whether `copyTree` can copy the state. */
  readonly isTree: boolean
}

/**
 * Makes the plain objects and arrays of a decoded value read-only, with all that they contain. Maps, sets, dates and
 * typed arrays stay as they are, because they cannot be frozen.
 *
 * Returns whether the value is a tree of plain objects, arrays and primitives. Then `copyTree` copies it as the codec
 * would, and much faster.
 */
export function freeze(value: unknown): boolean {
  if (typeof value !== 'object' || value === null) return true
  // Stop at a part that is reached a second time, because it is frozen already.
  if (ArrayBuffer.isView(value) || Object.isFrozen(value)) return false
  Object.freeze(value)
  if (value instanceof Map || value instanceof Set) {
    for (const part of value.values()) freeze(part)
    return false
  }
  let isTree = isPlain(value)
  for (const name in value) {
    if (!freeze((value as Parts)[name]) || name === '__proto__') isTree = false
  }
  return isTree
}

/** @param given gets the objects of the copy */
export function copyTree(value: unknown, given: GivenObjects): unknown {
  if (typeof value !== 'object' || value === null) return value
  if (Array.isArray(value)) {
    const copy: unknown[] = value.slice()
    given.add(copy)
    for (let at = 0; at < copy.length; at++) if (typeof copy[at] === 'object') copy[at] = copyTree(copy[at], given)
    return copy
  }
  const copy: Parts = {}
  given.add(copy)
  for (const name in value) copy[name] = copyTree((value as Parts)[name], given)
  return copy
}

/** Adds the plain objects and arrays of a decoded value to `given`. */
export function findParts(value: unknown, given: GivenObjects, seen: Set<object> = new Set()): void {
  if (typeof value !== 'object' || value === null || !isPlain(value) || seen.has(value)) return
  seen.add(value)
  given.add(value)
  for (const part of Object.values(value)) findParts(part, given, seen)
}

/**
 * Ends a handler's access to its state: freezes the objects that the handler was given, and replaces the others with
 * frozen copies, because they may belong to the application. Returns undefined if the state is no tree.
 */
export function seal(state: unknown, given: GivenObjects): View | undefined {
  let copied: Set<object> | undefined
  let isTree = true
  const visit = (value: object): object => {
    const isSealable = isPlain(value) && Object.isExtensible(value) && copied?.has(value) !== true
    if (!isSealable) {
      isTree = false
      return value
    }
    let sealed = value
    if (!given.take(value)) {
      copied = (copied ?? new Set<object>()).add(value)
      sealed = shallowCopy(value)
    }
    if (Array.isArray(sealed)) for (let at = 0; at < sealed.length; at++) replace(sealed, at, sealed[at])
    else for (const name in sealed) replace(sealed, name, (sealed as Parts)[name])
    return Object.freeze(sealed)
  }
  const replace = (parent: object, name: string | number, part: unknown): void => {
    if (name === '__proto__') isTree = false
    if (typeof part !== 'object' || part === null) return
    const sealed = visit(part)
    // Unlike an assignment, `Reflect.set` does not throw if the handler has made the property read-only.
    if (sealed !== part && !Reflect.set(parent, name, sealed)) isTree = false
  }
  const sealed = typeof state === 'object' && state !== null ? visit(state) : state
  return isTree ? { state: sealed, isTree } : undefined
}

/**
 * Returns a read-only copy of a result of `apply`, which may contain objects of the application.
 *
 * @param own the parts of earlier copies, which need no copy; this function adds the new ones
 */
export function frozenCopy(state: unknown, own: WeakSet<object>, codec: ValueCodec): unknown {
  const copies = new Map<object, object>()
  const visit = (value: unknown): unknown => {
    if (typeof value !== 'object' || value === null || own.has(value)) return value
    const known = copies.get(value)
    if (known !== undefined) return known
    const isOrdinary = Array.isArray(value) || Object.prototype.toString.call(value) === '[object Object]'
    const copy = isOrdinary ? shallowCopy(value) : builtInCopy(value, codec)
    copies.set(value, copy)
    if (isOrdinary) for (const name of Object.keys(copy)) (copy as Parts)[name] = visit((copy as Parts)[name])
    else if (value instanceof Map) for (const [key, part] of value) (copy as typeof value).set(visit(key), visit(part))
    else if (value instanceof Set) for (const part of value) (copy as typeof value).add(visit(part))
    own.add(copy)
    return ArrayBuffer.isView(copy) ? copy : Object.freeze(copy)
  }
  return visit(state)
}

/** The copy of a map or set is empty. */
function builtInCopy(value: object, codec: ValueCodec): object {
  if (value instanceof Map) return new Map()
  return value instanceof Set ? new Set() : (codec.decode(codec.encode(value)) as object)
}

function shallowCopy(value: object): object {
  if (Array.isArray(value)) return value.slice()
  return isPlain(value) ? { ...value } : Object.setPrototypeOf({ ...value }, Object.getPrototypeOf(value))
}

function isPlain(value: object): boolean {
  return Array.isArray(value) || Object.getPrototypeOf(value) === Object.prototype
}

/** How often the list is searched before a set takes its place. */
const MOST_SEARCHES = 16

/**
 * Remembers the objects of the state that a handler was given, to tell them from those of the application. A list is
 * much faster than a set here, because most objects are taken in the order in which they were added.
 */
export class GivenObjects {
  readonly #list: (object | undefined)[] = []
  #next = 0
  #searches = 0
  #set: Set<object | undefined> | undefined

  add(value: object): void {
    this.#list.push(value)
  }

  /** Removes an object. Returns false if the handler was not given it, or it was taken before. */
  take(value: object): boolean {
    if (this.#set !== undefined) return this.#set.delete(value)
    const isNext = this.#list[this.#next] === value
    const at = isNext ? this.#next : this.#list.indexOf(value)
    if (at >= 0) {
      this.#list[at] = undefined
      this.#next = at + 1
    }
    if (!isNext && ++this.#searches > MOST_SEARCHES) this.#set = new Set(this.#list)
    return at >= 0
  }
}

/** A value in a cache. Each reader gets a copy of its own, so no reader sees the changes of another. */

import type { ValueCodec } from '../../../base/value/codec.ts'

/** About the memory of an empty object or array with its `Tree`, and that of each field. */
const OBJECT_BYTES = 160
const FIELD_BYTES = 16
const DEEPEST = 32

type Fields = Record<string | number, unknown>

/**
 * Keeps primitives and trees of plain objects and arrays decoded, because a copy takes a fraction of the time of decoding.
 * Any other value stays encoded.
 */
export class KeptValue {
  /** About how much memory the value takes. */
  readonly bytes: number
  readonly #primitive: unknown
  readonly #tree: Tree | undefined
  readonly #encoded: Uint8Array | undefined

  /** Throws `DATA_DAMAGED` if the value cannot be decoded. */
  constructor(encoded: Uint8Array, codec: ValueCodec) {
    const value = codec.decode(encoded)
    const overhead = overheadOf(value, new Set(), 0)
    const isDecoded = Number.isFinite(overhead)
    this.bytes = encoded.length + (isDecoded ? overhead : 0)
    this.#primitive = isObject(value) ? undefined : value
    this.#tree = isDecoded && isObject(value) ? new Tree('', value) : undefined
    // A view would keep the whole frame in memory that has brought the value.
    this.#encoded = isDecoded ? undefined : new Uint8Array(encoded)
  }

  copy(codec: ValueCodec): unknown {
    if (this.#tree !== undefined) return this.#tree.copy()
    return this.#encoded === undefined ? this.#primitive : codec.decode(this.#encoded)
  }
}

/** An object or array that knows which of its fields are objects, so that a copy need not look at the others. */
class Tree {
  /** The field of the parent that has this tree. */
  readonly #name: string | number
  readonly #value: object
  readonly #children: readonly Tree[] | undefined

  constructor(name: string | number, value: object) {
    this.#name = name
    this.#value = value
    const fields: readonly [string | number, unknown][] = Array.isArray(value)
      ? [...value.entries()]
      : Object.entries(value)
    const children = fields.flatMap(([field, child]) => (isObject(child) ? new Tree(field, child) : []))
    this.#children = children.length === 0 ? undefined : children
  }

  copy(): object {
    const value = this.#value
    const copy = (Array.isArray(value) ? value.slice() : { ...value }) as Fields
    if (this.#children !== undefined) for (const child of this.#children) copy[child.#name] = child.copy()
    return copy
  }
}

/** Estimates the memory of the objects in a value. Infinity if a `Tree` would not copy the value exactly. */
function overheadOf(value: unknown, met: Set<object>, depth: number): number {
  if (!isObject(value)) return 0
  if (depth > DEEPEST || met.has(value) || !isPlain(value)) return Number.POSITIVE_INFINITY
  met.add(value)
  let bytes = OBJECT_BYTES
  for (const field of Object.values(value)) bytes += FIELD_BYTES + overheadOf(field, met, depth + 1)
  return bytes
}

function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null
}

/** Whether this is an ordinary object, or an array without holes and named properties. */
function isPlain(value: object): boolean {
  if (!Array.isArray(value)) return Object.getPrototypeOf(value) === Object.prototype
  const names = Object.keys(value)
  return names.length === value.length && (value.length === 0 || names.at(-1) === `${value.length - 1}`)
}

/** A value in a cache. Each reader gets a copy of its own, so no reader sees the changes of another. */

import type { ValueCodec } from '../../../base/value/codec.ts'

/** About the memory of an empty object or array, and that of each field. */
const OBJECT_BYTES = 56
const FIELD_BYTES = 16
const DEEPEST = 32

type Tree = Record<string, unknown>

/**
 * Keeps a tree of plain objects, arrays and primitives decoded, because copying it is several times as fast as decoding.
 * Any other value stays encoded.
 */
export class KeptValue {
  /** About how much memory the value takes. */
  readonly bytes: number
  readonly #tree: unknown
  readonly #encoded: Uint8Array | undefined

  /** Throws `DATA_DAMAGED` if the value cannot be decoded. */
  constructor(encoded: Uint8Array, codec: ValueCodec) {
    const value = codec.decode(encoded)
    const overhead = overheadOf(value, new Set(), 0)
    const isTree = Number.isFinite(overhead)
    this.bytes = encoded.length + (isTree ? overhead : 0)
    this.#tree = isTree ? value : undefined
    // A view would keep the whole frame in memory that has brought the value.
    this.#encoded = isTree ? undefined : new Uint8Array(encoded)
  }

  copy(codec: ValueCodec): unknown {
    return this.#encoded === undefined ? copyOf(this.#tree) : codec.decode(this.#encoded)
  }
}

function copyOf(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value
  if (Array.isArray(value)) return value.map(copyOf)
  const copy: Tree = { ...value }
  for (const name in copy) {
    const field = copy[name]
    if (typeof field === 'object' && field !== null && Object.hasOwn(copy, name)) copy[name] = copyOf(field)
  }
  return copy
}

/** Estimates the memory of the objects in a value. Infinity if `copyOf` would not copy the value exactly. */
function overheadOf(value: unknown, met: Set<object>, depth: number): number {
  if (typeof value !== 'object' || value === null) return 0
  if (depth > DEEPEST || met.has(value) || !isPlain(value)) return Number.POSITIVE_INFINITY
  met.add(value)
  let bytes = OBJECT_BYTES
  for (const field of Object.values(value)) bytes += FIELD_BYTES + overheadOf(field, met, depth + 1)
  return bytes
}

/** Whether this is an ordinary object, or an array without holes and named properties. */
function isPlain(value: object): boolean {
  if (!Array.isArray(value)) return Object.getPrototypeOf(value) === Object.prototype
  const names = Object.keys(value)
  return names.length === value.length && (value.length === 0 || names.at(-1) === `${value.length - 1}`)
}

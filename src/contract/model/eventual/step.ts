/** The steps of a write. They say what to change, and also which of the present values the change replaces. */

import { type ByteReader, type ByteWriter, malformed } from '../../../base/binary/bytes.ts'
import { type Dot, readDots, writeDots } from '../../../base/causality/dot.ts'
import type { Stamp } from '../../../base/causality/hybrid-clock.ts'
import { KEY_LIMIT_BYTES } from '../../../base/limit.ts'
import type { Millis, WallMillis } from '../../../base/time.ts'

/** One change of a key's value. `path` is a place in the value, and `''` the whole value. */
export type EventualStep =
  /** Sets the value that wins over all others by its time. Without a value: deletes the key in the same way. */
  | { readonly type: 'newest'; readonly value: Uint8Array | undefined }
  /** Adds a value, and keeps those that are there. */
  | { readonly type: 'beside'; readonly value: Uint8Array }
  /** Sets a value, and replaces those at its path that the node has. */
  | { readonly type: 'replace'; readonly path: string; readonly value: Uint8Array }
  /** Adds an element to a set, or turns a flag on. */
  | { readonly type: 'add'; readonly path: string }
  /** Removes what the node has at this path and below it. */
  | { readonly type: 'remove'; readonly path: string }
  /** Adds a whole number, which may be negative, to a counter. */
  | { readonly type: 'count'; readonly path: string; readonly by: number }

/** A write of one key. All its steps take effect together. */
export interface Write {
  readonly map: string
  readonly key: string
  /** The items that the writer has read, and replaces with this write. */
  readonly context: readonly Dot[]
  readonly steps: readonly EventualStep[]
  /** The highest stamp that the writer has seen. */
  readonly shown: Stamp
  /** When the key expires. Undefined: never, if the write adds something. `writeWrite` leaves this field out. */
  readonly expiry?: Expiry | undefined
}

export interface Expiry {
  /** Infinity for no end. */
  readonly ttl: Millis
  /** Whether a present key keeps its time, so that `ttl` counts only for a new one. */
  readonly keepTtl: boolean
  /** An earlier time, from which `ttl` counts. */
  readonly since?: WallMillis
}

/** Whether a step adds something to its key. The others only remove. */
export function isAddition(step: EventualStep): boolean {
  return step.type === 'newest' ? step.value !== undefined : step.type !== 'remove'
}

export const STEP_TYPES = ['newest', 'beside', 'replace', 'add', 'remove', 'count'] as const

export function writeWrite(writer: ByteWriter, { map, key, context, steps, shown }: Write): void {
  writer.text(map)
  writer.text(key)
  writeDots(writer, context)
  writer.u53(shown)
  writer.u32(steps.length)
  for (const step of steps) {
    writer.u8(STEP_TYPES.indexOf(step.type))
    if ('path' in step) writer.text(step.path)
    if (step.type === 'newest') writer.u8(step.value === undefined ? 0 : 1)
    if ('value' in step && step.value !== undefined) writer.blob(step.value)
    if (step.type === 'count') writer.f64(step.by)
  }
}

/** Reads a write. Its values are views of the reader's bytes. */
export function readWrite(reader: ByteReader): Write {
  const map = reader.text(KEY_LIMIT_BYTES)
  const key = reader.text(KEY_LIMIT_BYTES)
  const context = readDots(reader)
  const shown = reader.u53()
  const steps: EventualStep[] = []
  for (let left = reader.u32(); left > 0; left--) steps.push(readStep(reader))
  return { map, key, context, steps, shown }
}

function readStep(reader: ByteReader): EventualStep {
  const code = reader.u8()
  const type = STEP_TYPES[code]
  switch (type) {
    case 'newest':
      return { type, value: reader.u8() === 1 ? reader.blob() : undefined }
    case 'beside':
      return { type, value: reader.blob() }
    case 'replace':
      return { type, path: reader.text(), value: reader.blob() }
    case 'add':
    case 'remove':
      return { type, path: reader.text() }
    case 'count':
      return { type, path: reader.text(), by: reader.f64() }
    default:
      throw malformed(`a write has the unknown step ${code}`)
  }
}

/** The values that engines understand: counters. */

import { shown } from '../../base/argument.ts'
import { required } from '../../base/assert.ts'
import { TroupeError } from '../../base/error.ts'
import type { CountOptions } from '../facet/atomics.ts'

/** The first byte of a value in MessagePack: see `ValueCodec`. */
const MESSAGE_PACK = 1
const FLOAT64 = 0xcb
/** msgpackr takes single bytes from this one on for the ids of records. */
const FIRST_RECORD = 0x40
/** The numbers of MessagePack by their first byte: how many bytes follow, and their meaning. */
const NUMBERS: Readonly<Record<number, readonly [number, (view: DataView) => number]>> = {
  202: [4, (view) => view.getFloat32(0)],
  203: [8, (view) => view.getFloat64(0)],
  204: [1, (view) => view.getUint8(0)],
  205: [2, (view) => view.getUint16(0)],
  206: [4, (view) => view.getUint32(0)],
  208: [1, (view) => view.getInt8(0)],
  209: [2, (view) => view.getInt16(0)],
  210: [4, (view) => view.getInt32(0)],
}
// The functions use this memory only while they run.
const NUMBER = new Uint8Array(8)
const VIEW = new DataView(NUMBER.buffer)

/** Decodes a stored value. Returns undefined unless it is a safe integer. */
export function readCounter(value: Uint8Array): number | undefined {
  return value[0] === MESSAGE_PACK ? readInteger(value, 1, value.length) : undefined
}

/** Decodes the number in MessagePack that fills this part of the bytes. Returns undefined unless it is a safe integer. */
export function readInteger(bytes: Uint8Array, start: number, end: number): number | undefined {
  const first = bytes[start]
  if (first === undefined) return undefined
  if (end - start === 1) return first < FIRST_RECORD ? first : first >= 0xe0 ? first - 256 : undefined
  const form = NUMBERS[first]
  if (form?.[0] !== end - start - 1) return undefined
  for (let at = start + 1; at < end; at++) NUMBER[at - start - 1] = required(bytes[at], 'a byte')
  const number = form[1](VIEW)
  return Number.isSafeInteger(number) ? number : undefined
}

/** Encodes a safe integer as a value that applications can read. */
export function counterBytes(count: number): Uint8Array {
  const value = new Uint8Array(2 + NUMBER.length)
  value[0] = MESSAGE_PACK
  writeInteger(value, 1, count)
  return value
}

/** Writes a safe integer as a double in MessagePack, which has nine bytes. */
export function writeInteger(bytes: Uint8Array, start: number, integer: number): void {
  bytes[start] = FLOAT64
  // Adding 0 turns -0 into 0.
  VIEW.setFloat64(0, integer + 0)
  bytes.set(NUMBER, start + 1)
}

/** The error of an increment whose key has another value than a safe integer. */
export function notCounter(map: string, key: string): TroupeError {
  return new TroupeError(
    'VALIDATION',
    `\`increment\` needs a safe integer, but key ${shown(key)} of '${map}' has another value: use another key, or \`update\``,
  )
}

/** The error of an increment whose result would be out of bounds. */
export function outOfBounds(value: number, by: number, { min, max }: Pick<CountOptions, 'min' | 'max'>): TroupeError {
  const isLow = value + by < min
  const bound = isLow ? min : max
  const name = Math.abs(bound) === Number.MAX_SAFE_INTEGER ? 'the safe integers' : isLow ? '`min`' : '`max`'
  return new TroupeError(
    'CONFLICT',
    `adding ${by} to ${value} would go beyond ${name} (${bound}), so the counter stays as it is: add another number, or try again later`,
    { details: { value } },
  )
}

/**
 * Encodes the parameters of statements, and reads the values of rows. Arrays have the binary format of
 * PostgreSQL's function `array_recv`.
 */

import { randomBytes } from 'node:crypto'
import { JsonValues } from '../../shared/value/json-value.ts'

const BYTEA = 17
const INT8 = 20
const HEAD_BYTES = 20
/** Tells an encoded array from a value of type `bytea`. */
const IS_ARRAY = Symbol('array')

/** Encodes an array of type `bytea`. Undefined becomes null. */
export function bytesArray(items: readonly (Uint8Array | undefined)[]): Buffer {
  let length = HEAD_BYTES
  for (const item of items) length += 4 + (item?.length ?? 0)
  const array = begin(items.length, length, BYTEA)
  let at = HEAD_BYTES
  for (const item of items) {
    at = array.writeInt32BE(item?.length ?? -1, at)
    if (item === undefined) continue
    array.set(item, at)
    at += item.length
  }
  return asArray(array)
}

/** Encodes an array of type `bigint`. Undefined becomes null. */
export function numbersArray(items: readonly (number | bigint | undefined)[]): Buffer {
  const array = begin(items.length, HEAD_BYTES + items.length * 12, INT8)
  let at = HEAD_BYTES
  for (const item of items) {
    at = array.writeInt32BE(item === undefined ? -1 : 8, at)
    if (item !== undefined) at = array.writeBigInt64BE(BigInt(item), at)
  }
  return asArray(array.subarray(0, at))
}

function begin(items: number, length: number, type: number): Buffer {
  const array = Buffer.allocUnsafe(length)
  // Write the head of the array: one dimension, which may contain null, with this many items from 1 on.
  for (const [at, value] of [1, 1, type, items, 1].entries()) array.writeInt32BE(value, at * 4)
  return array
}

function asArray(bytes: Buffer & { [IS_ARRAY]?: true }): Buffer {
  bytes[IS_ARRAY] = true
  return bytes
}

type Parameter = Cell | readonly string[] | null

/** Rewrites a statement so that all its parameters are texts, which every library passes on unchanged. */
export function withTextValues(text: string, values: readonly Parameter[]): [text: string, values: string[]] {
  const texts: string[] = []
  const add = (value: string): string => `$${texts.push(value)}::text`
  const expressions = values.map((value) => {
    if (value === null) return 'NULL'
    if (typeof value === 'string') return add(value)
    if (typeof value !== 'object') return `${add(String(value))}::${typeof value === 'boolean' ? 'boolean' : 'bigint'}`
    if (!(value instanceof Uint8Array))
      return `${add(`{${value.map((item) => `"${item.replaceAll(/["\\]/g, '\\$&')}"`).join()}}`)}::text[]`
    const bytes = Buffer.from(value.buffer, value.byteOffset, value.length)
    if (!(IS_ARRAY in value)) return `decode(${add(bytes.toString('hex'))}, 'hex')`
    const type = bytes.readInt32BE(8) === BYTEA ? 'bytea' : 'bigint'
    return `string_to_array(${add(itemsOf(bytes, type).join())}, ',', '-')::${type}[]`
  })
  return [text.replaceAll(/\$(\d+)/g, (_, number) => String(expressions[number - 1])), texts]
}

/** Writes each item of an encoded array as text, and null as a dash. */
function itemsOf(array: Buffer, type: 'bytea' | 'bigint'): string[] {
  const items: string[] = []
  for (let at = HEAD_BYTES + 4; at <= array.length;) {
    const length = array.readInt32BE(at - 4)
    if (length < 0) items.push('-')
    else items.push(type === 'bytea' ? `\\x${array.toString('hex', at, at + length)}` : `${array.readBigInt64BE(at)}`)
    at += 4 + Math.max(0, length)
  }
  return items
}

type Cell = string | number | bigint | boolean | Uint8Array

/** Parsers by the numbers of PostgreSQL's types. Values of all other types stay strings. */
const PARSERS: Readonly<Record<number, (text: string) => Cell>> = {
  16: (text) => text === 't',
  17: parseBytes,
  20: BigInt,
  21: Number,
  23: Number,
  701: Number,
}

/** The option `types` of a statement for the client `pg`, which makes it use these parsers. */
export const TYPES = { getTypeParser: (type: number): ((text: string) => Cell) => PARSERS[type] ?? String }

/**
 * Reads a value of type `bytea`.
 *
 * @param text such as `\x6800`, or `h\000` with `bytea_output = escape`
 */
function parseBytes(text: string): Uint8Array {
  const { buffer, byteOffset, length } = text.startsWith('\\x') ? Buffer.from(text.slice(2), 'hex') : unescaped(text)
  return new Uint8Array(buffer, byteOffset, length)
}

function unescaped(text: string): Buffer {
  const byteOf = (_: string, code: string): string =>
    code === '\\' ? code : String.fromCharCode(Number.parseInt(code, 8))
  return Buffer.from(text.replace(/\\(\\|[0-7]{3})/g, byteOf), 'latin1')
}

export interface StoredValues {
  /**
   * Turns a value into the bytes that the tables have.
   *
   * @throws TroupeError `UNSERIALIZABLE` for a value that the tables cannot have
   */
  toStored(value: Uint8Array): Uint8Array
  fromStored(bytes: Uint8Array): Uint8Array
}

/** Leaves values as Troupe's own engine has them. */
export const AS_ENCODED: StoredValues = { toStored: (value) => value, fromStored: (bytes) => bytes }

/** Turns values into JSON, for programs that read or write the tables without Troupe. */
export function asJson(): StoredValues {
  const json = new JsonValues()
  return { toStored: (value) => json.toJson(value), fromStored: (bytes) => json.fromJson(bytes) }
}

/** Returns a positive random number that fits a `bigint` of PostgreSQL. */
export function newId(): bigint {
  return randomBytes(8).readBigUInt64BE() >> 2n
}

const ENCODER = new TextEncoder()

/** Encodes a name as bytes, because PostgreSQL allows the character `\0` only there. */
export function bytesOf(text: string): Uint8Array {
  return ENCODER.encode(text)
}

export function textOf(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString()
}

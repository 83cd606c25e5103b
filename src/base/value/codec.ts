/** Encodes an application's values as bytes and decodes them. The first byte of a value says its format. */

import { Packr, RESET_BUFFER_MODE } from 'msgpackr'
import type { BytePool } from '../binary/byte-pool.ts'
import { malformed } from '../binary/bytes.ts'
import { DATE_PROTOTYPE, dateAt } from '../calendar/date.ts'
import { isTroupeError, TroupeError } from '../error.ts'
import { lazy } from '../lazy.ts'
import { PAYLOAD_LIMIT_BYTES, STORED_LIMIT_DEPTH, VALUE_LIMIT_BYTES, VALUE_LIMIT_DEPTH } from '../limit.ts'
import type { LossCheck } from './loss-check.ts'
import { lossOf } from './lost-value.ts'
import { NOT_SHORT, ShortDecoder, ShortEncoder } from './short-value.ts'
import { SimpleCheck } from './simple-value.ts'
import { tooLarge } from './value-size.ts'
import { restored, type StandIns, TableBuilder, type ValueTable } from './value-table.ts'

/** The format of a `Uint8Array`, whose bytes are copied unchanged. */
const RAW = 0
/**
 * The format of most values: MessagePack with the extensions of msgpackr: records, references, maps, sets, dates,
 * errors, typed arrays, big integers.
 */
const MESSAGE_PACK = 1
/** The format of a value that plain MessagePack would change: a {@link ValueTable} in MessagePack. */
const TABLE = 2

/** Replaces -0 while msgpackr encodes a value, because msgpackr turns -0 into 0. No application uses this number. */
const STAND_IN = 2.134e-310

class StoredValue {
  readonly value: object

  constructor(value: object) {
    this.value = value
  }
}

/** Wraps a value that was stored before, so that `encode` lets it have `STORED_LIMIT_DEPTH` levels. */
export function asStored(value: unknown): unknown {
  return typeof value === 'object' && value !== null ? new StoredValue(value) : value
}

/** The part of a codec that writers need. */
export interface Encoder {
  encode(value: unknown): Uint8Array
  convert(value: unknown): unknown
  readonly unchecked: Pick<Encoder, 'encode'>
}

/** How a codec treats the objects of an application. Troupe's own records need no rules. */
interface CodecRules {
  readonly losses: LossCheck
  readonly isJson?: boolean
  readonly isLenient?: boolean
}

/**
 * Encodes every value that structured clone supports, and decodes it as structured clone would copy it: cycles and
 * shared references are kept, class instances become plain objects, instances of subclasses become their built-in type.
 * An error keeps its name, message, cause and `errors`. Boxed primitives, such as `new Number(3)`, and host objects are
 * refused. With `rules`, it refuses or reports objects that would lose content.
 */
export class ValueCodec {
  /** Bytes and short values need no packer. */
  readonly #packr = lazy(
    () => new Packr({ structuredClone: true, moreTypes: true, useToJSON: false, copyBuffers: true }),
  )
  readonly #own = lazy(() => knownPrototypes(this.#packr()))
  readonly #standIns: StandIns | undefined
  readonly #shortEncoder: ShortEncoder
  readonly #shortDecoder = new ShortDecoder()
  readonly #limit: number
  readonly #json = lazy((): ValueCodec => this.#with({ isJson: true }))
  readonly #lenient = lazy((): ValueCodec => this.#with({ isLenient: true }))
  readonly #unchecked = lazy((): ValueCodec => new ValueCodec(this.#standIns, this.#limit))
  readonly rules: CodecRules | undefined

  /** @param limit the most bytes of a value, unless `encode` gets a limit of its own */
  constructor(standIns?: StandIns, limit: number = VALUE_LIMIT_BYTES, rules?: CodecRules) {
    this.#standIns = standIns
    this.#limit = limit
    this.rules = rules
    this.#shortEncoder = new ShortEncoder(rules?.losses)
  }

  /** Warns instead of refusing lost content. For replays, whose outcome must not change, and for errors. */
  get lenient(): ValueCodec {
    return this.#lenient()
  }

  /** Has no rules. For bytes that are only compared. */
  get unchecked(): ValueCodec {
    return this.#unchecked()
  }

  /** Returns the codec for the values of a definition. All codecs decode alike. */
  for(definition: { readonly values?: 'json' | undefined } | undefined): ValueCodec {
    return definition?.values === 'json' ? this.#json() : this
  }

  /** Returns an encoder with these arguments of `encode`. */
  encoder(limit: number | undefined, pool?: BytePool): Encoder {
    return {
      encode: (value) => this.encode(value, limit, pool),
      convert: (value) => this.convert(value, limit),
      unchecked: { encode: (value) => this.unchecked.encode(value, limit) },
    }
  }

  /** Applies JSON's rules, if this codec has them. `encode` does so itself. A replay takes what it took before. */
  convert(value: unknown, limit: number = this.rules?.isLenient === true ? PAYLOAD_LIMIT_BYTES : this.#limit): unknown {
    return this.rules?.isJson === true ? this.rules.losses.throughJson(value, limit, this.rules.isLenient) : value
  }

  #with(changed: Partial<CodecRules>): ValueCodec {
    return new ValueCodec(this.#standIns, this.#limit, this.rules && { ...this.rules, ...changed })
  }

  #report(value: unknown): void {
    this.rules?.losses.report(value, { isLenient: this.rules.isLenient === true, standIns: this.#standIns })
  }

  /**
   * Returns bytes that nothing else refers to: a new buffer, or a part of the pool. Throws `UNSERIALIZABLE` with the
   * path of a part that cannot be stored, and `TOO_LARGE` above `limit` bytes.
   */
  encode(value: unknown, limit: number = this.#limit, pool?: BytePool): Uint8Array {
    try {
      const isStored = value instanceof StoredValue
      return this.#encode(this.convert(isStored ? value.value : value, limit), limit, pool, isStored)
    } catch (cause) {
      if (isTroupeError(cause)) throw cause
      const why = cause instanceof Error ? cause.message : 'see `cause`'
      throw new TroupeError(
        'UNSERIALIZABLE',
        `a part of the value cannot be read (${why}): remove getters and proxies that throw, and detached buffers`,
        { cause },
      )
    }
  }

  #encode(value: unknown, limit: number, pool: BytePool | undefined, isStored: boolean): Uint8Array {
    const short = this.#shortEncoder.encode(value, MESSAGE_PACK, pool)
    if (short !== undefined && short.length <= limit) {
      if (this.#shortEncoder.hasDoubts) this.#report(value)
      return short
    }
    const losses = this.rules?.losses
    if (isBytes(value)) {
      const isBuiltIn = value.constructor === Uint8Array || value.constructor.name === 'Buffer'
      if (!isBuiltIn || losses?.doubtsBuiltIn(value) === true) this.#report(value)
      return tagged(RAW, value, limit, pool)
    }
    const check = new SimpleCheck(this.#own(), limit, this.#standIns !== undefined, losses)
    if (check.isSimple(value)) {
      if (check.hasDoubts) this.#report(value)
      return tagged(MESSAGE_PACK, this.#pack(value), limit, pool)
    }
    const isNew = this.rules !== undefined && this.rules.isLenient !== true && !isStored
    const levels = isNew ? VALUE_LIMIT_DEPTH : STORED_LIMIT_DEPTH
    const table = new TableBuilder(value, { limit, levels }, dateAt, this.#standIns)
    this.#report(value)
    // Prefer the MessagePack format, so that a value has the same bytes as its stored copies.
    const plain = table.isPlain ? this.#packPlain(table) : undefined
    if (plain !== undefined) return tagged(MESSAGE_PACK, plain, limit)
    return tagged(TABLE, this.#pack([table.root, table.rows]), limit)
  }

  /** Throws `DATA_DAMAGED` for bytes that `encode` did not write. */
  decode(bytes: Uint8Array): unknown {
    const format = bytes[0]
    if (format === undefined) throw malformed('an encoded value must have at least 1 byte, got none')
    if (format === RAW && bytes.constructor === Uint8Array) return bytes.slice(1)
    const short = format === MESSAGE_PACK ? this.#shortDecoder.decode(bytes) : NOT_SHORT
    if (short !== NOT_SHORT) return short
    const content = new Uint8Array(bytes.buffer, bytes.byteOffset + 1, bytes.length - 1)
    if (format === RAW) return content.slice()
    if (format !== MESSAGE_PACK && format !== TABLE)
      throw lossOf(bytes) ?? malformed(`the format of an encoded value must be 0 to ${TABLE}, got ${format}`)
    try {
      const value: unknown = this.#packr().unpack(content)
      if (format === MESSAGE_PACK) return value
      const [root, rows] = value as [unknown, ValueTable['rows']]
      return restored({ root, rows }, -0, this.#standIns)
    } catch (cause) {
      throw new TroupeError('DATA_DAMAGED', 'malformed bytes: a value cannot be decoded', { cause })
    }
  }

  /** Encodes a value as plain MessagePack. Undefined when the value itself contains the number {@link STAND_IN}. */
  #packPlain(table: TableBuilder): Uint8Array | undefined {
    const bytes = this.#pack(restored(table, STAND_IN))
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
    const found: number[] = []
    for (let at = 0; at + 9 <= bytes.length && table.negativeZeros > 0; at++) {
      if (bytes[at] === 0xcb && view.getFloat64(at + 1) === STAND_IN) found.push(at + 1)
    }
    if (found.length !== table.negativeZeros) return undefined
    for (const at of found) view.setFloat64(at, -0)
    return bytes
  }

  /** Encodes a value into this codec's own buffer. The result is a view, valid until the next call. */
  #pack(value: unknown): Uint8Array {
    try {
      return this.#packr().pack(value, RESET_BUFFER_MODE)
    } catch (cause) {
      throw new TroupeError('UNSERIALIZABLE', 'the value cannot be encoded: `cause` says why', { cause })
    }
  }
}

/** Whether the value is a `Uint8Array`, also one of a subclass or of another realm. */
function isBytes(value: unknown): value is Uint8Array {
  if (value instanceof Uint8Array) return true
  return ArrayBuffer.isView(value) && Object.prototype.toString.call(value) === '[object Uint8Array]'
}

/** Returns a codec that also keeps the fields which programs add to errors. Any codec with stand-ins does. */
export function codecForErrors({ rules }: ValueCodec): ValueCodec {
  return new ValueCodec(
    { standInFor: () => undefined, original: () => undefined },
    undefined,
    rules && { losses: rules.losses, isLenient: true },
  )
}

function tagged(format: number, content: Uint8Array, limit: number, pool?: BytePool): Uint8Array {
  const length = content.length + 1
  if (length > limit) throw tooLarge(`${length}`, length, limit)
  const bytes = pool === undefined ? new Uint8Array(length) : pool.take(length)
  bytes[0] = format
  bytes.set(content, 1)
  return bytes
}

/** Returns the prototypes of the built-in types that msgpackr recognises. */
function knownPrototypes(packr: Packr): ReadonlySet<unknown> {
  const errors = [Error, EvalError, RangeError, ReferenceError, SyntaxError, TypeError, URIError]
  const numbers = [Int8Array, Uint8Array, Uint8ClampedArray, Int16Array, Uint16Array, Int32Array, Uint32Array]
  const others = [Float32Array, Float64Array, BigInt64Array, BigUint64Array, ArrayBuffer, DataView, Map, Set, RegExp]
  // Find the prototype of Node's `Buffer`, if there is one, by the output of msgpackr, which is a buffer.
  const packed = packr.pack(0)
  const ofBuffers: unknown = packed instanceof Uint8Array ? Object.getPrototypeOf(packed) : undefined
  return new Set(
    [...errors, ...numbers, ...others].map(({ prototype }): unknown => prototype).concat(DATE_PROTOTYPE, ofBuffers),
  )
}

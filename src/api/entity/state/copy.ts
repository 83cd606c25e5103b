/** Copies arguments and results, so that calls behave alike within a program and between programs. */

import type { ValueCodec } from '../../../base/value/codec.ts'
import type { ValuesOption } from '../../data/values.ts'

/** Longer texts go through the codec, so that its limit also holds within a program. */
const SHORT_TEXT = 65_536

/** Copies a value. Throws `UNSERIALIZABLE` if the value cannot be sent to another program. */
export function copyOf(value: unknown, codec: ValueCodec): unknown {
  return isPrimitive(value) ? codec.convert(value) : codec.decode(codec.encode(value))
}

/** Converts each argument alone, because JSON would turn an undefined item of an array into null. */
export function argumentsFor(
  definition: ValuesOption,
  input: readonly unknown[],
  codec: ValueCodec,
): readonly unknown[] {
  return definition.values === undefined ? input : input.map((each) => codec.for(definition).convert(each))
}

/** The arguments of a call, as they were when it was made. Each access gives new copies. */
export class Input {
  readonly #codec: ValueCodec
  /** The arguments, if they can be used without a copy. Undefined if they have parts that could change. */
  readonly #primitives: readonly unknown[] | undefined
  /** The other arguments. Primitives are encoded when they are sent, so that a waiting call needs little memory. */
  readonly #encoded: Uint8Array | undefined

  constructor(values: readonly unknown[], codec: ValueCodec) {
    this.#codec = codec
    this.#primitives = values.every(isPrimitive) ? values : undefined
    this.#encoded = this.#primitives === undefined ? codec.encode(values) : undefined
  }

  get values(): readonly unknown[] {
    return this.#primitives ?? (this.#codec.decode(this.encoded) as readonly unknown[])
  }

  get encoded(): Uint8Array {
    return this.#encoded ?? this.#codec.encode(this.#primitives)
  }
}

function isPrimitive(value: unknown): boolean {
  if (typeof value === 'string') return value.length <= SHORT_TEXT
  const type = typeof value
  return value === null || (type !== 'object' && type !== 'function' && type !== 'symbol')
}

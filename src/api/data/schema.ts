/** Validates values with any library that implements Standard Schema. */

import { equalBytes } from '../../base/binary/bytes.ts'
import { isTroupeError, TroupeError } from '../../base/error.ts'
import { VALUE_LIMIT_BYTES } from '../../base/limit.ts'
import { type Encoder, ValueCodec } from '../../base/value/codec.ts'
import { isPromise } from './waiting.ts'

/**
 * The part of Standard Schema, version 1 (standardschema.dev) that Troupe uses. Zod, valibot, arktype and others
 * implement it.
 */
export interface StandardSchema<Input = unknown, Output = Input> {
  readonly '~standard': {
    readonly version: 1
    readonly vendor: string
    readonly validate: (value: unknown) => SchemaResult<Output> | Promise<SchemaResult<Output>>
    readonly types?: { readonly input: Input; readonly output: Output } | undefined
  }
}

/** The result of a validation: the value to store, or why it does not fit. */
export type SchemaResult<Output> =
  { readonly value: Output; readonly issues?: undefined } | { readonly issues: readonly SchemaIssue[] }

/** One mismatch between a value and its schema. */
export interface SchemaIssue {
  readonly message: string
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined
}

/** The type that a schema accepts, and that writers pass. */
export type InputOf<Schema extends StandardSchema> = NonNullable<Schema['~standard']['types']>['input']

/** The type that a schema returns, and that readers get. */
export type OutputOf<Schema extends StandardSchema> = NonNullable<Schema['~standard']['types']>['output']

/**
 * The schema's output for `value`; a promise only if the schema is asynchronous. Throws `VALIDATION` with `where` in
 * the message if the value does not fit.
 */
export function validate<Output>(
  schema: StandardSchema<unknown, Output>,
  value: unknown,
  where: string,
): Output | Promise<Output> {
  const result = schema['~standard'].validate(value)
  return isPromise(result) ? Promise.resolve(result).then((late) => accept(late, where)) : accept(result, where)
}

const MEASURING = new ValueCodec()

/**
 * Returns the bytes of an encoded value. While a schema still checks it, they are estimated from the given value. Its
 * rejection then counts as handled, because nobody awaits a value if their sum is refused.
 */
export function bytesOf(encoded: Uint8Array | { payload: Uint8Array } | Promise<unknown>, given: unknown): number {
  if (!(encoded instanceof Promise)) return 'payload' in encoded ? encoded.payload.length : encoded.length
  encoded.catch(() => undefined)
  try {
    return MEASURING.encode(given).length
  } catch (error) {
    return isTroupeError(error, 'TOO_LARGE') ? VALUE_LIMIT_BYTES : 0
  }
}

interface Gate {
  readonly schema: StandardSchema | undefined
  readonly codec: Encoder
}

/**
 * Validates the value and returns the result of `use`; a promise only if the schema is asynchronous. The program may
 * change the value while an asynchronous schema runs. Then the value is validated again as it was when the call began,
 * and that copy is used.
 */
export function whenValid<Result>(
  gate: Gate,
  given: unknown,
  where: string,
  use: (valid: unknown) => Result,
): Result | Promise<Result> {
  const { schema, codec } = gate
  const value = codec.convert(given)
  if (schema === undefined) return use(value)
  const valid = validate(schema, value, where)
  if (!(valid instanceof Promise)) return use(valid)
  const copy = copyOf(value)
  const again = (): Result | Promise<Result> => whenValid(gate, copy?.value, where, use)
  const isChanged = (): boolean => copy !== undefined && !isEncodedAlike(codec, copy.value, value)
  return valid.then(
    (late) => (isChanged() ? again() : use(late)),
    (error: unknown) => {
      if (isChanged()) return again()
      throw error
    },
  )
}

/**
 * Copies a value. Undefined if the value cannot be copied. It may still be valid input, because the schema can turn it
 * into something else.
 */
function copyOf(value: unknown): { readonly value: unknown } | undefined {
  try {
    return { value: structuredClone(value) }
  } catch {
    return undefined
  }
}

function isEncodedAlike(codec: Gate['codec'], copy: unknown, value: unknown): boolean {
  try {
    // Lost content matters only if the copy is used, because the schema may convert the value itself.
    return [codec.unchecked, codec].some((each) => equalBytes(each.encode(copy), each.encode(value)))
  } catch {
    // The value cannot be encoded. The caller finds that out when it encodes the value, and refuses it.
    return true
  }
}

function accept<Output>(result: SchemaResult<Output>, where: string): Output {
  if (result.issues === undefined) return result.value
  const issues = result.issues.map(({ message, path }) => ({ message, path: (path ?? []).map(segmentOf) }))
  const first = issues[0]
  const at = first === undefined || first.path.length === 0 ? '' : ` at ${first.path.join('.')}`
  throw new TroupeError('VALIDATION', `${where} does not fit its schema${at}: ${first?.message ?? 'no reason given'}`, {
    details: { issues },
  })
}

/** Returns a segment of the path to a mismatch as string or number, because symbols cannot be sent. */
function segmentOf(segment: PropertyKey | { readonly key: PropertyKey }): string | number {
  const key = typeof segment === 'object' ? segment.key : segment
  return typeof key === 'symbol' ? String(key) : key
}

/**
 * Gives the item a property `value`, or another one, that throws `error` when it is read, so that one bad value does not
 * end a loop over many.
 */
export function unreadable<Item extends object>(
  item: Item,
  error: unknown,
  name = 'value',
): Item & { readonly value: never } {
  const value = {
    enumerable: true,
    get: (): never => {
      throw error
    },
  }
  return Object.defineProperty(item, name, value) as Item & { readonly value: never }
}

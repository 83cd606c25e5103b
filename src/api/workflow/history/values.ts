/** Stores the values and errors of a run. Its code gets only decoded copies, so the first run and a replay see the same. */

import { equalBytes } from '../../../base/binary/bytes.ts'
import { hashBytes } from '../../../base/binary/hash.ts'
import { type ErrorCode, isTroupeError, TroupeError } from '../../../base/error.ts'
import { codecForErrors, type ValueCodec } from '../../../base/value/codec.ts'
import { encodeFailure, failureRecord } from '../../message/failure-record.ts'
import { RUN_VALUE_LIMIT_BYTES } from '../definition/limits.ts'
import type { ErrorClass, WorkflowDefinition } from '../definition/workflow.ts'
import { storableFields } from './error-fields.ts'

const ERROR_LIMIT_BYTES = 65_536
/** Leaves room for the message and the stack. */
const FIELDS_LIMIT_BYTES = 56_000

export class RunValues {
  readonly #base: ValueCodec
  readonly #values: ValueCodec
  readonly #errors: ValueCodec
  /** Why results of `encodeInCode` must not be stored. */
  readonly refusals: WeakMap<Uint8Array, TroupeError>

  constructor(
    base: ValueCodec,
    values: ValueCodec = base,
    errors: ValueCodec = codecForErrors(base),
    refusals: RunValues['refusals'] = new WeakMap(),
  ) {
    this.refusals = refusals
    this.#base = base
    this.#values = values
    this.#errors = errors
  }

  /** For the values of a workflow, or those that it gets. */
  for(definition: WorkflowDefinition | undefined): RunValues {
    return new RunValues(this.#base, this.#base.for(definition?.options), this.#errors, this.refusals)
  }

  /** Only warns of lost content. */
  get lenient(): RunValues {
    return new RunValues(this.#base, this.#values.lenient, this.#errors)
  }

  /** Throwing for lost content would change the replay of a stored run, so `refusals` gets that error. */
  encodeInCode(value: unknown, what: string, limit?: number): Uint8Array {
    try {
      return this.encode(value, what, limit)
    } catch (error) {
      const bytes = this.lenient.encode(value, what, limit)
      if (isTroupeError(error)) this.refusals.set(bytes, error)
      return bytes
    }
  }

  /** Applies JSON's rules, if the workflow has them. */
  convert(value: unknown, limit?: number): unknown {
    return this.#values.convert(value, limit)
  }

  /** Encodes without rules, for Troupe's own records and hashes. */
  encodeOwn(value: unknown): Uint8Array {
    return this.#base.unchecked.encode(value, RUN_VALUE_LIMIT_BYTES)
  }

  /** @param what the subject of the error message, such as `the result of step 'charge'` */
  encode(value: unknown, what: string, limit: number = RUN_VALUE_LIMIT_BYTES): Uint8Array {
    try {
      return this.#values.encode(value, limit)
    } catch (cause) {
      if (!isTroupeError(cause)) throw cause
      throw new TroupeError(cause.code, `${what} cannot be stored: ${cause.message}`, { details: cause.details })
    }
  }

  decode(bytes: Uint8Array): unknown {
    return this.#values.decode(bytes)
  }

  /** Whether two values differ at most in the order of their properties. */
  isSame(one: Uint8Array, other: Uint8Array): boolean {
    const sortedOf = (bytes: Uint8Array): Uint8Array => this.#base.encode(sorted(this.decode(bytes)))
    return one.length === other.length && equalBytes(sortedOf(one), sortedOf(other))
  }

  /**
   * Encodes anything that was thrown. Of an error that cannot be stored as a whole, the fields that can be stay.
   *
   * @param spared see {@link sparedOf}
   */
  encodeError(thrown: unknown, ...spared: [number] | []): Uint8Array {
    const { name, message, code, status, stack } = failureRecord(thrown)
    const classes = tried(() => classNamesOf(thrown)) ?? []
    const encode = (error: unknown): Uint8Array =>
      this.#errors.encode([error, classes, stack, ...spared], ERROR_LIMIT_BYTES)
    try {
      return encode(thrown)
    } catch {
      const errorWith = (fields?: object): Error =>
        Object.assign(new Error(message), status && { status }, fields, { name }, code && { code })
      const fields = (): object => storableFields(thrown, this.#errors, FIELDS_LIMIT_BYTES)
      return tried(() => encode(errorWith(fields()))) ?? encode(errorWith())
    }
  }

  /** Encodes only the name, the code and the beginning of the message. */
  encodeBriefly(thrown: unknown, ...spared: [number] | []): Uint8Array {
    const { name, message, code } = failureRecord(thrown)
    return this.#errors.encode([Object.assign(new Error(message), { name }, code && { code }), [], '', ...spared])
  }

  /** How many attempts of a step do not count. The error of its latest `retry` has the number, which older programs skip. */
  sparedOf(bytes: Uint8Array): number {
    return tried(() => (this.#errors.decode(bytes) as number[])[3]) ?? 0
  }

  decodeError(bytes: Uint8Array, classes: readonly ErrorClass[] = []): unknown {
    const [error, names, stack] = this.#errors.decode(bytes) as [unknown, string[], string | undefined]
    if (!(error instanceof Error)) return error
    if (stack !== undefined) error.stack = stack
    const [known] = names.flatMap((name) => classes.filter((each) => each.name === name))
    return known === undefined ? error : Object.setPrototypeOf(error, known.prototype as object)
  }

  /** Turns an encoded error into the short form that the status of a run has. */
  summaryOf(bytes: Uint8Array): Uint8Array {
    return encodeFailure(this.decodeError(bytes))
  }
}

/** Whether the application has thrown a `TroupeError` with one of these codes. */
export function hasCode(thrown: unknown, ...codes: ErrorCode[]): boolean {
  return tried(() => isTroupeError(thrown, ...codes)) === true
}

/** Looks at a value whose getters or traps may throw. */
export function tried<Result>(look: () => Result): Result | undefined {
  try {
    return look()
  } catch {
    return undefined
  }
}

/** A hash with 52 bits. */
export function fingerprintOf(bytes: Uint8Array): number {
  return (hashBytes(bytes, 1) >>> 12) * 2 ** 32 + (hashBytes(bytes, 2) >>> 0)
}

/** Returns the number that follows from these parts, such as the nonce of a child from its call. */
export function derived(...parts: readonly (string | number)[]): number {
  return fingerprintOf(new TextEncoder().encode(parts.join(' ')))
}

/** Copies arrays and plain objects, with sorted properties. Each is copied once, because a value may contain itself. */
function sorted(value: unknown, seen = new Map<object, number>()): unknown {
  if (typeof value !== 'object' || value === null) return value
  if (!Array.isArray(value) && Object.getPrototypeOf(value) !== Object.prototype) return value
  if (seen.has(value)) return new Set([seen.get(value)])
  seen.set(value, seen.size)
  if (Array.isArray(value)) return value.map((each) => sorted(each, seen))
  const entries = Object.entries(value).sort(([one], [other]) => (one < other ? -1 : 1))
  return Object.fromEntries(entries.map(([name, each]) => [name, sorted(each, seen)]))
}

/** The names of an error's class and of the classes that it extends. */
function classNamesOf(thrown: unknown): string[] {
  const parent: unknown = thrown instanceof Error ? Object.getPrototypeOf(thrown) : undefined
  return parent instanceof Error ? [parent.constructor.name, ...classNamesOf(parent)] : []
}

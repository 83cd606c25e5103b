import { TroupeError } from '../error.ts'
import { MANY_LIMIT_BYTES } from '../limit.ts'

/**
 * Adds up the fewest bytes that the parts of a value take, to refuse a value that is too large before it is encoded.
 */
export class ValueSize {
  readonly #limit: number
  #bytes = 1

  constructor(limit: number) {
    this.#limit = limit
  }

  /** Adds the bytes of a part. Throws `TOO_LARGE` above the limit. */
  add(bytes: number): void {
    this.#bytes += bytes
    if (this.#bytes > this.#limit) throw tooLarge(`at least ${this.#bytes}`, this.#bytes, this.#limit)
  }

  /** Adds the bytes of a bigint that takes more than eight. */
  addBigint(value: bigint): void {
    if (BigInt.asIntN(64, value) !== value) this.add((value.toString(16).length >> 1) - 1)
  }

  /** Throws `TOO_LARGE` if a list of this length cannot fit, because each item takes at least one byte, even a hole. */
  checkList(length: number): void {
    this.add(length)
    this.#bytes -= length
  }
}

/** Returns `bytes`, the sum of the values that a call has encoded so far, or refuses the call. */
export function checkTotal(what: string, bytes: number): number {
  if (bytes <= MANY_LIMIT_BYTES) return bytes
  const rule = `the values of ${what} may have at most ${MANY_LIMIT_BYTES} bytes together`
  throw new TroupeError('TOO_LARGE', `${rule}, got at least ${bytes}: make several calls`)
}

/**
 * Returns the error for a value that is too large.
 *
 * @param takes how many bytes the value takes, such as `at least 2000`
 */
export function tooLarge(takes: string, bytes: number, limit: number): TroupeError {
  return new TroupeError(
    'TOO_LARGE',
    `an encoded value must have at most ${limit} bytes, got ${takes}: store less, or several values`,
    {
      details: { bytes, limit },
    },
  )
}

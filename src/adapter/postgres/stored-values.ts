/** Translates between values as Troupe encodes them and the bytes that the tables have. */

import { JsonValues } from '../shared/value/json-value.ts'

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

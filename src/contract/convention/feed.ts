/** The records that the feed of a map sends, which are the same on all engines: see decision 162. */

import { ByteReader, equalBytes, unlessMalformed } from '../../base/binary/bytes.ts'
import { hashBytes } from '../../base/binary/hash.ts'

/** The header with the kind of change. */
export const CHANGE_HEADER = 'troupe-change'

export type ChangeKind = 'set' | 'delete' | 'expired' | 'evicted'

export interface FedChange {
  readonly kind: ChangeKind
  /** The new value, or the last one of a key that is gone. */
  readonly value: Uint8Array
}

/** The first byte of an entity that has more than a state. `api/entity/state/record.ts` describes the format. */
export const ENTITY_FORMAT = 16
/** Begins the `program` of the call that carries a newer shape. No id of a program or a step has a space. */
export const NEWER_SHAPE = 'shape '

/** Returns the record for a write, if it has one. An entity also changes with its timers, and leaves a marker for a while. */
export function changeOfWrite(isOfEntities: boolean, value: Uint8Array, former?: Uint8Array): FedChange | undefined {
  if (!isOfEntities) return { kind: 'set', value }
  const state = stateOf(value)
  if (state.length === 0) return former && changeOfRemoval(true, 'delete', former)
  return former !== undefined && equalBytes(state, stateOf(former)) ? undefined : { kind: 'set', value: state }
}

export function changeOfRemoval(isOfEntities: boolean, kind: ChangeKind, former: Uint8Array): FedChange | undefined {
  const value = isOfEntities ? stateOf(former) : former
  return isOfEntities && value.length === 0 ? undefined : { kind, value }
}

/** Returns the encoded state of a stored entity, in its newer shape if it has two; empty for a deleted one. */
function stateOf(record: Uint8Array): Uint8Array {
  if (record[0] !== ENTITY_FORMAT) return record
  const read = (): Uint8Array => {
    const reader = new ByteReader(record, 1)
    const version = reader.u32()
    for (let timers = reader.u32(); timers > 0; timers--) {
      reader.skipText()
      reader.u53()
      reader.skipText()
      reader.skipBlob()
      reader.u32()
      reader.skipText()
      reader.skipText()
      reader.f64()
    }
    const state = reader.blob()
    while (reader.remaining > 0) {
      const [program, fingerprint, reply] = [reader.text(), reader.u53(), reader.blob()]
      const isShape = program.startsWith(NEWER_SHAPE) && (reply[0] ?? ENTITY_FORMAT) < ENTITY_FORMAT
      if (isShape && Math.floor(fingerprint / 2 ** 20) === hashBytes(state, version)) return reply
    }
    return state
  }
  return unlessMalformed(read) ?? record
}

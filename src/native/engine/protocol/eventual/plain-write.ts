/** Most writes only give a key its newest value. A node reads such a write where it lies, without decoding its key. */

import { type ByteReader, u53At } from '../../../../base/binary/bytes.ts'
import type { Dot } from '../../../../base/causality/dot.ts'
import type { Stamp } from '../../../../base/causality/hybrid-clock.ts'
import { KEY_LIMIT_BYTES } from '../../../../base/limit.ts'
import { type EventualStep, STEP_TYPES, type Write } from '../../../../contract/model/eventual/step.ts'
import { keyIn, mapIn, type Name, skipName } from './name.ts'

/** Longer values take the general way, which checks the size of their key's entry. */
const LONGEST_VALUE_BYTES: number = 2 ** 20
const NEWEST = STEP_TYPES.indexOf('newest')
/** Where the fields of a plain write begin, counted from the end of its name. */
const AT = { context: 0, shown: 4, steps: 12, type: 16, hasValue: 17, valueLength: 18, value: 22 } as const

export class PlainWrite implements Write {
  readonly name: Name
  readonly value: Uint8Array

  constructor(name: Name, value: Uint8Array) {
    this.name = name
    this.value = value
  }

  get map(): string {
    return mapIn(this.name)
  }

  get key(): string {
    return keyIn(this.name)
  }

  get shown(): Stamp {
    return u53At(this.name.view, this.name.end + AT.shown)
  }

  get context(): readonly Dot[] {
    return []
  }

  get steps(): readonly EventualStep[] {
    return [{ type: 'newest', value: this.value }]
  }
}

/**
 * Reads what `writeWrite` has written. Returns undefined, and reads nothing, if that is no plain write.
 *
 * @param view the reader's bytes
 */
export function readPlainWrite(reader: ByteReader, view: DataView): PlainWrite | undefined {
  const { bytes, at: start } = reader
  skipName(reader, view, KEY_LIMIT_BYTES)
  const { at: end, remaining } = reader
  if (remaining < AT.value || remaining > LONGEST_VALUE_BYTES || !isPlain(view, end)) {
    reader.at = start
    return undefined
  }
  reader.at = end + AT.value
  return new PlainWrite({ bytes, view, start, end, hash: 0 }, reader.raw(view.getUint32(end + AT.valueLength, true)))
}

function isPlain(view: DataView, at: number): boolean {
  return (
    view.getInt32(at + AT.context, true) === 0 &&
    u53At(view, at + AT.shown) <= Number.MAX_SAFE_INTEGER &&
    view.getInt32(at + AT.steps, true) === 1 &&
    view.getUint8(at + AT.type) === NEWEST &&
    view.getUint8(at + AT.hasValue) === 1
  )
}

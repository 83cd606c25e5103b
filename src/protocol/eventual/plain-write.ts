/** Most writes only give a key its newest value. A node reads such a write where it lies, without decoding its key. */

import { ByteReader } from '../../base/bytes.ts'
import { KEY_LIMIT_BYTES } from '../../base/limit.ts'
import type { Key } from '../../records/key.ts'
import type { Dot } from '../causality/dot.ts'
import type { Stamp } from '../causality/hybrid-clock.ts'
import { type EventualStep, STEP_TYPES, type Write } from './step.ts'

/** Longer values take the general way, which checks the size of their key's entry. */
const LONGEST_VALUE_BYTES: number = 2 ** 20
const NEWEST = STEP_TYPES.indexOf('newest')

export class PlainWrite implements Write {
  readonly map: string
  /** The bytes of the map and the key, as a change has them. */
  readonly name: Key
  readonly shown: Stamp
  readonly value: Uint8Array

  constructor(map: string, name: Key, shown: Stamp, value: Uint8Array) {
    this.map = map
    this.name = name
    this.shown = shown
    this.value = value
  }

  get key(): string {
    const reader = new ByteReader(this.name.bytes, this.name.start)
    reader.skipText()
    return reader.text()
  }

  get context(): readonly Dot[] {
    return []
  }

  get steps(): readonly EventualStep[] {
    return [{ type: 'newest', value: this.value }]
  }
}

/** Reads what `writeWrite` has written. Returns undefined, and reads nothing, if that is no plain write. */
export function readPlainWrite(reader: ByteReader, likelyMap: string): PlainWrite | undefined {
  const { bytes, at: start } = reader
  const map = reader.likelyText(likelyMap, KEY_LIMIT_BYTES)
  reader.skipText(KEY_LIMIT_BYTES)
  const name = { bytes, start, end: reader.at, hash: 0 }
  if (reader.u32() === 0) {
    const shown = reader.u53()
    const isNewest = reader.u32() === 1 && reader.u8() === NEWEST && reader.u8() === 1
    if (isNewest && reader.remaining < LONGEST_VALUE_BYTES) return new PlainWrite(map, name, shown, reader.blob())
  }
  reader.at = start
  return undefined
}

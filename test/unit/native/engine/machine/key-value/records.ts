import type { FrozenMemtable } from '../../../../../../src/native/engine/machine/key-value/frozen-memtable.ts'

/** Yields a copy of each record of a frozen memtable. */
export function* recordsOf(
  generation: FrozenMemtable,
): Generator<{ key: Uint8Array; revision: number; value: Uint8Array }> {
  const next = generation.cursor()
  for (let record = next(); record !== undefined; record = next()) {
    const { key, revision, value } = record
    yield { key: key.bytes.slice(key.start, key.end), revision, value: value.bytes.slice(value.start, value.end) }
  }
}

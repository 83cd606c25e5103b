/**
 * The stored state of an entity that keeps events: a snapshot, and the events since then. So a call writes its events,
 * however large the state is.
 */

import { ByteReader, ByteWriter } from '../../../base/binary/bytes.ts'
import { TroupeError } from '../../../base/error.ts'
import { VALUE_LIMIT_BYTES } from '../../../base/limit.ts'
import type { ValueCodec } from '../../../base/value/codec.ts'
import type { EntityDefinition } from '../definition/entity.ts'
import { nextState } from './synchronous.ts'

/**
 * The format of stored events (a journal), which is their first byte: `[format u8, snapshot blob, (event blob)*]`.
 * Encoded values begin with a lower byte.
 */
const FORMAT = 8
/**
 * The size of the events at which a new snapshot takes their place, if the events are also larger than the last
 * snapshot.
 */
const LEAST_BYTES = 4096
/** The largest state that is stored together with events, so that both fit into one value. */
const MOST_BYTES = VALUE_LIMIT_BYTES / 2

/** Turns a stored state into the state of the present version. */
export function readState(
  { name, version, upgrade, apply, values }: EntityDefinition,
  stored: { readonly version: number; readonly state: Uint8Array },
  codec: ValueCodec,
): unknown {
  const [snapshot = stored.state, ...events] = partsOf(stored.state)
  // The events are stored, so their state must load.
  const rules = codec.for({ values }).lenient
  const first = codec.decode(snapshot)
  const isOld = stored.version < version && upgrade !== undefined
  const state = isOld ? rules.convert(nextState(upgrade(first as never, stored.version), '`upgrade`', name)) : first
  if (events.length === 0) return state
  if (apply === undefined)
    throw new TroupeError(
      'DATA_DAMAGED',
      `entity '${name}' has stored events: define it with \`apply\`, which reads them`,
    )
  const applied = (former: unknown, event: Uint8Array): unknown =>
    rules.convert(nextState(apply(former as never, codec.decode(event) as never), '`apply`', name))
  return events.reduce(applied, state)
}

/**
 * Adds events to a stored state.
 *
 * @param snapshot encodes the state after them
 */
export function withEvents(former: Uint8Array, events: readonly Uint8Array[], snapshot: () => Uint8Array): Uint8Array {
  const isJournal = former[0] === FORMAT
  const snapshotBytes = isJournal ? new ByteReader(former.subarray(1)).u32() : former.length
  const eventBytes = events.reduce((sum, { length }) => sum + 4 + length, former.length - snapshotBytes)
  const isLong = eventBytes > Math.max(LEAST_BYTES, snapshotBytes)
  if (isLong || snapshotBytes + eventBytes > MOST_BYTES) return snapshot()
  const writer = new ByteWriter(5 + snapshotBytes + eventBytes)
  if (isJournal) writer.raw(former)
  else {
    writer.u8(FORMAT)
    writer.blob(former)
  }
  for (const event of events) writer.blob(event)
  return writer.take(0)
}

/** Splits a stored state into the snapshot and the events, as views. Empty if the state has no events. */
export function partsOf(state: Uint8Array): readonly Uint8Array[] {
  if (state[0] !== FORMAT) return []
  const reader = new ByteReader(state.subarray(1))
  const parts: Uint8Array[] = []
  while (reader.remaining > 0) parts.push(reader.blob())
  return parts
}

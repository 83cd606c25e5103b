/** Counts what is in the snapshot of a machine after all data was deleted and all clients have left. */

import type { Machine } from '../../../native/engine/machine/machine.ts'
import { SnapshotReader } from '../../../native/engine/machine/shard/snapshot.ts'
import { TABLE } from '../../../native/engine/machine/table/table.ts'

/** The most bytes of an empty table, which still stores its counters, and for a day the newest tokens of up to 14 locks. */
const COUNTERS_BYTES = 640

/** The beginning of the names of maps that are never deleted: they have the results of `once` and latches. */
const REMEMBERED = 'troupe/'

/** Describes each kind of data that is left in a snapshot, such as `'3 pieces'`. */
export function leftoverOf(machine: Machine): readonly string[] {
  const counts = new Map<string, number>()
  const count = (what: string, by = 1): void => void counts.set(what, (counts.get(what) ?? 0) + by)
  const reader = new SnapshotReader({
    header() {},
    // Ignore idle sessions, which are removed when the next client arrives.
    session() {},
    expired: () => count('expired sessions'),
    records: (map, { length }) => void (map.startsWith(REMEMBERED) || count(`records of map ${map}`, length)),
    section(type, section) {
      count(`bytes of ${nameOf(type)}`, section.remaining)
      section.at = section.end
    },
    piece: () => count('pieces'),
  })
  const frozen = machine.freeze()
  for (const chunk of frozen.chunks()) reader.push(chunk)
  reader.finish()
  frozen.release()
  return [...counts]
    .filter(([what, size]) => !(what.startsWith('bytes') && size <= COUNTERS_BYTES))
    .map(([what, size]) => `${size} ${what}`)
}

function nameOf(type: number): string {
  return Object.entries(TABLE).find(([, number]) => number === type)?.[0] ?? `table ${type}`
}

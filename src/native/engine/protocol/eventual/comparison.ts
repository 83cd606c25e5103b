/** Compares entries of this replica with those that another replica has listed. */

import { required } from '../../../../base/assert.ts'
import { type Dot, finderOf } from '../../../../base/causality/dot.ts'
import type { VersionVector } from '../../../../base/causality/version-vector.ts'
import { bytesOfItem, type EventualItem } from '../../../../contract/model/eventual/item.ts'
import { rangeOf } from './digests.ts'
import type { Change, Entry } from './entries.ts'
import { type ListedEntry, type ListedItem, listed, type Wanted } from './message.ts'
import type { EventualReplica } from './replica.ts'

export interface Differences {
  /** The changes that the other replica lacks. */
  readonly changes: readonly Change[]
  /** The items that this replica requests from the other one. */
  readonly wanted: readonly Wanted[]
  /** The ranges that were left out, because there are too many changes for one turn of the event loop. */
  readonly rest: readonly number[]
}

/** About how many bytes of changes one comparison returns. */
const ROOM_BYTES = 2 ** 20

/** The entry of a key that a replica does not have. */
type Place = Pick<Entry, 'map' | 'key' | 'items'>

/**
 * Finds the differences in some ranges.
 *
 * @param theirs all entries that the other replica has in these ranges
 * @param seen what the other replica has seen, at the latest when it made the list
 */
export function compare(
  replica: EventualReplica,
  ranges: readonly number[],
  theirs: readonly ListedEntry[],
  seen: VersionVector,
): Differences {
  const found = new Findings(replica, seen)
  const listedOf = new Map(theirs.map((entry) => [`${entry.map}\0${entry.key}`, entry]))
  let count = 0
  for (; count < ranges.length && found.hasRoom; count++) {
    for (const entry of replica.entries.inRange(required(ranges[count], 'a range'))) {
      const id = `${entry.map}\0${entry.key}`
      found.compare(entry, listedOf.get(id)?.items ?? [])
      listedOf.delete(id)
    }
  }
  const rest = ranges.slice(count)
  const later = new Set(rest)
  for (const { map, key, items } of listedOf.values()) {
    if (later.size === 0 || !later.has(rangeOf(map, key))) found.compare({ map, key, items: [] }, items)
  }
  return { changes: found.changes, wanted: found.wanted, rest }
}

/** Like `compare`, for the listed keys alone. Leaves those for which there is no room to a later comparison. */
export function compareHinted(
  replica: EventualReplica,
  theirs: readonly ListedEntry[],
  seen: VersionVector,
): Differences {
  const found = new Findings(replica, seen)
  for (const { map, key, items } of theirs) {
    if (found.hasRoom) found.compare(replica.entries.get(map, key) ?? { map, key, items: [] }, items)
  }
  return { changes: found.changes, wanted: found.wanted, rest: [] }
}

/** Collects the differences of several keys. */
class Findings {
  readonly changes: Change[] = []
  readonly wanted: Wanted[] = []
  readonly #replica: EventualReplica
  readonly #seen: VersionVector
  #bytes = 0

  constructor(replica: EventualReplica, seen: VersionVector) {
    this.#replica = replica
    this.#seen = seen
  }

  get hasRoom(): boolean {
    return this.#bytes < ROOM_BYTES
  }

  compare({ map, key, items: own }: Place, theirs: readonly ListedItem[]): void {
    const { added, removed, items, outdated } = compareItems(this.#replica, own, theirs, this.#seen)
    for (const item of added) this.#bytes += bytesOfItem(item) + key.length
    if (added.length + removed.length > 0) this.changes.push({ map, key, added, removed })
    if (items.length + outdated.length > 0) this.wanted.push({ map, key, items, outdated })
  }
}

/** Returns the items that the other replica has asked for, as far as this one has them. */
export function changeFor({ entries, seen }: EventualReplica, { map, key, items, outdated }: Wanted): Change {
  const held = entries.get(map, key)?.items ?? []
  const find = finderOf(held, items.length + outdated.length)
  return {
    map,
    key,
    added: items.flatMap((dot) => held[find(dot)] ?? []),
    removed: outdated.filter((dot) => find(dot) < 0 && seen.has(dot)),
  }
}

function compareItems(
  { seen: ownSeen }: EventualReplica,
  own: readonly EventualItem[],
  theirs: readonly ListedItem[],
  seen: VersionVector,
): Pick<Change, 'added' | 'removed'> & Pick<Wanted, 'items' | 'outdated'> {
  const added: EventualItem[] = []
  const removed: Dot[] = []
  const items: Dot[] = []
  const outdated: Dot[] = []
  const others = new Map(theirs.map((item) => [`${item.life}.${item.number}`, item]))
  for (const item of own) {
    const dot = { life: item.life, number: item.number }
    const id = `${item.life}.${item.number}`
    const other = others.get(id)
    others.delete(id)
    if (other !== undefined) {
      if (other.mark === listed(item).mark) continue
      added.push(item)
      items.push(dot)
    } else if (seen.has(dot)) outdated.push(dot)
    else added.push(item)
  }
  for (const { life, number } of others.values()) {
    const dot = { life, number }
    if (ownSeen.has(dot)) removed.push(dot)
    else items.push(dot)
  }
  return { added, removed, items, outdated }
}

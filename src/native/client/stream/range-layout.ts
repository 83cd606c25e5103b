/** Divides a watch of a range-sharded map among shards that split and merge while it runs. */

import { boundsOf } from '../../../base/key/key-interval.ts'
import { compareKeys } from '../../../base/key/key-order.ts'
import { invalidCursor } from '../../../contract/errors.ts'
import type { Selection } from '../../format/command/change.ts'
import { partsOf } from '../../format/sharding/ranges.ts'
import type { RangeOwner } from '../../format/wire/topology.ts'
import type { WatchedPlace, WatchLayout, WatchPart } from './layout.ts'

/** How far the consumer has come with the keys from `key` on, up to the next checkpoint. */
interface Checkpoint {
  readonly key: string
  readonly revision: number
  /** The checkpoint as a part of a cursor. */
  readonly text: string
}

/**
 * The revision of keys whose shard has not answered. It is older than any shard, so a watch from it ends with
 * `COMPACTED`.
 */
const UNKNOWN = 2

const PATTERN = /^w2(?:\.[^.:]*:[0-9a-z]{1,11})+$/

/**
 * The cursor has a revision for each interval of keys, not for each shard. So it stays valid when shards change:
 * `w2`, then the first key and the revision (in base 36) of each interval.
 */
export class RangeLayout implements WatchLayout {
  readonly parts: readonly WatchPart[]
  readonly #ranges: () => readonly RangeOwner[]
  readonly #checkpoints: Checkpoint[]
  readonly unknown: readonly WatchedPlace[]
  /** The keys of the map before and after the watched ones. */
  readonly #others: readonly Selection[]
  /** These keys in their shards, by the ranges for which they were divided. */
  #placed: { readonly ranges: readonly RangeOwner[]; readonly places: readonly WatchedPlace[] } | undefined

  constructor(ranges: () => readonly RangeOwner[], selection: Selection, from: string | bigint | undefined) {
    this.#ranges = ranges
    this.#checkpoints = typeof from === 'string' ? readCheckpoints(from) : [checkpointOf('', Number(from ?? UNKNOWN))]
    this.parts = this.#placesOf(selection).flatMap((place) =>
      this.#checkpoints.slice(...this.#span(place)).map(({ key, revision }, at, checkpoints) => ({
        ...place,
        from: key,
        until: checkpoints[at + 1]?.key ?? place.until,
        after: from === undefined ? undefined : revision,
      })),
    )
    const { map } = selection
    this.#others = [
      ...(selection.from === '' ? [] : [{ map, from: '', until: selection.from }]),
      ...(selection.until === '' ? [] : [{ map, from: selection.until, until: '' }]),
    ]
    const watched = new Set(this.parts.map(({ shard }) => shard))
    this.unknown = from === undefined ? this.#otherPlaces.filter(({ shard }) => !watched.has(shard)) : []
  }

  pass(shard: number, revision: number): void {
    for (const place of this.#otherPlaces) {
      if (place.shard !== shard) continue
      const [first, end] = this.#span(place)
      for (const [at, checkpoint] of this.#checkpoints.slice(first, end).entries())
        if (checkpoint.revision < revision || checkpoint.revision === UNKNOWN)
          this.#checkpoints[first + at] = checkpointOf(checkpoint.key, revision)
    }
  }

  get #otherPlaces(): readonly WatchedPlace[] {
    const ranges = this.#ranges()
    if (this.#placed?.ranges !== ranges)
      this.#placed = { ranges, places: this.#others.flatMap((keys) => this.#placesOf(keys)) }
    return this.#placed.places
  }

  /** Leaves one checkpoint for the keys of the part, so the checkpoints of joined parts become one. */
  advance(part: WatchPart, revision: number): void {
    const [first, end] = this.#span(part)
    this.#checkpoints.splice(first, end - first, checkpointOf(part.from, revision))
  }

  divide(part: WatchPart, through: number | undefined): readonly WatchPart[] | undefined {
    const places = this.#placesOf(part)
    if (places.every(({ shard }) => shard === part.shard)) return undefined
    return places.map((place) => ({ ...place, after: through }))
  }

  get cursor(): string {
    return `w2.${this.#checkpoints.map(({ text }) => text).join('.')}`
  }

  /** Divides keys among the shards that have them now. */
  #placesOf(selection: Selection): readonly WatchedPlace[] {
    const { map } = selection
    return partsOf(this.#ranges(), selection).map((part) => ({ map, ...boundsOf(map, part), shard: part.shard }))
  }

  /** Cuts the checkpoints at both ends of these keys. Returns the index of the first, and that after the last. */
  #span({ from, until }: Selection): readonly [number, number] {
    return [this.#cut(from), until === '' ? this.#checkpoints.length : this.#cut(until)]
  }

  /** Makes sure that a checkpoint begins at this key, and returns its index. */
  #cut(key: string): number {
    const at = this.#checkpoints.findLastIndex((checkpoint) => compareKeys(checkpoint.key, key) <= 0)
    const checkpoint = this.#checkpoints[at]
    if (checkpoint === undefined || checkpoint.key === key) return at
    this.#checkpoints.splice(at + 1, 0, checkpointOf(key, checkpoint.revision))
    return at + 1
  }
}

function checkpointOf(key: string, revision: number): Checkpoint {
  return { key, revision, text: `${encodeURIComponent(key).replaceAll('.', '%2E')}:${revision.toString(36)}` }
}

function readCheckpoints(cursor: string): Checkpoint[] {
  const checkpoints = PATTERN.test(cursor) ? cursor.split('.').slice(1).map(readCheckpoint) : []
  const isOrdered = checkpoints.every(({ key }, at) => at === 0 || compareKeys(checkpoints[at - 1]?.key ?? '', key) < 0)
  if (checkpoints[0]?.key !== '' || !isOrdered) throw invalidCursor(cursor)
  return checkpoints
}

function readCheckpoint(text: string): Checkpoint {
  const [key = '', revision = ''] = text.split(':')
  try {
    return checkpointOf(decodeURIComponent(key), Number.parseInt(revision, 36))
  } catch {
    throw invalidCursor(text)
  }
}

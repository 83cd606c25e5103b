/** Divides a watch of a range-sharded map among shards that split and merge while it runs. */

import { boundsOf } from '../../../base/key/key-interval.ts'
import { compareKeys } from '../../../base/key/key-order.ts'
import { invalidCursor } from '../../../contract/errors.ts'
import type { Selection } from '../../format/command/change.ts'
import { partsOf } from '../../format/sharding/ranges.ts'
import type { RangeOwner } from '../../format/wire/topology.ts'
import type { WatchedPlace, WatchLayout, WatchPart } from './layout.ts'

/** How far the consumer has come with the keys from `key` on, up to the next mark. */
interface Mark {
  readonly key: string
  readonly revision: number
  /** The mark as a part of a cursor. */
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
  readonly #marks: Mark[]
  readonly unknown: readonly WatchedPlace[]
  /** The keys of the map before and after the watched ones. */
  readonly #others: readonly Selection[]
  /** These keys in their shards, by the ranges for which they were divided. */
  #placed: { readonly ranges: readonly RangeOwner[]; readonly places: readonly WatchedPlace[] } | undefined

  constructor(ranges: () => readonly RangeOwner[], selection: Selection, from: string | bigint | undefined) {
    this.#ranges = ranges
    this.#marks = typeof from === 'string' ? readMarks(from) : [markOf('', Number(from ?? UNKNOWN))]
    this.parts = this.#placesOf(selection).flatMap((place) =>
      this.#marks.slice(...this.#span(place)).map(({ key, revision }, at, marks) => ({
        ...place,
        from: key,
        until: marks[at + 1]?.key ?? place.until,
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
      for (const [at, mark] of this.#marks.slice(first, end).entries())
        if (mark.revision < revision || mark.revision === UNKNOWN) this.#marks[first + at] = markOf(mark.key, revision)
    }
  }

  get #otherPlaces(): readonly WatchedPlace[] {
    const ranges = this.#ranges()
    if (this.#placed?.ranges !== ranges)
      this.#placed = { ranges, places: this.#others.flatMap((keys) => this.#placesOf(keys)) }
    return this.#placed.places
  }

  /** Leaves one mark for the keys of the part, so the marks of joined parts become one. */
  advance(part: WatchPart, revision: number): void {
    const [first, end] = this.#span(part)
    this.#marks.splice(first, end - first, markOf(part.from, revision))
  }

  divide(part: WatchPart, through: number | undefined): readonly WatchPart[] | undefined {
    const places = this.#placesOf(part)
    if (places.every(({ shard }) => shard === part.shard)) return undefined
    return places.map((place) => ({ ...place, after: through }))
  }

  get cursor(): string {
    return `w2.${this.#marks.map(({ text }) => text).join('.')}`
  }

  /** Divides keys among the shards that have them now. */
  #placesOf(selection: Selection): readonly WatchedPlace[] {
    const { map } = selection
    return partsOf(this.#ranges(), selection).map((part) => ({ map, ...boundsOf(map, part), shard: part.shard }))
  }

  /** Cuts the marks at both ends of these keys. Returns the index of their first mark, and that after their last. */
  #span({ from, until }: Selection): readonly [number, number] {
    return [this.#cut(from), until === '' ? this.#marks.length : this.#cut(until)]
  }

  /** Makes sure that a mark begins at this key, and returns its index. */
  #cut(key: string): number {
    const at = this.#marks.findLastIndex((mark) => compareKeys(mark.key, key) <= 0)
    const mark = this.#marks[at]
    if (mark === undefined || mark.key === key) return at
    this.#marks.splice(at + 1, 0, markOf(key, mark.revision))
    return at + 1
  }
}

function markOf(key: string, revision: number): Mark {
  return { key, revision, text: `${encodeURIComponent(key).replaceAll('.', '%2E')}:${revision.toString(36)}` }
}

function readMarks(cursor: string): Mark[] {
  const marks = PATTERN.test(cursor) ? cursor.split('.').slice(1).map(readMark) : []
  const isOrdered = marks.every(({ key }, at) => at === 0 || compareKeys(marks[at - 1]?.key ?? '', key) < 0)
  if (marks[0]?.key !== '' || !isOrdered) throw invalidCursor(cursor)
  return marks
}

function readMark(text: string): Mark {
  const [key = '', revision = ''] = text.split(':')
  try {
    return markOf(decodeURIComponent(key), Number.parseInt(revision, 36))
  } catch {
    throw invalidCursor(text)
  }
}

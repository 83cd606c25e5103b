/** Divides a watch of a range-sharded map among shards that split and merge while it runs. */

import { boundsOf } from '../../../base/key-interval.ts'
import { compareKeys } from '../../../base/key-order.ts'
import type { Selection } from '../../../command/change.ts'
import { partsOf } from '../../../sharding/ranges.ts'
import type { RangeOwner } from '../../../wire/topology.ts'
import { invalidCursor } from '../../cursor.ts'
import type { Spread, WatchPart } from './spread.ts'

/** How far the consumer has come with the keys from `key` on, up to the next mark. */
interface Mark {
  readonly key: string
  revision: number
}

const PATTERN = /^w2(?:\.[^.:]*:[0-9a-z]{1,11})+$/

/**
 * The cursor has a revision for each interval of keys, not for each shard. So it stays valid when shards change:
 * `w2`, then the first key and the revision (in base 36) of each interval.
 */
export class RangeSpread implements Spread {
  readonly parts: readonly WatchPart[]
  readonly #ranges: () => readonly RangeOwner[]
  readonly #marks: Mark[]
  /** The marks of each part. A part whose keys were divided has several. */
  readonly #marksOf = new WeakMap<WatchPart, readonly Mark[]>()

  constructor(ranges: () => readonly RangeOwner[], selection: Selection, from: string | bigint | undefined) {
    this.#ranges = ranges
    this.#marks = typeof from === 'string' ? readMarks(from) : [{ key: '', revision: Number(from ?? 0) }]
    const first = from === undefined ? undefined : (mark: Mark): number => mark.revision
    this.parts = this.#divide(selection, (mark) => first?.(mark))
  }

  advance(part: WatchPart, revision: number): void {
    for (const mark of this.#marksOf.get(part) ?? []) mark.revision = revision
  }

  divide(part: WatchPart, through: number | undefined): readonly WatchPart[] | undefined {
    const [first, ...others] = partsOf(this.#ranges(), part)
    if (first === undefined || (others.length === 0 && first.shard === part.shard)) return undefined
    const parts = this.#divide(part, () => through)
    this.#marksOf.set(
      part,
      parts.flatMap((next) => this.#marksOf.get(next) ?? []),
    )
    return parts
  }

  get cursor(): string {
    return `w2.${this.#marks.map(({ key, revision }) => `${encode(key)}:${revision.toString(36)}`).join('.')}`
  }

  /** Makes a part for each interval that lies in one shard and has one mark. */
  #divide({ map, from, until }: Selection, after: (mark: Mark) => number | undefined): readonly WatchPart[] {
    const places = partsOf(this.#ranges(), { map, from, until }).map((part) => ({
      ...boundsOf(map, part),
      shard: part.shard,
    }))
    for (const place of places) this.#cut(place.from)
    if (until !== '') this.#cut(until)
    return places.flatMap((place) =>
      this.#marks.flatMap((mark, at) => {
        const end = this.#marks[at + 1]?.key ?? ''
        const isInside =
          compareKeys(mark.key, place.from) >= 0 && (place.until === '' || compareKeys(mark.key, place.until) < 0)
        if (!isInside) return []
        const part = { map, from: mark.key, until: end, shard: place.shard, after: after(mark) }
        this.#marksOf.set(part, [mark])
        return [part]
      }),
    )
  }

  /** Makes sure that a mark begins at this key. */
  #cut(key: string): void {
    const next = this.#marks.findIndex((mark) => compareKeys(mark.key, key) > 0)
    const at = next < 0 ? this.#marks.length : next
    const before = this.#marks[at - 1]
    if (before !== undefined && before.key !== key) this.#marks.splice(at, 0, { key, revision: before.revision })
  }
}

function encode(key: string): string {
  return encodeURIComponent(key).replaceAll('.', '%2E')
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
    return { key: decodeURIComponent(key), revision: Number.parseInt(revision, 36) }
  } catch {
    throw invalidCursor(text)
  }
}

/** Reads the table of changes in pages, and turns positions into cursors. */

import type { Change, KeyRange } from '../../../contract/contract.ts'
import { invalidCursor } from '../../../contract/errors.ts'
import { changesCompacted } from '../../shared/errors.ts'
import type { Database, Statement } from '../connection/database.ts'
import { bytesOf, textOf } from '../connection/encoding.ts'

const READ: Statement = {
  text: 'SELECT * FROM @.read_changes($1, $2, $3, $4, $5, $6) WHERE @.may_read()',
  isWrite: false,
}

/** The changes above `base` that a reader has passed, and their number. */
interface Passed {
  readonly base: bigint
  readonly seen: number
}

/**
 * A place in the changes of a map. Commits overtake each other, so a database that has gone back may still have the
 * change `after`, and lack an earlier one. The count tells that: see decision 156.
 */
export interface Position extends Passed {
  readonly after: bigint
  /** The count that later changes continue. Those below its base have all committed before them. */
  readonly onward: Passed
  /** The count since the last read that has reached the newest change. */
  readonly round: Passed
}

export interface Page {
  readonly changes: readonly Change[]
  readonly next: Position
  /** The newest revision of the map at the beginning of the read; undefined if the page ends before it. */
  readonly top: bigint | undefined
  /** Whether the map had no further change at the end of the read. */
  readonly isQuiet: boolean
}

interface Row {
  readonly revision: bigint
  readonly place: number | null
  readonly key: Uint8Array | null
  readonly value: Uint8Array | null
  readonly isExpired: boolean
  readonly isEnd: boolean
  readonly isQuiet: boolean
}

export function positionOf(from: bigint | string): Position {
  const [, text, span = 0, seen = 0] = /^(\d{1,18})(?:-(\d{1,18})-(\d{1,15}))?$/.exec(`${from}`) ?? []
  if (text === undefined && typeof from === 'string') throw invalidCursor(from)
  const after = BigInt(text ?? from)
  const passed = { base: after - BigInt(span), seen: Number(seen) }
  return { after, ...passed, onward: passed, round: passed }
}

/** Rejects with `COMPACTED` if changes after the position are no longer kept, or earlier ones were undone. */
export async function readPage(
  database: Database,
  { map, from, until }: KeyRange & { readonly map: string },
  at: Position,
  signal: AbortSignal,
): Promise<Page> {
  const values = [map, at.after, at.base, at.seen, bytesOf(from), until === '' ? null : bytesOf(until)]
  const rows = await database.run<Row>(READ, values, signal)
  const end = rows.pop()
  if (end?.key !== null) throw changesCompacted(map, at.after)
  const { base, seen } = at.onward
  const changes = rows.map(({ revision, place, key, value, isExpired }): Change => {
    const cursor = place === null ? `${revision}` : `${revision}-${revision - base}-${seen + place}`
    const change = { key: textOf(key ?? bytesOf('')), revision, cursor }
    return value === null
      ? { type: isExpired ? 'expired' : 'delete', ...change }
      : { type: 'set', ...change, value: database.values.fromStored(value) }
  })
  return {
    changes,
    next: end.place === 0 ? at : nextOf(at, end),
    top: end.isEnd ? end.revision : undefined,
    isQuiet: end.isEnd && end.isQuiet,
  }
}

function nextOf(at: Position, { revision: after, place, isEnd, isQuiet }: Row): Position {
  const plus = ({ base, seen }: Passed): Passed => ({ base, seen: seen + (place ?? 0) })
  const [passed, round, none] = [plus(at.onward), plus(at.round), { base: after, seen: 0 }]
  if (!isEnd) return { after, ...passed, onward: passed, round }
  // A change that was committed during this read belongs to the next round, and may have overtaken one of this round.
  return { after, ...passed, onward: isQuiet ? none : round, round: none }
}

/** Lets concurrent transactions share one statement, and so one sync. Each keeps its own fence and result. */

import type { Fence, RangeExpectation, TransactionEffect } from '../../../contract/contract.ts'
import type { Statement, Values } from '../connection/database.ts'
import { bytesArray, bytesOf, numbersArray } from '../connection/encoding.ts'
import { claimsIds } from '../part/busy-rows.ts'
import { passesLine } from '../part/line.ts'
import type { Recorded } from '../part/outcomes.ts'
import type { PreparedEffects } from '../write/effects.ts'
import { columnsOf } from '../write/sending.ts'
import { keyColumns } from '../write/writes.ts'

/** Its first two arguments are the id of the statement, and {@link sharedValues} returns the others. */
export const TRANSACT_ALL: Statement = {
  text: `SELECT * FROM @.transact_all(${Array.from({ length: 24 }, (_, at) => `$${at + 1}`).join(', ')})
    WHERE ${claimsIds(14, passesLine(25, 6))}`,
  isPrepared: true,
  isWrite: true,
}

export interface Commit extends Recorded {
  readonly effects: PreparedEffects
  readonly ranges: readonly RangeExpectation[]
  readonly fence: Fence | undefined
  /** Whether the commit needs a statement of its own. */
  isAlone: boolean
  ticket: bigint | null
  /** The error of the last attempt, if the commit must wait for a turn or a deduplication id. */
  held?: unknown
}

/** The row of one commit. All cells are null if its fence is outdated. */
export interface Verdict {
  readonly revision: bigint | null
  /** The revision of a condition that has failed, and the one that its key has. */
  readonly expected: bigint | null
  readonly present: bigint | null
}

/** A shared statement publishes no records, checks no ranges, and compares all conditions with the stored keys. */
export function needsOwnStatement(effects: readonly TransactionEffect[]): boolean {
  const changed = new Set<string>()
  for (const effect of effects) {
    if (effect.type === 'publish' || effect.type === 'expectRange') return true
    if (effect.type !== 'set' && effect.type !== 'delete') continue
    const place = placeOf(effect.map, effect.key)
    if (changed.has(place)) return true
    changed.add(place)
  }
  return false
}

/** Returns the commits that can share a statement, because none uses a key that an earlier one changes. */
export function independent(commits: readonly Commit[]): ReadonlySet<Commit> {
  const changed = new Set<string>()
  const chosen = new Set<Commit>()
  for (const commit of commits) {
    const { maps, calls } = commit.effects
    const places = calls.map(({ key }, at) => placeOf(maps[at] ?? '', key))
    if (places.some((place) => changed.has(place))) continue
    for (const [at, place] of places.entries()) if (calls[at]?.kind !== 'expect') changed.add(place)
    chosen.add(commit)
  }
  return chosen
}

export function sharedValues(commits: readonly Commit[]): Values {
  const all = commits.map(({ effects }) => effects)
  return [
    bytesArray(commits.map(({ fence }) => fence && bytesOf(fence.name))),
    numbersArray(commits.map(({ fence }) => fence?.token)),
    numbersArray(all.flatMap(({ maps }, at) => maps.map(() => at + 1))),
    all.flatMap(({ maps }) => maps),
    ...keyColumns(all.flatMap(({ calls }) => calls)),
    numbersArray(all.flatMap(({ targets }, at) => targets.map(() => at + 1))),
    all.flatMap(({ targets }) => targets),
    ...columnsOf(all.flatMap(({ messages }) => messages)),
    // A commit with a ticket shares no statement.
    null,
  ]
}

/** The name of a map has no NUL. */
function placeOf(map: string, key: string): string {
  return `${map}\0${key}`
}

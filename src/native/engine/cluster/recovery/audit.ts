/** Finds out from the copies of all groups which transactions a recovery can complete, and which it leaves in part. */

import type { GroupId } from '../../../../base/identity.ts'
import { type Cut, cutsOf } from './cut.ts'
import { type Doubt, type Findings, findingsOf, type Missed, type Unchecked } from './findings.ts'
import type { GroupCopy, Steps } from './replay.ts'
import { type KeysById, keysIn, type WrittenKey } from './written-keys.ts'

/** A question about the copy of a group. Questions and answers can travel as JSON. */
export type Inquiry =
  | { readonly type: 'cuts' }
  | { readonly type: 'findings'; readonly cuts: readonly Cut[]; readonly room: number }
  | { readonly type: 'keys'; readonly ids: readonly number[] }

/** Gets the result of `examine` for the best copy of a group. */
export type Inquire = (group: GroupId, inquiry: Inquiry) => Promise<unknown>

/** A transaction that may be left in part. */
export interface TornTransaction {
  /** The keys that the remaining copies name. */
  readonly keys: readonly WrittenKey[]
  /** The shards that may lack their part. */
  readonly lostShards: readonly number[]
}

export interface Audit {
  readonly cuts: readonly Cut[]
  readonly missed: readonly Missed[]
  readonly transactions: readonly TornTransaction[]
  readonly unchecked: readonly Unchecked[]
}

/** How many bytes of missed messages a recovery delivers again. They must fit into one request and one log entry. */
const MISSED_LIMIT_BYTES = 1024 * 1024
const IDS_AT_ONCE = 10_000

/** Answers an inquiry, and closes the copy. */
export function* examine(copy: GroupCopy, inquiry: Inquiry): Steps<unknown> {
  try {
    if (inquiry.type === 'cuts') return yield* cutsOf(copy)
    if (inquiry.type === 'keys') return yield* keysIn(copy, inquiry.ids)
    return yield* findingsOf(copy, inquiry.cuts, inquiry.room)
  } finally {
    copy.snapshot?.close()
  }
}

/**
 * Asks about one group at a time, so that a node needs memory for only one further copy.
 *
 * @param groups all groups with shards
 * @param shortened those of them that may lose entries
 */
export async function audit(
  groups: readonly GroupId[],
  shortened: readonly GroupId[],
  inquire: Inquire,
): Promise<Audit> {
  const ask = async <Answer>(asked: readonly GroupId[], inquiry: Inquiry): Promise<readonly Answer[]> => {
    const answers: Answer[] = []
    for (const group of asked) answers.push((await inquire(group, inquiry)) as Answer)
    return answers
  }
  const cuts = (await ask<readonly Cut[]>(shortened, { type: 'cuts' })).flat()
  const bare = cuts.map((cut) => ({ ...cut, intents: cut.intents.map((intent) => ({ ...intent, keys: [] })) }))
  const room = MISSED_LIMIT_BYTES / groups.length
  const findings = await ask<Findings>(cuts.length > 0 ? groups : [], { type: 'findings', cuts: bare, room })
  const doubts = findings.flatMap((found) => found.doubts)
  const ids = [...new Set(doubts.flatMap(({ id }) => id ?? []))]
  const keys: KeysById[] = cuts.map(({ intents }) => intents.map((intent) => [intent.id, intent.keys]))
  for (let at = 0; at < ids.length; at += IDS_AT_ONCE)
    keys.push(...(await ask<KeysById>(groups, { type: 'keys', ids: ids.slice(at, at + IDS_AT_ONCE) })))
  return {
    cuts,
    missed: findings.flatMap(({ missed }) => missed),
    transactions: transactionsOf(doubts, keys.flat()),
    unchecked: findings.flatMap(({ unchecked }) => unchecked),
  }
}

/** Joins the doubts and the keys that several shards have reported for one transaction. */
function transactionsOf(doubts: readonly Doubt[], found: KeysById): readonly TornTransaction[] {
  const all = new Map<number | Doubt, { readonly keys: WrittenKey[]; readonly lost: Set<number> }>()
  for (const doubt of doubts) {
    const known = all.get(doubt.id ?? doubt) ?? { keys: [], lost: new Set() }
    known.keys.push(...doubt.keys)
    known.lost.add(doubt.lost)
    all.set(doubt.id ?? doubt, known)
  }
  for (const [id, keys] of found) all.get(id)?.keys.push(...keys)
  return Array.from(all.values(), ({ keys, lost }) => ({
    keys: [...new Map(keys.map((key) => [JSON.stringify(key), key])).values()],
    lostShards: [...lost],
  }))
}

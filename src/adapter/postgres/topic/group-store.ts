/**
 * Keeps the state of a consumer group in a row. Its offsets are stored apart from its roster, and only a change of the
 * roster outdates what other members know. So members commit without colliding.
 */

import type { Millis } from '../../../base/time.ts'
import { orAborted } from '../../../call/pause.ts'
import type { StoredText, TextStore } from '../../shared/group/record.ts'
import type { GroupState } from '../../shared/group/state.ts'
import type { Database, Statement } from '../connection/database.ts'
import { bytesOf, numbersArray } from '../connection/encoding.ts'
import { type Question, ROUND_MS } from '../connection/poll.ts'
import type { PostgresParts } from '../part/parts.ts'
import { topicRefusalOf } from '../part/topic-rules.ts'

const COLUMNS = 'SELECT roster, to_json(offsets) AS offsets FROM @.topic_groups WHERE topic = $1'
const ALL: Statement = { text: `${COLUMNS} ORDER BY name`, isWrite: false }
const ONE: Statement = { text: `${COLUMNS} AND name = $2`, isWrite: false }
/** The statement that changes a group. If it is repeated, it changes nothing more. */
const REPLACE: Statement = {
  text: 'SELECT to_json(@.replace_group($1, $2, $3, $4, $5, $6, $7)) AS offsets',
  isWrite: false,
}
/** How long a member waits for the poll, until it renews itself. */
const RENEWAL_MS: Millis = 2 * ROUND_MS
const NO_GROUP: StoredText = { text: '', revision: '' }

interface GroupRow {
  readonly roster: string
  /** An array as JSON. */
  readonly offsets: string
}

/** The state of a group without its offsets. */
interface Roster extends Omit<GroupState, 'partitions'> {
  readonly owners: readonly string[]
}

export function groupStore({ database, poll }: PostgresParts, topic: string, group: string): TextStore {
  const name = bytesOf(group)
  return {
    async read(signal) {
      const [row] = await database.attempt<GroupRow>(ONE, [topic, name], signal)
      return row === undefined ? NO_GROUP : storedOf(row)
    },
    async renew(member, now, keepMs, signal) {
      const names = JSON.stringify([topic, Buffer.from(name).toString('hex'), member])
      const questions: Question[] = [{ kind: 'group', name: names, numbers: [Math.ceil(now), Math.ceil(keepMs)] }]
      let leave = (): void => {}
      const answer = new Promise<string | null>((resolve) => {
        leave = poll.add({
          everyMs: () => ROUND_MS,
          inquire: () => ({
            questions,
            isDurable: true,
            answered: (_, [note = null]) => resolve(note),
            failed: () => resolve(null),
          }),
        })
      })
      const roster = await database.calls
        .run({ signal, timeout: RENEWAL_MS }, (end) => orAborted(answer, end))
        .catch(() => null)
      leave()
      if (roster === null) return undefined
      const { owners, ...rest }: Roster = JSON.parse(roster)
      return { ...rest, partitions: owners.map((owner) => ({ owner, next: 0 })) }
    },
    async replace({ revision }, text, signal) {
      const state: GroupState | undefined = text === '' ? undefined : JSON.parse(text)
      const roster = state === undefined ? null : rosterOf(state)
      const offsets = numbersArray(state?.partitions.map(({ next }) => Number(next)) ?? [])
      const values = [topic, name, revision || null, state?.id ?? null, roster, offsets, Math.ceil(state?.keepMs ?? 0)]
      const [row] = await database
        .attempt<{ offsets: string | null }>(REPLACE, values, signal)
        .catch((error: unknown) => Promise.reject(topicRefusalOf(error)))
      if (row === undefined || row.offsets === null) return undefined
      return roster === null ? NO_GROUP : storedOf({ roster, offsets: row.offsets })
    },
  }
}

/** Lists the groups of a topic in the order of their names. */
export async function readGroups(database: Database, topic: string, signal: AbortSignal): Promise<GroupState[]> {
  return (await database.run<GroupRow>(ALL, [topic], signal)).map(stateOf)
}

/** Equal rosters give equal texts, whatever the order of their properties. */
export function rosterOf({ name, id, members, usedAt, keepMs, partitions }: GroupState): string {
  const roster: Roster = { name, id, members, usedAt, keepMs, owners: partitions.map(({ owner }) => owner) }
  return JSON.stringify(roster)
}

function stateOf(row: GroupRow): GroupState {
  const { owners, ...rest }: Roster = JSON.parse(row.roster)
  const offsets: readonly number[] = JSON.parse(row.offsets)
  return { ...rest, partitions: offsets.map((next, at) => ({ owner: owners[at] ?? '', next })) }
}

function storedOf(row: GroupRow): StoredText {
  return { text: JSON.stringify(stateOf(row)), revision: row.roster }
}

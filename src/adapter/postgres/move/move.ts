/** Lets `troupe migrate` move the data of an application into PostgreSQL, and out of it. */

import { TroupeError } from '../../../base/error.ts'
import type {
  CallOptions,
  MarkSubject,
  Migration,
  MigrationMark,
  MovedQueue,
  QueueSize,
} from '../../../contract/contract.ts'
import type { Database, Statement } from '../connection/database.ts'
import { AS_ENCODED, bytesOf } from '../connection/encoding.ts'
import { type PostgresNotifier, topicOf } from '../connection/notifier.ts'
import { rulesOfRow } from '../part/queue-rules.ts'
import { BARRED_TABLES } from '../schema/marks.ts'
import { Loading } from './move-loading.ts'
import { changesOf, findKeys, holdsOf, keysOf, messagesOf } from './move-reading.ts'

const MARKS: Statement = {
  text: 'SELECT subject, state, step::float8, other, note FROM @.marks WHERE step > 0',
  isWrite: false,
}
/** The statements that mark. They have the same effect if they are repeated. */
const MARK: Statement = { text: 'SELECT @.mark($1, $2, $3, $4, $5) AS "isDone"', isWrite: false }
const FOLLOW: Statement = { text: 'SELECT @.follow_marks($1)', isWrite: false }
const DECIDE: Statement = { text: 'SELECT @.decide_frozen()', isWrite: false }
/** A later mark waits for the lock, so that the run which sets it finds the pause. */
const PAUSE: Statement = {
  text: 'SELECT @.pause($1, $2) FROM (SELECT FROM @.marks WHERE subject = $3 AND step = $4 FOR SHARE) AS mark',
  isWrite: false,
}
const QUEUES: Statement = {
  text: `SELECT name, is_paused AS "isPaused", CASE WHEN is_defined THEN to_json(q) END AS rules FROM @.queues q
    WHERE name <> '' ORDER BY name`,
  isWrite: false,
}
const SIZE: Statement = {
  text: `SELECT count(*) FILTER (WHERE state <> 'dead')::float8 AS living, count(*) FILTER (WHERE state = 'dead')::float8 AS dead,
    (SELECT count(*)::float8 FROM @.consumer_states($1)) AS consumers,
    EXISTS (SELECT FROM @.known WHERE queue = $1 AND until > (SELECT @.clock())) AS "hasWindows"
    FROM @.messages WHERE queue = $1`,
  isWrite: false,
}
const EXPIRY: Statement = {
  text: 'SELECT roster FROM @.topic_groups WHERE topic = $1 AND name = $2',
  isWrite: false,
}
const RAISE: Statement = { text: 'SELECT @.raise_numbers($1)', isWrite: false }
const HIGHEST: Statement = { text: 'SELECT last_value AS number FROM @.numbers', isWrite: false }

export function postgresMigration(database: Database, notifier: Pick<PostgresNotifier, 'notify'>): Migration {
  return {
    marks: async (call) => {
      const rows = await database.query<MigrationMark & { subject: MarkSubject }>(call, MARKS, [])
      return new Map(rows.map(({ subject, ...each }) => [subject, each]))
    },
    mark: (subjects, given, call) => mark(database, subjects, given, call),
    pause: async (queue, isPaused, { subject, step, ...call }) => {
      if ((await database.query(call, PAUSE, [queue, isPaused, subject, step])).length === 0) throw overtaken()
      notifier.notify(topicOf('queue', queue))
    },
    keys: (map, call) => keysOf(database, map, call),
    find: (places, call) => findKeys(database, places, call),
    changes: (since, call) => changesOf(database, since, call),
    queues: async (call) => {
      const rows = await database.query<{ name: string; isPaused: boolean; rules: string | null }>(call, QUEUES, [])
      return rows.map(({ rules, ...queue }) => ({ type: 'queue', ...queue, ...movedRules(rules) }))
    },
    size: (queue, call) => database.one<QueueSize>(call, SIZE, [queue]),
    raise: async (number, call) => {
      await database.query(call, RAISE, [number])
    },
    messages: (queue, call) => messagesOf(database, queue, call),
    expiry: async (topic, group, call) => {
      const [row] = await database.query<{ roster: string }>(call, EXPIRY, [topic, bytesOf(group)])
      return row && JSON.parse(row.roster).keepMs
    },
    holds: (call) => holdsOf(database, call),
    highest: async (call) => (await database.one<{ number: bigint }>(call, HIGHEST)).number,
    load: (items, options) => new Loading(database, options).load(items),
  }
}

function movedRules(row: string | null): Pick<MovedQueue, 'rules' | 'isSingleUnknown'> {
  if (row === null) return { rules: undefined }
  const rules = rulesOfRow(row)
  return !rules.single && JSON.parse(row).is_single !== false ? { rules, isSingleUnknown: true } : { rules }
}

async function mark(
  database: Database,
  subjects: readonly MarkSubject[],
  { state, step, other, note }: MigrationMark,
  call: CallOptions,
): Promise<void> {
  if (state === 'filling' && database.values !== AS_ENCODED) {
    const rule = "with `codec: 'json'`, PostgreSQL cannot keep every value"
    throw new TroupeError('UNSUPPORTED', `${rule}: migrate into a schema without \`codec\``)
  }
  const [row] = await database.query<{ isDone: boolean }>(call, MARK, [subjects, state, step, other, note])
  if (row?.isDone !== true) throw overtaken()
  // Lock one table at a time, because writes lock them in any order.
  for (const table of BARRED_TABLES) {
    // A backup or a long read keeps a trigger from being dropped. It lets all writes pass, so it may stay.
    if (state === 'open') await database.attempt(FOLLOW, [table], database.calls.closing).catch(() => {})
    else await database.query(call, FOLLOW, [table])
  }
  if (state === 'frozen') await database.query(call, DECIDE, [])
}

function overtaken(): TroupeError {
  return new TroupeError('FENCED', 'another run has taken the migration over: let that one finish')
}

/** Contains the SQL that answers all periodic questions of a program in one statement. */

import { IDLE_MS } from './caches.ts'
import { MOST_TALLIES } from './counts.ts'
import { MAY_REFUSE } from './former-drivers.ts'
import { IS_GRANTED, RENEWED_END } from './locks.ts'
import { PLANNED } from './sql.ts'
import { OUTCOME_MS } from './transactions.ts'

/** The answers to a renewal. Any other one says that the row was locked. */
export const RENEWAL: Readonly<Record<'done' | 'gone', number>> = { done: Number.POSITIVE_INFINITY, gone: 0 }

/** Sums in questions wrap around here, so that they fit a `bigint`. */
export const SUM_LIMIT: bigint = 2n ** 62n

export type QuestionKind =
  | 'era'
  | 'queue'
  | 'delivery'
  | 'result'
  | 'map'
  | 'partition'
  | 'pattern'
  | 'lock'
  | 'parcels'
  | 'schedules'
  | 'silence'
  | 'endedLeases'
  | 'oldRows'
  | 'expiredKeys'
  | 'fedRecords'
  | 'unfedKeys'
  | 'untendedTopics'
  | 'untendedQueues'
  | 'standby'
  | 'listeners'
  | 'effort'
  | 'consumer'
  | 'member'
  | 'group'
  | 'place'
  | 'lease'
  | 'carried'

/** The server holds its locks until it has sent its answer, and a suspended program accepts only a short one. */
const MOST_ADDRESSES = 500
const ASKED = 'unnest(asked.places, asked.names, asked.a, asked.b, asked.c) q(place, name, a, b, c)'
const dueIn = (ms: string, condition = 'true'): string =>
  `RETURN QUERY SELECT q.place, (${ms})::float8, NULL FROM ${ASKED} WHERE ${condition};`
const dueIf = (condition: string): string => dueIn('0', condition)
/** Without `OFFSET 0`, a plan may read all rows once instead of looking one up for each question. */
const has = (rows: string): string => `EXISTS (SELECT FROM ${rows} OFFSET 0)`
/** A loop learns of a migration from its own statement. */
const isMarked = (subject: string): string => `marked && ARRAY['engine', ${subject}]`

/**
 * The SQL for each kind of question. A question has a `name`, and the numbers `a`, `b` and `c`. Unless noted, its answer
 * says in how many milliseconds its loop has work. Kinds that write come last, so that they hold their locks briefly.
 */
const ANSWERS: Readonly<Record<QuestionKind, string>> = {
  /**
   * The answer is the floor of the newest era, or of the newest recent one with a cause among the words of `name`. The
   * note is its cause, unless that is more than `a` milliseconds ago.
   */
  era: `PERFORM @.era() WHERE current_setting('transaction_read_only') = 'off';
    RETURN QUERY SELECT q.place, e.floor::float8, CASE WHEN e.floor / 1000 > moment - q.a THEN e.cause END
    FROM ${ASKED}, LATERAL (
      SELECT * FROM @.eras WHERE number >= CASE WHEN q.name = '' THEN 0 ELSE (moment - q.a) * 1000 END
        AND (q.name = '' OR cause = ANY (string_to_array(q.name, ' '))) ORDER BY number DESC LIMIT 1
    ) e;`,
  /** The queue `name` has a message to take. */
  queue: dueIn(
    `CASE WHEN ${isMarked("'queue ' || q.name")} THEN 0 ELSE @.next_take(q.name) END`,
    `${isMarked("'queue ' || q.name")} OR ${has('@.visits WHERE queue = q.name')}
      OR (SELECT min(priority) FROM @.messages WHERE queue = q.name AND state = 'ready') IS NOT NULL
      OR (SELECT min(lease_ends) FROM @.messages WHERE queue = q.name AND state = 'held') IS NOT NULL`,
  ),
  /** The message `a` of the queue `name` is no longer held under the token `b`. */
  delivery: dueIf(`NOT ${has('@.messages WHERE queue = q.name AND id = q.a AND token = q.b')}`),
  /** The message `a` of the queue `name` has ended. */
  result: dueIf("coalesce((SELECT state FROM @.messages WHERE queue = q.name AND id = q.a), 'dead') = 'dead'"),
  /** The map `name` has changed after the revision `a`, or has lost that change. */
  map: dueIf("'engine' = ANY (marked) OR @.last_change(q.name) > q.a OR @.is_undone(q.name, q.a)"),
  /** The partition `b` of the topic `name` with the id `a` does not end at the offset `c`. */
  partition: dueIf(`${isMarked("'topic ' || q.name")} OR NOT ${has('@.topics WHERE id = q.a')}
    OR NOT ${has('@.partitions WHERE topic = q.a AND part = q.b AND end_offset = q.c')}`),
  /** In the topics that begin with `name`, the ids of all partitions do not add up to `a`, or their ends not to `b`. */
  pattern: dueIf(`(
    SELECT coalesce(sum(t.id), 0) % ${SUM_LIMIT} <> q.a OR coalesce(sum(p.end_offset), 0) % ${SUM_LIMIT} <> q.b
    FROM @.topics t JOIN @.partitions p ON p.topic = t.id WHERE t.name BETWEEN q.name AND q.name || chr(1114111)
  )`),
  /** The lock with the hexadecimal `name` does not have `a` candidates, `b` holders and the sum of tokens `c`. */
  lock: dueIf(`(
    SELECT (count(*), count(token), coalesce(sum(token), 0) % ${SUM_LIMIT}) <> (q.a, q.b, q.c) FROM @.holds h
    WHERE h.name = decode(q.name, 'hex') AND expires_at > moment
  )`),
  /** The member `a` has parcels. */
  parcels: dueIf(has('@.parcels WHERE receiver = q.a')),
  schedules: dueIn('(SELECT min(next_at) FROM @.schedules WHERE NOT is_paused) - moment'),
  /** The term of a program is over. */
  silence: dueIn('(SELECT min(until) FROM @.programs, @.last_beat(id) until) + 1 - moment'),
  endedLeases: dueIf(has('@.holds h WHERE h.name IS NULL AND expires_at < moment')),
  /** Rows have outlived their use, or `b` is 1. Changes are kept for `a` milliseconds. */
  oldRows:
    dueIf(`q.b = 1 OR (SELECT min(changed_at) FROM @.changes) < moment - q.a OR (SELECT min(until) FROM @.results) <= moment
    OR (SELECT min(sent_at) FROM @.outcomes) < moment - ${2 * OUTCOME_MS}
    OR ${has(`@.caches WHERE trimmed_at < moment - ${IDLE_MS}`)} OR ${has('@.guards WHERE ends < moment')}
    OR EXISTS (SELECT FROM @.tallies ORDER BY queue OFFSET ${MOST_TALLIES}) OR ${MAY_REFUSE}`),
  expiredKeys: dueIf('(SELECT min(expires_at) FROM @.entries) <= moment'),
  fedRecords: dueIf('(SELECT min(number) FROM @.fed) IS NOT NULL'),
  unfedKeys: dueIf(has('@.feeds WHERE next_key IS NOT NULL')),
  untendedTopics: dueIf(
    '(SELECT min(due_at) FROM @.partitions) <= moment OR (SELECT min(expires_at) FROM @.topic_groups) < moment',
  ),
  untendedQueues: dueIf(has('@.untended()')),
  standby: dueIf("current_setting('synchronous_standby_names') <> '' AND NOT pg_is_in_recovery()"),
  /** A connection other than `name` listens. Everybody may see the names of connections. */
  listeners: dueIf(
    has(`pg_stat_activity WHERE datname = current_database() AND application_name <> q.name
      AND starts_with(application_name, 'troupe.' || '@.')`),
  ),
  /** The answer is the time that the kinds above have taken. Those below are renewals. */
  effort: dueIn('@.clock() - moment'),
  /** Renews the consumer `a` of the program `b`. It has work if its row is gone. */
  consumer: `PERFORM @.sight(asked.b[1], asked.a); ${dueIf(`NOT ${has('@.consumers WHERE id = q.a')}`)}`,
  /** Renews the member `a`, which listens on the connection `name`. It has work if a row of the members is outdated. */
  member: `PERFORM @.sight(id, NULL) FROM unnest(asked.a) id; ${dueIf(`${has('@.lost_members(q.a, moment)')}
    OR NOT ${has("@.members WHERE id = q.a AND room IS NOT NULL AND coalesce(listener, '') = q.name")}`)}`,
  /** Renews a member of a group at the time `a`, and keeps the group for `b` ms. The note has the group's roster. */
  group: `RETURN QUERY SELECT q.place, 0::float8, @.renew_in_group(q.name::json, q.a, q.b) FROM ${ASKED};`,
  /** Renews the place of the holder `a` in its line. It has work if it may get the lock. */
  place: dueIf('q.a NOT IN (SELECT @.keep_places(asked.a))'),
  /**
   * Renews the hold or lease `a`: see `RENEWAL`. The note is the address of its row, for the next `name`: a search by the
   * key would meet each version that an open snapshot keeps.
   */
  lease: `RETURN QUERY WITH renewed AS (
      UPDATE @.holds h SET expires_at = ${RENEWED_END} WHERE ${IS_GRANTED} AND ctid = ANY (ARRAY(SELECT coalesce(
        (SELECT ctid FROM @.holds WHERE ctid = nullif(q.name, '')::tid AND holder + 0 = q.a FOR NO KEY UPDATE SKIP LOCKED),
        (SELECT ctid FROM @.holds WHERE holder = q.a FOR NO KEY UPDATE SKIP LOCKED)
      ) FROM ${ASKED})) RETURNING holder, ctid::text AS address
    )
    SELECT q.place, ${has(`@.holds h WHERE holder = q.a AND ${IS_GRANTED}`)}::int::float8, NULL FROM ${ASKED}
    WHERE q.a NOT IN (SELECT holder FROM renewed)
    UNION ALL (SELECT asked.places[array_position(asked.a, holder)], 'Infinity'::float8, address FROM renewed LIMIT ${MOST_ADDRESSES});`,
  /** Lets the program `b` carry the hold `a` for the term `c`: see `RENEWAL`. */
  carried: `RETURN QUERY SELECT asked.places[array_position(asked.a, id)], (NOT "isGone")::int::float8, NULL
    FROM @.carry(asked.b[1], asked.c[1], asked.a);`,
}

const KINDS = Object.keys(ANSWERS)
export const RENEWING: ReadonlySet<string> = new Set(KINDS.slice(KINDS.indexOf('effort') + 1))

export const POLL: string = `
-- Returns the answers with the positions of their questions. A kind that meets a locked table answers with NaN.
CREATE OR REPLACE FUNCTION @.answer(is_durable boolean, kinds text[], names text[], all_a bigint[], all_b bigint[], all_c bigint[])
RETURNS TABLE (question int, answer float8, note text) ${PLANNED} SET lock_timeout = '10ms' AS $$
DECLARE
  moment bigint := @.clock();
  marked text[] := ARRAY(SELECT subject FROM @.marks WHERE state <> 'open');
  asked record;
BEGIN
  IF NOT is_durable THEN PERFORM set_config('synchronous_commit', 'off', true); END IF;
  FOR asked IN
    SELECT kind, array_agg(place::int) AS places, array_agg(name) AS names, array_agg(a) AS a, array_agg(b) AS b, array_agg(c) AS c
    FROM unnest(kinds, names, all_a, all_b, all_c) WITH ORDINALITY q(kind, name, a, b, c, place)
    GROUP BY kind ORDER BY array_position('{${KINDS.join()}}', kind)
  LOOP
    BEGIN
      CASE asked.kind
        ${Object.entries(ANSWERS)
          .map(([kind, sql]) => `WHEN '${kind}' THEN ${sql}`)
          .join('\n        ')}
      END CASE;
    EXCEPTION WHEN lock_not_available THEN
      RETURN QUERY SELECT unnest(asked.places), 'NaN'::float8, NULL;
    END;
  END LOOP;
END $$;
`

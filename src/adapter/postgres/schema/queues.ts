/** Contains the tables of queues, and the SQL of their rules and limits. */

import { WAITING_FOR_CHILDREN } from '../../../contract/convention/flow.ts'
import { OMITTED } from '../../../contract/convention/retention.ts'
import { PLPGSQL } from './sql.ts'

/**
 * How many rows may change before PostgreSQL cleans the table up, as a part of all rows. The rows of queues change all
 * the time.
 */
const BUSY = 'autovacuum_vacuum_scale_factor = 0.02, autovacuum_vacuum_threshold = 1000'

/** When a flow is due whose children are not done. */
export const NEVER: number = Math.floor(WAITING_FOR_CHILDREN / 1000)
const UNEXPIRED = '(expires_at > (SELECT @.clock())) IS NOT FALSE'
/** The messages that count towards a limit. An expired one does not, although it waits for the next upkeep. */
export const TAKES_ROOM: string = `state NOT IN ('dead', 'next') AND ${UNEXPIRED}`

/** Returns the SQL for the messages of `in_queue` that have a key, in its short form, and count towards a limit. */
export function liveOfKey(key: string): string {
  const parts = ["= 'behind'", "= 'delayed'", "IN ('ready', 'held', 'retrying')"].map(
    (state) =>
      `SELECT id, state, due_at FROM @.messages WHERE queue = in_queue AND key = ${key} AND state ${state} AND ${UNEXPIRED}`,
  )
  return `(${parts.join(' UNION ALL ')}) of_key`
}

/**
 * Senders only insert rows, so that they never wait for each other or for consumers, even if a message belongs to a
 * long transaction of the application. The function `take` decides everything that needs an order, while it
 * holds the lock of the queue.
 *
 * The states of a message: 'ready' for delivery; 'behind' others of its key; 'delayed'; 'retrying', which holds up its
 * key; 'held' by a consumer; 'next', which waits until the message with the same deduplication id has ended; 'dead'.
 */
export const QUEUES: string = `
-- The rules of queues. Null means no limit. The row without a name has the defaults.
CREATE TABLE @.queues (
  name text COLLATE "C" PRIMARY KEY,
  is_ordered boolean NOT NULL DEFAULT true,
  attempts int NOT NULL DEFAULT 5,
  lease_ms bigint NOT NULL DEFAULT 30000,
  attempt_ms bigint,
  most bigint DEFAULT 1000000,
  overflow text NOT NULL DEFAULT 'reject',
  concurrency bigint,
  key_concurrency bigint,
  rate float8,
  rate_ms float8 NOT NULL DEFAULT 1000,
  key_rate float8,
  key_rate_ms float8 NOT NULL DEFAULT 1000,
  dead_ms bigint DEFAULT 1209600000,
  -- By keys in hexadecimal form.
  weights json NOT NULL DEFAULT '{}',
  -- Whether a definition has set these rules.
  is_defined boolean NOT NULL DEFAULT false,
  is_paused boolean NOT NULL DEFAULT false,
  -- Counts deliveries, so that now and then one has the lowest priority.
  deliveries bigint NOT NULL DEFAULT 0,
  -- Null if a driver before 0.4.0 has defined the queue.
  is_single boolean,
  key_most bigint,
  -- A handler has slowed the queue down until this time.
  held_until bigint
);
INSERT INTO @.queues (name) VALUES ('');

CREATE TABLE @.messages (
  queue text COLLATE "C" NOT NULL,
  id bigint NOT NULL,
  key bytea,
  payload bytea NOT NULL,
  headers json NOT NULL,
  priority smallint NOT NULL,
  state text NOT NULL,
  sent_at bigint NOT NULL,
  due_at bigint NOT NULL,
  expires_at bigint,
  deduplication bytea,
  attempts int NOT NULL DEFAULT 0,
  -- The place among the messages that are ready, and how many more its key may deliver before it loses this place.
  turn bigint,
  turns_left int NOT NULL DEFAULT 0,
  -- Names the delivery. A settlement under another token is refused.
  token bigint,
  consumer text,
  taken_at bigint,
  lease_ends bigint,
  first_error bytea,
  last_error bytea,
  progress bytea,
  death text,
  died_at bigint,
  -- The columns of indexes have the short form of a key. These have the key itself, if it is long.
  long_key bytea,
  long_deduplication bytea,
  -- A message that has replaced another one keeps its id, but gets a later place among the messages of its key.
  place bigint,
  PRIMARY KEY (queue, id)
) WITH (${BUSY});
CREATE INDEX messages_ready ON @.messages (queue, priority DESC, turn) WHERE state = 'ready';
CREATE INDEX messages_behind ON @.messages (queue, key, coalesce(place, id)) WHERE state = 'behind';
CREATE INDEX messages_urgent ON @.messages (queue, key, priority DESC, coalesce(place, id)) WHERE state = 'behind' AND priority > 0;
CREATE INDEX messages_busy ON @.messages (queue, key) WHERE key IS NOT NULL AND state IN ('ready', 'held', 'retrying');
CREATE INDEX messages_delayed ON @.messages (queue, key) WHERE key IS NOT NULL AND state = 'delayed';
CREATE INDEX messages_held ON @.messages (queue, lease_ends) WHERE state = 'held';
CREATE INDEX messages_expire ON @.messages (queue, expires_at) WHERE expires_at IS NOT NULL AND state <> 'dead';
CREATE INDEX messages_dead ON @.messages (queue, died_at) WHERE state = 'dead';
CREATE INDEX messages_same ON @.messages (queue, deduplication) WHERE deduplication IS NOT NULL;
-- All rows have such a 'sent_at'. That condition keeps other statements than 'count' from choosing this index.
CREATE INDEX messages_due ON @.messages (queue, state, due_at) WHERE state NOT IN ('held', 'next', 'dead') AND sent_at >= 0;

-- What 'take' must look at from a time on: a message that is due, or a key whose next message may be ready.
CREATE TABLE @.visits (
  queue text COLLATE "C" NOT NULL,
  at bigint NOT NULL,
  id bigint,
  key bytea,
  turn bigint,
  turns_left int,
  -- The key gets no turn before this number.
  number bigint DEFAULT nextval('@.numbers')
) WITH (${BUSY});
ALTER TABLE @.visits REPLICA IDENTITY FULL;
CREATE INDEX visits_at ON @.visits (queue, at, id);

CREATE UNLOGGED TABLE @.rooms (queue text COLLATE "C" NOT NULL, most bigint NOT NULL, until bigint NOT NULL);
CREATE INDEX rooms_until ON @.rooms (queue, most, until);

-- The row of a queue, or the one with the defaults.
CREATE OR REPLACE FUNCTION @.rules(in_queue text) RETURNS @.queues ${PLPGSQL} STABLE AS $$
DECLARE
  found @.queues%ROWTYPE;
BEGIN
  SELECT * INTO found FROM @.queues WHERE name = in_queue;
  IF found.name IS NULL THEN SELECT * INTO found FROM @.queues WHERE name = ''; END IF;
  RETURN found;
END $$;

CREATE OR REPLACE FUNCTION @.lock_queue(queue text) RETURNS void ${PLPGSQL} AS
$$ BEGIN PERFORM pg_advisory_xact_lock(hashtext('@.messages'), hashtext(queue)); END $$;

-- Sets the rules of a queue, which are given like its row. Returns the names of those that another definition had set
-- to other values.
CREATE OR REPLACE FUNCTION @.define(in_queue text, rules json) RETURNS text ${PLPGSQL} AS $$
DECLARE
  present @.queues%ROWTYPE;
  given @.queues%ROWTYPE;
  replaced text;
BEGIN
  PERFORM @.lock_queue(in_queue);
  INSERT INTO @.queues (name) VALUES (in_queue) ON CONFLICT DO NOTHING;
  present := @.rules(in_queue);
  given := json_populate_record(present, rules);
  IF given.dead_ms = ${OMITTED.deadKeepMs} THEN given.dead_ms := present.dead_ms; END IF;
  IF present.is_defined AND to_jsonb(given) = to_jsonb(present) THEN RETURN NULL; END IF;
  UPDATE @.queues SET is_ordered = given.is_ordered, attempts = given.attempts, lease_ms = given.lease_ms,
    attempt_ms = given.attempt_ms, most = given.most, overflow = given.overflow, concurrency = given.concurrency,
    key_concurrency = given.key_concurrency, rate = given.rate, rate_ms = given.rate_ms, key_rate = given.key_rate,
    key_rate_ms = given.key_rate_ms, dead_ms = given.dead_ms, weights = given.weights, is_single = given.is_single,
    key_most = given.key_most, is_defined = true
  WHERE name = in_queue;
  IF (given.is_ordered, given.key_concurrency) IS DISTINCT FROM (present.is_ordered, present.key_concurrency) THEN
    UPDATE @.messages SET state = CASE WHEN state = 'ready' THEN 'behind' WHEN given.is_ordered THEN 'retrying' ELSE 'delayed' END
    WHERE queue = in_queue AND id = ANY (ARRAY(
      SELECT id FROM @.messages WHERE queue = in_queue AND key IS NOT NULL
        AND (state = 'ready' OR state IN ('delayed', 'retrying') AND turn IS NULL) FOR UPDATE SKIP LOCKED
    ));
  END IF;
  IF given.dead_ms IS DISTINCT FROM present.dead_ms THEN PERFORM @.tend(in_queue, given); END IF;
  INSERT INTO @.visits (queue, at, key, number)
    SELECT DISTINCT in_queue, 0, key, 0 FROM @.messages WHERE queue = in_queue AND state = 'behind';
  -- Serializable transactions that all count the messages would conflict.
  IF given.most IS NOT NULL THEN PERFORM @.room(in_queue, given.most, 0); END IF;
  present.is_single := coalesce(present.is_single, given.is_single);
  replaced := (SELECT string_agg(rule, ',') FROM json_object_keys(rules) rule
    WHERE present.is_defined AND to_jsonb(present) -> rule <> to_jsonb(given) -> rule);
  -- The messages that the former rate of their key holds back are visited at once. Those that wait for a retry are not due.
  IF replaced LIKE '%key_rate%' THEN
    INSERT INTO @.visits (queue, at, id)
    SELECT queue, 0, id FROM @.messages WHERE queue = in_queue AND state = 'retrying' AND due_at <= (SELECT @.clock());
  END IF;
  RETURN replaced;
END $$;

CREATE OR REPLACE FUNCTION @.pause(in_queue text, paused boolean) RETURNS void LANGUAGE sql AS $$
  INSERT INTO @.queues (name, is_paused) VALUES (in_queue, paused)
  ON CONFLICT (name) DO UPDATE SET is_paused = paused, held_until = CASE WHEN paused THEN queues.held_until END
$$;

-- How many more messages the queue may have. Counts them only if it could be full.
CREATE OR REPLACE FUNCTION @.room(in_queue text, most bigint, wanted bigint) RETURNS bigint ${PLPGSQL} AS $$
DECLARE
  newest bigint := (SELECT last_value FROM @.numbers);
  free bigint;
BEGIN
  IF EXISTS (SELECT FROM @.rooms r WHERE queue = in_queue AND r.most = room.most AND until >= newest + wanted) THEN
    RETURN wanted;
  END IF;
  SELECT most - count(*) INTO free FROM @.messages WHERE queue = in_queue AND ${TAKES_ROOM};
  IF free <= 0 THEN RETURN free; END IF;
  -- A large queue may exceed its limit by a thousandth, so that it is not counted for each message.
  free := greatest(free, most / 1000);
  IF current_setting('transaction_isolation') = 'read committed' THEN PERFORM @.forget_room(in_queue); END IF;
  INSERT INTO @.rooms VALUES (in_queue, most, newest + free);
  RETURN free;
END $$;

CREATE OR REPLACE FUNCTION @.size_of_key(in_queue text, in_key bytea) RETURNS bigint ${PLPGSQL} AS
$$ BEGIN RETURN (SELECT count(*) FROM ${liveOfKey('in_key')}); END $$;

CREATE OR REPLACE FUNCTION @.forget_room(in_queue text) RETURNS void ${PLPGSQL} AS $$
BEGIN
  DELETE FROM @.rooms WHERE ctid = ANY (ARRAY(SELECT ctid FROM @.rooms WHERE queue = in_queue FOR UPDATE SKIP LOCKED));
END $$;
`

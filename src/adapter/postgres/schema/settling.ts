/** Contains the SQL by which consumers settle their deliveries. */

import { MAX_ATTEMPTS_HEADER, RETRY_HEADER } from '../../../base/binary/headers.ts'
import { NO_RESULT_SQL } from './flows.ts'
import { PLANNED, PLPGSQL, withIds } from './sql.ts'

export const SETTLING: string = `
-- The results of messages that are done.
CREATE TABLE @.results (
  queue text COLLATE "C" NOT NULL,
  id bigint NOT NULL,
  value bytea NOT NULL,
  until bigint NOT NULL,
  -- The hash of the message's key; null for a result from before version 6 of the tables.
  key_hash bytea,
  PRIMARY KEY (queue, id)
);
CREATE INDEX results_until ON @.results (until);

-- Returns the positions, from 0 on, of the messages that are dead or gone, with their results if these are small.
CREATE OR REPLACE FUNCTION @.ended(in_queue text, ids bigint[]) RETURNS TABLE (at int, value bytea) ${PLANNED} STABLE AS $$
BEGIN
  RETURN QUERY SELECT g.at::int - 1, (
    SELECT r.value FROM @.results r WHERE queue = in_queue AND r.id = g.id AND until > @.clock() AND octet_length(r.value) <= 16384
  ) FROM unnest(ids) WITH ORDINALITY g(id, at)
  WHERE coalesce((SELECT state FROM @.messages m WHERE queue = in_queue AND m.id = g.id), 'dead') IN ('dead', 'next');
END $$;

-- Returns the ids of the live ones among the messages.
CREATE OR REPLACE FUNCTION @.lock_messages(in_queue text, ids bigint[]) RETURNS bigint[] ${PLANNED} AS $$
BEGIN
  RETURN array_remove(ARRAY(SELECT (
    SELECT CASE WHEN state <> 'dead' THEN id END FROM @.messages WHERE queue = in_queue AND id = item FOR UPDATE
  ) FROM (SELECT unnest(ids) AS item ORDER BY 1) sorted), NULL);
END $$;

-- Acknowledges deliveries. Returns the ids of those that the consumer still had, negative where another transaction
-- holds the message. Open transactions of senders hold only messages with a deduplication id.
CREATE OR REPLACE FUNCTION @.acknowledge_free(in_queue text, ids bigint[], tokens bigint[]) RETURNS bigint[]
${PLANNED} AS $$
DECLARE
  gone record;
  done bigint[] := '{}';
  same bytea[];
  freed @.visits[];
BEGIN
  -- Only messages that are held have a token.
  FOR gone IN DELETE FROM @.messages WHERE token = ANY (tokens) AND ctid = ANY (ARRAY(
    SELECT (SELECT CASE
      WHEN deduplication IS NULL THEN ctid ELSE (SELECT ctid FROM @.messages WHERE ctid = m.ctid FOR UPDATE SKIP LOCKED)
    END FROM @.messages m WHERE queue = in_queue AND id = g.id AND token = g.token) FROM unnest(ids, tokens) g(id, token)
  )) RETURNING id, key, deduplication, turn, turns_left
  LOOP
    done := done || gone.id;
    CONTINUE WHEN gone.key IS NULL AND gone.deduplication IS NULL;
    IF gone.deduplication IS NOT NULL THEN same := same || gone.deduplication; END IF;
    IF gone.key IS NOT NULL THEN
      freed := freed || (in_queue, 0, gone.id, gone.key, gone.turn, gone.turns_left, NULL)::@.visits;
    END IF;
  END LOOP;
  IF freed IS NOT NULL THEN
    INSERT INTO @.visits (queue, at, key, turn, turns_left)
    SELECT queue, at, key, CASE WHEN turns_left > 0 THEN turn END, turns_left FROM unnest(freed) ORDER BY id;
  END IF;
  IF same IS NOT NULL THEN
    -- The transaction now holds these ids: see 'lock_ids'.
    PERFORM set_config('troupe.ids', 'some', true) WHERE current_setting('troupe.ids', true) IS DISTINCT FROM 'all';
    PERFORM @.follow(in_queue, same);
  END IF;
  -- The ids are sorted.
  IF EXISTS (SELECT FROM @.parents WHERE queue = in_queue AND message BETWEEN ids[1] AND ids[cardinality(ids)])
    OR EXISTS (SELECT FROM @.children WHERE queue = in_queue AND flow BETWEEN ids[1] AND ids[cardinality(ids)])
  THEN
    PERFORM @.arrive(in_queue, done, ${NO_RESULT_SQL}), @.leave(in_queue, done, NULL);
  END IF;
  IF cardinality(done) = cardinality(ids) THEN RETURN done; END IF;
  RETURN done || ARRAY(SELECT -id FROM @.messages WHERE ${withIds('ids')} AND token = tokens[array_position(ids, id)]);
END $$;

-- Acknowledges deliveries. Returns the ids of those that the consumer still had.
CREATE OR REPLACE FUNCTION @.acknowledge(in_queue text, ids bigint[], tokens bigint[]) RETURNS SETOF bigint ${PLPGSQL} AS $$
BEGIN
  PERFORM @.lock_messages(in_queue, ids);
  RETURN QUERY SELECT unnest(@.acknowledge_free(in_queue, array_agg(id ORDER BY id), array_agg(token ORDER BY id)))
  FROM unnest(ids, tokens) g(id, token);
END $$;

-- Settles deliveries in other ways, or extends their leases. Returns the ids of those that the consumer still had.
CREATE OR REPLACE FUNCTION @.settle(in_queue text, ids bigint[], tokens bigint[], kinds text[], delays bigint[], errors bytea[])
RETURNS SETOF bigint ${PLANNED} AS $$
#variable_conflict use_column
DECLARE
  each record;
BEGIN
  FOR each IN SELECT * FROM unnest(ids, tokens, kinds, delays, errors) g(id, token, kind, delay, error) LOOP
    PERFORM FROM @.messages m WHERE queue = in_queue AND m.id = each.id AND m.token = each.token
      FOR UPDATE;
    CONTINUE WHEN NOT FOUND;
    CASE each.kind
      WHEN 'extend' THEN
        UPDATE @.messages SET lease_ends = @.clock() + each.delay WHERE queue = in_queue AND id = each.id;
      WHEN 'progress' THEN
        UPDATE @.messages SET progress = each.error WHERE queue = in_queue AND id = each.id;
      WHEN 'release' THEN
        PERFORM @.free(in_queue, ARRAY[each.id]);
      WHEN 'retry', 'postpone' THEN
        PERFORM @.fail(in_queue, each.id, each.error, each.delay, each.kind = 'retry');
      ELSE
        UPDATE @.messages SET attempts = attempts + (each.kind = 'rejected')::int,
          first_error = coalesce(first_error, each.error), last_error = each.error
        WHERE queue = in_queue AND id = each.id;
        PERFORM @.bury(in_queue, ARRAY[each.id], each.kind);
    END CASE;
    RETURN NEXT each.id;
  END LOOP;
END $$;

-- Like 'settle', with the answer of 'acknowledge_free'.
CREATE OR REPLACE FUNCTION @.settle_free(in_queue text, ids bigint[], tokens bigint[], kinds text[], delays bigint[], errors bytea[])
RETURNS bigint[] ${PLANNED} AS $$
DECLARE
  busy bigint[] := '{}';
BEGIN
  FOR n IN 1 .. cardinality(ids) LOOP
    PERFORM FROM @.messages WHERE queue = in_queue AND id = ids[n] FOR UPDATE SKIP LOCKED;
    CONTINUE WHEN FOUND;
    busy := busy || ARRAY(SELECT -id FROM @.messages WHERE queue = in_queue AND id = ids[n] AND token = tokens[n]);
    tokens[n] := NULL;
  END LOOP;
  RETURN busy || ARRAY(SELECT @.settle(in_queue, ids, tokens, kinds, delays, errors));
END $$;

-- Extends leases, with the answer of 'acknowledge_free'. It may have the spare connection, so it never waits long.
CREATE OR REPLACE FUNCTION @.extend_free(in_queue text, ids bigint[], tokens bigint[], leases bigint[]) RETURNS bigint[]
${PLANNED} SET lock_timeout = '20ms' AS $$
DECLARE
  address tid;
  answer bigint[] := '{}';
BEGIN
  FOR n IN 1 .. cardinality(ids) LOOP
    SELECT ctid INTO address FROM @.messages WHERE queue = in_queue AND id = ids[n] AND token = tokens[n] FOR UPDATE SKIP LOCKED;
    IF FOUND THEN
      UPDATE @.messages SET lease_ends = @.clock() + leases[n] WHERE ctid = address;
      answer := answer || ids[n];
    ELSE
      answer := answer || ARRAY(SELECT -id FROM @.messages WHERE queue = in_queue AND id = ids[n] AND token = tokens[n]);
    END IF;
  END LOOP;
  RETURN answer;
END $$;

-- The parts of a header that match a pattern. The operators of JSON would fail if any header had the character 0.
CREATE OR REPLACE FUNCTION @.header(headers json, name text, pattern text) RETURNS float8[] LANGUAGE sql IMMUTABLE AS
$$ SELECT regexp_match(headers::text, '[{,] *"' || name || '" *: *"' || pattern || '"')::float8[] $$;

-- Marks an attempt as failed, or postpones the message if the attempt does not count. A message may have its own limit of
-- attempts, and its own backoff, which also follows a lease that has run out.
CREATE OR REPLACE FUNCTION @.fail(in_queue text, in_id bigint, error bytea, delay bigint, counted boolean) RETURNS void
${PLPGSQL} AS $$
DECLARE
  rules @.queues%ROWTYPE := @.rules(in_queue);
  moment bigint := @.clock();
  own record;
  is_last boolean;
BEGIN
  SELECT key, attempts, lease_ends, (@.header(headers, '${MAX_ATTEMPTS_HEADER}', '([0-9]{1,10})'))[1] AS most,
    @.header(headers, '${RETRY_HEADER}', '([1-9][0-9]{0,12}) ([1-9][0-9]{0,12}(?:[.][0-9]{1,20})?) ([1-9][0-9]{0,12}) [0-9.]+') AS backoff,
    -- The message of a schedule holds up later ones only if the schedule is ordered.
    key IS NOT NULL AND NOT EXISTS (
      SELECT FROM @.schedules s WHERE s.queue = in_queue AND s.id = m.key AND s.overlap <> 'ordered'
        AND substr(m.deduplication, 1, length(m.key) + 1) = m.key || '@'::bytea
    ) AS holds_key
  INTO own FROM @.messages m WHERE queue = in_queue AND id = in_id;
  IF delay = 0 AND own.backoff IS NOT NULL AND own.lease_ends <= moment THEN
    delay := exp(least(ln(own.backoff[3]), ln(own.backoff[1]) + own.attempts * ln(own.backoff[2])));
  END IF;
  is_last := counted AND own.attempts + 1 >= coalesce(own.most, rules.attempts);
  error := nullif(error, '');
  -- A message without a turn holds up its key whenever the queue has an order.
  UPDATE @.messages SET attempts = attempts + counted::int, first_error = coalesce(first_error, error),
    last_error = coalesce(error, last_error), token = NULL, consumer = NULL, turn = CASE WHEN NOT own.holds_key THEN turn END,
    due_at = CASE WHEN is_last THEN due_at ELSE moment + delay END,
    state = CASE WHEN own.holds_key AND rules.is_ordered THEN 'retrying' ELSE 'delayed' END
  WHERE queue = in_queue AND id = in_id;
  IF is_last THEN
    PERFORM @.bury(in_queue, ARRAY[in_id], 'attempts');
  ELSE
    INSERT INTO @.visits (queue, at, id, key) SELECT in_queue, moment + delay, in_id, NULL
    UNION ALL SELECT in_queue, 0, NULL, own.key WHERE own.key IS NOT NULL;
  END IF;
END $$;

-- Gives messages back. Each keeps its turn, but not before older ones of its key that have come back meanwhile.
CREATE OR REPLACE FUNCTION @.free(in_queue text, ids bigint[]) RETURNS void ${PLPGSQL} AS $$
#variable_conflict use_column
BEGIN
  WITH freed AS (
    UPDATE @.messages SET state = CASE WHEN key IS NULL THEN 'ready' ELSE 'behind' END, token = NULL, consumer = NULL
    WHERE ${withIds('ids')} RETURNING key, turn, turns_left
  )
  INSERT INTO @.visits (queue, at, key, turn, turns_left)
  SELECT in_queue, 0, key, turn, turns_left + 1 FROM freed WHERE key IS NOT NULL;
END $$;

-- Gives back what a consumer took with a token, because it has not received it.
CREATE OR REPLACE FUNCTION @.give_back(in_queue text, in_token bigint) RETURNS void LANGUAGE sql AS $$
  SELECT @.free(in_queue, ARRAY(
    SELECT id FROM @.messages WHERE queue = in_queue AND state = 'held' AND token = in_token FOR UPDATE
  ))
$$;
`

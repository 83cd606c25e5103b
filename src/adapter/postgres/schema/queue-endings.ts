/** Contains the SQL by which messages end, and by which operators move them. It belongs to version 4 of the tables. */

import { MAX_ATTEMPTS_HEADER, PARENT_HEADER, RETRY_HEADER } from '../../../base/binary/headers.ts'
import { NEVER, NO_RESULT_SQL } from './flow-outcomes.ts'
import { PLANS, withIds, withSame } from './plans.ts'

/** Matches the last header, if it names a flow. The operators of JSON would fail if any header had the character 0. */
const OWN_PARENT = String.raw`$re$(,|(?<=[{]))"${PARENT_HEADER}":"([^"\\]|\\.)*"}\Z$re$`

const LIVE = "FROM @.messages WHERE queue = in_queue AND deduplication = k.id AND state <> 'dead'"

export const QUEUE_ENDINGS: string = `
-- Returns the ids of the live ones among the messages.
CREATE FUNCTION @.lock_messages(in_queue text, ids bigint[]) RETURNS bigint[] LANGUAGE plpgsql ${PLANS} AS $$
BEGIN
  RETURN array_remove(ARRAY(SELECT (
    SELECT CASE WHEN state <> 'dead' THEN id END FROM @.messages WHERE queue = in_queue AND id = item FOR UPDATE
  ) FROM (SELECT unnest(ids) AS item ORDER BY 1) sorted), NULL);
END $$;

-- Acknowledges deliveries. Returns the ids of those that the consumer still had, negative where another transaction
-- holds the message. Open transactions of senders hold only messages with a deduplication id.
CREATE FUNCTION @.acknowledge_free(in_queue text, ids bigint[], tokens bigint[]) RETURNS bigint[]
LANGUAGE plpgsql ${PLANS} AS $$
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
CREATE OR REPLACE FUNCTION @.acknowledge(in_queue text, ids bigint[], tokens bigint[]) RETURNS SETOF bigint LANGUAGE plpgsql AS $$
BEGIN
  PERFORM @.lock_messages(in_queue, ids);
  RETURN QUERY SELECT unnest(@.acknowledge_free(in_queue, array_agg(id ORDER BY id), array_agg(token ORDER BY id)))
  FROM unnest(ids, tokens) g(id, token);
END $$;

-- Like 'settle', with the answer of 'acknowledge_free'.
CREATE FUNCTION @.settle_free(in_queue text, ids bigint[], tokens bigint[], kinds text[], delays bigint[], errors bytea[])
RETURNS bigint[] LANGUAGE plpgsql ${PLANS} AS $$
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
CREATE FUNCTION @.extend_free(in_queue text, ids bigint[], tokens bigint[], leases bigint[]) RETURNS bigint[]
LANGUAGE plpgsql ${PLANS} SET lock_timeout = '20ms' AS $$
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

-- Marks an attempt as failed, or postpones the message if the attempt does not count. A message may have its own limit of
-- attempts, and its own backoff, which also follows a lease that has run out.
CREATE OR REPLACE FUNCTION @.fail(in_queue text, in_id bigint, error bytea, delay bigint, counted boolean) RETURNS void
LANGUAGE plpgsql AS $$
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
  IF counted AND delay = 0 AND own.backoff IS NOT NULL AND own.lease_ends <= moment THEN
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

-- Turns live messages, which the caller has locked, into dead letters.
CREATE OR REPLACE FUNCTION @.bury_quietly(in_queue text, ids bigint[], reason text) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  same bytea[];
BEGIN
  same := array_remove(ARRAY(SELECT deduplication FROM @.messages WHERE ${withIds('ids')}), NULL);
  WITH dead AS (
    UPDATE @.messages SET state = 'dead', death = reason, died_at = @.clock(), token = NULL, consumer = NULL,
      deduplication = coalesce(deduplication, @.short(long_deduplication))
    WHERE ${withIds('ids')} RETURNING key
  )
  INSERT INTO @.visits (queue, at, key) SELECT DISTINCT in_queue, 0, key FROM dead WHERE key IS NOT NULL;
  PERFORM @.tell_flows(in_queue, ids, 'dead', NULL);
  IF cardinality(same) = 0 THEN RETURN; END IF;
  PERFORM @.follow(in_queue, same);
  -- The queue has no room for the message that follows a dropped one either.
  PERFORM @.bury(in_queue, ARRAY(
    SELECT id FROM @.messages WHERE ${withSame('same')} AND state = 'delayed' FOR UPDATE SKIP LOCKED
  ), reason) WHERE reason = 'overflow';
END $$;

-- Gives messages back. Each keeps its turn, but not before older ones of its key that have come back meanwhile.
CREATE OR REPLACE FUNCTION @.free(in_queue text, ids bigint[]) RETURNS void LANGUAGE plpgsql AS $$
#variable_conflict use_column
BEGIN
  WITH freed AS (
    UPDATE @.messages SET state = CASE WHEN key IS NULL THEN 'ready' ELSE 'behind' END, token = NULL, consumer = NULL
    WHERE ${withIds('ids')} RETURNING key, turn, turns_left
  )
  INSERT INTO @.visits (queue, at, key, turn, turns_left)
  SELECT in_queue, 0, key, turn, turns_left + 1 FROM freed WHERE key IS NOT NULL;
END $$;

-- Settles deliveries in other ways, or extends their leases. Returns the ids of those that the consumer still had.
CREATE OR REPLACE FUNCTION @.settle(in_queue text, ids bigint[], tokens bigint[], kinds text[], delays bigint[], errors bytea[])
RETURNS SETOF bigint LANGUAGE plpgsql ${PLANS} AS $$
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

-- Ends leases, messages, dead letters and windows whose time is over. The lock of the queue must be held.
CREATE OR REPLACE FUNCTION @.tend_alone(in_queue text, rules @.queues) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  moment bigint := @.clock();
  late record;
  ids bigint[];
  forgotten tid[];
BEGIN
  IF EXISTS (SELECT FROM @.undecided WHERE queue = in_queue) THEN PERFORM @.decide_free(in_queue); END IF;
  FOR late IN SELECT id, consumer, taken_at FROM @.messages WHERE queue = in_queue AND state = 'held' AND lease_ends <= moment
    ORDER BY lease_ends LIMIT 1000 FOR UPDATE SKIP LOCKED
  LOOP
    IF late.taken_at IS NULL THEN
      PERFORM @.free(in_queue, ARRAY[late.id]);
      CONTINUE;
    END IF;
    PERFORM @.fail(in_queue, late.id, convert_to(json_build_object('name', 'WorkerLost', 'message',
      format('the worker ''%s'' did not extend its lease while it worked on this message', late.consumer))::text, 'UTF8'), 0, true);
  END LOOP;
  ids := ARRAY(
    SELECT id FROM @.messages WHERE queue = in_queue AND expires_at <= moment AND state NOT IN ('dead', 'next')
    ORDER BY expires_at LIMIT 10000 FOR UPDATE SKIP LOCKED
  );
  IF cardinality(ids) > 0 THEN PERFORM @.bury(in_queue, ids, 'expired'); END IF;
  ids := ARRAY(
    SELECT id FROM @.messages WHERE queue = in_queue AND state = 'dead' AND died_at <= moment - rules.dead_ms
    ORDER BY died_at LIMIT 10000 FOR UPDATE SKIP LOCKED
  );
  IF cardinality(ids) > 0 THEN PERFORM @.remove(in_queue, ids); END IF;
  forgotten := ARRAY(
    SELECT ctid FROM @.known WHERE queue = in_queue AND look_at BETWEEN 0 AND moment ORDER BY look_at LIMIT 1000 FOR UPDATE SKIP LOCKED
  );
  IF cardinality(forgotten) = 0 THEN RETURN; END IF;
  -- The id of a live message stays, because only its row stops a sender whose snapshot lacks the message.
  DELETE FROM @.known k WHERE ctid = ANY (forgotten) AND until <= moment AND NOT EXISTS (SELECT ${LIVE} OFFSET 0);
  UPDATE @.known k SET look_at = greatest(until, (
    SELECT max(greatest(2 * moment - sent_at, moment + 60000)) ${LIVE}
  )) WHERE ctid = ANY (forgotten);
END $$;

-- Deletes messages, whatever their state is. Returns their number. Like 'move', it may wait for an open transaction, so
-- it does without the lock of the queue.
CREATE OR REPLACE FUNCTION @.remove(in_queue text, ids bigint[]) RETURNS bigint LANGUAGE plpgsql ${PLANS} AS $$
DECLARE
  gone record;
BEGIN
  PERFORM @.lock_messages(in_queue, ids);
  WITH removed AS (
    DELETE FROM @.messages WHERE ${withIds('ids')} RETURNING id, key, deduplication, state
  ), visited AS (
    INSERT INTO @.visits (queue, at, key) SELECT DISTINCT in_queue, 0, key FROM removed WHERE key IS NOT NULL
  )
  SELECT count(*) AS count, array_agg(id) AS numbers, array_agg(deduplication) AS same,
    array_agg(deduplication) FILTER (WHERE deduplication IS NOT NULL AND state <> 'dead') AS followed
  INTO gone FROM removed;
  WITH followers AS (
    DELETE FROM @.messages WHERE ${withSame('gone.followed')} AND state = 'next' RETURNING id
  )
  SELECT gone.numbers || array_agg(id) INTO ids FROM followers;
  PERFORM @.free_ids(in_queue, gone.same, gone.numbers), @.leave(in_queue, ids, NULL), @.note_removals(in_queue, gone.numbers);
  RETURN gone.count;
END $$;

-- Changes when a message is due. False if it does not exist.
CREATE OR REPLACE FUNCTION @.move(in_queue text, in_id bigint, due bigint) RETURNS boolean LANGUAGE plpgsql ${PLANS} AS $$
DECLARE
  moved record;
BEGIN
  UPDATE @.messages SET state = 'delayed', due_at = greatest(due, @.clock()), token = NULL, consumer = NULL, turn = id
  WHERE queue = in_queue AND id = in_id AND state NOT IN ('dead', 'next') AND due_at < ${NEVER} RETURNING key, due_at INTO moved;
  IF NOT FOUND THEN RETURN false; END IF;
  INSERT INTO @.visits (queue, at, id) VALUES (in_queue, moved.due_at, in_id);
  IF moved.key IS NOT NULL THEN INSERT INTO @.visits (queue, at, key) VALUES (in_queue, 0, moved.key); END IF;
  RETURN true;
END $$;

-- Sends dead letters back to their old places. A flow waits for its children again. Returns their number.
CREATE OR REPLACE FUNCTION @.redrive(in_queue text, ids bigint[], reason text, most bigint) RETURNS bigint
LANGUAGE plpgsql ${PLANS} AS $$
DECLARE
  back bigint;
  keys bytea[];
BEGIN
  PERFORM @.lock_queue(in_queue);
  PERFORM @.visit(in_queue, @.rules(in_queue));
  WITH chosen AS MATERIALIZED (
    SELECT id, nextval('@.numbers') AS turn, deduplication IS NULL OR id = coalesce(@.owner_of(in_queue, deduplication), first) AS is_owner,
      due_at >= ${NEVER} AND NOT @.has_all_children(in_queue, id) AS waits
    FROM (
      SELECT *, min(id) OVER (PARTITION BY deduplication) AS first FROM (
        SELECT id, deduplication, due_at FROM @.messages WHERE queue = in_queue AND state = 'dead' AND (ids IS NULL OR id = ANY (ids))
          AND (reason IS NULL OR death = reason) ORDER BY id LIMIT most
      ) oldest ORDER BY id
    ) sorted
  ), revived AS (
    UPDATE @.messages m SET state = CASE WHEN waits THEN 'delayed' WHEN key IS NULL THEN 'ready' ELSE 'behind' END,
      due_at = CASE WHEN waits THEN due_at ELSE @.clock() END,
      turn = c.turn, attempts = 0, death = NULL, died_at = NULL, expires_at = NULL,
      -- If another message has its deduplication id now, it sets the id aside until it dies again.
      deduplication = CASE WHEN is_owner THEN deduplication END,
      long_deduplication = coalesce(long_deduplication, CASE WHEN NOT is_owner THEN deduplication END)
    FROM chosen c WHERE m.ctid = (SELECT ctid FROM @.messages WHERE queue = in_queue AND id = c.id) RETURNING m.id, key, state
  ), visited AS (
    INSERT INTO @.visits (queue, at, id) SELECT in_queue, 0, id FROM revived WHERE state = 'delayed'
  )
  SELECT count(*), array_agg(DISTINCT key) FILTER (WHERE key IS NOT NULL) INTO back, keys FROM revived;
  PERFORM @.forget_room(in_queue),
    @.promote_keys(in_queue, @.rules(in_queue), keys, NULL, NULL, ARRAY(SELECT 0::bigint FROM unnest(keys)));
  RETURN back;
END $$;

-- Deletes dead letters that have not been sent back since the given times, or moves them to another queue. Returns their
-- number; -1 if the other queue has no room for all.
CREATE OR REPLACE FUNCTION @.forget(in_queue text, ids bigint[], times bigint[], target text) RETURNS bigint
LANGUAGE plpgsql ${PLANS} AS $$
DECLARE
  letter @.messages%ROWTYPE;
BEGIN
  -- Flows do not move, because they would lose their children.
  ids := ARRAY(
    SELECT m.id FROM @.messages m JOIN unnest(ids, times) g(id, at) USING (id)
    WHERE queue = in_queue AND m.id = ANY (ids) AND state = 'dead' AND died_at = g.at
      AND (target IS NULL OR NOT EXISTS (SELECT FROM @.children c WHERE c.queue = in_queue AND c.flow = m.id))
    ORDER BY m.id FOR UPDATE OF m
  );
  FOR letter IN SELECT * FROM @.messages WHERE target IS NOT NULL AND ${withIds('ids')} ORDER BY id LOOP
    PERFORM FROM @.send(target, ARRAY[coalesce(letter.long_key, letter.key)], ARRAY[letter.payload],
      ARRAY[regexp_replace(letter.headers::text, ${OWN_PARENT}, '}')],
      ARRAY[letter.priority::bigint], NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL) sent WHERE sent.id IS NOT NULL;
    CONTINUE WHEN FOUND;
    PERFORM @.remove(in_queue, ids[: array_position(ids, letter.id) - 1]);
    RETURN -1;
  END LOOP;
  RETURN @.remove(in_queue, ids);
END $$;
`

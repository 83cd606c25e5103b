/** Contains the SQL functions with which operators look at queues and change them. */

import { WAITING_FOR_CHILDREN } from '../../../contract/convention/flow.ts'
import { PLANS } from './plans.ts'

/** When a flow is due whose children are not done. */
const NEVER = Math.floor(WAITING_FOR_CHILDREN / 1000)

export const QUEUE_OPERATIONS: string = `
-- Deletes messages, whatever their state is. Returns their number.
CREATE FUNCTION @.remove(in_queue text, ids bigint[]) RETURNS bigint LANGUAGE plpgsql ${PLANS} AS $$
#variable_conflict use_column
DECLARE
  gone bigint;
  same bytea[];
BEGIN
  PERFORM @.lock_queue(in_queue);
  WITH removed AS (
    DELETE FROM @.messages WHERE queue = in_queue AND id = ANY (ids) RETURNING id, key, deduplication, state
  ), visited AS (
    INSERT INTO @.visits (queue, at, key) SELECT DISTINCT in_queue, 0, key FROM removed WHERE key IS NOT NULL
  ), freed AS (
    DELETE FROM @.known WHERE queue = in_queue AND id = ANY (ARRAY(SELECT deduplication FROM removed))
      AND message = ANY (ids)
  )
  SELECT count(*), array_agg(deduplication) FILTER (WHERE deduplication IS NOT NULL AND state <> 'dead')
  INTO gone, same FROM removed;
  DELETE FROM @.messages WHERE queue = in_queue AND deduplication = ANY (same) AND state = 'next';
  PERFORM @.leave(in_queue, ids, '\\x01d40000');
  RETURN gone;
END $$;

CREATE FUNCTION @.purge(in_queue text, what text) RETURNS bigint LANGUAGE sql AS $$
  SELECT @.remove(in_queue, ARRAY(
    SELECT id FROM @.messages WHERE queue = in_queue AND state <> 'next'
      AND (what = 'all' OR (state = 'dead') = (what = 'dead'))
  ))
$$;

-- Changes when a message is due. False if it does not exist.
CREATE FUNCTION @.move(in_queue text, in_id bigint, due bigint) RETURNS boolean LANGUAGE plpgsql ${PLANS} AS $$
#variable_conflict use_column
DECLARE
  moved bytea;
BEGIN
  PERFORM @.lock_queue(in_queue);
  UPDATE @.messages SET state = 'delayed', due_at = greatest(due, @.clock()), token = NULL, consumer = NULL
  WHERE queue = in_queue AND id = in_id AND state NOT IN ('dead', 'next') AND due_at < ${NEVER} RETURNING key INTO moved;
  IF NOT FOUND THEN RETURN false; END IF;
  -- The message is woken first, so that it comes before later ones of its key if it is due.
  INSERT INTO @.visits (queue, at, id) VALUES (in_queue, greatest(due, 0), in_id);
  IF moved IS NOT NULL THEN INSERT INTO @.visits (queue, at, key) VALUES (in_queue, 0, moved); END IF;
  RETURN true;
END $$;

-- Sends dead letters back to their old places. Returns their number.
CREATE FUNCTION @.redrive(in_queue text, ids bigint[], reason text, most bigint) RETURNS bigint
LANGUAGE plpgsql ${PLANS} AS $$
#variable_conflict use_column
DECLARE
  back bigint;
  revived_keys bytea[];
BEGIN
  PERFORM @.lock_queue(in_queue);
  WITH revived AS (
    UPDATE @.messages SET state = CASE WHEN key IS NULL THEN 'ready' ELSE 'behind' END, turn = id, attempts = 0,
      death = NULL, died_at = NULL, expires_at = NULL, due_at = @.clock()
    WHERE queue = in_queue AND id = ANY (ARRAY(
      SELECT id FROM @.messages WHERE queue = in_queue AND state = 'dead' AND (ids IS NULL OR id = ANY (ids))
        AND (reason IS NULL OR death = reason) ORDER BY id LIMIT most
    )) RETURNING id, key, deduplication
  ), visited AS (
    INSERT INTO @.visits (queue, at, key) SELECT DISTINCT in_queue, 0, key FROM revived WHERE key IS NOT NULL
  ), noted AS (
    INSERT INTO @.known AS k SELECT DISTINCT ON (deduplication) in_queue, deduplication, id, 0, @.clock() FROM revived
    WHERE deduplication IS NOT NULL ORDER BY deduplication, id DESC
    ON CONFLICT (queue, id) DO UPDATE SET message = excluded.message WHERE k.until <= @.clock()
      AND NOT EXISTS (SELECT FROM @.messages m WHERE queue = in_queue AND m.id = k.message AND state <> 'dead')
  )
  SELECT count(*), array_agg(DISTINCT key) FILTER (WHERE key IS NOT NULL) INTO back, revived_keys FROM revived;
  PERFORM @.demote(in_queue, revived_keys);
  RETURN back;
END $$;

-- Deletes dead letters that have not been sent back since the given times, or moves them to another queue. Returns their
-- number; -1 if the other queue is full.
CREATE FUNCTION @.forget(in_queue text, ids bigint[], times bigint[], target text) RETURNS bigint
LANGUAGE plpgsql ${PLANS} AS $$
#variable_conflict use_column
DECLARE
  chosen bigint[];
  most bigint := (@.rules(target)).most;
BEGIN
  PERFORM @.lock_queue(in_queue);
  chosen := ARRAY(
    SELECT m.id FROM @.messages m JOIN unnest(ids, times) g(id, at) USING (id)
    WHERE queue = in_queue AND m.id = ANY (ids) AND state = 'dead' AND died_at = g.at ORDER BY m.id
  );
  IF target IS NULL THEN RETURN @.remove(in_queue, chosen); END IF;
  -- Flows would lose their children.
  chosen := ARRAY(SELECT id FROM unnest(chosen) id WHERE NOT EXISTS (
    SELECT FROM @.children WHERE queue = in_queue AND flow = id
  ));
  IF most IS NOT NULL AND @.room(target, most, cardinality(chosen)) < cardinality(chosen) THEN RETURN -1; END IF;
  INSERT INTO @.queues (name) VALUES (target) ON CONFLICT DO NOTHING;
  WITH moved AS (
    DELETE FROM @.messages WHERE queue = in_queue AND id = ANY (chosen) RETURNING *
  ), numbered AS MATERIALIZED (
    SELECT nextval('@.numbers') AS number, m.* FROM (SELECT * FROM moved ORDER BY id) m
  ), sent AS (
    INSERT INTO @.messages (queue, id, key, payload, headers, priority, state, sent_at, due_at, turn)
    SELECT target, number, key, payload, headers, priority, CASE WHEN key IS NULL THEN 'ready' ELSE 'behind' END,
      @.clock(), @.clock(), number
    FROM numbered
  )
  INSERT INTO @.visits (queue, at, key) SELECT DISTINCT target, 0, key FROM moved WHERE key IS NOT NULL;
  RETURN cardinality(chosen);
END $$;

-- The live message with a deduplication id, or its newest dead letter.
CREATE FUNCTION @.find(in_queue text, in_id bytea) RETURNS bigint LANGUAGE sql STABLE AS $$
  SELECT id FROM @.messages WHERE queue = in_queue AND deduplication = in_id AND state <> 'next'
  ORDER BY state = 'dead', id DESC LIMIT 1
$$;

-- Deletes a queue that no consumer uses. Returns the number of its messages; null if it has consumers
-- or schedules.
CREATE FUNCTION @.drop_queue(in_queue text) RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
  gone bigint;
BEGIN
  PERFORM @.lock_queue(in_queue);
  IF EXISTS (SELECT FROM @.present(in_queue)) OR EXISTS (SELECT FROM @.schedules WHERE queue = in_queue) THEN
    RETURN NULL;
  END IF;
  PERFORM @.leave(in_queue, ARRAY(SELECT id FROM @.messages WHERE queue = in_queue), '\\x01d40000');
  DELETE FROM @.messages WHERE queue = in_queue;
  GET DIAGNOSTICS gone = ROW_COUNT;
  DELETE FROM @.visits WHERE queue = in_queue;
  DELETE FROM @.known WHERE queue = in_queue;
  DELETE FROM @.results WHERE queue = in_queue;
  DELETE FROM @.rates WHERE queue = in_queue;
  DELETE FROM @.rooms WHERE queue = in_queue;
  DELETE FROM @.queues WHERE name = in_queue AND name <> '';
  RETURN gone;
END $$;

-- The consumers of a queue that have been there within the last 15 seconds.
CREATE FUNCTION @.present(in_queue text) RETURNS SETOF @.consumers LANGUAGE sql STABLE AS
$$ SELECT * FROM @.consumers WHERE queue = in_queue AND seen_at > @.clock() - 15000 $$;

-- The state of a message as the driver contract names it.
CREATE FUNCTION @.shown(state text, due bigint) RETURNS text LANGUAGE sql AS $$
  SELECT CASE
    WHEN state = 'dead' THEN 'dead' WHEN state = 'held' THEN 'leased' WHEN state = 'next' THEN 'next'
    WHEN state IN ('ready', 'behind') OR due <= @.clock() THEN 'waiting' ELSE 'delayed'
  END
$$;

-- Counts the messages of a queue, or of all.
CREATE FUNCTION @.count(in_queue text) RETURNS TABLE (
  name text, waiting float8, delayed float8, leased float8, dead float8, "isPaused" boolean, "isFull" boolean,
  "oldestWaitingMs" float8
) LANGUAGE plpgsql AS $$
#variable_conflict use_column
DECLARE
  each text;
BEGIN
  -- One after the other in the order of their names, so that two callers cannot block each other.
  FOR each IN SELECT q.name FROM @.queues q WHERE q.name <> '' AND (in_queue IS NULL OR q.name = in_queue) ORDER BY q.name LOOP
    PERFORM @.lock_queue(each);
    PERFORM @.tend(each, @.rules(each));
  END LOOP;
  RETURN QUERY
  SELECT q.name, coalesce(c.waiting, 0), coalesce(c.delayed, 0), coalesce(c.leased, 0), coalesce(c.dead, 0),
    q.is_paused, coalesce(c.waiting + c.delayed + c.leased >= q.most, false), coalesce(@.clock() - c.oldest, 0)
  FROM @.queues q LEFT JOIN (
    SELECT queue, count(*) FILTER (WHERE shown = 'waiting')::float8 AS waiting,
      count(*) FILTER (WHERE shown = 'delayed')::float8 AS delayed,
      count(*) FILTER (WHERE shown = 'leased')::float8 AS leased,
      count(*) FILTER (WHERE shown = 'dead')::float8 AS dead,
      min(sent_at) FILTER (WHERE shown = 'waiting')::float8 AS oldest
    FROM (SELECT queue, sent_at, @.shown(state, due_at) AS shown FROM @.messages
      WHERE in_queue IS NULL OR queue = in_queue) m
    GROUP BY queue
  ) c ON c.queue = q.name
  WHERE q.name <> '' AND (in_queue IS NULL OR q.name = in_queue) ORDER BY q.name;
END $$;

-- The consumers of a queue, or of all. Those with the same name count as one.
CREATE FUNCTION @.consumer_states(in_queue text) RETURNS TABLE (
  queue text, consumer text, "lastPollMs" float8, unsettled float8, "oldestUnsettledMs" float8
) LANGUAGE sql STABLE AS $$
  SELECT c.queue, c.name, @.clock() - max(c.seen_at)::float8, (
    SELECT count(*)::float8 FROM @.messages m WHERE m.queue = c.queue AND state = 'held' AND m.consumer = c.name
  ), coalesce(@.clock() - (
    SELECT min(taken_at)::float8 FROM @.messages m WHERE m.queue = c.queue AND state = 'held' AND m.consumer = c.name
  ), 0)
  FROM @.consumers c WHERE (in_queue IS NULL OR c.queue = in_queue) AND seen_at > @.clock() - 15000
  GROUP BY c.queue, c.name ORDER BY c.queue, c.name
$$;

CREATE FUNCTION @.pause(in_queue text, paused boolean) RETURNS void LANGUAGE sql AS $$
  INSERT INTO @.queues (name, is_paused) VALUES (in_queue, paused)
  ON CONFLICT (name) DO UPDATE SET is_paused = excluded.is_paused
$$;

-- For programs without Troupe: sends a message whose value is JSON. Returns its id, or null if the queue is full.
CREATE FUNCTION @.send_json(
  queue text, value json, key text DEFAULT NULL, headers json DEFAULT '{}', delay_ms bigint DEFAULT 0
) RETURNS bigint LANGUAGE plpgsql AS $$
BEGIN
  PERFORM pg_notify(split_part('@.messages', '.', 1), 'queue ' || queue);
  RETURN (SELECT id FROM @.send(queue, ARRAY[convert_to(key, 'UTF8')], ARRAY[convert_to(value::text, 'UTF8')],
    ARRAY[headers::text], ARRAY[0::bigint], ARRAY[delay_ms], ARRAY[NULL::bigint], ARRAY[NULL::bigint],
    NULL, NULL, NULL, NULL, NULL));
END $$;
`

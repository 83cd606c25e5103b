/** Contains the SQL by which a migration follows keys and stores data. It stores only after `admit`. */

import { withKeys } from './maps.ts'
import { PLANNED, PLPGSQL } from './sql.ts'

export const LOADING: string = `
-- Jumps from map to map in the index. A row without a key has the position of its map before the listed changes.
-- The planner expects so many rows that it would compile each call, which takes far longer than the query.
CREATE OR REPLACE FUNCTION @.changes_since(since json, most int) RETURNS TABLE (map text, revision bigint, key bytea, "isLost" boolean)
${PLPGSQL} SET jit = off AS $$
#variable_conflict use_column
DECLARE
  top bigint := (SELECT last_value FROM @.numbers);
BEGIN
  PERFORM @.await_writers(NULL, top);
  RETURN QUERY WITH RECURSIVE changed (map) AS (
    SELECT min(map) FROM @.changes
    UNION ALL SELECT (SELECT min(c.map) FROM @.changes c WHERE c.map > changed.map) FROM changed WHERE map IS NOT NULL
  ), maps AS (
    SELECT map, c.revision > coalesce(known, 0) AS is_lost,
      CASE WHEN since IS NULL OR c.revision > coalesce(known, 0) THEN least(@.last_change(map), top) ELSE coalesce(known, 0) END AS known
    FROM (SELECT map FROM changed WHERE map IS NOT NULL UNION SELECT map FROM @.compactions) names
    LEFT JOIN (SELECT key COLLATE "C" AS map, value::bigint AS known FROM json_each_text(since)) given USING (map)
    LEFT JOIN @.compactions c USING (map)
  )
  SELECT map, known, NULL, is_lost FROM maps
  UNION ALL SELECT map, later.*, false FROM maps, LATERAL (
    SELECT revision, key FROM @.changes c WHERE c.map = maps.map AND revision > known AND revision <= top ORDER BY revision LIMIT most
  ) later
  -- The claim of a step is no change until its record, which gives it an end. See 'claim_key'.
  UNION ALL SELECT map, 0, key, false FROM maps, LATERAL (
    SELECT key FROM @.entries e WHERE e.map = maps.map AND expires_at IS NULL OFFSET 0
  ) claims WHERE strpos(map, 'troupe/workflow/step@') > 0 AND EXISTS (SELECT FROM @.marks WHERE state = 'frozen');
END $$;

-- Finishes the sends into frozen queues, because other engines have no undecided messages. Feeds reach frozen topics.
CREATE OR REPLACE FUNCTION @.decide_frozen() RETURNS void ${PLPGSQL} AS $$
DECLARE
  each record;
BEGIN
  PERFORM set_config('troupe.loading', split_part('@.marks', '.', 1), true);
  FOR each IN SELECT DISTINCT id, queue FROM @.undecided u
    WHERE EXISTS (SELECT FROM @.marks WHERE state = 'frozen' AND subject IN ('engine', 'queue ' || u.queue)) ORDER BY id, queue
  LOOP
    WHILE NOT @.try_rows(ARRAY[each.queue], ARRAY[each.id], NULL, '0') LOOP END LOOP;
    PERFORM @.decide(each.queue, each.id);
  END LOOP;
  WHILE EXISTS (SELECT FROM @.fed, @.marks WHERE state = 'frozen' AND subject IN ('engine', 'topic ' || topic)) LOOP
    PERFORM @.relay();
  END LOOP;
END $$;

-- The margin keeps a number that is drawn at this moment from being drawn again.
CREATE OR REPLACE FUNCTION @.raise_numbers(floor bigint) RETURNS void ${PLPGSQL} AS $$
BEGIN
  PERFORM setval('@.numbers', floor + 1000000) FROM @.numbers WHERE last_value <= floor;
END $$;

-- Each DELETE has a condition, as the extension safeupdate demands.
CREATE OR REPLACE FUNCTION @.erase(kind text, in_name text) RETURNS void ${PLPGSQL} AS $$
BEGIN
  IF kind = 'map' THEN
    DELETE FROM @.entries WHERE map = in_name;
    PERFORM @.lose_changes(in_name);
  ELSIF kind = 'topic' THEN
    PERFORM @.drop_topic(in_name);
  ELSIF kind = 'queue' THEN
    DELETE FROM @.schedules WHERE queue = in_name;
    DELETE FROM @.consumers WHERE queue = in_name;
    -- Without these rows, no flow learns that its child is gone.
    DELETE FROM @.parents WHERE queue = in_name;
    PERFORM @.drop_queue(in_name);
  ELSE
    DELETE FROM @.holds WHERE true;
    DELETE FROM @.entries WHERE lease IS NOT NULL;
  END IF;
END $$;

CREATE OR REPLACE FUNCTION @.load_keys(in_map text, keys bytea[], in_values bytea[], ttls bigint[], floor bigint) RETURNS void
${PLANNED} AS $$
DECLARE
  moment bigint := @.clock();
BEGIN
  PERFORM @.raise_numbers(floor);
  INSERT INTO @.entries SELECT in_map, key, value, nextval('@.numbers'), NULL, moment + ttl
  FROM unnest(keys, in_values, ttls) g(key, value, ttl) WHERE value IS NOT NULL
  ON CONFLICT (map, key) DO UPDATE
  SET value = excluded.value, revision = excluded.revision, lease = NULL, expires_at = excluded.expires_at;
  DELETE FROM @.entries WHERE ${withKeys('@.entries', 'ARRAY(SELECT @.stored_key(in_map, key) FROM unnest(keys, in_values) g(key, value) WHERE value IS NULL)')};
  PERFORM @.lose_changes(in_map);
END $$;

CREATE OR REPLACE FUNCTION @.load_queue(in_queue text, rules json, is_paused boolean) RETURNS void ${PLPGSQL} AS $$
BEGIN
  PERFORM @.erase('queue', in_queue);
  IF rules IS NOT NULL THEN PERFORM @.define(in_queue, rules); END IF;
  PERFORM @.pause(in_queue, is_paused);
END $$;

-- Returns the ids of the messages, in their order. A kind is 'next', 'blocking', a reason of death, or empty.
CREATE OR REPLACE FUNCTION @.load_messages(
  in_queue text, never bigint, kinds text[], keys bytea[], payloads bytea[], in_headers text[], priorities bigint[],
  sents bigint[], dues bigint[], ends bigint[], sames bytea[], counts bigint[], firsts bytea[], lasts bytea[],
  progresses bytea[], deaths bigint[]
) RETURNS SETOF bigint ${PLANNED} AS $$
DECLARE
  moment bigint := @.clock();
  is_ordered boolean := (@.rules(in_queue)).is_ordered;
  numbers bigint[] := ARRAY(SELECT nextval('@.numbers') FROM generate_series(1, cardinality(keys)));
BEGIN
  WITH stored AS (
    INSERT INTO @.messages (queue, id, turn, key, long_key, payload, headers, priority, sent_at, due_at, expires_at,
      deduplication, long_deduplication, attempts, first_error, last_error, progress, died_at, death, state)
    SELECT in_queue, id, id, @.short(key), @.long(key), payload, header::json, priority, sent, due, expires,
      @.short(same), @.long(same), failed, first, last, progress, died, CASE WHEN died IS NOT NULL THEN kind END, CASE
        WHEN died IS NOT NULL THEN 'dead'
        WHEN kind = 'next' THEN 'next'
        WHEN due > moment AND key IS NOT NULL AND is_ordered AND kind = 'blocking' THEN 'retrying'
        WHEN due > moment THEN 'delayed'
        WHEN key IS NULL THEN 'ready' ELSE 'behind'
      END
    FROM unnest(numbers, kinds, keys, payloads, in_headers, priorities, sents, dues, ends, sames, counts, firsts, lasts,
      progresses, deaths) g(id, kind, key, payload, header, priority, sent, due, expires, same, failed, first, last, progress, died)
    RETURNING id, key, state, due_at, deduplication, long_deduplication
  ), visited AS (
    INSERT INTO @.visits (queue, at, id, key, number)
    SELECT in_queue, due_at, id, NULL, 0 FROM stored WHERE state IN ('delayed', 'retrying') AND due_at < never
    UNION ALL SELECT DISTINCT in_queue, 0, NULL::bigint, key, 0 FROM stored WHERE state = 'behind'
  )
  INSERT INTO @.known SELECT in_queue, deduplication, max(id), 0, moment, long_deduplication FROM stored
  WHERE deduplication IS NOT NULL AND state NOT IN ('dead', 'next') GROUP BY deduplication, long_deduplication
  ON CONFLICT (queue, id) DO UPDATE SET message = excluded.message;
  RETURN QUERY SELECT unnest(numbers);
END $$;

-- A dead child has another id in these tables, which is not known yet. So its end names no message.
CREATE OR REPLACE FUNCTION @.load_children(
  in_queue text, in_id bigint, in_name bytea, results bytea[], endings text[], queues text[], deaths text[], errors bytea[]
) RETURNS void LANGUAGE sql AS $$
  INSERT INTO @.flows VALUES (in_queue, @.short(in_name), in_id, @.long(in_name))
  ON CONFLICT (queue, name) DO UPDATE SET message = excluded.message;
  INSERT INTO @.children SELECT in_queue, in_id, at - 1, result, ending, queue, 0, death, error
  FROM unnest(results, endings, queues, deaths, errors) WITH ORDINALITY g(result, ending, queue, death, error, at)
$$;

CREATE OR REPLACE FUNCTION @.load_links(in_queue text, ids bigint[], queues text[], names bytea[], children bigint[], if_deads text[])
RETURNS void LANGUAGE sql AS $$
  INSERT INTO @.parents SELECT in_queue, g.id, f.queue, f.message, g.child, g.if_dead
  FROM unnest(ids, queues, names, children, if_deads) g(id, queue, name, child, if_dead)
  JOIN @.flows f ON f.queue = g.queue AND f.name = @.short(g.name)
$$;

CREATE OR REPLACE FUNCTION @.load_windows(in_queue text, ids bytea[], ends bigint[]) RETURNS void LANGUAGE sql AS $$
  INSERT INTO @.known AS k SELECT in_queue, @.short(id), 0, max(until), max(until), @.long(id)
  FROM unnest(ids, ends) g(id, until) GROUP BY id
  ON CONFLICT (queue, id) DO UPDATE SET until = greatest(k.until, excluded.until)
$$;

CREATE OR REPLACE FUNCTION @.load_schedule(
  in_queue text, in_id bytea, rule json, payload bytea, overlap text, next bigint, is_paused boolean, firing bytea,
  missed bigint, times bigint[], skipped bigint
) RETURNS void LANGUAGE sql AS $$
  DELETE FROM @.schedules WHERE queue = in_queue AND id = in_id;
  INSERT INTO @.schedules VALUES (in_queue, in_id, rule, payload, overlap, next, DEFAULT, is_paused, firing,
    @.find(in_queue, firing), missed, times, skipped);
  -- A failed message of a schedule holds up later ones only if the schedule is ordered.
  UPDATE @.messages SET state = 'delayed' WHERE queue = in_queue AND key = in_id AND state = 'retrying'
    AND overlap <> 'ordered' AND substr(deduplication, 1, length(in_id) + 1) = in_id || '@'::bytea
$$;

CREATE OR REPLACE FUNCTION @.load_hold(holder bigint, name bytea, permits bigint, total bigint, value bytea, ms bigint)
RETURNS void LANGUAGE sql AS $$
  INSERT INTO @.holds VALUES (holder, name, DEFAULT, nextval('@.numbers'), permits, total, value, 0, 0, @.clock() + ms)
$$;

CREATE OR REPLACE FUNCTION @.load_records(
  in_topic text, in_part int, offsets bigint[], times bigint[], keys bytea[], payloads bytea[], headers text[]
) RETURNS void ${PLPGSQL} AS $$
DECLARE
  rules @.topics%ROWTYPE;
  known bigint;
BEGIN
  SELECT * INTO STRICT rules FROM @.topics WHERE name = in_topic;
  SELECT end_offset INTO STRICT known FROM @.partitions WHERE topic = rules.id AND part = in_part FOR UPDATE;
  known := (SELECT count(*) FROM unnest(offsets) each WHERE each < known);
  IF known = cardinality(offsets) THEN RETURN; END IF;
  PERFORM @.store_records(rules, in_part, offsets[known + 1:], times[known + 1:], keys[known + 1:], payloads[known + 1:],
    headers[known + 1:]);
END $$;

CREATE OR REPLACE FUNCTION @.load_partition(in_topic text, in_part int, first bigint, next bigint) RETURNS void LANGUAGE sql AS $$
  WITH own AS (SELECT id FROM @.topics WHERE name = in_topic), deleted AS (
    DELETE FROM @.records WHERE topic = (SELECT id FROM own) AND part = in_part AND record_offset < first RETURNING bytes
  )
  UPDATE @.partitions p SET first_offset = greatest(first_offset, first), end_offset = greatest(end_offset, next),
    records = records - (SELECT count(*) FROM deleted), bytes = p.bytes - (SELECT coalesce(sum(d.bytes), 0) FROM deleted d)
  WHERE topic = (SELECT id FROM own) AND part = in_part
$$;

CREATE OR REPLACE FUNCTION @.load_group(in_topic text, in_name bytea, id text, roster text, offsets bigint[], keep_ms bigint)
RETURNS void LANGUAGE sql AS $$
  DELETE FROM @.topic_groups WHERE topic = in_topic AND name = in_name;
  SELECT @.replace_group(in_topic, in_name, NULL, id, roster, offsets, keep_ms)
$$;
`

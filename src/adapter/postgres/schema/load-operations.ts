/** Contains the SQL by which a migration stores data. The caller has called `admit`. It belongs to version 3. */

export const LOAD_OPERATIONS: string = `
-- The margin keeps a number that is drawn at this moment from being drawn again.
CREATE FUNCTION @.raise_numbers(floor bigint) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  PERFORM setval('@.numbers', floor + 1000000) FROM @.numbers WHERE last_value <= floor;
END $$;

-- Loaded keys are not in the table of changes, so watches and caches from before must read the map again.
CREATE FUNCTION @.lose_changes(in_map text) RETURNS void LANGUAGE sql AS $$
  INSERT INTO @.compactions VALUES (in_map, nextval('@.numbers'))
  ON CONFLICT (map) DO UPDATE SET revision = excluded.revision
$$;

CREATE FUNCTION @.load_queue(in_queue text, rules json, is_paused boolean) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  PERFORM @.erase('queue', in_queue);
  IF rules IS NOT NULL THEN PERFORM @.define(in_queue, rules); END IF;
  PERFORM @.pause(in_queue, is_paused);
END $$;

CREATE FUNCTION @.load_flow(in_queue text, in_id bigint, in_name bytea, results bytea[]) RETURNS void LANGUAGE sql AS $$
  INSERT INTO @.flows VALUES (in_queue, in_name, in_id) ON CONFLICT (queue, name) DO UPDATE SET message = excluded.message;
  INSERT INTO @.children SELECT in_queue, in_id, at - 1, result FROM unnest(results) WITH ORDINALITY g(result, at)
$$;

CREATE FUNCTION @.load_parents(in_queue text, ids bigint[], queues text[], names bytea[], children bigint[])
RETURNS void LANGUAGE sql AS $$
  INSERT INTO @.parents SELECT in_queue, g.id, f.queue, f.message, g.child
  FROM unnest(ids, queues, names, children) g(id, queue, name, child) JOIN @.flows f USING (queue, name)
$$;

CREATE FUNCTION @.load_schedule(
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

CREATE FUNCTION @.load_hold(holder bigint, name bytea, permits bigint, total bigint, value bytea, ms bigint)
RETURNS void LANGUAGE sql AS $$
  INSERT INTO @.holds VALUES (holder, name, DEFAULT, nextval('@.numbers'), permits, total, value, 0, 0, @.clock() + ms)
$$;

CREATE FUNCTION @.load_records(
  in_topic text, in_part int, offsets bigint[], times bigint[], keys bytea[], payloads bytea[], headers text[]
) RETURNS void LANGUAGE plpgsql AS $$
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

CREATE FUNCTION @.load_partition(in_topic text, in_part int, first bigint, next bigint) RETURNS void LANGUAGE sql AS $$
  WITH own AS (SELECT id FROM @.topics WHERE name = in_topic), deleted AS (
    DELETE FROM @.records WHERE topic = (SELECT id FROM own) AND part = in_part AND record_offset < first RETURNING bytes
  )
  UPDATE @.partitions p SET first_offset = greatest(first_offset, first), end_offset = greatest(end_offset, next),
    records = records - (SELECT count(*) FROM deleted), bytes = p.bytes - (SELECT coalesce(sum(d.bytes), 0) FROM deleted d)
  WHERE topic = (SELECT id FROM own) AND part = in_part
$$;

CREATE FUNCTION @.load_group(in_topic text, in_name bytea, id text, roster text, offsets bigint[], keep_ms bigint)
RETURNS void LANGUAGE sql AS $$
  DELETE FROM @.topic_groups WHERE topic = in_topic AND name = in_name;
  SELECT @.replace_group(in_topic, in_name, NULL, id, roster, offsets, keep_ms)
$$;
`

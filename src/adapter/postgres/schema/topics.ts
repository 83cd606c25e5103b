/** Contains the SQL that defines topics and publishes records. */

import { OMITTED } from '../../../contract/convention/retention.ts'
import { PLANNED, PLPGSQL } from './sql.ts'

/** The bytes that a record counts beside its key, headers and payload, as in Troupe's own engine. */
const HEAD_BYTES = 28
/** How many records above the limits a publisher deletes, beside as many as it adds. The upkeep deletes the rest. */
const TRIMMED_RECORDS = 100

/** The rules of a topic after `define_topic`. The default of `keep_ms` counts as omitted, also from earlier programs. */
const KEPT = `CASE WHEN given[2] = ${OMITTED.keepMs} OR given[6] = 1 AND keep_ms IS DISTINCT FROM ${OMITTED.keepMs}
    THEN keep_ms ELSE given[2] END, CASE given[7] WHEN 1 THEN keep_bytes ELSE given[3] END,
    CASE given[8] WHEN 1 THEN keep_count ELSE given[4] END, CASE given[9] WHEN 1 THEN is_compact ELSE given[5] = 1 END`

/** The parameters for the records of a statement, each with the name and rules of its topic. */
export const RECORDS = `record_topics text[], record_rules text[], record_parts bigint[], record_keys bytea[],
  record_payloads bytea[], record_headers text[]`
export const RECORD_NAMES: string = RECORDS.replaceAll(/ \w+\[\]/g, '')

/**
 * A statement locks the row of a partition before it gives offsets to records, and holds the lock until it is committed.
 * So offsets follow the order of the commits: a reader that has seen an offset has seen all earlier
 * ones. All statements lock partitions last, in the order of their topics' names and their numbers.
 */
export const TOPICS: string = `
-- The rules of topics. Null means no limit. A topic that is created again has another id.
CREATE TABLE @.topics (
  name text COLLATE "C" PRIMARY KEY,
  id bigint NOT NULL UNIQUE,
  partitions int NOT NULL,
  keep_ms float8,
  keep_bytes float8,
  keep_count float8,
  is_compact boolean NOT NULL
);

-- The partitions of a deleted topic stay until the upkeep has deleted their records.
CREATE TABLE @.partitions (
  topic bigint NOT NULL,
  part int NOT NULL,
  -- The retention has deleted all records before this offset.
  first_offset bigint NOT NULL DEFAULT 0,
  -- The offset that the next record will get.
  end_offset bigint NOT NULL DEFAULT 0,
  -- The compaction has looked at all records before this offset.
  compacted_offset bigint NOT NULL DEFAULT 0,
  records bigint NOT NULL DEFAULT 0,
  bytes bigint NOT NULL DEFAULT 0,
  newest_at bigint,
  -- When the upkeep must look at the partition; null for never.
  due_at bigint,
  -- The offsets that were left out after the database may have gone back.
  gaps int8range[],
  PRIMARY KEY (topic, part)
) WITH (fillfactor = 50);
CREATE INDEX partitions_due ON @.partitions (due_at) WHERE due_at IS NOT NULL;

CREATE TABLE @.records (
  topic bigint NOT NULL,
  record_offset bigint NOT NULL,
  published_at bigint NOT NULL,
  part int NOT NULL,
  bytes int NOT NULL,
  key bytea NOT NULL,
  payload bytea NOT NULL,
  -- An object as JSON.
  headers text NOT NULL,
  -- The hash of the key, once the compaction has kept the record as the newest one of its key.
  digest bytea,
  PRIMARY KEY (topic, part, record_offset)
) WITH (autovacuum_vacuum_scale_factor = 0.05);
CREATE INDEX records_digest ON @.records (topic, part, digest) WHERE digest IS NOT NULL;
CREATE INDEX records_empty ON @.records (topic, part, published_at) WHERE digest IS NOT NULL AND payload = '';

-- The records of open transactions of applications. They enter their partitions at the commit, so that such a
-- transaction holds up no other publisher, however long it takes.
CREATE TABLE @.staged_records (
  writer xid8 NOT NULL DEFAULT pg_current_xact_id(),
  number bigint GENERATED ALWAYS AS IDENTITY,
  name text NOT NULL,
  rule text NOT NULL,
  part bigint NOT NULL,
  key bytea NOT NULL,
  payload bytea NOT NULL,
  headers text NOT NULL,
  PRIMARY KEY (writer, number)
);

-- Returns a topic, and creates it if there is none. The rules are an array of the columns from 'partitions' on.
CREATE OR REPLACE FUNCTION @.open_topic(in_name text, rules text) RETURNS @.topics ${PLANNED} AS $$
DECLARE
  given float8[] := rules;
  present @.topics%ROWTYPE;
BEGIN
  LOOP
    SELECT * INTO present FROM @.topics WHERE name = in_name;
    EXIT WHEN FOUND;
    PERFORM @.era();
    WITH created AS (
      INSERT INTO @.topics VALUES (in_name, nextval('@.numbers'), given[1], given[2], given[3], given[4], given[5] = 1)
      ON CONFLICT DO NOTHING RETURNING id, partitions
    )
    INSERT INTO @.partitions (topic, part) SELECT id, generate_series(0, partitions - 1) FROM created;
  END LOOP;
  IF present.partitions <> given[1] THEN
    RAISE EXCEPTION '%', in_name USING ERRCODE = 'TPART', DETAIL = present.partitions;
  END IF;
  RETURN present;
END $$;

-- Lets the upkeep look at all partitions of a topic.
CREATE OR REPLACE FUNCTION @.revisit_topic(in_topic bigint) RETURNS void LANGUAGE sql AS $$
  UPDATE @.partitions SET due_at = 0 WHERE topic = in_topic AND part = ANY (ARRAY(
    SELECT part FROM @.partitions WHERE topic = in_topic ORDER BY part FOR UPDATE
  ))
$$;

-- Sets the rules of a topic, except those that the four flags after them call omitted. Returns the topic as it was before.
CREATE OR REPLACE FUNCTION @.define_topic(in_name text, rules text) RETURNS @.topics ${PLPGSQL} AS $$
DECLARE
  given float8[] := rules;
  present @.topics%ROWTYPE := @.open_topic(in_name, rules);
BEGIN
  UPDATE @.topics SET (keep_ms, keep_bytes, keep_count, is_compact) = (${KEPT})
  WHERE name = in_name AND (keep_ms, keep_bytes, keep_count, is_compact) IS DISTINCT FROM (${KEPT});
  IF FOUND THEN PERFORM @.revisit_topic(present.id); END IF;
  RETURN present;
END $$;

-- Deletes a topic with its groups.
CREATE OR REPLACE FUNCTION @.drop_topic(in_name text) RETURNS void ${PLPGSQL} AS $$
DECLARE
  gone bigint;
BEGIN
  DELETE FROM @.topics WHERE name = in_name RETURNING id INTO gone;
  PERFORM @.revisit_topic(gone);
END $$;

-- Stores records with these offsets and times, which both ascend. The lock of the partition must be held.
CREATE OR REPLACE FUNCTION @.store_records(
  rules @.topics, in_part int, offsets bigint[], times bigint[], keys bytea[], payloads bytea[], in_headers text[]
) RETURNS void ${PLANNED} AS $$
DECLARE
  added int := cardinality(offsets);
  is_over boolean;
BEGIN
  WITH stored AS (
    INSERT INTO @.records (topic, part, record_offset, published_at, key, payload, headers, bytes)
    SELECT rules.id, in_part, g.*, ${HEAD_BYTES} + octet_length(g.key) + octet_length(g.payload) + octet_length(g.headers)
    FROM unnest(offsets, times, keys, payloads, in_headers) g(record_offset, published_at, key, payload, headers)
    RETURNING bytes
  )
  UPDATE @.partitions p SET end_offset = greatest(end_offset, offsets[added] + 1), records = records + added,
    bytes = p.bytes + (SELECT sum(s.bytes) FROM stored s), newest_at = greatest(newest_at, times[added]),
    due_at = least(due_at, ceil(times[1] + rules.keep_ms)::bigint, CASE WHEN rules.is_compact THEN times[1] END)
  WHERE topic = rules.id AND part = in_part
  RETURNING records > rules.keep_count OR p.bytes > rules.keep_bytes INTO is_over;
  IF is_over THEN PERFORM @.trim_partition(rules, in_part, added + ${TRIMMED_RECORDS}); END IF;
END $$;

-- Appends records to their partitions. Returns the position of each among the arguments, and its offset.
CREATE OR REPLACE FUNCTION @.append_records(${RECORDS}) RETURNS TABLE (at bigint, "offset" bigint) ${PLANNED} AS $$
#variable_conflict use_column
DECLARE
  each record;
  rules @.topics%ROWTYPE;
  offsets bigint[];
  moment bigint;
  floor bigint := @.era();
BEGIN
  FOR each IN
    SELECT g.name, g.part::int, min(g.rule) AS rule, count(*)::int, array_agg(g.at ORDER BY g.at) AS places,
      array_agg(g.key ORDER BY g.at) AS keys, array_agg(g.payload ORDER BY g.at) AS payloads,
      array_agg(g.headers ORDER BY g.at) AS headers
    FROM unnest(${RECORD_NAMES}) WITH ORDINALITY g(name, rule, part, key, payload, headers, at)
    GROUP BY g.name, g.part ORDER BY g.name COLLATE "C", g.part
  LOOP
    IF rules.name IS DISTINCT FROM each.name THEN rules := @.open_topic(each.name, each.rule); END IF;
    IF rules.id < floor THEN
      -- A reader may have seen offsets that the database has lost.
      UPDATE @.partitions SET end_offset = floor, gaps = gaps || int8range(end_offset, floor)
      WHERE topic = rules.id AND part = each.part AND end_offset < floor;
    END IF;
    SELECT ARRAY(SELECT generate_series(end_offset, end_offset + each.count - 1)), newest_at INTO offsets, moment
    FROM (SELECT * FROM @.partitions WHERE topic = rules.id AND part = each.part FOR UPDATE) locked;
    IF NOT FOUND THEN RAISE EXCEPTION 'topic % is being deleted', each.name USING ERRCODE = '40001'; END IF;
    PERFORM @.store_records(rules, each.part, offsets, array_fill(greatest(moment, @.clock()), ARRAY[each.count]),
      each.keys, each.payloads, each.headers);
    RETURN QUERY SELECT * FROM unnest(each.places, offsets);
  END LOOP;
END $$;

-- Records lock their partitions only at the commit, also after SET CONSTRAINTS ALL IMMEDIATE.
CREATE OR REPLACE FUNCTION @.stage_records(${RECORDS}) RETURNS void ${PLPGSQL} AS $$
BEGIN
  SET CONSTRAINTS @.append_staged DEFERRED;
  INSERT INTO @.staged_records (name, rule, part, key, payload, headers) SELECT * FROM unnest(${RECORD_NAMES});
END $$;

-- The call for the first record of a transaction appends all of them.
CREATE OR REPLACE FUNCTION @.append_staged() RETURNS trigger ${PLANNED} AS $$
DECLARE
  staged record;
BEGIN
  PERFORM FROM @.staged_records WHERE writer = NEW.writer AND number = NEW.number;
  IF NOT FOUND THEN RETURN NULL; END IF;
  WITH taken AS (DELETE FROM @.staged_records WHERE writer = NEW.writer RETURNING *)
  SELECT array_agg(name) AS names, array_agg(rule) AS rules, array_agg(part) AS parts, array_agg(key) AS keys,
    array_agg(payload) AS payloads, array_agg(headers) AS headers
  INTO staged FROM (SELECT * FROM taken ORDER BY number) sorted;
  PERFORM @.append_records(staged.names, staged.rules, staged.parts, staged.keys, staged.payloads, staged.headers);
  RETURN NULL;
END $$;

-- Publishes records, at once or at the commit of an application's transaction. Returns their offsets in their order,
-- which are null for the latter. Returns no rows if the fence is outdated.
CREATE OR REPLACE FUNCTION @.publish_records(in_fence bytea, in_token bigint, is_staged boolean, ${RECORDS})
RETURNS SETOF bigint ${PLPGSQL} AS $$
BEGIN
  IF in_fence IS NOT NULL AND NOT @.is_held(in_fence, in_token) THEN RETURN; END IF;
  IF is_staged THEN
    PERFORM @.stage_records(${RECORD_NAMES});
    RETURN QUERY SELECT NULL::bigint FROM unnest(record_parts);
  ELSE
    RETURN QUERY SELECT a."offset" FROM @.append_records(${RECORD_NAMES}) a ORDER BY a.at;
  END IF;
END $$;

-- An application may turn triggers off with session_replication_role. A real replica, which has no query, gets the
-- appended records from its publisher.
CREATE CONSTRAINT TRIGGER append_staged AFTER INSERT ON @.staged_records DEFERRABLE INITIALLY DEFERRED
FOR EACH ROW WHEN (current_query() IS NOT NULL) EXECUTE FUNCTION @.append_staged();
ALTER TABLE @.staged_records ENABLE ALWAYS TRIGGER append_staged;
`

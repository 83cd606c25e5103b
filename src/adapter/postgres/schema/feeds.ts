/** Contains the SQL that sends the changes of maps to queues and topics (decision 163). */

import { CHANGE_HEADER, ENTITY_FORMAT, NEWER_SHAPE } from '../../../contract/convention/feed.ts'
import { KEY_ADMITTED } from './sending.ts'
import { PLANNED, PLPGSQL } from './sql.ts'

/** How many existing keys one statement sends, and how many records one statement moves into their topics. */
const [PAGE_KEYS, RELAY_ROWS] = [200, 2000]
/** About the most bytes of the values in one array. */
const ARRAY_BYTES = 16 * 1024 * 1024
const U32 = 2 ** 32 - 1
/** The factor is signed, so that the product fits a `bigint`. */
const times = (word: string, factor: number): string => `((${word}) * ${factor | 0} & ${U32})`
const rotated = (word: string, bits: number): string => `((${word} << ${bits} | (${word} >> ${32 - bits})) & ${U32})`

export const FEEDS: string = `
-- 'rule' has the rules of a topic, and is null for a queue. From 'next_key' on, the keys up to the revision 'since' are unsent.
CREATE TABLE @.feeds (
  map text COLLATE "C" PRIMARY KEY, target text NOT NULL, rule text, is_of_entities boolean NOT NULL, since bigint NOT NULL, next_key bytea
);

-- The records on their way to a topic. A writer that appended them itself would lock their partition until its commit.
CREATE TABLE @.fed (
  number bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, topic text NOT NULL, rule text NOT NULL, key bytea NOT NULL,
  payload bytea NOT NULL, headers text NOT NULL
) WITH (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 10000);

-- Reads four bytes, the lowest first.
CREATE OR REPLACE FUNCTION @.word(bytes bytea, at int) RETURNS bigint LANGUAGE sql IMMUTABLE AS $$
  SELECT get_byte(bytes, at) + get_byte(bytes, at + 1) * 256 + get_byte(bytes, at + 2) * 65536 + get_byte(bytes, at + 3) * 16777216::bigint
$$;

CREATE OR REPLACE FUNCTION @.blob(bytes bytea, at int) RETURNS bytea LANGUAGE sql IMMUTABLE AS
$$ SELECT substr(bytes, at + 5, @.word(bytes, at)::int) $$;

-- The same as 'hashBytes' with a seed.
CREATE OR REPLACE FUNCTION @.murmur(key bytea, hash bigint) RETURNS bigint ${PLPGSQL} IMMUTABLE AS $$
DECLARE
  word bigint;
BEGIN
  FOR at IN 0 .. length(key) - 1 BY 4 LOOP
    word := ${times("@.word(substr(key, at + 1, 4) || decode('000000', 'hex'), 0)", 0xcc9e2d51)};
    hash := hash # ${times(rotated('word', 15), 0x1b873593)};
    IF at + 4 <= length(key) THEN hash := ${rotated('hash', 13)} * 5 + ${0xe6546b64} & ${U32}; END IF;
  END LOOP;
  hash := hash # length(key);
  hash := ${times('hash # (hash >> 16)', 0x85ebca6b)};
  hash := ${times('hash # (hash >> 13)', 0xc2b2ae35)};
  RETURN hash # (hash >> 16);
END $$;

-- The same as 'stateOf' in contract/convention/feed.ts, but null for a deleted entity.
CREATE OR REPLACE FUNCTION @.state_of(stored bytea) RETURNS bytea ${PLPGSQL} IMMUTABLE STRICT AS $$
DECLARE
  at int := 9;
  fixed int;
  state bytea;
  name bytea;
BEGIN
  IF stored = '' OR get_byte(stored, 0) <> ${ENTITY_FORMAT} THEN RETURN nullif(stored, ''); END IF;
  -- Expand the value once.
  stored := stored || ''::bytea;
  -- A timer has five fields with a length, each before so many other bytes.
  FOR timer IN 1 .. @.word(stored, 5) LOOP
    FOREACH fixed IN ARRAY '{8, 0, 4, 0, 8}'::int[] LOOP at := at + 4 + @.word(stored, at) + fixed; END LOOP;
  END LOOP;
  state := @.blob(stored, at);
  at := at + 4 + length(state);
  WHILE at < length(stored) LOOP
    name := @.blob(stored, at);
    at := at + 12 + length(name);
    IF substr(name, 1, ${NEWER_SHAPE.length}) = '${NEWER_SHAPE}' AND @.blob(stored, at) >= decode('00', 'hex') AND @.blob(stored, at) < decode('10', 'hex')
      AND (@.word(stored, at - 4) << 12) + (@.word(stored, at - 8) >> 20) = @.murmur(state, @.word(stored, 1))
    THEN RETURN @.blob(stored, at); END IF;
    at := at + 4 + @.word(stored, at);
  END LOOP;
  RETURN nullif(state, '');
EXCEPTION WHEN data_exception THEN RETURN stored;
END $$;

-- Sends the changes of locked keys, before they are stored. One map may stand for all keys. A key without a value is
-- removed in the way that 'removal' names. As in a transaction, a queue with room for one set takes all.
CREATE OR REPLACE FUNCTION @.feed(maps text[], keys bytea[], in_values bytea[], moment bigint, removal text) RETURNS void ${PLANNED} AS $$
DECLARE
  each record;
  most bigint;
BEGIN
  FOR each IN WITH given AS (
      SELECT f.map, f.target, f.rule, g.at, coalesce(e.long_key, g.key) AS key, e.expires_at <= moment AS is_over,
        NOT f.is_of_entities OR e.revision <= f.since AND e.key >= f.next_key AS is_news,
        CASE WHEN f.is_of_entities THEN @.state_of(g.value) ELSE g.value END AS value,
        CASE WHEN f.is_of_entities THEN @.state_of(e.value) ELSE e.value END AS stored
      FROM unnest(maps, keys, in_values) WITH ORDINALITY g(map, key, value, at) JOIN @.feeds f ON f.map = coalesce(g.map, maps[1])
      LEFT JOIN LATERAL (SELECT * FROM @.entries WHERE map = f.map AND key = @.stored_key(f.map, g.key) OFFSET 0) e ON true
    ), paired AS (
      SELECT *, lag(at) OVER w IS NULL AND is_over AS has_expired, lag(value, 1, CASE WHEN is_over IS NOT TRUE THEN stored END) OVER w AS former
      FROM given WINDOW w AS (PARTITION BY map, key ORDER BY at)
    ), sent AS (
      SELECT target, rule, key, c.*, at * 2 + step AS place,
        sum(length(payload) + length(key) + 2000) OVER (ORDER BY at, step) / ${ARRAY_BYTES} AS part
      FROM paired, LATERAL (VALUES
        (0, 'expired', CASE WHEN has_expired THEN stored END),
        (1, CASE WHEN value IS NULL THEN removal ELSE 'set' END,
          CASE WHEN value IS NULL THEN former WHEN is_news OR value IS DISTINCT FROM former THEN value END)
      ) c(step, kind, payload) WHERE payload IS NOT NULL
    )
    SELECT target, rule, array_agg(nullif(key, '') ORDER BY place) AS keys, array_agg(payload ORDER BY place) AS payloads,
      array_agg('{"${CHANGE_HEADER}":"' || kind || '"}' ORDER BY place) AS headers, bool_or(kind = 'set') AS has_sets
    FROM sent GROUP BY part, target, rule ORDER BY part
  LOOP
    IF each.rule IS NOT NULL THEN
      INSERT INTO @.fed (topic, rule, key, payload, headers)
      SELECT each.target, each.rule, coalesce(g.key, ''), g.payload, g.headers FROM unnest(each.keys, each.payloads, each.headers) g(key, payload, headers);
      CONTINUE;
    END IF;
    most := (@.rules(each.target)).most;
    IF each.has_sets AND (CASE WHEN most IS NOT NULL THEN @.room(each.target, most, 1) END) <= 0 THEN
      RAISE EXCEPTION '%', each.target USING ERRCODE = 'TFULL';
    END IF;
    PERFORM @.send(each.target, each.keys, each.payloads, each.headers, array_fill(0::bigint, ARRAY[cardinality(each.keys)]),
      NULL, NULL, NULL, NULL, NULL, NULL, NULL, ${KEY_ADMITTED});
  END LOOP;
END $$;

-- Moves the oldest records into their topics, and returns these. A key's lock has numbered its records in their order.
CREATE OR REPLACE FUNCTION @.relay() RETURNS SETOF text ${PLANNED} AS $$
DECLARE
  taken record;
BEGIN
  PERFORM pg_advisory_xact_lock(hashtext('@.fed'), 0);
  WITH gone AS (
    DELETE FROM @.fed WHERE ctid = ANY (ARRAY(SELECT ctid FROM (
      SELECT ctid, sum(length(payload)) OVER (ORDER BY number) - length(payload) AS before FROM @.fed ORDER BY number LIMIT ${RELAY_ROWS}
    ) oldest WHERE before < ${ARRAY_BYTES})) RETURNING *
  )
  SELECT array_agg(topic) AS names, array_agg(rules::text) AS rules, array_agg(@.murmur(key, 0) % rules[1]::bigint) AS parts,
    array_agg(key) AS keys, array_agg(payload) AS payloads, array_agg(headers) AS headers INTO taken
  FROM (
    -- The topic may have been made anew, with other partitions.
    SELECT *, coalesce((SELECT partitions FROM @.topics WHERE name = topic), (first_value(rule) OVER (PARTITION BY topic)::float8[])[1])
      || (rule::float8[])[2:] AS rules FROM gone ORDER BY number
  ) sorted;
  IF taken.names IS NULL THEN RETURN; END IF;
  PERFORM @.append_records(taken.names, taken.rules, taken.parts, taken.keys, taken.payloads, taken.headers);
  RETURN QUERY SELECT DISTINCT unnest(taken.names);
END $$;

-- Sends the next keys from before a feed. They leave half of a queue to new changes. Returns whether there was room.
CREATE OR REPLACE FUNCTION @.feed_existing(in_map text) RETURNS boolean ${PLANNED} SET lock_timeout = '1s' AS $$
DECLARE
  own @.feeds%ROWTYPE := (SELECT f FROM @.feeds f WHERE map = in_map);
  most bigint := CASE WHEN own.rule IS NULL THEN (@.rules(own.target)).most END;
  size int := least(${PAGE_KEYS}, CASE WHEN most IS NOT NULL THEN @.room(own.target, most, most / 2 + ${PAGE_KEYS}) - most / 2 END);
  page bytea[] := ARRAY(SELECT key FROM @.entries WHERE map = in_map AND key >= own.next_key ORDER BY key LIMIT greatest(size, 0));
BEGIN
  IF size <= 0 THEN RETURN false; END IF;
  PERFORM @.lock_keys(ARRAY[in_map], page) WHERE cardinality(page) > 0;
  PERFORM FROM @.feeds WHERE map = in_map AND since = own.since AND next_key = own.next_key FOR UPDATE;
  IF NOT FOUND THEN RETURN false; END IF;
  PERFORM @.feed(ARRAY[in_map], array_agg(key), array_agg(value), 0, NULL) FROM unnest(page) item, LATERAL (
    SELECT key, value FROM @.entries WHERE map = in_map AND key = item AND revision <= own.since OFFSET 0
  ) e;
  UPDATE @.feeds SET next_key = page[size] || decode('00', 'hex') WHERE map = in_map;
  RETURN true;
END $$;

-- Sets the feed of a map, or removes it without a target. The map's lock waits for the writers that have seen the former one.
CREATE OR REPLACE FUNCTION @.set_feed(in_map text, in_target text, in_rule text, of_entities boolean, existing boolean) RETURNS void ${PLPGSQL} AS $$
BEGIN
  IF (SELECT ARRAY[target, rule, is_of_entities::text] FROM @.feeds WHERE map = in_map) IS NOT DISTINCT FROM
    (CASE WHEN in_target IS NOT NULL THEN ARRAY[in_target, in_rule, of_entities::text] END) THEN RETURN; END IF;
  PERFORM @.lock_map(in_map);
  IF current_setting('troupe.loading', true) IS DISTINCT FROM split_part('@.marks', '.', 1) THEN
    PERFORM FROM @.marks WHERE subject = 'engine' FOR SHARE;
    PERFORM @.check_marks(CASE WHEN in_rule IS NULL THEN 'queue ' ELSE 'topic ' END || in_target, 'open');
  END IF;
  DELETE FROM @.feeds WHERE map = in_map AND (target, rule IS NULL) IS DISTINCT FROM (in_target, in_rule IS NULL);
  INSERT INTO @.feeds SELECT in_map, in_target, in_rule, of_entities, nextval('@.numbers'), CASE WHEN existing THEN ''::bytea END
  WHERE in_target IS NOT NULL ON CONFLICT (map) DO UPDATE SET rule = in_rule, is_of_entities = of_entities;
END $$;
`

/** Returns the statement that sends changes if one of the maps has a feed. Only then does it evaluate `changes`. */
export function feedIf(maps: string, changes: string): string {
  return `IF EXISTS (SELECT FROM @.feeds WHERE map = ANY (${maps})) THEN PERFORM ${changes}; END IF;`
}

/** Contains the SQL that reads, writes and removes the keys of maps. */

import { feedIf } from './feeds.ts'
import { among, PLANNED, PLPGSQL } from './sql.ts'

/** The most expired keys that one round removes. Writers of these keys wait meanwhile. */
export const REMOVAL_KEYS = 2000

/** Like `among`, for keys of `in_map`. */
export const withKeys = (table: string, keys: string): string =>
  among(keys, `${table} WHERE map = in_map AND key = item`)

const FIND_KEYS = `RETURN QUERY SELECT g.at, e.value, e.revision, (e.expires_at - moment)::float8,
    EXISTS (SELECT FROM @.caches c WHERE c.map = g.map OFFSET 0)
  FROM unnest(in_maps, in_keys) WITH ORDINALITY g(map, key, at),
    LATERAL (SELECT * FROM @.entries WHERE map = g.map AND key = @.stored_key(g.map, g.key) OFFSET 0) e;`

/** Decides the writes of the function `write`. */
const WRITTEN = `WITH given AS (
    SELECT g.at, g.key, g.value, g.condition, e.revision AS present
    FROM unnest(in_keys, in_values, in_conditions) WITH ORDINALITY g(key, value, condition, at)
    -- Without 'OFFSET 0', a plan that was made for a small table reads the whole map for each key.
    LEFT JOIN LATERAL (
      SELECT revision FROM @.entries
      WHERE map = in_map AND key = @.stored_key(in_map, g.key) AND (expires_at IS NULL OR expires_at > moment) OFFSET 0
    ) e ON true
  ), written AS MATERIALIZED (
    SELECT at, key, value, present, CASE
      WHEN (condition IS NULL OR condition = coalesce(present, 0)) AND (value IS NOT NULL OR present IS NOT NULL)
      THEN first + at - 1
    END AS revision FROM given
  )`

/**
 * A statement holds the locks of its keys until it is committed. So transactions are strictly serializable, and the
 * revisions of a key grow in the order of the commits.
 */
export const MAPS: string = `
CREATE TABLE @.entries (
  map text COLLATE "C" NOT NULL,
  key bytea NOT NULL,
  value bytea NOT NULL,
  revision bigint NOT NULL,
  lease bigint,
  -- The row is absent from this time on.
  expires_at bigint,
  -- The whole key, if 'key' is shortened.
  long_key bytea,
  PRIMARY KEY (map, key)
);
CREATE INDEX entries_lease ON @.entries (lease) WHERE lease IS NOT NULL;
CREATE INDEX entries_end ON @.entries (expires_at) WHERE expires_at IS NOT NULL;

-- A row changes under the lock of its key, which is absent. A crash may lose it: a value is then not stored.
CREATE UNLOGGED TABLE @.guards (map text COLLATE "C", key bytea, id bigint NOT NULL, ends bigint NOT NULL, PRIMARY KEY (map, key));

-- Returns the keys that have a row, all as they were at one moment. The 'ttl' of an expired key is at most 0.
CREATE OR REPLACE FUNCTION @.find_keys(in_maps text[], in_keys bytea[])
RETURNS TABLE (at bigint, value bytea, revision bigint, ttl float8, "isCache" boolean)
${PLANNED} STABLE AS $$
#variable_conflict use_column
DECLARE
  moment bigint := @.clock();
BEGIN
  ${FIND_KEYS}
END $$;

-- Like 'find_keys', but waits for the writes that are under way. One of them may have renewed a key just before its end.
CREATE OR REPLACE FUNCTION @.find_settled(in_maps text[], in_keys bytea[])
RETURNS TABLE (at bigint, value bytea, revision bigint, ttl float8, "isCache" boolean) ${PLANNED} AS $$
#variable_conflict use_column
DECLARE
  moment bigint := @.clock();
BEGIN
  PERFORM @.await_writers(in_maps, ${2n ** 60n}) WHERE NOT pg_is_in_recovery();
  ${FIND_KEYS}
END $$;

-- Writes or deletes distinct keys. Returns the number of each, its new revision (null if the condition does not hold),
-- and the revision that it had (null if it was absent). Returns no rows if the fence or the lease is outdated.
-- A written key never expires.
CREATE OR REPLACE FUNCTION @.write(
  in_map text, in_keys bytea[], in_values bytea[], in_conditions bigint[], in_lease bigint, in_fence bytea, in_token bigint
) RETURNS TABLE (at bigint, revision bigint, present bigint) ${PLANNED} AS $$
#variable_conflict use_column
DECLARE
  moment bigint;
  first bigint;
BEGIN
  IF in_fence IS NOT NULL AND NOT @.is_held(in_fence, in_token) THEN RETURN; END IF;
  IF in_lease IS NOT NULL THEN
    PERFORM FROM @.holds WHERE holder = in_lease FOR SHARE;
    IF NOT FOUND THEN RETURN; END IF;
  END IF;
  PERFORM @.lock_keys(ARRAY[in_map], in_keys);
  moment := @.clock();
  first := @.draw(cardinality(in_keys));
  ${feedIf('ARRAY[in_map]', `@.feed(ARRAY[in_map], array_agg(key), array_agg(value), moment, 'delete') FROM (${WRITTEN} TABLE written) w WHERE revision IS NOT NULL`)}
  RETURN QUERY
  ${WRITTEN}, stored AS (
    INSERT INTO @.entries SELECT in_map, key, value, revision, in_lease FROM written
    WHERE revision IS NOT NULL AND value IS NOT NULL
    ON CONFLICT (map, key) DO UPDATE
    SET value = excluded.value, revision = excluded.revision, lease = excluded.lease, expires_at = NULL
  ), deleted AS (
    DELETE FROM @.entries WHERE ${withKeys('@.entries', 'ARRAY(SELECT @.stored_key(in_map, key) FROM written WHERE revision IS NOT NULL AND value IS NULL)')}
  ), noted AS (
    INSERT INTO @.changes SELECT in_map, revision, key, value, moment FROM written WHERE revision IS NOT NULL
  )
  SELECT at, revision, present FROM written;
  IF NOT EXISTS (SELECT FROM @.guards WHERE map = in_map) THEN RETURN; END IF;
  DELETE FROM @.guards WHERE ${withKeys('@.guards', 'ARRAY(SELECT @.short(g.key) FROM unnest(in_keys, in_conditions) g(key, condition) WHERE coalesce(g.condition, 0) = 0)')};
END $$;

-- Records changes, and stores the last one of each key.
CREATE OR REPLACE FUNCTION @.store(maps text[], keys bytea[], in_values bytea[], revisions bigint[], ends bigint[], moment bigint)
RETURNS void ${PLANNED} AS $$
BEGIN
  ${feedIf('maps', "@.feed(maps, keys, in_values, moment, 'delete')")}
  WITH given AS (
    SELECT * FROM unnest(maps, keys, in_values, revisions, ends) g(map, key, value, revision, expires_at)
  ), latest AS (
    SELECT DISTINCT ON (map COLLATE "C", key) * FROM given ORDER BY map COLLATE "C", key, revision DESC
  ), stored AS (
    INSERT INTO @.entries SELECT map, key, value, revision, NULL, expires_at FROM latest WHERE value IS NOT NULL
    ON CONFLICT (map, key) DO UPDATE
    SET value = excluded.value, revision = excluded.revision, lease = NULL, expires_at = excluded.expires_at
  ), deleted AS (
    DELETE FROM @.entries WHERE ctid = ANY (ARRAY(
      SELECT (SELECT ctid FROM @.entries e WHERE e.map = l.map AND e.key = @.stored_key(l.map, l.key))
      FROM latest l WHERE value IS NULL
    ))
  )
  INSERT INTO @.changes SELECT map, revision, key, value, moment FROM given;
END $$;

-- Executes calls, those of each key in their order. 'Operation' and 'Applied' in writes.ts describe arguments and rows.
CREATE OR REPLACE FUNCTION @.apply(
  maps text[], kinds text[], keys bytea[], in_values bytea[], conditions bigint[], ttls bigint[], keeps bigint[],
  amounts bigint[], lows bigint[], highs bigint[], in_sent_at bigint, in_id bigint, in_fence bytea, in_token bigint
) RETURNS TABLE (at bigint, revision bigint, present bigint, value bytea, ttl float8, number bigint)
${PLANNED} AS $$
#variable_conflict use_column
DECLARE
  is_json boolean := (SELECT codec = 'json' FROM @.about);
  micros bigint;
  moment bigint;
  first bigint;
  each record;
  -- The key of the previous call, as that call has left it.
  held @.entries%ROWTYPE;
  written bytea;
  is_change boolean;
  has_guards boolean;
  taken record;
  done bigint[]; done_maps text[]; done_keys bytea[]; done_values bytea[]; revisions bigint[]; ends bigint[];
BEGIN
  IF in_fence IS NOT NULL AND NOT @.is_held(in_fence, in_token) THEN RETURN; END IF;
  PERFORM @.lock_keys(maps, keys);
  micros := extract(epoch FROM clock_timestamp()) * 1000000;
  moment := (micros + 500) / 1000;
  first := @.draw(cardinality(keys));
  has_guards := EXISTS (SELECT FROM @.guards g WHERE g.map = ANY (maps));
  FOR each IN SELECT * FROM unnest(maps, kinds, keys, in_values, conditions, ttls, keeps, amounts, lows, highs)
    WITH ORDINALITY g(map, kind, key, value, condition, ttl, keeps, amount, low, high, at)
    ORDER BY g.map COLLATE "C", g.key, g.at
  LOOP
    IF held.key IS DISTINCT FROM each.key OR held.map <> each.map THEN
      SELECT * INTO held FROM @.entries e
        WHERE e.map = each.map AND e.key = @.stored_key(each.map, each.key) AND (e.expires_at IS NULL OR e.expires_at > moment);
      held.map := each.map;
      held.key := each.key;
    END IF;
    at := each.at; revision := NULL; present := held.revision; ttl := held.expires_at - moment; number := NULL;
    value := CASE WHEN each.kind = 'swap' THEN held.value END;
    IF each.kind = 'increment' THEN
      number := CASE WHEN present IS NULL THEN 0 ELSE @.counter_of(held.value, is_json) END;
      is_change := number + each.amount BETWEEN each.low AND each.high;
      written := @.counter_bytes(number + each.amount, is_json);
    ELSIF each.kind = 'take' THEN
      taken := @.take_units(@.rate_state(held.value, is_json), micros, each.low, each.ttl, each.high, each.amount);
      number := taken.whole; ttl := taken.part;
      is_change := taken.next IS NOT NULL;
      IF is_change THEN written := @.rate_bytes(taken.next, is_json); END IF;
      each.ttl := (taken.next[1] - micros) / 1000 + 2;
    ELSIF each.kind = 'guard' THEN
      is_change := false;
      IF present IS NULL THEN
        INSERT INTO @.guards AS g VALUES (each.map, @.short(each.key), first + at - 1, moment + each.ttl)
          ON CONFLICT (map, key) DO UPDATE SET ends = excluded.ends RETURNING g.id INTO number;
        has_guards := true;
      END IF;
    ELSIF each.kind = 'fill' THEN
      written := each.value;
      is_change := present IS NULL AND EXISTS (
        SELECT FROM @.guards g WHERE g.map = each.map AND g.key = @.short(each.key) AND g.id = each.amount
      );
    ELSIF each.kind = 'throttle' THEN
      -- Drivers of version 2 and 3 send this kind.
      number := greatest(0, (@.rate_state(held.value, is_json))[1] - micros) + each.amount;
      is_change := number <= each.high;
      written := @.counter_bytes(micros + number, is_json);
      -- The key must not expire before its debt has ended, although the clock of keys is rounded.
      each.ttl := number / 1000 + 2;
    ELSE
      written := CASE WHEN each.kind = 'touch' THEN held.value ELSE each.value END;
      is_change := each.kind <> 'expect' AND (written IS NOT NULL OR present IS NOT NULL);
    END IF;
    IF has_guards AND present IS NULL AND coalesce(each.condition, 0) = 0 AND (is_change OR each.kind IN ('write', 'swap')) THEN
      DELETE FROM @.guards g WHERE g.map = each.map AND g.key = @.short(each.key);
    END IF;
    IF is_change AND (each.condition IS NULL OR each.condition = coalesce(present, 0)) THEN
      revision := first + at - 1;
      IF each.keeps IS NULL OR present IS NULL THEN held.expires_at := moment + each.ttl; END IF;
      held.value := written;
      held.revision := CASE WHEN written IS NOT NULL THEN revision END;
      done := done || at; done_maps := done_maps || each.map; done_keys := done_keys || each.key;
      done_values := done_values || written; revisions := revisions || revision; ends := ends || held.expires_at;
    END IF;
    RETURN NEXT;
  END LOOP;
  IF done IS NULL THEN RETURN; END IF;
  PERFORM @.store(done_maps, done_keys, done_values, revisions, ends, moment);
  IF in_id IS NOT NULL THEN PERFORM @.note_outcome(in_sent_at, in_id, done); END IF;
END $$;

-- Creates a key without its lock in 'key_locks'. For the application's transaction, an existing key is an error.
CREATE OR REPLACE FUNCTION @.claim_key(in_map text, in_key bytea, in_value bytea, is_within boolean)
RETURNS boolean ${PLPGSQL} AS $$
DECLARE
  lock bigint := hashtextextended('@.entries ' || in_map || encode(in_key, 'hex'), 0);
BEGIN
  IF is_within THEN PERFORM pg_advisory_xact_lock(lock);
  ELSIF NOT pg_try_advisory_xact_lock(lock) THEN RETURN false; END IF;
  PERFORM @.era();
  INSERT INTO @.entries (map, key, value, revision) VALUES (in_map, in_key, in_value, nextval('@.numbers'))
  ON CONFLICT DO NOTHING;
  IF is_within AND NOT FOUND THEN RAISE EXCEPTION 'the step has ended already' USING ERRCODE = 'TCLMD'; END IF;
  RETURN FOUND;
END $$;

-- Deletes the keys of leases that have ended.
CREATE OR REPLACE FUNCTION @.clear_leases(leases bigint[]) RETURNS void ${PLANNED} AS $$
DECLARE
  moment bigint;
  first bigint;
BEGIN
  PERFORM @.lock_keys(array_agg(map), array_agg(key)) FROM @.entries WHERE lease = ANY (leases) HAVING count(*) > 0;
  IF NOT FOUND THEN RETURN; END IF;
  moment := @.clock();
  first := @.draw((SELECT count(*)::int FROM @.entries WHERE lease = ANY (leases)));
  PERFORM @.feed(array_agg(map), array_agg(key), NULL, moment, 'delete') FROM @.entries JOIN @.feeds USING (map)
  WHERE lease = ANY (leases) HAVING count(*) > 0;
  WITH deleted AS (DELETE FROM @.entries WHERE lease = ANY (leases) RETURNING map, coalesce(long_key, key) AS key, expires_at)
  INSERT INTO @.changes SELECT map, first + row_number() OVER () - 1, key, NULL, moment, coalesce(expires_at <= moment, false)
  FROM deleted;
END $$;

-- Deletes all keys of a map. Returns their number, without the keys that had expired.
CREATE OR REPLACE FUNCTION @.clear(in_map text, in_lease bigint) RETURNS bigint ${PLPGSQL} AS $$
DECLARE
  moment bigint;
  gone bigint;
BEGIN
  -- Only a 'release' that began before an upgrade gives a lease.
  IF in_lease IS NOT NULL THEN
    PERFORM @.clear_leases(ARRAY[in_lease]);
    RETURN NULL;
  END IF;
  PERFORM @.lock_map(in_map);
  moment := @.clock();
  ${feedIf('ARRAY[in_map]', "@.feed(ARRAY[in_map], array_agg(key), NULL, moment, 'delete') FROM @.entries WHERE map = in_map GROUP BY hashtext(key::text) & 63")}
  WITH deleted AS (
    DELETE FROM @.entries WHERE map = in_map
    RETURNING coalesce(long_key, key) AS key, coalesce(expires_at <= moment, false) AS is_expired
  ), noted AS (
    INSERT INTO @.changes SELECT in_map, nextval('@.numbers'), key, NULL, moment, is_expired FROM deleted
  )
  SELECT count(*) INTO gone FROM deleted WHERE NOT is_expired;
  DELETE FROM @.guards WHERE map = in_map;
  RETURN gone;
END $$;

-- Removes stored keys, of which watches then get 'expired'. The caller holds their locks. Returns their number.
CREATE OR REPLACE FUNCTION @.evict(in_map text, in_keys bytea[]) RETURNS bigint ${PLANNED} AS $$
DECLARE
  moment bigint := @.clock();
  first bigint := @.draw(cardinality(in_keys));
  gone bigint;
BEGIN
  ${feedIf('ARRAY[in_map]', "@.feed(ARRAY[in_map], in_keys, NULL, moment, 'evicted')")}
  WITH deleted AS (DELETE FROM @.entries WHERE ${withKeys('@.entries', 'in_keys')} RETURNING coalesce(long_key, key) AS key)
  INSERT INTO @.changes SELECT in_map, first + row_number() OVER () - 1, key, NULL, moment, true FROM deleted;
  GET DIAGNOSTICS gone = ROW_COUNT;
  RETURN gone;
END $$;

-- Returns the rows that have expired first, for each of their maps.
CREATE OR REPLACE FUNCTION @.expired() RETURNS TABLE (map text, places text) ${PLANNED} STABLE AS $$
DECLARE
  moment bigint := @.clock();
BEGIN
  RETURN QUERY SELECT due.map, array_agg(due.ctid)::text FROM (
    SELECT e.map, e.ctid FROM @.entries e WHERE expires_at <= moment ORDER BY expires_at LIMIT ${REMOVAL_KEYS}
  ) due GROUP BY due.map;
END $$;

-- Removes these rows of a map, unless they were written meanwhile. Returns their number.
CREATE OR REPLACE FUNCTION @.expire(in_map text, places tid[]) RETURNS bigint ${PLANNED} SET lock_timeout = '1s' AS $$
DECLARE
  keys bytea[] := ARRAY(SELECT key FROM (SELECT map, key FROM @.entries WHERE ctid = ANY (places) OFFSET 0) e WHERE map = in_map);
BEGIN
  IF cardinality(keys) = 0 THEN RETURN 0; END IF;
  PERFORM @.lock_keys(ARRAY[in_map], keys);
  RETURN @.evict(in_map, ARRAY(
    SELECT key FROM (SELECT key, expires_at FROM @.entries WHERE ${withKeys('@.entries', 'keys')} OFFSET 0) e
    WHERE expires_at <= @.clock()
  ));
END $$;

CREATE OR REPLACE FUNCTION @.forget_guards() RETURNS void LANGUAGE sql AS $$
  DELETE FROM @.guards WHERE ctid = ANY (ARRAY(
    SELECT ctid FROM @.guards WHERE ends < (SELECT @.clock()) LIMIT 100000 FOR UPDATE SKIP LOCKED
  ))
$$;
`

/** Contains the SQL functions that read and write keys, which may be long or guarded. It belongs to version 4. */

import { among, PLANS } from './plans.ts'

const withKeys = (table: string, keys: string): string => among(keys, `${table} WHERE map = in_map AND key = item`)

/** Drivers of older versions call the same functions, so their deletions end guards too. */
export const KEY_FUNCTIONS: string = `
-- Returns the keys that have a row, all as they were at one moment. The 'ttl' of an expired key is at most 0.
CREATE OR REPLACE FUNCTION @.find_keys(in_maps text[], in_keys bytea[])
RETURNS TABLE (at bigint, value bytea, revision bigint, ttl float8, "isCache" boolean)
LANGUAGE plpgsql STABLE ${PLANS} AS $$
#variable_conflict use_column
DECLARE
  moment bigint := @.clock();
BEGIN
  RETURN QUERY SELECT g.at, e.value, e.revision, (e.expires_at - moment)::float8,
    EXISTS (SELECT FROM @.caches c WHERE c.map = g.map OFFSET 0)
  FROM unnest(in_maps, in_keys) WITH ORDINALITY g(map, key, at),
    LATERAL (SELECT * FROM @.entries WHERE map = g.map AND key = @.stored_key(g.map, g.key) OFFSET 0) e;
END $$;

-- The values of keys; null for those that are absent.
CREATE OR REPLACE FUNCTION @.read(in_maps text[], in_keys bytea[])
RETURNS TABLE (at bigint, value bytea, revision bigint) LANGUAGE plpgsql STABLE ${PLANS} AS $$
#variable_conflict use_column
DECLARE
  moment bigint := @.clock();
BEGIN
  RETURN QUERY SELECT g.at, e.value, e.revision
  FROM unnest(in_maps, in_keys) WITH ORDINALITY g(map, key, at)
  LEFT JOIN @.entries e ON e.map = g.map AND e.key = @.stored_key(g.map, g.key)
    AND (e.expires_at IS NULL OR e.expires_at > moment);
END $$;

-- Writes or deletes distinct keys. Returns the number of each, its new revision (null if the condition does not hold),
-- and the revision that it had (null if it was absent). Returns no rows if the fence or the lease is outdated.
-- A written key never expires.
CREATE OR REPLACE FUNCTION @.write(
  in_map text, in_keys bytea[], in_values bytea[], in_conditions bigint[], in_lease bigint, in_fence bytea, in_token bigint
) RETURNS TABLE (at bigint, revision bigint, present bigint) LANGUAGE plpgsql ${PLANS} AS $$
#variable_conflict use_column
DECLARE
  moment bigint;
BEGIN
  IF in_fence IS NOT NULL AND NOT @.is_held(in_fence, in_token) THEN RETURN; END IF;
  IF in_lease IS NOT NULL THEN
    PERFORM FROM @.holds WHERE holder = in_lease FOR SHARE;
    IF NOT FOUND THEN RETURN; END IF;
  END IF;
  PERFORM @.lock_map(in_map);
  moment := @.clock();
  RETURN QUERY
  WITH given AS (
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
      THEN nextval('@.numbers')
    END AS revision FROM given
  ), stored AS (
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

-- Deletes all keys of a map, or only those of a lease. Returns their number.
-- Does not count the keys that had expired.
CREATE OR REPLACE FUNCTION @.clear(in_map text, in_lease bigint) RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
  moment bigint;
  gone bigint;
BEGIN
  PERFORM @.lock_map(in_map);
  moment := @.clock();
  WITH deleted AS (
    DELETE FROM @.entries WHERE map = in_map AND (in_lease IS NULL OR lease = in_lease)
    RETURNING coalesce(long_key, key) AS key, coalesce(expires_at <= moment, false) AS is_expired
  ), noted AS (
    INSERT INTO @.changes SELECT in_map, nextval('@.numbers'), key, NULL, moment, is_expired FROM deleted
  )
  SELECT count(*) INTO gone FROM deleted WHERE NOT is_expired;
  IF in_lease IS NULL THEN DELETE FROM @.guards WHERE map = in_map; END IF;
  RETURN gone;
END $$;

-- Removes stored keys, of which watches then get 'expired'. The caller holds the lock of the map. Returns their number.
CREATE OR REPLACE FUNCTION @.evict(in_map text, in_keys bytea[]) RETURNS bigint LANGUAGE plpgsql ${PLANS} AS $$
DECLARE
  moment bigint := @.clock();
  gone bigint;
BEGIN
  WITH deleted AS (DELETE FROM @.entries WHERE ${withKeys('@.entries', 'in_keys')} RETURNING coalesce(long_key, key) AS key)
  INSERT INTO @.changes SELECT in_map, nextval('@.numbers'), key, NULL, moment, true FROM deleted;
  GET DIAGNOSTICS gone = ROW_COUNT;
  RETURN gone;
END $$;

-- Records changes, and stores the last one of each key.
CREATE OR REPLACE FUNCTION @.store(maps text[], keys bytea[], in_values bytea[], revisions bigint[], ends bigint[], moment bigint)
RETURNS void LANGUAGE plpgsql ${PLANS} AS $$
BEGIN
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

-- Copies the present size and revision of these keys to 'uses'.
CREATE OR REPLACE FUNCTION @.recount(in_map text, in_keys bytea[]) RETURNS void LANGUAGE plpgsql ${PLANS} AS $$
DECLARE
  former record;
BEGIN
  IF in_keys IS NULL THEN RETURN; END IF;
  in_keys := in_keys || ARRAY(SELECT @.short(key) FROM unnest(in_keys) key WHERE @.short(key) <> key);
  WITH deleted AS (DELETE FROM @.uses WHERE ${withKeys('@.uses', 'in_keys')} RETURNING bytes)
  SELECT count(*) AS keys, coalesce(sum(bytes), 0) AS bytes INTO former FROM deleted;
  WITH added AS (
    INSERT INTO @.uses SELECT map, key, octet_length(coalesce(long_key, key)) + octet_length(value), revision FROM @.entries
    WHERE ${withKeys('@.entries', 'in_keys')} RETURNING bytes
  )
  UPDATE @.caches c SET keys = c.keys - former.keys + (SELECT count(*) FROM added),
    bytes = c.bytes - former.bytes + (SELECT coalesce(sum(a.bytes), 0) FROM added a)
  WHERE map = in_map;
END $$;

-- Notes that keys of a cache were read, in this order.
CREATE OR REPLACE FUNCTION @.note_reads(in_map text, in_keys bytea[]) RETURNS void LANGUAGE plpgsql ${PLANS} AS $$
DECLARE
  each bytea;
BEGIN
  PERFORM @.lock_map(in_map);
  PERFORM @.catch_up(in_map);
  FOREACH each IN ARRAY in_keys LOOP
    UPDATE @.uses SET used = nextval('@.numbers') WHERE map = in_map AND key = @.stored_key(in_map, each);
  END LOOP;
END $$;

CREATE OR REPLACE FUNCTION @.load_keys(in_map text, keys bytea[], in_values bytea[], ttls bigint[], floor bigint) RETURNS void
LANGUAGE plpgsql ${PLANS} AS $$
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
`

/** Contains the SQL that keeps caches within their limits. */

import { REMOVAL_KEYS, withKeys } from './maps.ts'
import { PLANNED } from './sql.ts'

/** The most changes or keys that one statement counts. */
const PAGE = 10_000
const lockOf = (map: string): string => `hashtext('@.caches'), hashtext(${map})`
/** After this time without `trim`, a map is no cache any more. */
export const IDLE_MS = 86_400_000

/**
 * A map is a cache from its first `trim` on. That function follows the table `changes` as a watch does, so writes do
 * no work for caches. All these functions run under the lock of the cache, for which no write waits.
 */
export const CACHES: string = `
-- 'keys' and 'bytes' are the sums of a map's rows in 'uses'. These have the changes up to 'revision', which is null
-- while they are being deleted. From 'next_key' on, they lack the keys that the map had before it was a cache.
CREATE TABLE @.caches (
  map text COLLATE "C" PRIMARY KEY,
  revision bigint,
  next_key bytea DEFAULT '',
  keys bigint NOT NULL DEFAULT 0,
  bytes bigint NOT NULL DEFAULT 0,
  trimmed_at bigint NOT NULL DEFAULT @.clock()
);

-- 'used' is the revision of a key, or the number that its last reported read has drawn.
CREATE TABLE @.uses (
  map text COLLATE "C" NOT NULL,
  key bytea NOT NULL,
  bytes bigint NOT NULL,
  used bigint NOT NULL,
  PRIMARY KEY (map, key)
);
-- The condition holds for all rows. It keeps statements that search for keys from choosing this index.
CREATE INDEX uses_order ON @.uses (map, used) WHERE used > 0;
CREATE INDEX uses_size ON @.uses (map, bytes) WHERE bytes > 0;

-- Deletes a page of the uses of a cache, and the cache itself after the last page.
CREATE OR REPLACE FUNCTION @.forget_uses(in_map text) RETURNS void ${PLANNED} AS $$
BEGIN
  DELETE FROM @.uses WHERE ctid = ANY (ARRAY(SELECT ctid FROM @.uses WHERE map = in_map LIMIT ${PAGE}));
  IF FOUND THEN UPDATE @.caches SET revision = NULL WHERE map = in_map;
  ELSE DELETE FROM @.caches WHERE map = in_map; END IF;
END $$;

CREATE OR REPLACE FUNCTION @.forget_caches() RETURNS void LANGUAGE sql AS $$
  SELECT @.forget_uses(map) FROM (SELECT map FROM @.caches WHERE trimmed_at < @.clock() - ${IDLE_MS} LIMIT 1) idle
  WHERE pg_try_advisory_xact_lock(${lockOf('map')})
$$;

-- Copies the present size and revision of these keys to 'uses'.
CREATE OR REPLACE FUNCTION @.recount(in_map text, in_keys bytea[]) RETURNS void ${PLANNED} AS $$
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

-- Counts a page of the changes or keys that 'uses' lacks. Returns whether it lacks none now.
CREATE OR REPLACE FUNCTION @.catch_up(in_map text) RETURNS boolean ${PLANNED} AS $$
DECLARE
  cache @.caches%ROWTYPE;
  page bytea[];
  top bigint := @.newest(in_map);
  newest bigint;
BEGIN
  SELECT * INTO cache FROM @.caches WHERE map = in_map;
  SELECT array_agg(key), max(revision) INTO page, newest FROM (
    SELECT key, revision FROM @.changes WHERE map = in_map AND revision > cache.revision AND revision <= top
    ORDER BY revision LIMIT ${PAGE}
  ) later;
  -- Look for lost changes after reading the others, because compaction takes no lock.
  IF cache.revision IS NULL OR cache.revision < (SELECT revision FROM @.compactions WHERE map = in_map) THEN
    PERFORM @.forget_uses(in_map);
    RETURN false;
  END IF;
  PERFORM @.recount(in_map, page);
  UPDATE @.caches SET revision = newest WHERE map = in_map AND newest IS NOT NULL;
  IF cardinality(page) = ${PAGE} THEN RETURN false; END IF;
  IF cache.next_key IS NULL THEN RETURN true; END IF;
  page := ARRAY(SELECT key FROM @.entries WHERE map = in_map AND key >= cache.next_key ORDER BY key LIMIT ${PAGE});
  PERFORM @.recount(in_map, page);
  UPDATE @.caches SET next_key = page[${PAGE}] WHERE map = in_map;
  RETURN cardinality(page) < ${PAGE};
END $$;

-- Notes that keys of a cache were read, in this order.
CREATE OR REPLACE FUNCTION @.note_reads(in_map text, in_keys bytea[]) RETURNS void ${PLANNED} AS $$
DECLARE
  each bytea;
BEGIN
  PERFORM @.era(), pg_advisory_xact_lock(${lockOf('in_map')});
  PERFORM @.catch_up(in_map);
  FOREACH each IN ARRAY in_keys LOOP
    UPDATE @.uses SET used = nextval('@.numbers') WHERE map = in_map AND key = @.stored_key(in_map, each);
  END LOOP;
END $$;

-- Removes some of the least recently used keys, if the map exceeds a limit. Returns their number, or null if it has not
-- counted all keys yet. Expired keys go first, and then those above half of the limit of bytes.
CREATE OR REPLACE FUNCTION @.trim_cache(in_map text, most_keys bigint, most_bytes bigint) RETURNS bigint ${PLANNED} AS $$
DECLARE
  cache @.caches%ROWTYPE;
  excess bytea[];
  oldest @.uses[];
  gone bigint;
BEGIN
  PERFORM pg_advisory_xact_lock(${lockOf('in_map')});
  INSERT INTO @.caches (map, revision) VALUES (in_map, @.newest(in_map))
    ON CONFLICT (map) DO UPDATE SET trimmed_at = excluded.trimmed_at;
  IF NOT @.catch_up(in_map) THEN RETURN NULL; END IF;
  SELECT * INTO cache FROM @.caches WHERE map = in_map;
  IF (cache.keys > most_keys OR cache.bytes > most_bytes) IS NOT TRUE THEN RETURN 0; END IF;
  gone := (SELECT @.expire(map, places::tid[]) FROM @.expired() WHERE map = in_map);
  IF gone IS NOT NULL THEN RETURN nullif(gone, 0); END IF;
  IF cache.bytes > most_bytes THEN
    oldest := ARRAY(SELECT u::@.uses FROM (
      SELECT * FROM @.uses WHERE map = in_map AND bytes > 0 AND bytes > most_bytes / 2 LIMIT ${REMOVAL_KEYS}
    ) u);
  END IF;
  IF coalesce(cardinality(oldest), 0) = 0 THEN
    oldest := ARRAY(SELECT u FROM @.uses u WHERE map = in_map AND used > 0 ORDER BY used LIMIT ${REMOVAL_KEYS});
  END IF;
  excess := ARRAY(
    SELECT key FROM (
      SELECT key, row_number() OVER w - 1 AS older_keys, sum(bytes) OVER w - bytes AS older_bytes
      FROM unnest(oldest) u
      WINDOW w AS (ORDER BY used ROWS UNBOUNDED PRECEDING)
    ) ranked WHERE cache.keys - older_keys > most_keys OR cache.bytes - older_bytes > most_bytes
  );
  PERFORM @.lock_keys(ARRAY[in_map], excess) WHERE cardinality(excess) > 0;
  -- A key that was written meanwhile stays.
  gone := @.evict(in_map, ARRAY(
    SELECT key FROM @.uses u WHERE ${withKeys('@.uses', 'excess')}
      AND used >= (SELECT revision FROM @.entries e WHERE e.map = in_map AND e.key = u.key)
  ));
  -- Another program may have deleted rows by SQL, which leaves no change.
  IF gone < cardinality(excess) THEN PERFORM @.recount(in_map, excess); END IF;
  RETURN nullif(gone, 0);
END $$;
`

/** Contains the SQL that keeps caches within their limits. It belongs to version 2 of the tables. */

import { PLANS } from './plans.ts'

/** The most changes or keys that one statement counts. */
const PAGE = 10_000
/** After this time without `trim`, a map is no cache any more. */
export const IDLE_MS = 86_400_000

/**
 * A map is a cache from its first `trim` on. That function follows the table `changes` as a watch does, so writes do
 * no work for caches. All these functions run under the lock of the map.
 */
export const CACHE_TABLES: string = `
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

-- Deletes a page of the uses of a cache, and the cache itself after the last page.
CREATE FUNCTION @.forget_uses(in_map text) RETURNS void LANGUAGE plpgsql ${PLANS} AS $$
BEGIN
  DELETE FROM @.uses WHERE ctid = ANY (ARRAY(SELECT ctid FROM @.uses WHERE map = in_map LIMIT ${PAGE}));
  IF FOUND THEN UPDATE @.caches SET revision = NULL WHERE map = in_map;
  ELSE DELETE FROM @.caches WHERE map = in_map; END IF;
END $$;

CREATE FUNCTION @.forget_caches() RETURNS void LANGUAGE sql AS $$
  SELECT @.forget_uses(map) FROM (SELECT map FROM @.caches WHERE trimmed_at < @.clock() - ${IDLE_MS} LIMIT 1) idle
  WHERE pg_try_advisory_xact_lock(hashtext('@.entries'), hashtext(map))
$$;

-- Counts a page of the changes or keys that 'uses' lacks. Returns whether it lacks none now.
CREATE FUNCTION @.catch_up(in_map text) RETURNS boolean LANGUAGE plpgsql ${PLANS} AS $$
DECLARE
  cache @.caches%ROWTYPE;
  page bytea[];
  newest bigint;
BEGIN
  SELECT * INTO cache FROM @.caches WHERE map = in_map;
  SELECT array_agg(key), max(revision) INTO page, newest FROM (
    SELECT key, revision FROM @.changes WHERE map = in_map AND revision > cache.revision ORDER BY revision LIMIT ${PAGE}
  ) later;
  -- Look for lost changes after reading the others, because compaction does not take the lock of the map.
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
`

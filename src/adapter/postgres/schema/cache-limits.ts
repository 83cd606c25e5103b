/** Contains the SQL by which one huge value cannot flush a cache. It belongs to version 4 of the tables. */

import { REMOVAL_KEYS } from './expiry-tables.ts'
import { PLANS } from './plans.ts'

export const CACHE_LIMITS: string = `
CREATE INDEX uses_size ON @.uses (map, bytes) WHERE bytes > 0;

-- Removes some of the least recently used keys, if the map exceeds a limit. Returns their number, or null if it has not
-- counted all keys yet. Expired keys go first, and then those above half of the limit of bytes.
CREATE OR REPLACE FUNCTION @.trim_cache(in_map text, most_keys bigint, most_bytes bigint) RETURNS bigint LANGUAGE plpgsql ${PLANS} AS $$
DECLARE
  cache @.caches%ROWTYPE;
  excess bytea[];
  oldest @.uses[];
  gone bigint;
BEGIN
  PERFORM @.lock_map(in_map);
  INSERT INTO @.caches (map, revision) VALUES (in_map, @.newest(in_map))
    ON CONFLICT (map) DO UPDATE SET trimmed_at = excluded.trimmed_at;
  IF NOT @.catch_up(in_map) THEN RETURN NULL; END IF;
  SELECT * INTO cache FROM @.caches WHERE map = in_map;
  IF (cache.keys > most_keys OR cache.bytes > most_bytes) IS NOT TRUE THEN RETURN 0; END IF;
  gone := (SELECT @.expire(map, places::tid[]) FROM @.expired() WHERE map = in_map);
  IF gone > 0 THEN RETURN gone; END IF;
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
  gone := @.evict(in_map, excess);
  -- Another program may have deleted rows by SQL, which leaves no change.
  IF gone < cardinality(excess) THEN PERFORM @.recount(in_map, excess); END IF;
  RETURN nullif(gone, 0);
END $$;
`

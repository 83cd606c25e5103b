/** Contains the SQL that lets keys expire. It belongs to version 2 of the tables. */

import { PLANS } from './plans.ts'

/** The most expired keys that one round removes. Writers of a map wait while its keys are removed. */
export const REMOVAL_KEYS = 2000

/**
 * A row is absent from `expires_at` on. Drivers of version 1 call `read`, `write` and `clear`, so these keep their
 * arguments and results.
 */
export const EXPIRY_TABLES: string = `
-- All other statements on a table wait behind this one, so it must not wait long for a backup or a transaction.
SET LOCAL lock_timeout = '2s';
ALTER TABLE @.entries ADD COLUMN expires_at bigint;
ALTER TABLE @.changes ADD COLUMN is_expired boolean NOT NULL DEFAULT false;
CREATE INDEX entries_end ON @.entries (expires_at) WHERE expires_at IS NOT NULL;

-- Like 'find_keys', but waits for the writes that are under way. One of them may have renewed a key just before its end.
CREATE FUNCTION @.find_settled(in_maps text[], in_keys bytea[])
RETURNS TABLE (at bigint, value bytea, revision bigint, ttl float8, "isCache" boolean) LANGUAGE plpgsql AS $$
BEGIN
  PERFORM pg_advisory_xact_lock_shared(hashtext('@.entries'), hashtext(map))
    FROM (SELECT DISTINCT map FROM unnest(in_maps) map ORDER BY map) sorted;
  RETURN QUERY SELECT * FROM @.find_keys(in_maps, in_keys);
END $$;

-- Returns whether a token is that of a present holder. The holder then keeps its lock until the transaction ends.
CREATE FUNCTION @.is_held(in_name bytea, in_token bigint) RETURNS boolean LANGUAGE plpgsql ${PLANS} AS $$
BEGIN
  PERFORM FROM @.holds WHERE name = in_name AND token = in_token AND expires_at > @.clock() FOR KEY SHARE;
  RETURN FOUND;
END $$;

-- Returns the rows that have expired first, for each of their maps.
CREATE FUNCTION @.expired() RETURNS TABLE (map text, places text) LANGUAGE plpgsql STABLE ${PLANS} AS $$
DECLARE
  moment bigint := @.clock();
BEGIN
  RETURN QUERY SELECT due.map, array_agg(due.ctid)::text FROM (
    SELECT e.map, e.ctid FROM @.entries e WHERE expires_at <= moment ORDER BY expires_at LIMIT ${REMOVAL_KEYS}
  ) due GROUP BY due.map;
END $$;

-- Removes these rows of a map, unless they were written meanwhile. Returns their number.
CREATE FUNCTION @.expire(in_map text, places tid[]) RETURNS bigint LANGUAGE plpgsql ${PLANS} SET lock_timeout = '1s' AS $$
BEGIN
  PERFORM @.lock_map(in_map);
  RETURN @.evict(in_map, ARRAY(
    SELECT key FROM (SELECT map, key, expires_at FROM @.entries WHERE ctid = ANY (places) OFFSET 0) e
    WHERE map = in_map AND expires_at <= @.clock()
  ));
END $$;
`

/** Contains the SQL that orders the writers of a key, and lets readers wait for writers (decision 156). */

import { SHARING_VERSION } from './former-drivers.ts'
import { PLANNED, PLPGSQL } from './sql.ts'

/** Keeps the advisory locks on numbers apart from those of other schemas, and of the application. */
const MASK = "hashtextextended('@.numbers', 0)"
/** A row of `key_locks` stays so long. Under an old snapshot, a busy key leaves one dead row in this time. */
const KEPT_MS = 30_000
const REMOVAL_ROWS = 5000

/** A statement locks its fence, its maps and its keys, in this order, before it reads a key or the clock. */
export const MAP_LOCKS: string = `
-- A writer inserts the row of a key's hash, or locks the row that is there, which leaves no new version of it.
-- Advisory locks would fill the server's table of locks, which the application needs too.
CREATE UNLOGGED TABLE @.key_locks (hash bigint PRIMARY KEY, added_at bigint NOT NULL) WITH (vacuum_truncate = false);
CREATE INDEX key_locks_age ON @.key_locks (added_at);

-- Locks a new number, which is below all revisions that the transaction will draw. Only readers wait for this lock.
CREATE OR REPLACE FUNCTION @.announce() RETURNS void ${PLPGSQL} AS $$
BEGIN
  PERFORM pg_advisory_xact_lock(CASE WHEN @.era() >= 0 THEN nextval('@.numbers') # ${MASK} END);
END $$;

-- Locks all keys of a map, also the absent ones.
CREATE OR REPLACE FUNCTION @.lock_map(map text) RETURNS void ${PLPGSQL} AS
$$ BEGIN PERFORM pg_advisory_xact_lock(hashtext('@.entries'), hashtext(map)), @.announce(); END $$;

-- All take the locks of maps in the same order, so that they do not block each other.
CREATE OR REPLACE FUNCTION @.lock_maps(maps text[]) RETURNS void ${PLPGSQL} AS $$
BEGIN
  PERFORM @.lock_map(map) FROM (SELECT DISTINCT map FROM unnest(maps) map ORDER BY map) sorted;
END $$;

-- Locks keys, in their whole or their stored form. One map may stand for all keys.
CREATE OR REPLACE FUNCTION @.lock_keys(maps text[], keys bytea[]) RETURNS void ${PLANNED} AS $$
BEGIN
  IF (SELECT a.least FROM @.about a) < ${SHARING_VERSION} THEN
    PERFORM @.era(), @.lock_maps(maps);
    RETURN;
  END IF;
  PERFORM pg_advisory_xact_lock_shared(hashtext('@.entries'), hashtext(map))
  FROM (SELECT DISTINCT map FROM unnest(maps) map ORDER BY map) sorted;
  INSERT INTO @.key_locks
  SELECT DISTINCT hashtextextended(encode(@.short(key), 'hex'), hashtext(coalesce(map, maps[1]))), (SELECT @.clock())
  FROM unnest(maps, keys) g(map, key) ORDER BY 1 ON CONFLICT (hash) DO UPDATE SET added_at = 0 WHERE false;
  PERFORM @.announce();
END $$;

-- Deletes old rows that nobody has locked. Returns whether more may be left. Writers of these keys wait for the commit,
-- so the caller must wait for no lock after this.
CREATE OR REPLACE FUNCTION @.forget_key_locks() RETURNS boolean ${PLANNED} AS $$
DECLARE
  before bigint := @.clock() - ${KEPT_MS};
  places tid[] := ARRAY(SELECT ctid FROM @.key_locks WHERE added_at < before LIMIT ${REMOVAL_ROWS} FOR UPDATE SKIP LOCKED);
BEGIN
  DELETE FROM @.key_locks WHERE ctid = ANY (places);
  RETURN cardinality(places) = ${REMOVAL_ROWS};
END $$;

-- Draws consecutive revisions, and returns the first. Messages and locks may get some of these numbers too.
CREATE OR REPLACE FUNCTION @.draw(count int) RETURNS bigint ${PLPGSQL} AS $$
DECLARE
  first bigint;
BEGIN
  PERFORM pg_advisory_xact_lock(hashtext('@.numbers'), 1);
  first := (SELECT min(nextval('@.numbers')) FROM generate_series(1, count));
  RAISE EXCEPTION 'free the lock before the commit';
EXCEPTION WHEN raise_exception THEN
  RETURN first;
END $$;

-- Waits for the present writers of these maps, or of all, that may have a revision up to 'top'. Holds up no writer.
CREATE OR REPLACE FUNCTION @.await_writers(maps text[], top bigint) RETURNS void ${PLPGSQL} AS $$
BEGIN
  IF pg_is_in_recovery() THEN RAISE read_only_sql_transaction USING MESSAGE = 'a standby does not know the present writers'; END IF;
  PERFORM pg_advisory_xact_lock_shared(id) FROM (
    SELECT array_agg(classid::bigint << 32 | objid::bigint) FILTER (WHERE objsubid = 1 AND mode = 'ExclusiveLock') AS ids
    FROM pg_locks WHERE locktype = 'advisory' AND granted GROUP BY virtualtransaction
    HAVING maps IS NULL OR bool_or(classid = hashtext('@.entries')::oid AND objid IN (SELECT hashtext(unnest(maps))::oid))
  ) writers, unnest(ids) id WHERE id # ${MASK} BETWEEN 0 AND top;
END $$;
`

/** Contains the SQL of the tables and functions for maps. */

import { PLANS } from './plans.ts'

/**
 * The tables and functions for maps. All writes of a map hold its lock until they are committed. So the map's revisions
 * grow in the order of the commits, and a reader of the table `changes` that has seen a revision has seen all earlier
 * ones.
 */
export const MAP_TABLES: string = `
CREATE TABLE @.entries (
  map text COLLATE "C" NOT NULL,
  key bytea NOT NULL,
  value bytea NOT NULL,
  revision bigint NOT NULL,
  lease bigint,
  PRIMARY KEY (map, key)
);
CREATE INDEX entries_lease ON @.entries (lease) WHERE lease IS NOT NULL;

-- What watches read. A deleted key has no value.
CREATE TABLE @.changes (
  map text COLLATE "C" NOT NULL,
  revision bigint NOT NULL,
  key bytea NOT NULL,
  value bytea,
  changed_at bigint NOT NULL,
  PRIMARY KEY (map, revision)
);
CREATE INDEX changes_age ON @.changes (changed_at);

-- The newest change of each map that is no longer kept.
CREATE TABLE @.compactions (map text COLLATE "C" PRIMARY KEY, revision bigint NOT NULL);

CREATE FUNCTION @.lock_map(map text) RETURNS void LANGUAGE plpgsql AS
$$ BEGIN PERFORM pg_advisory_xact_lock(hashtext('@.entries'), hashtext(map)); END $$;

-- The newest revision of a map that a reader can see.
CREATE FUNCTION @.newest(in_map text) RETURNS bigint LANGUAGE sql STABLE AS $$
  SELECT greatest(
    (SELECT max(revision) FROM @.changes WHERE map = in_map),
    (SELECT revision FROM @.compactions WHERE map = in_map),
    0
  )
$$;

-- The next changes after a revision. If there are none, a row tells up to which revision. A row without a revision says
-- that some of the changes are no longer kept.
CREATE FUNCTION @.changes_after(in_map text, after bigint, in_from bytea, in_until bytea)
RETURNS TABLE (revision bigint, key bytea, value bytea) LANGUAGE plpgsql STABLE ${PLANS} AS $$
#variable_conflict use_column
DECLARE
  newest bigint := @.newest(in_map);
BEGIN
  IF after < (SELECT c.revision FROM @.compactions c WHERE map = in_map) THEN
    RETURN QUERY SELECT NULL::bigint, NULL::bytea, NULL::bytea;
    RETURN;
  END IF;
  RETURN QUERY
  SELECT page.revision, page.key, page.value FROM (
    SELECT found.*, sum(coalesce(octet_length(found.value), 0)) OVER (ORDER BY revision) AS bytes FROM (
      SELECT c.revision, c.key, c.value FROM @.changes c
      WHERE map = in_map AND revision > after AND key >= in_from AND (in_until IS NULL OR key < in_until)
      ORDER BY revision LIMIT 500
    ) found
  ) page WHERE bytes - coalesce(octet_length(page.value), 0) < 4194304;
  IF NOT FOUND THEN RETURN QUERY SELECT greatest(newest, after), NULL::bytea, NULL::bytea; END IF;
END $$;

-- Deletes changes that are older than a time.
CREATE FUNCTION @.compact(before bigint) RETURNS void LANGUAGE sql AS $$
  WITH deleted AS (
    DELETE FROM @.changes WHERE ctid = ANY (ARRAY(
      SELECT ctid FROM @.changes WHERE changed_at < before ORDER BY changed_at LIMIT 10000 FOR UPDATE SKIP LOCKED
    )) RETURNING map, revision
  )
  INSERT INTO @.compactions AS c SELECT map, max(revision) FROM deleted GROUP BY map ORDER BY map
  ON CONFLICT (map) DO UPDATE SET revision = greatest(c.revision, excluded.revision)
$$;
`

/** Contains the SQL of watches. They read a map only up to a revision below which no writer is under way. */

import { SHARING_VERSION } from './former-drivers.ts'
import { PLANNED, PLPGSQL } from './sql.ts'

export const CHANGES: string = `
-- What watches read. A deleted key has no value.
CREATE TABLE @.changes (
  map text COLLATE "C" NOT NULL,
  revision bigint NOT NULL,
  key bytea NOT NULL,
  value bytea,
  changed_at bigint NOT NULL,
  is_expired boolean NOT NULL DEFAULT false,
  PRIMARY KEY (map, revision)
);
CREATE INDEX changes_age ON @.changes (changed_at);

-- The newest change of each map that is no longer kept.
CREATE TABLE @.compactions (map text COLLATE "C" PRIMARY KEY, revision bigint NOT NULL);

-- The newest revision of a map that a reader can see.
CREATE OR REPLACE FUNCTION @.last_change(in_map text) RETURNS bigint LANGUAGE sql STABLE AS $$
  SELECT greatest(
    (SELECT max(revision) FROM @.changes WHERE map = in_map),
    (SELECT revision FROM @.compactions WHERE map = in_map),
    0
  )
$$;

-- Like 'last_change', but returns only when all earlier changes of the map can be seen too.
CREATE OR REPLACE FUNCTION @.newest(in_map text) RETURNS bigint ${PLPGSQL} AS $$
DECLARE
  top bigint := @.last_change(in_map);
BEGIN
  PERFORM @.await_writers(ARRAY[in_map], top);
  RETURN top;
END $$;

-- Whether the database has lost the change with this revision: its era has ended, and the map had not come so far.
CREATE OR REPLACE FUNCTION @.is_undone(in_map text, in_revision bigint) RETURNS boolean ${PLANNED} STABLE AS $$
DECLARE
  ended bigint := (SELECT min(number) FROM @.eras WHERE number > in_revision);
BEGIN
  IF ended IS NULL THEN RETURN false; END IF;
  RETURN EXISTS (SELECT FROM @.eras WHERE number <= in_revision)
    AND NOT EXISTS (SELECT FROM @.changes WHERE map = in_map AND revision >= in_revision AND revision < ended)
    AND NOT EXISTS (SELECT FROM @.compactions WHERE map = in_map AND revision >= in_revision);
END $$;

-- Returns the changes of a range among the next ones after a position: see 'Position' in change-pages.ts. Each has its
-- place among all keys. A last row without a key tells how far the page goes. Without it, changes are lost.
CREATE OR REPLACE FUNCTION @.read_changes(in_map text, after bigint, base bigint, seen bigint, in_from bytea, in_until bytea)
RETURNS TABLE (revision bigint, place int, key bytea, value bytea, "isExpired" boolean, "isEnd" boolean, "isQuiet" boolean)
${PLANNED} AS $$
#variable_conflict use_column
DECLARE
  top bigint := @.newest(in_map);
  -- Former drivers cannot read a cursor with a count. While they run, no commit overtakes another.
  is_shared boolean := (SELECT a.least FROM @.about a) >= ${SHARING_VERSION};
  each record;
  rows int := 0;
  passed int := 0;
  bytes bigint := 0;
BEGIN
  "isEnd" := true;
  FOR each IN SELECT c.*, c.key >= in_from AND (c.key < in_until) IS NOT FALSE AS is_wanted FROM @.changes c
    WHERE map = in_map AND c.revision > after AND c.revision <= top ORDER BY c.revision
  LOOP
    passed := passed + 1;
    CONTINUE WHEN NOT each.is_wanted;
    revision := each.revision; key := each.key; value := each.value; "isExpired" := each.is_expired;
    place := CASE WHEN is_shared THEN passed END;
    RETURN NEXT;
    rows := rows + 1; bytes := bytes + coalesce(octet_length(each.value), 0);
    "isEnd" := rows < 500 AND bytes < 4194304;
    EXIT WHEN NOT "isEnd";
  END LOOP;
  -- Look for lost changes after reading the others, because compaction takes no lock.
  IF after < (SELECT c.revision FROM @.compactions c WHERE map = in_map) OR @.is_undone(in_map, after) THEN RETURN; END IF;
  IF EXISTS (SELECT FROM @.eras WHERE number > after) AND NOT EXISTS (SELECT FROM @.compactions c WHERE map = in_map AND c.revision > base) THEN
    IF seen > (SELECT count(*) FROM @.changes c WHERE map = in_map AND c.revision > base AND c.revision <= after) THEN RETURN; END IF;
  END IF;
  IF "isEnd" THEN revision := top; END IF;
  place := passed; key := NULL; value := NULL; "isQuiet" := @.last_change(in_map) = top;
  RETURN NEXT;
END $$;

-- Like 'read_changes', for former drivers. A row without a revision says that changes are lost.
CREATE OR REPLACE FUNCTION @.changes_after(in_map text, after bigint, in_from bytea, in_until bytea)
RETURNS TABLE (revision bigint, key bytea, value bytea) LANGUAGE sql AS $$
  WITH page AS (SELECT greatest(revision, after) AS revision, key, value FROM @.read_changes(in_map, after, after, 0, in_from, in_until))
  SELECT page.* FROM (SELECT) one LEFT JOIN page ON EXISTS (SELECT FROM page WHERE key IS NULL) ORDER BY revision, key
$$;

-- Deletes changes that are older than a time.
CREATE OR REPLACE FUNCTION @.compact(before bigint) RETURNS void LANGUAGE sql AS $$
  WITH deleted AS (
    DELETE FROM @.changes WHERE ctid = ANY (ARRAY(
      SELECT ctid FROM @.changes WHERE changed_at < before ORDER BY changed_at LIMIT 10000 FOR UPDATE SKIP LOCKED
    )) RETURNING map, revision
  )
  INSERT INTO @.compactions AS c SELECT map, max(revision) FROM deleted GROUP BY map ORDER BY map
  ON CONFLICT (map) DO UPDATE SET revision = greatest(c.revision, excluded.revision)
$$;

-- Loaded keys are not in the table of changes, so watches and caches from before must read the map again.
CREATE OR REPLACE FUNCTION @.lose_changes(in_map text) RETURNS void LANGUAGE sql AS $$
  INSERT INTO @.compactions VALUES (in_map, nextval('@.numbers'))
  ON CONFLICT (map) DO UPDATE SET revision = excluded.revision
$$;
`

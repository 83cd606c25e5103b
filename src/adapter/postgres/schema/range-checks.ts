/** Contains the SQL that protects the ranges which a transaction has scanned. It belongs to version 4 of the tables. */

import { isBetween } from './long-keys.ts'
import { PLANS } from './plans.ts'

export const RANGE_CHECKS: string = `
-- Locks the maps of a commit and those of its ranges, and fails unless each range has keys with the given revisions, in
-- their order. Each write gives its key a revision that the map has never had, so the keys need no comparison. An empty
-- 'until' means the end of the map. The fence is locked first, as in every other statement.
CREATE FUNCTION @.expect_ranges(
  in_fence bytea, in_token bigint, written text[], maps text[], froms bytea[], untils bytea[], counts bigint[],
  revisions bigint[]
) RETURNS boolean LANGUAGE plpgsql ${PLANS} AS $$
DECLARE
  each record;
  moment bigint;
  passed int := 0;
  present bigint[];
  until bytea;
BEGIN
  IF in_fence IS NOT NULL AND NOT @.is_held(in_fence, in_token) THEN RETURN false; END IF;
  FOR each IN SELECT DISTINCT map FROM unnest(written || maps) map ORDER BY map LOOP
    IF each.map = ANY (written) THEN PERFORM @.lock_map(each.map);
    ELSE PERFORM pg_advisory_xact_lock_shared(hashtext('@.entries'), hashtext(each.map));
    END IF;
  END LOOP;
  PERFORM @.may_read();
  moment := @.clock();
  FOR at IN 1 .. cardinality(maps) LOOP
    -- No key of UTF-8 has the byte 255.
    until := coalesce(nullif(untils[at], ''), decode('ff', 'hex'));
    present := ARRAY(SELECT revision FROM (
      SELECT e.revision, coalesce(e.long_key, e.key) AS whole FROM @.entries e
      WHERE e.map = maps[at] AND ${isBetween('froms[at]', 'until')} AND (e.expires_at IS NULL OR e.expires_at > moment)
      ORDER BY e.key LIMIT counts[at] + 1
    ) page ORDER BY whole);
    IF present <> revisions[passed + 1 : passed + counts[at]::int] THEN
      RAISE EXCEPTION '%', maps[at] USING ERRCODE = 'TRANG';
    END IF;
    passed := passed + counts[at];
  END LOOP;
  RETURN true;
END $$;
`

/** Contains the SQL by which a migration follows the changes of keys. It belongs to version 4. */

export const MOVE_FUNCTIONS: string = `
-- Jumps from map to map in the index. A row without a key has the position of its map before the listed changes.
-- The planner expects so many rows that it would compile each call, which takes far longer than the query.
CREATE FUNCTION @.changes_since(since json, most int) RETURNS TABLE (map text, revision bigint, key bytea, "isLost" boolean)
LANGUAGE sql STABLE SET jit = off AS $$
  WITH RECURSIVE changed (map) AS (
    SELECT min(map) FROM @.changes
    UNION ALL SELECT (SELECT min(c.map) FROM @.changes c WHERE c.map > changed.map) FROM changed WHERE map IS NOT NULL
  ), maps AS (
    SELECT map, c.revision > coalesce(known, 0) AS is_lost,
      CASE WHEN since IS NULL OR c.revision > coalesce(known, 0) THEN @.newest(map) ELSE coalesce(known, 0) END AS known
    FROM (SELECT map FROM changed WHERE map IS NOT NULL UNION SELECT map FROM @.compactions) names
    LEFT JOIN (SELECT key COLLATE "C" AS map, value::bigint AS known FROM json_each_text(since)) given USING (map)
    LEFT JOIN @.compactions c USING (map)
  )
  SELECT map, known, NULL, is_lost FROM maps
  UNION ALL SELECT map, later.*, false FROM maps, LATERAL (
    SELECT revision, key FROM @.changes c WHERE c.map = maps.map AND revision > known ORDER BY revision LIMIT most
  ) later
$$;
`

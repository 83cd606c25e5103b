/** Contains the SQL that renews locks for a chosen time. It belongs to version 3 of the tables. */

export const LOCK_TERMS: string = `
-- Like 'renew', for a time that the caller chooses. It never shortens an earlier term, on which the holder may rely.
CREATE FUNCTION @.renew_for(holders bigint[], term bigint) RETURNS SETOF bigint LANGUAGE sql AS $$
  UPDATE @.holds SET expires_at = greatest(expires_at, @.clock() + term) WHERE holder = ANY (ARRAY(
    SELECT holder FROM @.holds WHERE holder = ANY (holders) ORDER BY holder FOR NO KEY UPDATE
  )) RETURNING holder
$$;
`

/** Contains the SQL that fits long keys and names into an index. It belongs to version 4 of the tables. */

/** The most bytes of a key in an index. A row of an index has at most 2,704, with the name of its map or queue. */
export const SHORT_BYTES = 2048

export const SHORT_KEYS: string = `
-- Returns a short key as it is, and the beginning and the digest of a long one. No key of UTF-8 has the byte 255.
CREATE FUNCTION @.short(key bytea) RETURNS bytea LANGUAGE sql IMMUTABLE PARALLEL SAFE AS $$
  SELECT CASE WHEN octet_length(key) > ${SHORT_BYTES}
    THEN substr(key, 1, ${SHORT_BYTES - 33}) || decode('ff', 'hex') || sha256(key) ELSE key END
$$;
`

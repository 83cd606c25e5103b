/** Contains the SQL of the table and functions for locks, elections and leases. */

export const LOCK_TABLES: string = `
-- Processes that hold a lock (those with a token) or wait for it, and leases (those without a name). A process that has
-- ended its request for a lock also has a row without a name.
CREATE TABLE @.holds (
  holder bigint PRIMARY KEY,
  name bytea,
  place bigint NOT NULL DEFAULT nextval('@.numbers'),
  token bigint,
  permits bigint NOT NULL DEFAULT 1,
  total bigint NOT NULL DEFAULT 1,
  value bytea NOT NULL DEFAULT '',
  ttl bigint NOT NULL,
  delay bigint NOT NULL DEFAULT 0,
  expires_at bigint NOT NULL
);
CREATE INDEX holds_name ON @.holds (name, place);

-- Renews the place of a process in the line, or takes one, and takes the lock if it is free. Returns the token, or null
-- if the process must wait. 'other' is the number of permits with which others use the name.
CREATE FUNCTION @.acquire(
  in_holder bigint, in_name bytea, in_permits bigint, in_total bigint, in_value bytea, in_ttl bigint, in_delay bigint,
  waits boolean, OUT token bigint, OUT other bigint
) LANGUAGE plpgsql AS $$
#variable_conflict use_column
DECLARE
  own @.holds%ROWTYPE;
BEGIN
  PERFORM pg_advisory_xact_lock(hashtext('@.holds'), hashtext(encode(in_name, 'hex')));
  DELETE FROM @.holds h WHERE name = in_name AND holder <> in_holder
    AND expires_at + CASE WHEN h.token IS NULL THEN 0 ELSE delay END < @.clock();
  INSERT INTO @.holds AS h (holder, name, permits, total, value, ttl, delay, expires_at)
    VALUES (in_holder, in_name, in_permits, in_total, in_value, in_ttl, in_delay, @.clock() + in_ttl)
    ON CONFLICT (holder) DO UPDATE SET expires_at = excluded.expires_at RETURNING * INTO own;
  token := own.token;
  IF token IS NOT NULL OR own.name IS NULL THEN RETURN; END IF;
  SELECT total INTO other FROM @.holds h WHERE name = in_name AND total <> in_total
    AND (h.token IS NOT NULL OR place < own.place) LIMIT 1;
  IF other IS NULL
    AND NOT EXISTS (SELECT FROM @.holds h WHERE name = in_name AND h.token IS NULL AND place < own.place)
    AND in_permits + coalesce((SELECT sum(permits) FROM @.holds h WHERE name = in_name AND h.token IS NOT NULL), 0)
      <= in_total
  THEN
    token := nextval('@.numbers');
    UPDATE @.holds h SET token = acquire.token WHERE holder = in_holder;
  ELSIF other IS NOT NULL OR NOT waits THEN
    DELETE FROM @.holds WHERE holder = in_holder;
  END IF;
END $$;

-- Ends a hold, a wait or a lease. The process that waits with the value 'successor' moves to the front of the line.
CREATE FUNCTION @.release(in_holder bigint, successor bytea) RETURNS void LANGUAGE plpgsql AS $$
#variable_conflict use_column
DECLARE
  own bytea;
  leased text;
BEGIN
  DELETE FROM @.holds WHERE holder = in_holder RETURNING name INTO own;
  IF NOT FOUND THEN
    -- The request for the lock may still be on its way: let it find that it has ended.
    INSERT INTO @.holds (holder, ttl, expires_at) VALUES (in_holder, 0, @.clock() + 60000)
      ON CONFLICT (holder) DO UPDATE SET name = NULL, token = NULL, expires_at = excluded.expires_at;
  END IF;
  IF successor IS NOT NULL THEN
    UPDATE @.holds SET place = -nextval('@.numbers') WHERE holder = (
      SELECT holder FROM @.holds WHERE name = own AND token IS NULL AND value = successor ORDER BY place LIMIT 1
    );
  END IF;
  FOR leased IN SELECT DISTINCT map FROM @.entries WHERE lease = in_holder ORDER BY map LOOP
    PERFORM @.clear(leased, in_holder);
  END LOOP;
END $$;
`

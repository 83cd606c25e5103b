/** Contains the SQL of locks, elections and leases. */

import { PLANNED, PLPGSQL } from './sql.ts'

/** The `expires_at` of a hold that lasts as long as the beats of its program. */
export const CARRIED: number = 2 ** 52
/** No term beyond a `ttl` is longer. An end that is further away shows that the clock has stepped back. */
export const LONGEST_MS = 15_000
/** The most leases that one statement ends. Writers of their keys wait meanwhile. */
export const REMOVAL_LEASES = 1000
/** The `expires_at` of a hold after a renewal of its own row. */
export const RENEWED_END: string = `greatest(least(expires_at, @.clock() + ${LONGEST_MS}), @.clock() + ttl)`

/** The condition that a row is a hold or a lease. A database that has gone back may know a holder only as one who waits. */
export const IS_GRANTED = '(h.name IS NULL OR h.token IS NOT NULL)'

/** The condition that a lock is that of a shard of entities or runs, with or without a namespace. */
export const isShard = (name: string): string => `(${name} LIKE 'entity/%@%#%' OR ${name} LIKE '~%~entity/%@%#%')`

/** The condition that such a lock is that of a part of a shard (decision 157). Its name has two more bytes. */
const isPart = (name: string): string => `(${isShard(name)} AND encode(${name}, 'escape') ~ '#[0-9]+/[1-4]$')`

/** The conditions that find the holders of a lock, and its line, by the index `holds_line`. */
const holdersOf = (name: string): string => `@.short(name) = @.short(${name}) AND (token IS NULL)::int = 0`
const lineOf = (name: string): string => `@.short(name) = @.short(${name}) AND (token IS NULL)::int = 1`

export const LOCKS: string = `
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
  -- A renewal that leaves its page must check its key against all versions that an open snapshot keeps.
) WITH (fillfactor = 10);
-- A hash index takes values of any length.
CREATE INDEX holds_name ON @.holds USING hash (name);
CREATE INDEX holds_line ON @.holds (@.short(name), ((token IS NULL)::int), place);
CREATE INDEX holds_leases ON @.holds (holder) WHERE name IS NULL;

-- Renews the place of a process in the line, or takes one, and takes the lock if it is free. Returns the token, or null
-- if the process must wait. 'other' is the number of permits with which others use the name.
CREATE OR REPLACE FUNCTION @.acquire(
  in_holder bigint, in_name bytea, in_permits bigint, in_total bigint, in_value bytea, in_ttl bigint, in_delay bigint,
  waits boolean, OUT token bigint, OUT other bigint
) ${PLANNED} AS $$
#variable_conflict use_column
DECLARE
  own @.holds%ROWTYPE;
  head @.holds%ROWTYPE;
  moment bigint;
  used bigint;
BEGIN
  PERFORM @.era(), pg_advisory_xact_lock(hashtext('@.holds'), hashtext(encode(in_name, 'hex')));
  moment := @.clock();
  DELETE FROM @.holds WHERE ${holdersOf('in_name')} AND holder <> in_holder AND expires_at + delay < moment;
  INSERT INTO @.holds AS h (holder, name, permits, total, value, ttl, delay, expires_at)
    VALUES (in_holder, in_name, in_permits, in_total, in_value, in_ttl, in_delay, moment + in_ttl)
    ON CONFLICT (holder) DO UPDATE SET expires_at = excluded.expires_at RETURNING * INTO own;
  token := own.token;
  IF token IS NOT NULL OR own.name IS NULL THEN RETURN; END IF;
  -- Each request was compared with those before it, so the first one and the holders speak for all.
  SELECT * INTO head FROM @.holds WHERE ${lineOf('in_name')} AND expires_at >= moment ORDER BY place LIMIT 1;
  DELETE FROM @.holds WHERE ${lineOf('in_name')} AND place < head.place AND expires_at < moment;
  SELECT coalesce(sum(permits), 0), coalesce(min(nullif(total, in_total)), nullif(head.total, in_total)) INTO used, other
  FROM @.holds WHERE ${holdersOf('in_name')};
  IF other IS NULL AND head.holder = in_holder AND in_permits + used <= in_total
  THEN
    token := nextval('@.numbers');
    UPDATE @.holds h SET token = acquire.token WHERE holder = in_holder;
  ELSIF other IS NOT NULL OR NOT waits THEN
    DELETE FROM @.holds WHERE holder = in_holder;
  END IF;
END $$;

-- Ends a hold, a wait or a lease. The process that waits with the value 'successor' moves to the front of the line.
CREATE OR REPLACE FUNCTION @.release(in_holder bigint, successor bytea) RETURNS void ${PLPGSQL} AS $$
#variable_conflict use_column
DECLARE
  own bytea;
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
  PERFORM @.clear_leases(ARRAY[in_holder]);
END $$;

-- Returns whether a token is that of a present holder. The holder then keeps its lock until the transaction ends.
-- The owner of a shard of entities from before the floor may remember states that the database has lost.
-- The owner of a part also needs and keeps a permit of the whole shard, whose next owner waits only for the permits.
CREATE OR REPLACE FUNCTION @.is_held(in_name bytea, in_token bigint) RETURNS boolean ${PLANNED} AS $$
DECLARE
  own record;
  whole bytea;
BEGIN
  SELECT value, total INTO own FROM @.holds WHERE ${holdersOf('in_name')} AND token = in_token AND expires_at > @.clock()
    AND (NOT ${isShard('in_name')} OR in_token > (SELECT @.era())) FOR KEY SHARE;
  IF NOT FOUND OR own.total > 1 OR NOT ${isPart('in_name')} THEN RETURN FOUND; END IF;
  whole := substr(in_name, 1, length(in_name) - 2);
  PERFORM FROM @.holds WHERE ${holdersOf('whole')} AND total > 1 AND value = own.value AND token > in_token
    AND expires_at > @.clock() ORDER BY token LIMIT 1 FOR KEY SHARE;
  RETURN FOUND;
END $$;

-- Renews holds and leases. Returns those that still exist.
-- A renewal and a fenced write do not wait for each other. The end of a hold still waits for its writes.
CREATE OR REPLACE FUNCTION @.renew(holders bigint[]) RETURNS SETOF bigint LANGUAGE sql AS $$
  UPDATE @.holds h SET expires_at = ${RENEWED_END}
  WHERE ${IS_GRANTED} AND holder = ANY (ARRAY(SELECT holder FROM @.holds WHERE holder = ANY (holders) ORDER BY holder FOR NO KEY UPDATE))
  RETURNING holder
$$;

-- Ends some of the leases whose owners have not renewed them.
-- A lease whose row is locked stays until a later round.
CREATE OR REPLACE FUNCTION @.end_leases() RETURNS void ${PLANNED} AS $$
DECLARE
  moment bigint := @.clock();
  ended bigint[] := ARRAY(
    SELECT holder FROM @.holds WHERE name IS NULL AND expires_at < moment LIMIT ${REMOVAL_LEASES} FOR UPDATE SKIP LOCKED
  );
BEGIN
  IF cardinality(ended) > 0 THEN
    DELETE FROM @.holds WHERE holder = ANY (ended);
    PERFORM @.clear_leases(ended);
  END IF;
  PERFORM @.end_programs(moment);
END $$;

-- Returns the first call in the line of a lock, if the lock has room for it.
CREATE OR REPLACE FUNCTION @.next_holder(in_name bytea) RETURNS bigint ${PLANNED} STABLE AS $$
DECLARE
  moment bigint := @.clock();
BEGIN
  RETURN (
    SELECT holder FROM (SELECT * FROM @.holds WHERE ${lineOf('in_name')} AND expires_at >= moment ORDER BY place LIMIT 1) head
    WHERE total - permits >= (SELECT coalesce(sum(permits), 0) FROM @.holds WHERE ${holdersOf('in_name')} AND expires_at + delay >= moment)
  );
END $$;

-- Renews the places in lines that no program carries. Returns the calls that must go on waiting.
CREATE OR REPLACE FUNCTION @.keep_places(holders bigint[]) RETURNS SETOF bigint ${PLANNED} AS $$
DECLARE
  moment bigint := @.clock();
BEGIN
  UPDATE @.holds SET expires_at = moment + ttl WHERE holder = ANY (ARRAY(
    SELECT holder FROM @.holds WHERE holder = ANY (holders) AND name IS NOT NULL AND expires_at < ${CARRIED}
      AND expires_at - moment NOT BETWEEN ttl * 3 / 4 AND ttl + ${LONGEST_MS}
    FOR NO KEY UPDATE SKIP LOCKED
  ));
  RETURN QUERY SELECT w.holder FROM @.holds w WHERE w.holder = ANY (holders)
    AND CASE WHEN w.name IS NOT NULL AND w.token IS NULL THEN w.holder IS DISTINCT FROM @.next_holder(w.name) END;
END $$;

-- Renews places in lines. Returns the calls that must go on waiting.
CREATE OR REPLACE FUNCTION @.keep_waiting(holders bigint[]) RETURNS SETOF bigint ${PLPGSQL} AS $$
BEGIN
  -- Do not wait for the disk: a call whose renewal is lost at most takes a new place.
  PERFORM set_config('synchronous_commit', 'off', true), @.end_programs(@.clock());
  RETURN QUERY SELECT @.keep_places(holders);
END $$;
`

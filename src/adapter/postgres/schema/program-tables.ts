/**
 * Contains the SQL by which a program renews its shards, consumers and memberships without writing their rows
 * (docs/decisions/0101-an-idle-program-makes-one-poll.md). It belongs to version 4 of the tables.
 */

import { CONNECTIONS, MEMBERS_LOCK, PRESENCE_MS } from './peer-tables.ts'
import { PLANS } from './plans.ts'

/** The `expires_at` of a hold that lasts as long as the beats of its program. */
export const CARRIED: number = 2 ** 52
const PROGRAMS_LOCK = "hashtext('@.programs'), 0"
const lockOf = (program: string): string => `hashtext('@.beats'), hashint8(${program})`
/** No term beyond a `ttl` is longer. An end that is further away shows that the clock has stepped back. */
const LONGEST_MS = 15_000
/** The `expires_at` of a hold after a renewal of its own row. */
export const RENEWED_END: string = `greatest(least(expires_at, @.clock() + ${LONGEST_MS}), @.clock() + ttl)`
/** New statistics would add to the WAL each minute, and a truncation would lock the table. */
const RENEWED = 'autovacuum_analyze_threshold = 2000000000, vacuum_truncate = false'

/**
 * The keys of `beats` and `sightings` end with a time that only grows. So a backward scan meets the present version of a
 * row first, however many dead ones an open snapshot keeps.
 */
export const PROGRAM_TABLES: string = `
-- The holds that each program carries, and until when.
CREATE TABLE @.programs (id bigint PRIMARY KEY, holders bigint[] NOT NULL);
CREATE TABLE @.beats (program bigint, until bigint, at bigint NOT NULL, PRIMARY KEY (program, until)) WITH (${RENEWED});

-- When a member, or a program with these consumers, was last there.
CREATE UNLOGGED TABLE @.sightings (id bigint, at bigint, consumers bigint[], PRIMARY KEY (id, at)) WITH (${RENEWED});

CREATE FUNCTION @.last_beat(in_program bigint) RETURNS SETOF bigint LANGUAGE sql STABLE AS
$$ SELECT until FROM @.beats WHERE program = in_program ORDER BY until DESC LIMIT 1 $$;

CREATE FUNCTION @.last_sighting(in_id bigint) RETURNS SETOF bigint LANGUAGE sql STABLE AS
$$ SELECT at FROM @.sightings WHERE id = in_id ORDER BY at DESC LIMIT 1 $$;

-- Gives carried holds an end of their own again. Returns those that stay carried, because their rows are locked.
CREATE FUNCTION @.put_down(holders bigint[], ends bigint) RETURNS bigint[] LANGUAGE plpgsql ${PLANS} AS $$
BEGIN
  UPDATE @.holds SET expires_at = ends WHERE holder = ANY (ARRAY(
    SELECT holder FROM @.holds WHERE holder = ANY (holders) AND expires_at = ${CARRIED} FOR NO KEY UPDATE SKIP LOCKED
  ));
  RETURN ARRAY(SELECT holder FROM @.holds WHERE holder = ANY (holders) AND expires_at = ${CARRIED});
END $$;

-- Renews these holds of a program for a term, and lets its other ones end with its former term. Returns those that it
-- has not renewed, because they are gone or their rows are locked.
CREATE FUNCTION @.carry(in_program bigint, term bigint, in_holders bigint[])
RETURNS TABLE (id bigint, "isGone" boolean) LANGUAGE plpgsql ${PLANS} SET lock_timeout = '1s' AS $$
DECLARE
  moment bigint;
  former bigint;
  ends bigint;
  known bigint[];
  added bigint[];
BEGIN
  PERFORM pg_advisory_xact_lock_shared(${PROGRAMS_LOCK}), pg_advisory_xact_lock(${lockOf('in_program')});
  PERFORM @.check_marks('engine', 'open');
  SELECT p.holders, until INTO known, former FROM @.programs p, @.last_beat(p.id) until WHERE p.id = in_program;
  IF known IS DISTINCT FROM in_holders THEN
    known := in_holders || @.put_down(ARRAY(SELECT unnest(known) EXCEPT SELECT unnest(in_holders)), former);
    INSERT INTO @.programs VALUES (in_program, known) ON CONFLICT ON CONSTRAINT programs_pkey DO UPDATE SET holders = known;
  END IF;
  IF cardinality(in_holders) > (SELECT count(*) FROM @.holds WHERE holder = ANY (in_holders) AND expires_at = ${CARRIED}) THEN
    SELECT array_agg(holder), max(expires_at) INTO added, ends FROM (
      SELECT holder, expires_at FROM @.holds WHERE holder = ANY (in_holders) AND expires_at < ${CARRIED} AND name IS NOT NULL
      FOR NO KEY UPDATE SKIP LOCKED
    ) free;
    UPDATE @.holds SET expires_at = ${CARRIED} WHERE holder = ANY (added);
    RETURN QUERY SELECT given, h.name IS NULL FROM unnest(in_holders) given LEFT JOIN @.holds h ON h.holder = given
      WHERE h.expires_at IS DISTINCT FROM ${CARRIED};
  END IF;
  moment := @.clock();
  ends := greatest(ends, moment + term);
  -- Never shorten an earlier term, on which the holder may rely. It moves with a clock that has stepped back.
  UPDATE @.beats SET until = greatest(ends, former + 1 - greatest(at - moment, 0)), at = moment
  WHERE program = in_program AND until = former;
  IF NOT FOUND THEN INSERT INTO @.beats VALUES (in_program, ends, moment); END IF;
END $$;

-- Puts down the holds of the programs whose term ends before a time. Returns whether it has removed a program.
CREATE FUNCTION @.end_programs(before bigint) RETURNS boolean LANGUAGE plpgsql ${PLANS} AS $$
DECLARE
  silent bigint;
  own record;
  has_ended boolean := false;
BEGIN
  FOR silent IN SELECT id FROM @.programs, @.last_beat(id) until WHERE until < before LOOP
    CONTINUE WHEN NOT pg_try_advisory_xact_lock(${lockOf('silent')});
    -- Look again, because a renewal may have committed meanwhile.
    SELECT holders, until INTO own FROM @.programs, @.last_beat(id) until WHERE id = silent AND until < before;
    CONTINUE WHEN NOT FOUND;
    CONTINUE WHEN cardinality(@.put_down(own.holders, own.until)) > 0;
    DELETE FROM @.programs WHERE id = silent;
    DELETE FROM @.beats WHERE program = silent AND until = own.until;
    has_ended := true;
  END LOOP;
  RETURN has_ended;
END $$;

-- A migration copies each hold with the time that its row has left.
CREATE FUNCTION @.end_all_programs() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  PERFORM pg_advisory_xact_lock(${PROGRAMS_LOCK});
  WHILE EXISTS (SELECT FROM @.programs, @.last_beat(id)) LOOP
    IF NOT @.end_programs(${CARRIED}) THEN PERFORM pg_sleep(0.01); END IF;
  END LOOP;
  RETURN NEW;
END $$;
CREATE TRIGGER end_all_programs BEFORE UPDATE ON @.marks FOR EACH ROW
WHEN (NEW.subject = 'engine' AND OLD.state = 'open' AND NEW.state <> 'open') EXECUTE FUNCTION @.end_all_programs();

-- A renewal that leaves its page must check its key against all versions that an open snapshot keeps.
ALTER TABLE @.holds SET (fillfactor = 10);
CREATE INDEX holds_leases ON @.holds (holder) WHERE name IS NULL;

-- Renews holds and leases. Returns those that still exist.
-- A renewal and a fenced write do not wait for each other. The end of a hold still waits for its writes.
CREATE OR REPLACE FUNCTION @.renew(holders bigint[]) RETURNS SETOF bigint LANGUAGE sql AS $$
  UPDATE @.holds SET expires_at = ${RENEWED_END}
  WHERE holder = ANY (ARRAY(SELECT holder FROM @.holds WHERE holder = ANY (holders) ORDER BY holder FOR NO KEY UPDATE))
  RETURNING holder
$$;

-- Ends the leases whose owners have not renewed them.
-- A lease whose row is locked stays until a later round.
CREATE OR REPLACE FUNCTION @.end_leases() RETURNS void LANGUAGE plpgsql ${PLANS} AS $$
DECLARE
  moment bigint := @.clock();
BEGIN
  PERFORM @.release(holder, NULL) FROM (
    SELECT holder FROM @.holds WHERE name IS NULL AND expires_at < moment FOR UPDATE SKIP LOCKED
  ) ended;
  PERFORM @.end_programs(moment);
END $$;

-- Renews the places in lines that no program carries. Returns the calls that must go on waiting.
CREATE FUNCTION @.keep_places(holders bigint[]) RETURNS SETOF bigint LANGUAGE plpgsql ${PLANS} AS $$
DECLARE
  moment bigint := @.clock();
BEGIN
  UPDATE @.holds SET expires_at = moment + ttl WHERE holder = ANY (ARRAY(
    SELECT holder FROM @.holds WHERE holder = ANY (holders) AND name IS NOT NULL AND expires_at < ${CARRIED}
      AND expires_at - moment NOT BETWEEN ttl * 3 / 4 AND ttl + ${LONGEST_MS}
    FOR NO KEY UPDATE SKIP LOCKED
  ));
  RETURN QUERY SELECT w.holder FROM @.holds w WHERE w.holder = ANY (holders) AND (
    EXISTS (
      SELECT FROM @.holds h WHERE h.name = w.name AND h.token IS NULL AND h.place < w.place AND h.expires_at >= moment
      OFFSET 0
    ) OR w.total < w.permits + (
      SELECT sum(h.permits) FROM @.holds h WHERE h.name = w.name AND h.token IS NOT NULL AND h.expires_at + h.delay >= moment
    )
  );
END $$;

-- Renews places in lines. Returns the calls that must go on waiting.
CREATE OR REPLACE FUNCTION @.keep_waiting(holders bigint[]) RETURNS SETOF bigint LANGUAGE plpgsql AS $$
BEGIN
  -- Do not wait for the disk: a call whose renewal is lost at most takes a new place.
  PERFORM set_config('synchronous_commit', 'off', true), @.end_programs(@.clock());
  RETURN QUERY SELECT @.keep_places(holders);
END $$;

CREATE FUNCTION @.sight(in_id bigint, in_consumers bigint[]) RETURNS void LANGUAGE plpgsql ${PLANS} AS $$
BEGIN
  UPDATE @.sightings SET at = @.clock(), consumers = in_consumers
  WHERE id = in_id AND at = (SELECT * FROM @.last_sighting(in_id));
  IF NOT FOUND THEN INSERT INTO @.sightings VALUES (in_id, @.clock(), in_consumers) ON CONFLICT DO NOTHING; END IF;
END $$;

-- The other members that are silent, or whose connection has closed, and those that have left long ago.
CREATE FUNCTION @.lost_members(own bigint, moment bigint) RETURNS SETOF bigint LANGUAGE sql STABLE AS $$
  SELECT id FROM @.members WHERE id <> own AND (
    (expires_at < moment OR room IS NOT NULL AND expires_at > moment + ${4 * LONGEST_MS})
    AND (room IS NULL OR NOT EXISTS (SELECT FROM @.last_sighting(id) at WHERE at + ${PRESENCE_MS} >= moment))
    OR listener IS NOT NULL AND listener NOT IN (${CONNECTIONS})
  )
$$;

-- Removes the other members that are silent, or whose connection has closed.
CREATE OR REPLACE FUNCTION @.sweep_members(own bigint) RETURNS void LANGUAGE plpgsql ${PLANS} AS $$
DECLARE
  moment bigint := @.clock();
  lost bigint[] := ARRAY(SELECT * FROM @.lost_members(own, moment));
BEGIN
  IF cardinality(lost) = 0 OR NOT pg_try_advisory_xact_lock(${MEMBERS_LOCK}) THEN RETURN; END IF;
  PERFORM @.depart(id) FROM unnest(lost) id;
  WITH forgotten AS (DELETE FROM @.members WHERE room IS NULL AND expires_at < moment RETURNING id)
  DELETE FROM @.parcels WHERE receiver = ANY (ARRAY(SELECT id FROM forgotten));
END $$;

-- The consumers of a queue, or of all, that have been there within the last 15 seconds.
CREATE OR REPLACE FUNCTION @.present(in_queue text) RETURNS SETOF @.consumers LANGUAGE sql STABLE AS $$
  SELECT c.id, c.queue, c.name, greatest(c.seen_at, s.at) FROM @.consumers c
  LEFT JOIN (SELECT consumer, max(at) AS at FROM @.sightings, unnest(consumers) consumer GROUP BY consumer) s ON s.consumer = c.id
  WHERE (in_queue IS NULL OR c.queue = in_queue) AND greatest(c.seen_at, s.at) > @.clock() - 15000
$$;

-- The consumers of a queue, or of all. Those with the same name count as one.
CREATE OR REPLACE FUNCTION @.consumer_states(in_queue text) RETURNS TABLE (
  queue text, consumer text, "lastPollMs" float8, unsettled float8, "oldestUnsettledMs" float8
) LANGUAGE sql STABLE AS $$
  SELECT c.queue, c.name, @.clock() - max(c.seen_at)::float8, (
    SELECT count(*)::float8 FROM @.messages m WHERE m.queue = c.queue AND state = 'held' AND m.consumer = c.name
  ), coalesce(@.clock() - (
    SELECT min(taken_at)::float8 FROM @.messages m WHERE m.queue = c.queue AND state = 'held' AND m.consumer = c.name
  ), 0)
  FROM @.present(in_queue) c GROUP BY c.queue, c.name ORDER BY c.queue, c.name
$$;

-- Deletes results whose time is over, and consumers that are gone, also those of queues that nobody uses any more.
CREATE OR REPLACE FUNCTION @.forget_old() RETURNS void LANGUAGE sql AS $$
  DELETE FROM @.results WHERE ctid = ANY (ARRAY(
    SELECT ctid FROM @.results WHERE until <= (SELECT @.clock()) ORDER BY until LIMIT 10000 FOR UPDATE SKIP LOCKED
  ));
  DELETE FROM @.sightings WHERE ctid = ANY (ARRAY(
    SELECT ctid FROM @.sightings WHERE at < @.clock() - 60000 FOR UPDATE SKIP LOCKED
  ));
  DELETE FROM @.consumers WHERE ctid = ANY (ARRAY(
    SELECT ctid FROM @.consumers WHERE seen_at < @.clock() - 60000 AND id NOT IN (SELECT unnest(consumers) FROM @.sightings)
    FOR UPDATE SKIP LOCKED
  ))
$$;
`

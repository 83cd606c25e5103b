/** Contains the SQL that ends the leases, messages, dead letters and other rows of queues whose time is over. */

import { OMITTED } from '../../../contract/convention/retention.ts'
import { ERA_MS } from './eras.ts'
import { PLANNED, PLPGSQL } from './sql.ts'

/** How many workers a message has lost in a row, as `lossesOf` reads it. */
export const LOSSES = `CASE WHEN position('"WorkerLost"' IN substr(last_error, 1, 24)) > 0
      THEN 1 + (position('"once more, ' IN substr(last_error, 1, 56)) > 0)::int
        + 2 * (position('"again, ' IN substr(last_error, 1, 48)) > 0)::int ELSE 0 END`
const LIVE = "FROM @.messages WHERE queue = in_queue AND deduplication = k.id AND state <> 'dead'"

/** Returns the SQL for the earliest time of each queue that has such rows. It reads one entry of an index for each. */
function earliest(name: string, time: string, rows: string): string {
  const first = (after: string): string =>
    `SELECT queue, ${time} FROM ${rows} queue > ${after} ORDER BY queue, ${time} LIMIT 1`
  return `${name} (name, at) AS ((${first("''")}) UNION ALL SELECT next.* FROM ${name} e, LATERAL (${first('e.name')}) next)`
}

export const TENDING: string = `
-- Ends leases, messages, dead letters and windows whose time is over. The lock of the queue must be held.
CREATE OR REPLACE FUNCTION @.tend_alone(in_queue text, rules @.queues) RETURNS void ${PLPGSQL} AS $$
DECLARE
  moment bigint := @.clock();
  late record;
  ids bigint[];
  forgotten tid[];
BEGIN
  -- Statistics must also work for a queue that is marked.
  IF EXISTS (SELECT FROM @.marks WHERE subject IN ('engine', 'queue ' || in_queue) AND state <> 'open') THEN RETURN; END IF;
  IF EXISTS (SELECT FROM @.undecided WHERE queue = in_queue) THEN PERFORM @.decide_free(in_queue); END IF;
  -- A consumer that works on suspects alone has negative tokens.
  FOR late IN SELECT id, consumer, taken_at, token, ${LOSSES} AS losses FROM @.messages
    WHERE queue = in_queue AND state = 'held' AND lease_ends <= moment
    ORDER BY lease_ends LIMIT 1000 FOR UPDATE SKIP LOCKED
  LOOP
    IF late.taken_at IS NULL THEN
      PERFORM @.free(in_queue, ARRAY[late.id]);
      CONTINUE;
    END IF;
    PERFORM @.fail(in_queue, late.id, convert_to(json_build_object('name', 'WorkerLost', 'message',
      CASE late.losses WHEN 0 THEN '' WHEN 1 THEN 'once more, ' ELSE 'again, ' END ||
      format('the worker ''%s'' did not extend its lease while it worked on this message', late.consumer))::text, 'UTF8'),
      0, late.token > 0 OR late.losses = 3);
  END LOOP;
  ids := ARRAY(
    SELECT id FROM @.messages WHERE queue = in_queue AND expires_at <= moment AND state NOT IN ('dead', 'next')
    ORDER BY expires_at LIMIT 10000 FOR UPDATE SKIP LOCKED
  );
  IF cardinality(ids) > 0 THEN PERFORM @.bury(in_queue, ids, 'expired'); END IF;
  ids := ARRAY(
    SELECT id FROM @.messages WHERE queue = in_queue AND state = 'dead' AND died_at <= moment - nullif(rules.dead_ms, ${OMITTED.deadKeepMs})
    ORDER BY died_at LIMIT 10000 FOR UPDATE SKIP LOCKED
  );
  IF cardinality(ids) > 0 THEN PERFORM @.remove(in_queue, ids); END IF;
  forgotten := ARRAY(
    SELECT ctid FROM @.known WHERE queue = in_queue AND look_at BETWEEN 0 AND moment ORDER BY look_at LIMIT 1000 FOR UPDATE SKIP LOCKED
  );
  IF cardinality(forgotten) = 0 THEN RETURN; END IF;
  -- The id of a live message stays, because only its row stops a sender whose snapshot lacks the message.
  DELETE FROM @.known k WHERE ctid = ANY (forgotten) AND until <= moment AND NOT EXISTS (SELECT ${LIVE} OFFSET 0);
  UPDATE @.known k SET look_at = greatest(until, (
    SELECT max(greatest(2 * moment - sent_at, moment + 60000)) ${LIVE}
  )) WHERE ctid = ANY (forgotten);
END $$;

-- Messages expire only when somebody tends their queue, which may have no consumer. So the reader of notices does.
CREATE OR REPLACE FUNCTION @.tend(in_queue text, rules @.queues) RETURNS void ${PLPGSQL} SET standard_conforming_strings = on AS $$
DECLARE
  source text;
BEGIN
  IF strpos(in_queue, 'troupe/dead/') > 0 THEN
    source := regexp_replace(in_queue, '^([^~]*~)?troupe/dead/[a-z]+/', '\\1');
    IF pg_try_advisory_xact_lock(hashtext('@.messages'), hashtext(source)) THEN
      PERFORM @.tend_alone(source, @.rules(source));
    END IF;
  END IF;
  PERFORM @.tend_alone(in_queue, rules);
END $$;

-- Tends a queue, unless another statement has its lock. Returns whether it has.
CREATE OR REPLACE FUNCTION @.try_tend(in_queue text) RETURNS boolean ${PLANNED} SET lock_timeout = '100ms' AS $$
BEGIN
  IF NOT pg_try_advisory_xact_lock(hashtext('@.messages'), hashtext(in_queue)) THEN RETURN false; END IF;
  PERFORM @.tend(in_queue, @.rules(in_queue));
  RETURN true;
EXCEPTION WHEN lock_not_available THEN
  RETURN false;
END $$;

-- The queues in which 'tend' has work.
CREATE OR REPLACE FUNCTION @.untended() RETURNS SETOF text ${PLANNED} AS $$
DECLARE
  moment bigint := @.clock();
BEGIN
  RETURN QUERY WITH RECURSIVE
    ${earliest('held', 'lease_ends', "@.messages WHERE state = 'held' AND")},
    ${earliest('expiring', 'expires_at', "@.messages WHERE expires_at IS NOT NULL AND state NOT IN ('dead', 'next') AND")},
    ${earliest('dead', 'died_at', "@.messages WHERE state = 'dead' AND")},
    ${earliest('ids', 'look_at', '@.known WHERE look_at >= 0 AND')}
  SELECT DISTINCT name FROM (
    TABLE held UNION ALL TABLE expiring UNION ALL TABLE ids UNION ALL SELECT name, at + nullif((@.rules(name)).dead_ms, ${OMITTED.deadKeepMs}) FROM dead
    UNION ALL SELECT queue, 0 FROM @.undecided
  ) due WHERE at <= moment AND NOT EXISTS (
    SELECT FROM @.marks WHERE subject IN ('engine', 'queue ' || name) AND state <> 'open'
  );
END $$;

-- Deletes results, rates and eras whose time is over, and consumers that are gone. Adds the tallies up.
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
  ));
  DELETE FROM @.rates WHERE ctid = ANY (ARRAY(
    SELECT r.ctid FROM @.rates r JOIN @.queues q ON q.name = r.queue
    WHERE key <> '' AND r.filled_at < (SELECT @.clock()) - key_rate_ms AND (r.held_until > @.clock()) IS NOT TRUE
    FOR UPDATE OF r SKIP LOCKED
  ));
  DELETE FROM @.era_marks WHERE number < (SELECT max(number) FROM @.eras);
  DELETE FROM @.eras WHERE number < (SELECT max(number) FROM @.eras WHERE number < (SELECT @.clock() - ${ERA_MS}) * 1000);
  SELECT @.add_up()
$$;
`

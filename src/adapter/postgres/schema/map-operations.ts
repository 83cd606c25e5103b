/** Contains the SQL of transactions, and of the outcomes of statements. It belongs to version 2. */

import { RECORDS } from './topic-tables.ts'

/** For how long the outcome of a statement is known. */
export const OUTCOME_MS = 3_600_000

/** The parameters for the changes, messages and records of a transaction or handler, and their names alone. */
export const EFFECTS: string = `maps text[], kinds text[], map_keys bytea[], map_values bytea[], conditions bigint[], map_ttls bigint[],
  keeps bigint[], targets text[], keys bytea[], payloads bytea[], headers text[], priorities bigint[], delays bigint[],
  dues bigint[], ttls bigint[], ids bytea[], modes text[], windows bigint[], is_staged boolean, ${RECORDS}`
const EFFECT_NAMES = EFFECTS.replaceAll(/ (\w+\[\]|boolean)/g, '')

/**
 * A statement takes the locks of all its maps before it reads a key or the clock, and holds them until it is committed.
 * That is two-phase locking, so transactions are strictly serializable. Absent keys are locked with their map.
 */
export const MAP_OPERATIONS: string = `
-- The statements that have changed something, each with the positions of these calls. A cancelled statement has none.
CREATE TABLE @.outcomes (sent_at bigint, id bigint, done bigint[] NOT NULL, PRIMARY KEY (sent_at, id));

CREATE FUNCTION @.note_outcome(in_sent_at bigint, in_id bigint, in_done bigint[]) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  INSERT INTO @.outcomes VALUES (in_sent_at, in_id, in_done) ON CONFLICT DO NOTHING;
  IF NOT FOUND THEN RAISE EXCEPTION 'a question for its outcome has cancelled the statement' USING ERRCODE = '40001'; END IF;
END $$;

-- Tells the outcome of a call. Cancels its statement, unless that has taken effect.
CREATE FUNCTION @.outcome(in_sent_at bigint, in_id bigint, at bigint) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
  known bigint[];
BEGIN
  INSERT INTO @.outcomes AS o VALUES (in_sent_at, in_id, '{}') ON CONFLICT (sent_at, id) DO UPDATE SET done = o.done
    RETURNING done INTO known;
  IF at = ANY (known) THEN RETURN 'committed'; END IF;
  RETURN CASE WHEN in_sent_at > @.clock() - ${OUTCOME_MS} THEN 'not-committed' ELSE 'unknown' END;
END $$;

-- Rows stay twice as long as they are trusted, so that a cancellation outlives its statement.
CREATE FUNCTION @.forget_outcomes() RETURNS void LANGUAGE sql AS $$
  DELETE FROM @.outcomes WHERE ctid = ANY (ARRAY(
    SELECT ctid FROM @.outcomes WHERE sent_at < (SELECT @.clock() - ${2 * OUTCOME_MS}) ORDER BY sent_at
    LIMIT 10000 FOR UPDATE SKIP LOCKED
  ))
$$;

-- All take the locks of maps in the same order, so that they do not block each other.
CREATE FUNCTION @.lock_maps(maps text[]) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  PERFORM @.lock_map(map) FROM (SELECT DISTINCT map FROM unnest(maps) map ORDER BY map) sorted;
END $$;

-- Draws revisions, and returns the first. Other maps may get some of the following numbers too, but not those whose
-- locks the caller holds.
CREATE FUNCTION @.draw(count int) RETURNS bigint LANGUAGE plpgsql AS $$
BEGIN
  RETURN (SELECT min(nextval('@.numbers')) FROM generate_series(1, count));
END $$;

-- Commits a transaction. Returns its revision, or null if the fence is outdated.
CREATE FUNCTION @.transact(in_sent_at bigint, in_id bigint, in_fence bytea, in_token bigint, ${EFFECTS})
RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
  newest bigint;
BEGIN
  IF in_fence IS NOT NULL AND NOT @.is_held(in_fence, in_token) THEN RETURN NULL; END IF;
  newest := @.take_effect(${EFFECT_NAMES});
  PERFORM @.note_outcome(in_sent_at, in_id, '{1}');
  RETURN coalesce(newest, nextval('@.numbers'));
END $$;

-- Acknowledges a delivery together with the effects of its handler.
CREATE FUNCTION @.finish(
  in_queue text, in_id bigint, in_token bigint, arrived bytea, result bytea, result_ms bigint, ${EFFECTS}
) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  -- Lock maps before messages, as a transaction does.
  IF cardinality(maps) > 0 THEN PERFORM @.lock_maps(maps); END IF;
  PERFORM @.commit(in_queue, in_id, in_token, arrived, result, result_ms, ${Array(15).fill('NULL').join(', ')});
  PERFORM @.take_effect(${EFFECT_NAMES});
END $$;
`

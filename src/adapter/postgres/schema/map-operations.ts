/** Contains the SQL of the operations that read and change keys, and of transactions. It belongs to version 2. */

import { PLANS } from './plans.ts'
import { RECORD_NAMES, RECORDS } from './topic-tables.ts'

/** For how long the outcome of a statement is known. */
export const OUTCOME_MS = 3_600_000

/** The parameters for the changes, messages and records of a transaction or handler, and their names alone. */
export const EFFECTS: string = `maps text[], kinds text[], map_keys bytea[], map_values bytea[], conditions bigint[], map_ttls bigint[],
  keeps bigint[], targets text[], keys bytea[], payloads bytea[], headers text[], priorities bigint[], delays bigint[],
  dues bigint[], ttls bigint[], ids bytea[], modes text[], windows bigint[], is_staged boolean, ${RECORDS}`
const EFFECT_NAMES = EFFECTS.replaceAll(/ (\w+\[\]|boolean)/g, '')

/** The parts of `apply` that later versions keep. They are released, and must not change. */
export const APPLY: Readonly<Record<'head' | 'begin' | 'read' | 'increment' | 'throttleAndWrite' | 'store', string>> = {
  head: `FUNCTION @.apply(
  maps text[], kinds text[], keys bytea[], in_values bytea[], conditions bigint[], ttls bigint[], keeps bigint[],
  amounts bigint[], lows bigint[], highs bigint[], in_sent_at bigint, in_id bigint, in_fence bytea, in_token bigint
) RETURNS TABLE (at bigint, revision bigint, present bigint, value bytea, ttl float8, number bigint)
LANGUAGE plpgsql ${PLANS} AS $$
#variable_conflict use_column
DECLARE
  is_json boolean := (SELECT codec = 'json' FROM @.about);
  micros bigint;
  moment bigint;
  first bigint;
  each record;
  -- The key of the previous call, as that call has left it.
  held @.entries%ROWTYPE;
  written bytea;
  is_change boolean;`,
  begin: `done bigint[]; done_maps text[]; done_keys bytea[]; done_values bytea[]; revisions bigint[]; ends bigint[];
BEGIN
  IF in_fence IS NOT NULL AND NOT @.is_held(in_fence, in_token) THEN RETURN; END IF;
  PERFORM @.lock_maps(maps);
  micros := extract(epoch FROM clock_timestamp()) * 1000000;
  moment := (micros + 500) / 1000;
  first := @.draw(cardinality(keys));`,
  read: `FOR each IN SELECT * FROM unnest(maps, kinds, keys, in_values, conditions, ttls, keeps, amounts, lows, highs)
    WITH ORDINALITY g(map, kind, key, value, condition, ttl, keeps, amount, low, high, at)
    ORDER BY g.map COLLATE "C", g.key, g.at
  LOOP
    IF held.key IS DISTINCT FROM each.key OR held.map <> each.map THEN
      SELECT * INTO held FROM @.entries e
        WHERE e.map = each.map AND e.key =`,
  increment: `AND (e.expires_at IS NULL OR e.expires_at > moment);
      held.map := each.map;
      held.key := each.key;
    END IF;
    at := each.at; revision := NULL; present := held.revision; ttl := held.expires_at - moment; number := NULL;
    value := CASE WHEN each.kind = 'swap' THEN held.value END;
    IF each.kind = 'increment' THEN
      number := CASE WHEN present IS NULL THEN 0 ELSE @.counter_of(held.value, is_json) END;
      is_change := number + each.amount BETWEEN each.low AND each.high;
      written := @.counter_bytes(number + each.amount, is_json);`,
  throttleAndWrite: `is_change := number <= each.high;
      written := @.counter_bytes(micros + number, is_json);
      -- The key must not expire before its debt has ended, although the clock of keys is rounded.
      each.ttl := number / 1000 + 2;
    ELSE
      written := CASE WHEN each.kind = 'touch' THEN held.value ELSE each.value END;
      is_change := each.kind <> 'expect' AND (written IS NOT NULL OR present IS NOT NULL);
    END IF;`,
  store: `IF is_change AND (each.condition IS NULL OR each.condition = coalesce(present, 0)) THEN
      revision := first + at - 1;
      IF each.keeps IS NULL OR present IS NULL THEN held.expires_at := moment + each.ttl; END IF;
      held.value := written;
      held.revision := CASE WHEN written IS NOT NULL THEN revision END;
      done := done || at; done_maps := done_maps || each.map; done_keys := done_keys || each.key;
      done_values := done_values || written; revisions := revisions || revision; ends := ends || held.expires_at;
    END IF;
    RETURN NEXT;
  END LOOP;
  IF done IS NULL THEN RETURN; END IF;
  PERFORM @.store(done_maps, done_keys, done_values, revisions, ends, moment);
  IF in_id IS NOT NULL THEN PERFORM @.note_outcome(in_sent_at, in_id, done); END IF;
END $$;`,
}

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

-- Records changes, and stores the last one of each key.
CREATE FUNCTION @.store(maps text[], keys bytea[], in_values bytea[], revisions bigint[], ends bigint[], moment bigint)
RETURNS void LANGUAGE plpgsql ${PLANS} AS $$
BEGIN
  WITH given AS (
    SELECT * FROM unnest(maps, keys, in_values, revisions, ends) g(map, key, value, revision, expires_at)
  ), latest AS (
    SELECT DISTINCT ON (map COLLATE "C", key) * FROM given ORDER BY map COLLATE "C", key, revision DESC
  ), stored AS (
    INSERT INTO @.entries SELECT map, key, value, revision, NULL, expires_at FROM latest WHERE value IS NOT NULL
    ON CONFLICT (map, key) DO UPDATE
    SET value = excluded.value, revision = excluded.revision, lease = NULL, expires_at = excluded.expires_at
  ), deleted AS (
    DELETE FROM @.entries WHERE ctid = ANY (ARRAY(
      SELECT (SELECT ctid FROM @.entries e WHERE e.map = l.map AND e.key = l.key) FROM latest l WHERE value IS NULL
    ))
  )
  INSERT INTO @.changes SELECT map, revision, key, value, moment FROM given;
END $$;

-- Executes calls, those of each key in their order. 'Operation' and 'Applied' in writes.ts describe arguments and rows.
CREATE ${APPLY.head}
  ${APPLY.begin}
  ${APPLY.read} each.key ${APPLY.increment}
    ELSIF each.kind = 'throttle' THEN
      number := greatest(0, CASE WHEN present IS NOT NULL THEN @.counter_of(held.value, is_json) END - micros) + each.amount;
      ${APPLY.throttleAndWrite}
    ${APPLY.store}

-- Changes maps, sends messages and publishes records. If one of this is refused, an error undoes everything. Returns the
-- revision of the last change of a key.
CREATE FUNCTION @.take_effect(${EFFECTS}) RETURNS bigint LANGUAGE plpgsql ${PLANS} AS $$
DECLARE
  answer record;
  newest bigint;
BEGIN
  IF cardinality(maps) > 0 THEN
    FOR answer IN SELECT * FROM @.apply(
      maps, kinds, map_keys, map_values, conditions, map_ttls, keeps, NULL, NULL, NULL, NULL, NULL, NULL, NULL
    ) a ORDER BY a.at
    LOOP
      IF conditions[answer.at] <> coalesce(answer.present, 0) THEN
        RAISE EXCEPTION '%', coalesce(answer.present, 0) USING ERRCODE = 'TCONF', DETAIL = conditions[answer.at];
      END IF;
      newest := greatest(newest, answer.revision);
    END LOOP;
  END IF;
  IF cardinality(ids) > 1 THEN PERFORM @.lock_duplicates(targets, ids); END IF;
  FOR at IN 1 .. cardinality(targets) LOOP
    PERFORM FROM @.send(targets[at], keys[at:at], payloads[at:at], headers[at:at], priorities[at:at], delays[at:at],
      dues[at:at], ttls[at:at], ids[at:at], modes[at:at], windows[at:at], NULL, NULL) sent WHERE sent.id IS NOT NULL;
    IF NOT FOUND THEN RAISE EXCEPTION '%', targets[at] USING ERRCODE = 'TFULL'; END IF;
  END LOOP;
  IF record_parts IS NOT NULL THEN PERFORM @.publish_records(NULL, NULL, is_staged, ${RECORD_NAMES}); END IF;
  RETURN newest;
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

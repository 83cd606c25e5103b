/** Contains the SQL that commits transactions and handlers, and that tells the outcomes of statements. */

import { SHARING_VERSION } from './former-drivers.ts'
import { isBetween } from './long-keys.ts'
import { sendJointly } from './sending.ts'
import { PLANNED, PLPGSQL } from './sql.ts'
import { RECORD_NAMES, RECORDS } from './topics.ts'

/** For how long the outcome of a statement is known. */
export const OUTCOME_MS = 3_600_000

/** The parameters for the changes, messages and records of a transaction or handler, and their names alone. */
const EFFECTS: string = `maps text[], kinds text[], map_keys bytea[], map_values bytea[], conditions bigint[], map_ttls bigint[],
  keeps bigint[], targets text[], keys bytea[], payloads bytea[], headers text[], priorities bigint[], delays bigint[],
  dues bigint[], ttls bigint[], ids bytea[], modes text[], windows bigint[], is_staged boolean, ${RECORDS}`
const EFFECT_NAMES = EFFECTS.replaceAll(/ (\w+\[\]|boolean)/g, '')

export const TRANSACTIONS: string = `
-- The statements that have changed something, each with the positions of these calls. A cancelled statement has none.
CREATE TABLE @.outcomes (sent_at bigint, id bigint, done bigint[] NOT NULL, PRIMARY KEY (sent_at, id));

CREATE OR REPLACE FUNCTION @.note_outcome(in_sent_at bigint, in_id bigint, in_done bigint[]) RETURNS void ${PLPGSQL} AS $$
BEGIN
  INSERT INTO @.outcomes VALUES (in_sent_at, in_id, in_done) ON CONFLICT DO NOTHING;
  IF NOT FOUND THEN RAISE EXCEPTION 'a question for its outcome has cancelled the statement' USING ERRCODE = '40001'; END IF;
END $$;

-- Tells the outcome of a call. Cancels its statement, unless that has taken effect.
CREATE OR REPLACE FUNCTION @.outcome(in_sent_at bigint, in_id bigint, at bigint) RETURNS text ${PLPGSQL} AS $$
DECLARE
  known bigint[];
BEGIN
  INSERT INTO @.outcomes AS o VALUES (in_sent_at, in_id, '{}') ON CONFLICT (sent_at, id) DO UPDATE SET done = o.done
    RETURNING done INTO known;
  IF at = ANY (known) THEN RETURN 'committed'; END IF;
  RETURN CASE WHEN in_sent_at > @.clock() - ${OUTCOME_MS} THEN 'not-committed' ELSE 'unknown' END;
END $$;

-- Rows stay twice as long as they are trusted, so that a cancellation outlives its statement.
CREATE OR REPLACE FUNCTION @.forget_outcomes() RETURNS void LANGUAGE sql AS $$
  DELETE FROM @.outcomes WHERE ctid = ANY (ARRAY(
    SELECT ctid FROM @.outcomes WHERE sent_at < (SELECT @.clock() - ${2 * OUTCOME_MS}) ORDER BY sent_at
    LIMIT 10000 FOR UPDATE SKIP LOCKED
  ))
$$;

-- Locks the maps of a commit's ranges as a whole, and fails unless each range has keys with the given revisions, in
-- their order. Each write gives its key a revision that the map has never had, so the keys need no comparison. An empty
-- 'until' means the end of the map. The fence is locked first, as in every other statement.
CREATE OR REPLACE FUNCTION @.expect_ranges(
  in_fence bytea, in_token bigint, written text[], maps text[], froms bytea[], untils bytea[], counts bigint[],
  revisions bigint[]
) RETURNS boolean ${PLANNED} AS $$
DECLARE
  each record;
  moment bigint;
  passed int := 0;
  present bigint[];
  until bytea;
BEGIN
  IF in_fence IS NOT NULL AND NOT @.is_held(in_fence, in_token) THEN RETURN false; END IF;
  FOR each IN SELECT DISTINCT map FROM unnest(written || maps) map ORDER BY map LOOP
    IF each.map = ANY (maps) OR (SELECT a.least FROM @.about a) < ${SHARING_VERSION} THEN
      PERFORM pg_advisory_xact_lock(hashtext('@.entries'), hashtext(each.map));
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

-- Changes maps, sends messages and publishes records. If one of this is refused, an error undoes everything. Returns the
-- revision of the last change of a key.
CREATE OR REPLACE FUNCTION @.take_effect(${EFFECTS}) RETURNS bigint ${PLANNED} AS $$
DECLARE
  answer record;
  newest bigint;
  entered text[];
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
    ${sendJointly('at', 'answer')}
  END LOOP;
  IF record_parts IS NOT NULL THEN PERFORM @.publish_records(NULL, NULL, is_staged, ${RECORD_NAMES}); END IF;
  RETURN newest;
END $$;

-- Commits a transaction. Returns its revision, or null if the fence is outdated.
CREATE OR REPLACE FUNCTION @.transact(in_sent_at bigint, in_id bigint, in_fence bytea, in_token bigint, ${EFFECTS})
RETURNS bigint ${PLPGSQL} AS $$
DECLARE
  newest bigint;
BEGIN
  IF in_fence IS NOT NULL AND NOT @.is_held(in_fence, in_token) THEN RETURN NULL; END IF;
  newest := @.take_effect(${EFFECT_NAMES});
  PERFORM @.note_outcome(in_sent_at, in_id, '{1}');
  IF newest IS NULL THEN PERFORM @.era(); END IF;
  RETURN coalesce(newest, nextval('@.numbers'));
END $$;

-- Commits each transaction whose fence and conditions hold. None of them may use a key that an earlier one changes, or
-- change a key twice. The owners are the numbers of the transactions to which keys and messages belong.
-- Returns a row for each transaction: its revision, or a condition that has failed, or nothing for an outdated fence.
-- A full queue fails the whole statement.
CREATE OR REPLACE FUNCTION @.transact_all(
  in_sent_at bigint, in_id bigint, fences bytea[], tokens bigint[],
  key_owners bigint[], maps text[], kinds text[], map_keys bytea[], map_values bytea[], conditions bigint[],
  map_ttls bigint[], keeps bigint[],
  message_owners bigint[], targets text[], keys bytea[], payloads bytea[], headers text[], priorities bigint[],
  delays bigint[], dues bigint[], ttls bigint[], ids bytea[], modes text[], windows bigint[]
) RETURNS TABLE (revision bigint, expected bigint, present bigint) ${PLANNED} AS $$
#variable_conflict use_column
DECLARE
  is_refused boolean[] := array_fill(false, ARRAY[cardinality(fences)]);
  newest bigint[] := array_fill(NULL::bigint, ARRAY[cardinality(fences)]);
  expecteds bigint[] := newest;
  presents bigint[] := newest;
  moment bigint;
  first bigint;
  each record;
  stored bigint[];
  stored_ends bigint[];
  owner bigint;
  entered text[];
  sent record;
  done bigint[]; done_maps text[]; done_keys bytea[]; done_values bytea[]; revisions bigint[]; ends bigint[];
BEGIN
  FOR each IN SELECT array_agg(g.at) AS owners FROM unnest(fences, tokens) WITH ORDINALITY g(name, token, at)
    WHERE g.name IS NOT NULL GROUP BY g.name, g.token HAVING NOT @.is_held(g.name, g.token)
  LOOP
    FOREACH owner IN ARRAY each.owners LOOP is_refused[owner] := true; END LOOP;
  END LOOP;
  PERFORM @.lock_keys(maps, map_keys);
  moment := @.clock();
  first := @.draw(cardinality(maps));
  SELECT array_agg(coalesce(e.revision, 0) ORDER BY g.at), array_agg(e.expires_at ORDER BY g.at) INTO stored, stored_ends
  FROM unnest(maps, map_keys) WITH ORDINALITY g(map, key, at) LEFT JOIN LATERAL (
    SELECT revision, expires_at FROM @.entries
    WHERE map = g.map AND key = @.stored_key(g.map, g.key) AND (expires_at IS NULL OR expires_at > moment) OFFSET 0
  ) e ON true;
  FOR at IN 1 .. cardinality(maps) LOOP
    owner := key_owners[at];
    CONTINUE WHEN is_refused[owner] OR conditions[at] IS NULL OR conditions[at] = stored[at];
    is_refused[owner] := true; expecteds[owner] := conditions[at]; presents[owner] := stored[at];
  END LOOP;
  FOR at IN 1 .. cardinality(maps) LOOP
    owner := key_owners[at];
    CONTINUE WHEN is_refused[owner] OR kinds[at] = 'expect' OR (map_values[at] IS NULL AND stored[at] = 0);
    newest[owner] := first + at - 1;
    done_maps := done_maps || maps[at]; done_keys := done_keys || map_keys[at];
    done_values := done_values || map_values[at]; revisions := revisions || newest[owner];
    ends := ends || CASE WHEN keeps[at] IS NULL OR stored[at] = 0 THEN moment + map_ttls[at] ELSE stored_ends[at] END;
  END LOOP;
  IF revisions IS NOT NULL THEN PERFORM @.store(done_maps, done_keys, done_values, revisions, ends, moment); END IF;
  IF EXISTS (SELECT FROM @.guards WHERE map = ANY (maps)) THEN
    FOR at IN 1 .. cardinality(maps) LOOP
      CONTINUE WHEN kinds[at] = 'expect' OR is_refused[key_owners[at]];
      DELETE FROM @.guards WHERE map = maps[at] AND key = @.short(map_keys[at]);
    END LOOP;
  END IF;
  IF cardinality(ids) > 1 THEN PERFORM @.lock_duplicates(targets, ids); END IF;
  FOR at IN 1 .. cardinality(targets) LOOP
    CONTINUE WHEN is_refused[message_owners[at]];
    IF message_owners[at] <> message_owners[at - 1] THEN entered := NULL; END IF;
    ${sendJointly('at', 'sent')}
  END LOOP;
  FOR at IN 1 .. cardinality(fences) LOOP
    revision := CASE WHEN NOT is_refused[at] THEN coalesce(newest[at], nextval('@.numbers')) END;
    expected := expecteds[at]; present := presents[at];
    IF revision IS NOT NULL THEN done := done || at::bigint; END IF;
    RETURN NEXT;
  END LOOP;
  IF done IS NOT NULL THEN PERFORM @.note_outcome(in_sent_at, in_id, done); END IF;
END $$;

-- Acknowledges a delivery together with the effects of its handler.
CREATE OR REPLACE FUNCTION @.finish(
  in_queue text, in_id bigint, in_token bigint, arrived bytea, result bytea, result_ms bigint, ${EFFECTS}
) RETURNS void ${PLANNED} AS $$
DECLARE
  hash bytea;
BEGIN
  -- Lock keys before messages, as a transaction does.
  IF cardinality(maps) > 0 THEN PERFORM @.lock_keys(maps, map_keys); END IF;
  IF arrived IS NOT NULL THEN PERFORM @.arrive(in_queue, ARRAY[in_id], arrived); END IF;
  -- The only message to this queue needs no room if it has the same key: see 'sendJointly'.
  IF cardinality(array_positions(targets, in_queue)) = 1 THEN
    PERFORM set_config('troupe.successor', concat(queue, ' ', coalesce(long_key, key)), true) FROM @.messages WHERE queue = in_queue AND id = in_id;
  END IF;
  IF result IS NOT NULL THEN
    SELECT sha256(coalesce(long_key, key, '')) INTO hash FROM @.messages WHERE queue = in_queue AND id = in_id;
  END IF;
  PERFORM FROM @.acknowledge(in_queue, ARRAY[in_id], ARRAY[in_token]);
  IF NOT FOUND THEN RAISE EXCEPTION 'the message has another holder' USING ERRCODE = 'TFNCD'; END IF;
  IF result IS NOT NULL THEN INSERT INTO @.results VALUES (in_queue, in_id, result, @.clock() + result_ms, hash); END IF;
  PERFORM @.take_effect(${EFFECT_NAMES}), set_config('troupe.successor', '', true);
END $$;

-- Like 'finish' for many deliveries, in their order. If one is refused, an error undoes all. The owners are the numbers
-- of the deliveries to which the messages belong.
CREATE OR REPLACE FUNCTION @.finish_all(
  in_queue text, in_ids bigint[], tokens bigint[], arrivals bytea[], results bytea[], result_ms bigint[], owners bigint[], ${EFFECTS}
) RETURNS void ${PLANNED} AS $$
DECLARE
  entered text[];
  sent record;
BEGIN
  IF cardinality(maps) > 0 THEN
    PERFORM @.take_effect(${EFFECT_NAMES.replace('targets', "'{}'").replace(/\bids\b|record_parts/g, 'NULL')});
  END IF;
  PERFORM @.arrive(in_queue, ARRAY[g.id], g.value) FROM unnest(in_ids, arrivals) g(id, value)
  WHERE g.value IS NOT NULL AND EXISTS (SELECT FROM @.parents WHERE queue = in_queue AND message = g.id OFFSET 0);
  INSERT INTO @.results SELECT in_queue, g.id, g.value, @.clock() + g.ms, sha256(coalesce(m.long_key, m.key, ''))
  FROM unnest(in_ids, tokens, results, result_ms) g(id, token, value, ms), LATERAL (
    SELECT key, long_key FROM @.messages WHERE queue = in_queue AND id = g.id AND token = g.token OFFSET 0
  ) m WHERE g.value IS NOT NULL ON CONFLICT DO NOTHING;
  IF (
    SELECT count(*) FROM unnest((
      SELECT @.acknowledge_free(in_queue, array_agg(id ORDER BY id), array_agg(token ORDER BY id)) FROM unnest(in_ids, tokens) g(id, token)
    )) id WHERE id > 0
  ) < cardinality(in_ids) THEN RAISE EXCEPTION 'a message has another holder' USING ERRCODE = 'TFNCD'; END IF;
  FOR at IN 1 .. cardinality(targets) LOOP
    IF owners[at] <> owners[at - 1] THEN entered := NULL; END IF;
    ${sendJointly('at', 'sent')}
  END LOOP;
  IF record_parts IS NOT NULL THEN PERFORM @.append_records(${RECORD_NAMES}); END IF;
END $$;
`

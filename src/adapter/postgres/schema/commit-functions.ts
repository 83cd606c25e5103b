/** Contains the SQL that commits several transactions with one sync. It belongs to version 3 of the tables. */

import { PLANS } from './plans.ts'

/** The signature of `transact_all`, which later versions keep. */
export const TRANSACT_ALL_HEAD: string = `FUNCTION @.transact_all(
  in_sent_at bigint, in_id bigint, fences bytea[], tokens bigint[],
  key_owners bigint[], maps text[], kinds text[], map_keys bytea[], map_values bytea[], conditions bigint[],
  map_ttls bigint[], keeps bigint[],
  message_owners bigint[], targets text[], keys bytea[], payloads bytea[], headers text[], priorities bigint[],
  delays bigint[], dues bigint[], ttls bigint[], ids bytea[], modes text[], windows bigint[]
) RETURNS TABLE (revision bigint, expected bigint, present bigint) LANGUAGE plpgsql ${PLANS}`

export const COMMIT_FUNCTIONS: string = `
-- Locks deduplication ids, and then the messages that have them, such as the timers of entities. It takes messages in the
-- order of their numbers, as settlements do, so that neither waits for the other in a circle.
CREATE FUNCTION @.lock_duplicates(targets text[], ids bytea[]) RETURNS void LANGUAGE plpgsql ${PLANS} AS $$
DECLARE
  each record;
BEGIN
  FOR each IN SELECT g.queue, k.message FROM (
    SELECT * FROM unnest(targets, ids) u(queue, id) WHERE u.id IS NOT NULL ORDER BY u.queue, u.id
  ) g, LATERAL (SELECT message FROM @.known WHERE queue = g.queue AND id = g.id FOR UPDATE) k ORDER BY g.queue, k.message
  LOOP
    PERFORM FROM @.messages WHERE queue = each.queue AND id = each.message FOR UPDATE;
  END LOOP;
END $$;

-- Commits each transaction whose fence and conditions hold. None of them may use a key that an earlier one changes, or
-- change a key twice. The owners are the numbers of the transactions to which keys and messages belong.
-- Returns a row for each transaction: its revision, or a condition that has failed, or nothing for an outdated fence.
-- A full queue fails the whole statement.
CREATE ${TRANSACT_ALL_HEAD} AS $$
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
  done bigint[]; done_maps text[]; done_keys bytea[]; done_values bytea[]; revisions bigint[]; ends bigint[];
BEGIN
  FOR each IN SELECT array_agg(g.at) AS owners FROM unnest(fences, tokens) WITH ORDINALITY g(name, token, at)
    WHERE g.name IS NOT NULL GROUP BY g.name, g.token HAVING NOT @.is_held(g.name, g.token)
  LOOP
    FOREACH owner IN ARRAY each.owners LOOP is_refused[owner] := true; END LOOP;
  END LOOP;
  PERFORM @.lock_maps(maps);
  moment := @.clock();
  first := @.draw(cardinality(maps));
  SELECT array_agg(coalesce(e.revision, 0) ORDER BY g.at), array_agg(e.expires_at ORDER BY g.at) INTO stored, stored_ends
  FROM unnest(maps, map_keys) WITH ORDINALITY g(map, key, at) LEFT JOIN LATERAL (
    SELECT revision, expires_at FROM @.entries
    WHERE map = g.map AND key = g.key AND (expires_at IS NULL OR expires_at > moment) OFFSET 0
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
  IF cardinality(ids) > 1 THEN PERFORM @.lock_duplicates(targets, ids); END IF;
  FOR at IN 1 .. cardinality(targets) LOOP
    CONTINUE WHEN is_refused[message_owners[at]];
    PERFORM FROM @.send(targets[at], keys[at:at], payloads[at:at], headers[at:at], priorities[at:at], delays[at:at],
      dues[at:at], ttls[at:at], ids[at:at], modes[at:at], windows[at:at], NULL, NULL) sent WHERE sent.id IS NOT NULL;
    IF NOT FOUND THEN RAISE EXCEPTION '%', targets[at] USING ERRCODE = 'TFULL'; END IF;
  END LOOP;
  FOR at IN 1 .. cardinality(fences) LOOP
    revision := CASE WHEN NOT is_refused[at] THEN coalesce(newest[at], nextval('@.numbers')) END;
    expected := expecteds[at]; present := presents[at];
    IF revision IS NOT NULL THEN done := done || at::bigint; END IF;
    RETURN NEXT;
  END LOOP;
  IF done IS NOT NULL THEN PERFORM @.note_outcome(in_sent_at, in_id, done); END IF;
END $$;
`

/** Contains the SQL by which a commit or a flow sends all its messages, or none. It belongs to version 4 of the tables. */

import { EFFECTS } from './map-operations.ts'
import { PLANS } from './plans.ts'
import { RECORD_NAMES } from './topic-tables.ts'

/** With this in the place of a fencing token, `send` ignores the limit of its queue. */
export const ADMITTED = 0

/**
 * Returns the SQL that sends one of the messages. A queue with room for the first one takes all, or else a commit with
 * more messages than the limit could never succeed. The variable `entered` lists these queues.
 */
export function sendJointly(at: string, sent: string): string {
  const own = ['keys', 'payloads', 'headers', 'priorities', 'delays', 'dues', 'ttls', 'ids', 'modes', 'windows']
  return `SELECT * INTO ${sent} FROM @.send(targets[${at}], ${own.map((name) => `${name}[${at}:${at}]`).join(', ')},
      NULL, CASE WHEN targets[${at}] = ANY (entered) THEN ${ADMITTED} END);
    IF ${sent}.id IS NULL THEN RAISE EXCEPTION '%', targets[${at}] USING ERRCODE = 'TFULL'; END IF;
    IF NOT ${sent}."isDuplicate" THEN entered := entered || targets[${at}]; END IF;`
}

export const JOINT_SENDING: string = `
-- Changes maps, sends messages and publishes records. If one of this is refused, an error undoes everything. Returns the
-- revision of the last change of a key.
CREATE OR REPLACE FUNCTION @.take_effect(${EFFECTS}) RETURNS bigint LANGUAGE plpgsql ${PLANS} AS $$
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
) RETURNS TABLE (revision bigint, expected bigint, present bigint) LANGUAGE plpgsql ${PLANS} AS $$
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
  PERFORM @.lock_maps(maps);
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
`

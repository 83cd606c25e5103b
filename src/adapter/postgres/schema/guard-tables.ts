/** Contains the SQL of guards (see `Expiry.guard`), and of the writes that end them. It belongs to version 4. */

import { TRANSACT_ALL_HEAD } from './commit-functions.ts'
import { APPLY } from './map-operations.ts'
import { PLANS } from './plans.ts'

/** Drivers of older versions call the same functions, so their deletions end guards too. */
export const GUARD_TABLES: string = `
-- A row changes under the lock of its map, and its key is absent. A crash may lose it: a value is then not stored.
CREATE UNLOGGED TABLE @.guards (map text COLLATE "C", key bytea, id bigint NOT NULL, ends bigint NOT NULL, PRIMARY KEY (map, key));

CREATE FUNCTION @.forget_guards() RETURNS void LANGUAGE sql AS $$
  DELETE FROM @.guards WHERE ctid = ANY (ARRAY(
    SELECT ctid FROM @.guards WHERE ends < (SELECT @.clock()) LIMIT 100000 FOR UPDATE SKIP LOCKED
  ))
$$;

ALTER FUNCTION @.write RENAME TO write_unguarded;
CREATE FUNCTION @.write(
  in_map text, in_keys bytea[], in_values bytea[], in_conditions bigint[], in_lease bigint, in_fence bytea, in_token bigint
) RETURNS TABLE (at bigint, revision bigint, present bigint) LANGUAGE plpgsql ${PLANS} AS $$
BEGIN
  RETURN QUERY SELECT * FROM @.write_unguarded(in_map, in_keys, in_values, in_conditions, in_lease, in_fence, in_token);
  IF NOT FOUND OR NOT EXISTS (SELECT FROM @.guards WHERE map = in_map) THEN RETURN; END IF;
  DELETE FROM @.guards WHERE map = in_map AND key = ANY (ARRAY(
    SELECT g.key FROM unnest(in_keys, in_conditions) g(key, condition) WHERE coalesce(g.condition, 0) = 0
  ));
END $$;

ALTER FUNCTION @.clear RENAME TO clear_unguarded;
CREATE FUNCTION @.clear(in_map text, in_lease bigint) RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
  gone bigint := @.clear_unguarded(in_map, in_lease);
BEGIN
  IF in_lease IS NULL THEN DELETE FROM @.guards WHERE map = in_map; END IF;
  RETURN gone;
END $$;

ALTER FUNCTION @.transact_all RENAME TO transact_all_unguarded;
CREATE ${TRANSACT_ALL_HEAD} AS $$
DECLARE
  revisions bigint[];
BEGIN
  FOR revision, expected, present IN SELECT * FROM @.transact_all_unguarded(
    in_sent_at, in_id, fences, tokens, key_owners, maps, kinds, map_keys, map_values, conditions, map_ttls, keeps,
    message_owners, targets, keys, payloads, headers, priorities, delays, dues, ttls, ids, modes, windows
  ) LOOP
    revisions := revisions || revision;
    RETURN NEXT;
  END LOOP;
  IF NOT EXISTS (SELECT FROM @.guards WHERE map = ANY (maps)) THEN RETURN; END IF;
  FOR at IN 1 .. cardinality(maps) LOOP
    CONTINUE WHEN kinds[at] = 'expect' OR revisions[key_owners[at]] IS NULL;
    DELETE FROM @.guards WHERE map = maps[at] AND key = map_keys[at];
  END LOOP;
END $$;

-- Executes calls, those of each key in their order. 'Operation' and 'Applied' in writes.ts describe arguments and rows.
CREATE OR REPLACE ${APPLY.head}
  has_guards boolean;
  taken record;
  ${APPLY.begin}
  has_guards := EXISTS (SELECT FROM @.guards g WHERE g.map = ANY (maps));
  ${APPLY.readAndIncrement}
    ELSIF each.kind = 'take' THEN
      taken := @.take_units(@.rate_state(held.value, is_json), micros, each.low, each.ttl, each.high, each.amount);
      number := taken.whole; ttl := taken.part;
      is_change := taken.next IS NOT NULL;
      IF is_change THEN written := @.rate_bytes(taken.next, is_json); END IF;
      each.ttl := (taken.next[1] - micros) / 1000 + 2;
    ELSIF each.kind = 'guard' THEN
      is_change := false;
      IF present IS NULL THEN
        INSERT INTO @.guards AS g VALUES (each.map, each.key, first + at - 1, moment + each.ttl)
          ON CONFLICT (map, key) DO UPDATE SET ends = excluded.ends RETURNING g.id INTO number;
        has_guards := true;
      END IF;
    ELSIF each.kind = 'fill' THEN
      written := each.value;
      is_change := present IS NULL AND EXISTS (
        SELECT FROM @.guards g WHERE g.map = each.map AND g.key = each.key AND g.id = each.amount
      );
    ELSIF each.kind = 'throttle' THEN
      -- Drivers of version 2 and 3 send this kind.
      number := greatest(0, (@.rate_state(held.value, is_json))[1] - micros) + each.amount;
      ${APPLY.throttleAndWrite}
    IF has_guards AND present IS NULL AND coalesce(each.condition, 0) = 0 AND (is_change OR each.kind IN ('write', 'swap')) THEN
      DELETE FROM @.guards g WHERE g.map = each.map AND g.key = each.key;
    END IF;
    ${APPLY.store}
`

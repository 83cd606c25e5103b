/** Contains the SQL of guards (see `Expiry.guard`). It belongs to version 4. */

import { APPLY } from './map-operations.ts'

export const GUARD_TABLES: string = `
-- A row changes under the lock of its map, and its key is absent. A crash may lose it: a value is then not stored.
CREATE UNLOGGED TABLE @.guards (map text COLLATE "C", key bytea, id bigint NOT NULL, ends bigint NOT NULL, PRIMARY KEY (map, key));

CREATE FUNCTION @.forget_guards() RETURNS void LANGUAGE sql AS $$
  DELETE FROM @.guards WHERE ctid = ANY (ARRAY(
    SELECT ctid FROM @.guards WHERE ends < (SELECT @.clock()) LIMIT 100000 FOR UPDATE SKIP LOCKED
  ))
$$;

-- Executes calls, those of each key in their order. 'Operation' and 'Applied' in writes.ts describe arguments and rows.
CREATE OR REPLACE ${APPLY.head}
  has_guards boolean;
  taken record;
  ${APPLY.begin}
  has_guards := EXISTS (SELECT FROM @.guards g WHERE g.map = ANY (maps));
  ${APPLY.read} @.stored_key(each.map, each.key) ${APPLY.increment}
    ELSIF each.kind = 'take' THEN
      taken := @.take_units(@.rate_state(held.value, is_json), micros, each.low, each.ttl, each.high, each.amount);
      number := taken.whole; ttl := taken.part;
      is_change := taken.next IS NOT NULL;
      IF is_change THEN written := @.rate_bytes(taken.next, is_json); END IF;
      each.ttl := (taken.next[1] - micros) / 1000 + 2;
    ELSIF each.kind = 'guard' THEN
      is_change := false;
      IF present IS NULL THEN
        INSERT INTO @.guards AS g VALUES (each.map, @.short(each.key), first + at - 1, moment + each.ttl)
          ON CONFLICT (map, key) DO UPDATE SET ends = excluded.ends RETURNING g.id INTO number;
        has_guards := true;
      END IF;
    ELSIF each.kind = 'fill' THEN
      written := each.value;
      is_change := present IS NULL AND EXISTS (
        SELECT FROM @.guards g WHERE g.map = each.map AND g.key = @.short(each.key) AND g.id = each.amount
      );
    ELSIF each.kind = 'throttle' THEN
      -- Drivers of version 2 and 3 send this kind.
      number := greatest(0, (@.rate_state(held.value, is_json))[1] - micros) + each.amount;
      ${APPLY.throttleAndWrite}
    IF has_guards AND present IS NULL AND coalesce(each.condition, 0) = 0 AND (is_change OR each.kind IN ('write', 'swap')) THEN
      DELETE FROM @.guards g WHERE g.map = each.map AND g.key = @.short(each.key);
    END IF;
    ${APPLY.store}
`

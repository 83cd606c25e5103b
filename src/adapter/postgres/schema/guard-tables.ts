/** Contains the SQL of guards (see `Expiry.guard`), and of the operations on keys. It belongs to version 4. */

import { PLANS } from './plans.ts'

export const GUARD_TABLES: string = `
-- A row changes under the lock of its map, and its key is absent. A crash may lose it: a value is then not stored.
CREATE UNLOGGED TABLE @.guards (map text COLLATE "C", key bytea, id bigint NOT NULL, ends bigint NOT NULL, PRIMARY KEY (map, key));

CREATE FUNCTION @.forget_guards() RETURNS void LANGUAGE sql AS $$
  DELETE FROM @.guards WHERE ctid = ANY (ARRAY(
    SELECT ctid FROM @.guards WHERE ends < (SELECT @.clock()) LIMIT 100000 FOR UPDATE SKIP LOCKED
  ))
$$;

-- Executes calls, those of each key in their order. 'Operation' and 'Applied' in writes.ts describe arguments and rows.
CREATE OR REPLACE FUNCTION @.apply(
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
  is_change boolean;
  has_guards boolean;
  taken record;
  done bigint[]; done_maps text[]; done_keys bytea[]; done_values bytea[]; revisions bigint[]; ends bigint[];
BEGIN
  IF in_fence IS NOT NULL AND NOT @.is_held(in_fence, in_token) THEN RETURN; END IF;
  PERFORM @.lock_maps(maps);
  micros := extract(epoch FROM clock_timestamp()) * 1000000;
  moment := (micros + 500) / 1000;
  first := @.draw(cardinality(keys));
  has_guards := EXISTS (SELECT FROM @.guards g WHERE g.map = ANY (maps));
  FOR each IN SELECT * FROM unnest(maps, kinds, keys, in_values, conditions, ttls, keeps, amounts, lows, highs)
    WITH ORDINALITY g(map, kind, key, value, condition, ttl, keeps, amount, low, high, at)
    ORDER BY g.map COLLATE "C", g.key, g.at
  LOOP
    IF held.key IS DISTINCT FROM each.key OR held.map <> each.map THEN
      SELECT * INTO held FROM @.entries e
        WHERE e.map = each.map AND e.key = @.stored_key(each.map, each.key) AND (e.expires_at IS NULL OR e.expires_at > moment);
      held.map := each.map;
      held.key := each.key;
    END IF;
    at := each.at; revision := NULL; present := held.revision; ttl := held.expires_at - moment; number := NULL;
    value := CASE WHEN each.kind = 'swap' THEN held.value END;
    IF each.kind = 'increment' THEN
      number := CASE WHEN present IS NULL THEN 0 ELSE @.counter_of(held.value, is_json) END;
      is_change := number + each.amount BETWEEN each.low AND each.high;
      written := @.counter_bytes(number + each.amount, is_json);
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
      is_change := number <= each.high;
      written := @.counter_bytes(micros + number, is_json);
      -- The key must not expire before its debt has ended, although the clock of keys is rounded.
      each.ttl := number / 1000 + 2;
    ELSE
      written := CASE WHEN each.kind = 'touch' THEN held.value ELSE each.value END;
      is_change := each.kind <> 'expect' AND (written IS NOT NULL OR present IS NOT NULL);
    END IF;
    IF has_guards AND present IS NULL AND coalesce(each.condition, 0) = 0 AND (is_change OR each.kind IN ('write', 'swap')) THEN
      DELETE FROM @.guards g WHERE g.map = each.map AND g.key = @.short(each.key);
    END IF;
    IF is_change AND (each.condition IS NULL OR each.condition = coalesce(present, 0)) THEN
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
END $$;
`

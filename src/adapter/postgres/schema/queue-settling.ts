/** Contains the SQL by which consumers commit results, give messages back, and tell that they are there. */

import { PLANS } from './plans.ts'

export const QUEUE_SETTLING: string = `
-- The results of messages that are done.
CREATE TABLE @.results (
  queue text COLLATE "C" NOT NULL,
  id bigint NOT NULL,
  value bytea NOT NULL,
  until bigint NOT NULL,
  PRIMARY KEY (queue, id)
);
CREATE INDEX results_until ON @.results (until);

-- Acknowledges a delivery, and at the same time changes maps, sends messages and keeps a result. If one of this is
-- refused, an error undoes everything.
CREATE FUNCTION @.commit(
  in_queue text, in_id bigint, in_token bigint, arrived bytea, result bytea, result_ms bigint,
  maps text[], map_keys bytea[], map_values bytea[], conditions bigint[], targets text[],
  keys bytea[], payloads bytea[], headers text[], priorities bigint[], delays bigint[], dues bigint[], ttls bigint[],
  ids bytea[], modes text[], windows bigint[]
) RETURNS void LANGUAGE plpgsql ${PLANS} AS $$
DECLARE
  each record;
  written record;
BEGIN
  IF arrived IS NOT NULL THEN PERFORM @.arrive(in_queue, ARRAY[in_id], arrived); END IF;
  PERFORM FROM @.acknowledge(in_queue, ARRAY[in_id], ARRAY[in_token]);
  IF NOT FOUND THEN RAISE EXCEPTION 'the message has another holder' USING ERRCODE = 'TFNCD'; END IF;
  IF result IS NOT NULL THEN
    INSERT INTO @.results VALUES (in_queue, in_id, result, @.clock() + result_ms);
  END IF;
  -- All take the locks of maps in the same order, so that they do not block each other.
  FOR each IN SELECT * FROM unnest(maps, map_keys, map_values, conditions) WITH ORDINALITY
    g(map, key, value, condition, at) ORDER BY map, at
  LOOP
    SELECT * INTO written FROM @.write(
      each.map, ARRAY[each.key], ARRAY[each.value], ARRAY[each.condition], NULL, NULL, NULL);
    IF each.condition <> coalesce(written.present, 0) THEN
      RAISE EXCEPTION '%', coalesce(written.present, 0) USING ERRCODE = 'TCONF', DETAIL = each.condition;
    END IF;
  END LOOP;
  FOR at IN 1 .. coalesce(cardinality(targets), 0) LOOP
    SELECT * INTO written FROM @.send(targets[at], keys[at:at], payloads[at:at], headers[at:at], priorities[at:at],
      delays[at:at], dues[at:at], ttls[at:at], ids[at:at], modes[at:at], windows[at:at], NULL, NULL);
    IF written.id IS NULL THEN RAISE EXCEPTION '%', targets[at] USING ERRCODE = 'TFULL'; END IF;
  END LOOP;
END $$;

-- Gives back what a consumer took with a token, because it has not received it.
CREATE FUNCTION @.give_back(in_queue text, in_token bigint) RETURNS void LANGUAGE sql AS $$
  SELECT @.free(in_queue, ARRAY(
    SELECT id FROM @.messages WHERE queue = in_queue AND state = 'held' AND token = in_token FOR UPDATE
  ))
$$;

-- Tells that a consumer is there. Returns those of the given deliveries that it has lost.
CREATE FUNCTION @.attend(in_queue text, in_consumer bigint, in_name text, ids bigint[], tokens bigint[])
RETURNS SETOF bigint LANGUAGE plpgsql ${PLANS} AS $$
#variable_conflict use_column
BEGIN
  PERFORM set_config('synchronous_commit', 'off', true);
  PERFORM @.lock_queue(in_queue);
  PERFORM @.tend(in_queue, @.rules(in_queue));
  INSERT INTO @.consumers VALUES (in_consumer, in_queue, in_name, @.clock())
    ON CONFLICT (id) DO UPDATE SET seen_at = excluded.seen_at;
  RETURN QUERY SELECT g.id FROM unnest(ids, tokens) g(id, token) WHERE NOT EXISTS (
    SELECT FROM @.messages m WHERE queue = in_queue AND m.id = g.id AND m.token = g.token AND state = 'held'
  );
END $$;
`

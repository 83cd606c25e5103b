/** Contains the SQL functions that settle messages, and those that define queues. */

import { PLANS } from './plans.ts'

export const QUEUE_SETTLING: string = `
-- Acknowledges deliveries. Returns the ids of those that the consumer still had.
CREATE FUNCTION @.acknowledge(in_queue text, ids bigint[], tokens bigint[]) RETURNS SETOF bigint LANGUAGE plpgsql ${PLANS} AS $$
#variable_conflict use_column
DECLARE
  done bigint[];
  same bytea[];
BEGIN
  WITH gone AS (
    -- Only messages that are held have a token.
    DELETE FROM @.messages WHERE queue = in_queue AND id = ANY (ids) AND token = tokens[array_position(ids, id)]
    RETURNING id, key, deduplication, turn, turns_left
  ), visited AS (
    INSERT INTO @.visits (queue, at, key, turn, turns_left)
    SELECT in_queue, 0, key, CASE WHEN turns_left > 0 THEN turn END, turns_left FROM gone WHERE key IS NOT NULL
  )
  SELECT array_agg(id), array_agg(deduplication) FILTER (WHERE deduplication IS NOT NULL) INTO done, same FROM gone;
  IF same IS NOT NULL THEN PERFORM @.follow(in_queue, same); END IF;
  PERFORM @.leave(in_queue, done, '\\x01d40000');
  RETURN QUERY SELECT unnest(done);
END $$;

-- Settles deliveries in other ways, or extends their leases. Returns the ids of those that the consumer still had.
CREATE FUNCTION @.settle(in_queue text, ids bigint[], tokens bigint[], kinds text[], delays bigint[], errors bytea[])
RETURNS SETOF bigint LANGUAGE plpgsql ${PLANS} AS $$
#variable_conflict use_column
DECLARE
  each record;
BEGIN
  FOR each IN SELECT * FROM unnest(ids, tokens, kinds, delays, errors) g(id, token, kind, delay, error) LOOP
    PERFORM FROM @.messages m WHERE queue = in_queue AND m.id = each.id AND m.token = each.token AND state = 'held'
      FOR UPDATE;
    CONTINUE WHEN NOT FOUND;
    CASE each.kind
      WHEN 'extend' THEN
        UPDATE @.messages SET lease_ends = @.clock() + each.delay WHERE queue = in_queue AND id = each.id;
      WHEN 'progress' THEN
        UPDATE @.messages SET progress = each.error WHERE queue = in_queue AND id = each.id;
      WHEN 'release' THEN
        PERFORM @.free(in_queue, ARRAY[each.id]);
      WHEN 'retry', 'postpone' THEN
        PERFORM @.fail(in_queue, each.id, each.error, each.delay, each.kind = 'retry');
      ELSE
        UPDATE @.messages SET attempts = attempts + (each.kind = 'rejected')::int,
          first_error = coalesce(first_error, each.error), last_error = each.error
        WHERE queue = in_queue AND id = each.id;
        PERFORM @.bury(in_queue, ARRAY[each.id], each.kind);
    END CASE;
    RETURN NEXT each.id;
  END LOOP;
END $$;

-- The results of messages that are done.
CREATE TABLE @.results (
  queue text COLLATE "C" NOT NULL,
  id bigint NOT NULL,
  value bytea NOT NULL,
  until bigint NOT NULL,
  PRIMARY KEY (queue, id)
);
CREATE INDEX results_until ON @.results (until);

-- Deletes results whose time is over, and consumers that are gone, also those of queues that nobody uses any more.
CREATE FUNCTION @.forget_old() RETURNS void LANGUAGE sql AS $$
  DELETE FROM @.results WHERE ctid = ANY (ARRAY(
    SELECT ctid FROM @.results WHERE until <= @.clock() ORDER BY until LIMIT 10000 FOR UPDATE SKIP LOCKED
  ));
  DELETE FROM @.consumers WHERE ctid = ANY (ARRAY(
    SELECT ctid FROM @.consumers WHERE seen_at < @.clock() - 60000 FOR UPDATE SKIP LOCKED
  ))
$$;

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

-- Gives messages back. Each keeps its turn, but not before older ones of its key that have come back meanwhile.
CREATE FUNCTION @.free(in_queue text, ids bigint[]) RETURNS void LANGUAGE plpgsql AS $$
#variable_conflict use_column
BEGIN
  WITH freed AS (
    UPDATE @.messages SET state = CASE WHEN key IS NULL THEN 'ready' ELSE 'behind' END, token = NULL, consumer = NULL
    WHERE queue = in_queue AND id = ANY (ids) RETURNING key, turn, turns_left
  )
  INSERT INTO @.visits (queue, at, key, turn, turns_left)
  SELECT in_queue, 0, key, turn, turns_left + 1 FROM freed WHERE key IS NOT NULL;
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

-- Sets the rules of a queue, which are given like its row. Returns the names of those that another definition had set
-- to other values.
CREATE FUNCTION @.define(in_queue text, rules json) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
  given @.queues%ROWTYPE := json_populate_record(@.rules(in_queue), rules);
  present jsonb;
BEGIN
  PERFORM @.lock_queue(in_queue);
  SELECT to_jsonb(q) INTO present FROM @.queues q WHERE name = in_queue AND is_defined;
  given.name := in_queue;
  given.is_defined := true;
  INSERT INTO @.queues SELECT given.* ON CONFLICT (name) DO UPDATE SET
    is_ordered = given.is_ordered, attempts = given.attempts, lease_ms = given.lease_ms, attempt_ms = given.attempt_ms,
    most = given.most, overflow = given.overflow, concurrency = given.concurrency,
    key_concurrency = given.key_concurrency, rate = given.rate, rate_ms = given.rate_ms, key_rate = given.key_rate,
    key_rate_ms = given.key_rate_ms, dead_ms = given.dead_ms, weights = given.weights, is_defined = true, tokens = NULL;
  DELETE FROM @.rooms WHERE queue = in_queue;
  INSERT INTO @.visits (queue, at, key)
    SELECT DISTINCT in_queue, 0, key FROM @.messages WHERE queue = in_queue AND state = 'behind';
  RETURN (SELECT string_agg(rule, ',') FROM json_object_keys(rules) rule
    WHERE present -> rule <> to_jsonb(given) -> rule);
END $$;
`

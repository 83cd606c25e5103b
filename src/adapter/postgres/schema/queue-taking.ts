/** Contains the SQL functions that decide which messages a consumer gets. */

export const QUEUE_TAKING: string = `
-- Lets the next message of each key be ready, if none of the key is ready or under way.
CREATE FUNCTION @.promote(in_queue text, rules @.queues, keys bytea[], places bigint[], lefts int[]) RETURNS boolean
LANGUAGE plpgsql AS $$
#variable_conflict use_column
BEGIN
  WITH heads AS MATERIALIZED (
    SELECT g.key, g.place, g.turns, CASE WHEN rules.is_ordered THEN (
      SELECT id FROM @.messages m WHERE queue = in_queue AND m.key = g.key AND state = 'behind' ORDER BY id LIMIT 1
    ) ELSE (
      SELECT id FROM @.messages m WHERE queue = in_queue AND m.key = g.key AND state = 'behind'
      ORDER BY priority DESC, id LIMIT 1
    ) END AS id
    FROM unnest(keys, places, lefts) g(key, place, turns)
    WHERE CASE WHEN rules.is_ordered THEN NOT EXISTS (
      SELECT FROM @.messages m WHERE queue = in_queue AND m.key = g.key AND state IN ('ready', 'held', 'retrying')
    ) ELSE NOT EXISTS (
      SELECT FROM @.messages m WHERE queue = in_queue AND m.key = g.key AND state IN ('ready', 'retrying')
    ) AND (rules.key_concurrency IS NULL OR rules.key_concurrency > (
      SELECT count(*) FROM @.messages m WHERE queue = in_queue AND m.key = g.key AND state = 'held'
    )) END
  ), free AS MATERIALIZED (
    SELECT id FROM @.messages WHERE queue = in_queue AND id = ANY (ARRAY(SELECT id FROM heads)) FOR UPDATE SKIP LOCKED
  ), later AS (
    -- A transaction of an application is changing these messages.
    INSERT INTO @.visits (queue, at, key, turn, turns_left)
    SELECT in_queue, @.clock() + 100, key, place, turns FROM heads WHERE id IS NOT NULL AND id NOT IN (SELECT id FROM free)
  ), placed AS MATERIALIZED (
    SELECT id, coalesce(place, nextval('@.numbers')) AS place, turns, key
    FROM (SELECT * FROM heads WHERE id IN (SELECT id FROM free) ORDER BY id) h
  )
  UPDATE @.messages m SET state = 'ready', turn = place, turns_left = CASE
    WHEN turns > 0 THEN turns - 1
    WHEN rules.weights::text = '{}' THEN 0
    ELSE coalesce((rules.weights ->> encode(p.key, 'hex'))::int, 1) - 1
  END
  FROM placed p WHERE m.queue = in_queue AND m.id = ANY (ARRAY(SELECT id FROM placed)) AND m.id = p.id;
  RETURN FOUND;
END $$;

-- Lets messages that are ready wait again, if an older one of their key has come back.
CREATE FUNCTION @.demote(in_queue text, keys bytea[]) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  UPDATE @.messages m SET state = 'behind' WHERE queue = in_queue AND key = ANY (keys) AND state = 'ready' AND EXISTS (
    SELECT FROM @.messages o WHERE o.queue = in_queue AND o.key = m.key AND o.state = 'behind' AND o.id < m.id
  );
END $$;

-- Turns messages into dead letters.
CREATE FUNCTION @.bury(in_queue text, ids bigint[], reason text) RETURNS void LANGUAGE plpgsql AS $$
#variable_conflict use_column
DECLARE
  same bytea[];
BEGIN
  WITH dead AS (
    UPDATE @.messages SET state = 'dead', death = reason, died_at = @.clock(), token = NULL, consumer = NULL
    WHERE queue = in_queue AND id = ANY (ids) AND state <> 'dead' RETURNING key, deduplication
  ), visited AS (
    INSERT INTO @.visits (queue, at, key) SELECT DISTINCT in_queue, 0, key FROM dead WHERE key IS NOT NULL
  )
  SELECT array_agg(deduplication) FILTER (WHERE deduplication IS NOT NULL) INTO same FROM dead;
  IF same IS NOT NULL THEN PERFORM @.follow(in_queue, same); END IF;
END $$;

-- Marks an attempt as failed, or postpones the message if the attempt does not count.
CREATE FUNCTION @.fail(in_queue text, in_id bigint, error bytea, delay bigint, counted boolean) RETURNS void
LANGUAGE plpgsql AS $$
#variable_conflict use_column
DECLARE
  rules @.queues%ROWTYPE := @.rules(in_queue);
  failed @.messages%ROWTYPE;
BEGIN
  UPDATE @.messages m SET attempts = attempts + counted::int, first_error = coalesce(first_error, error),
    last_error = coalesce(error, last_error), token = NULL, consumer = NULL, due_at = @.clock() + delay,
    -- The message of a schedule holds up later ones only if the schedule is ordered.
    state = CASE WHEN key IS NOT NULL AND rules.is_ordered AND NOT EXISTS (
      SELECT FROM @.schedules s WHERE s.queue = in_queue AND s.id = m.key AND s.overlap <> 'ordered'
        AND substr(m.deduplication, 1, length(m.key) + 1) = m.key || '@'::bytea
    ) THEN 'retrying' ELSE 'delayed' END
  WHERE queue = in_queue AND id = in_id RETURNING * INTO failed;
  IF counted AND failed.attempts >= rules.attempts THEN PERFORM @.bury(in_queue, ARRAY[in_id], 'attempts');
  ELSE INSERT INTO @.visits (queue, at, id) VALUES (in_queue, failed.due_at, in_id); END IF;
END $$;

-- Ends leases, messages and dead letters whose time is over. The lock of the queue must be held.
CREATE FUNCTION @.tend(in_queue text, rules @.queues) RETURNS void LANGUAGE plpgsql AS $$
#variable_conflict use_column
DECLARE
  moment bigint := @.clock();
  late record;
  expired bigint[];
  outdated bigint[];
  forgotten bytea[];
BEGIN
  FOR late IN SELECT id, consumer FROM @.messages WHERE queue = in_queue AND state = 'held' AND lease_ends <= moment
    ORDER BY lease_ends LIMIT 1000 FOR UPDATE SKIP LOCKED
  LOOP
    PERFORM @.fail(in_queue, late.id, convert_to(json_build_object('name', 'WorkerLost', 'message',
      format('the worker ''%s'' did not extend its lease while it worked on this message', late.consumer))::text, 'UTF8'), 0, true);
  END LOOP;
  expired := ARRAY(
    SELECT id FROM @.messages WHERE queue = in_queue AND expires_at <= moment AND expires_at IS NOT NULL AND state <> 'dead'
    ORDER BY expires_at LIMIT 10000 FOR UPDATE SKIP LOCKED
  );
  IF cardinality(expired) > 0 THEN PERFORM @.bury(in_queue, expired, 'expired'); END IF;
  outdated := ARRAY(
    SELECT id FROM @.messages WHERE queue = in_queue AND state = 'dead' AND died_at <= moment - rules.dead_ms
    ORDER BY died_at LIMIT 10000
  );
  IF cardinality(outdated) > 0 THEN PERFORM @.remove(in_queue, outdated); END IF;
  forgotten := ARRAY(
    SELECT id FROM @.known WHERE queue = in_queue AND look_at <= moment ORDER BY look_at LIMIT 1000 FOR UPDATE SKIP LOCKED
  );
  IF cardinality(forgotten) > 0 THEN
    -- Ids whose messages still exist are looked at again later.
    UPDATE @.known k SET look_at = moment + 60000 WHERE queue = in_queue AND id = ANY (forgotten) AND EXISTS (
      SELECT FROM @.messages m WHERE m.queue = in_queue AND m.id = k.message AND state <> 'dead'
    );
    PERFORM @.follow(in_queue, ARRAY(
      SELECT id FROM @.known WHERE queue = in_queue AND id = ANY (forgotten) AND look_at <= moment
    ));
    DELETE FROM @.known WHERE queue = in_queue AND id = ANY (forgotten) AND look_at <= moment;
  END IF;
END $$;

-- The messages that are next, by priority and turn. Each 64th is one of the lowest priority.
CREATE FUNCTION @.pick(in_queue text, rules @.queues, wanted bigint) RETURNS bigint[] LANGUAGE plpgsql AS $$
#variable_conflict use_column
DECLARE
  picked bigint[];
  lowest bigint;
BEGIN
  IF rules.key_rate IS NOT NULL THEN RETURN @.pick_by_rate(in_queue, rules, wanted); END IF;
  -- Large messages are not taken all at once.
  picked := ARRAY(SELECT id FROM (
    SELECT id, sum(bytes) OVER (ORDER BY priority DESC, turn) - bytes AS before, priority, turn FROM (
      SELECT id, octet_length(payload) AS bytes, priority, turn FROM @.messages WHERE queue = in_queue AND state = 'ready'
      ORDER BY priority DESC, turn LIMIT wanted FOR UPDATE SKIP LOCKED
    ) r
  ) p WHERE before < 16777216 ORDER BY priority DESC, turn);
  IF (SELECT priority FROM @.messages WHERE queue = in_queue AND id = picked[1]) > 0 THEN
    UPDATE @.queues SET deliveries = deliveries + cardinality(picked) WHERE name = in_queue;
    IF rules.deliveries % 64 + cardinality(picked) >= 64 THEN
      lowest := (SELECT priority FROM @.messages WHERE queue = in_queue AND state = 'ready' ORDER BY priority LIMIT 1);
      lowest := (
        SELECT id FROM @.messages WHERE queue = in_queue AND state = 'ready' AND priority = lowest ORDER BY turn LIMIT 1
      );
      IF lowest <> ALL (picked) THEN picked[cardinality(picked)] := lowest; END IF;
    END IF;
  END IF;
  RETURN picked;
END $$;
`

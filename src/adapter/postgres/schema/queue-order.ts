/** Contains the SQL that gives messages their turns, and delivers them. It belongs to version 4 of the tables. */

import { NEVER } from './flow-outcomes.ts'
import { PLANS } from './plans.ts'

/** Turns from this number on are provisional: a visit of the message replaces them. */
export const LAST_TURNS: bigint = 2n ** 62n
const MOST_TAKEN_BYTES = 16 * 1024 * 1024
const TAKEN =
  'm.id, coalesce(m.long_key, m.key), m.payload, m.headers, attempts + 1, sent_at, rules.lease_ms, rules.attempt_ms'

/** These functions run under the lock of the queue, so they skip every row that an open transaction may hold. */
export const QUEUE_ORDER: string = `
-- Lets the next message of each key be ready, if none of the key is ready or under way. It gets the given place, or else
-- its own turn, but none before the given number.
CREATE FUNCTION @.promote_keys(in_queue text, rules @.queues, keys bytea[], places bigint[], lefts int[], numbers bigint[])
RETURNS boolean LANGUAGE plpgsql AS $$
#variable_conflict use_column
DECLARE
  head record;
  is_any boolean := false;
BEGIN
  FOR head IN SELECT g.*, CASE WHEN rules.is_ordered THEN (
      SELECT id FROM @.messages m WHERE queue = in_queue AND m.key = g.key AND state = 'behind' ORDER BY id LIMIT 1
    ) ELSE (
      SELECT id FROM @.messages m WHERE queue = in_queue AND m.key = g.key AND state = 'behind'
      ORDER BY priority DESC, id LIMIT 1
    ) END AS id
    FROM unnest(keys, places, lefts, numbers) g(key, place, turns, number)
    WHERE CASE WHEN rules.is_ordered THEN NOT EXISTS (
      SELECT FROM @.messages m WHERE queue = in_queue AND m.key = g.key AND state IN ('ready', 'held', 'retrying')
    ) ELSE NOT EXISTS (
      SELECT FROM @.messages m WHERE queue = in_queue AND m.key = g.key AND state IN ('ready', 'retrying')
    ) AND (rules.key_concurrency IS NULL OR rules.key_concurrency > (
      SELECT count(*) FROM @.messages m WHERE queue = in_queue AND m.key = g.key AND state = 'held'
    )) END
  LOOP
    CONTINUE WHEN head.id IS NULL;
    UPDATE @.messages SET state = 'ready', turn = CASE
      WHEN head.place < ${LAST_TURNS} THEN head.place ELSE greatest(turn, coalesce(head.number, nextval('@.numbers')))
    END, turns_left = CASE
      WHEN head.turns > 0 THEN head.turns - 1
      WHEN rules.weights::text = '{}' THEN 0
      ELSE coalesce((rules.weights ->> encode(coalesce(long_key, key), 'hex'))::int, 1) - 1
    END WHERE queue = in_queue AND id = (
      SELECT CASE WHEN state = 'behind' THEN id END FROM @.messages WHERE queue = in_queue AND id = head.id FOR UPDATE SKIP LOCKED
    ) AND NOT EXISTS (SELECT FROM @.undecided WHERE queue = in_queue AND message = head.id);
    is_any := is_any OR FOUND;
    CONTINUE WHEN FOUND;
    INSERT INTO @.visits (queue, at, key, turn, turns_left) VALUES (in_queue, @.clock() + 100, head.key, head.place, head.turns);
  END LOOP;
  RETURN is_any;
END $$;

-- Lets messages that are ready wait again, if an older one of their key has come back.
CREATE OR REPLACE FUNCTION @.demote(in_queue text, keys bytea[]) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  UPDATE @.messages SET state = 'behind' WHERE queue = in_queue AND id = ANY (ARRAY(
    SELECT id FROM @.messages m WHERE queue = in_queue AND key = ANY (keys) AND state = 'ready' AND EXISTS (
      SELECT FROM @.messages o WHERE o.queue = in_queue AND o.key = m.key AND o.state = 'behind' AND o.id < m.id
    ) FOR UPDATE SKIP LOCKED
  ));
END $$;

-- Gives the messages that are due their turns, in the given order. Returns the keys whose messages have come back.
CREATE FUNCTION @.wake(in_queue text, ids bigint[], moment bigint) RETURNS bytea[] LANGUAGE plpgsql AS $$
DECLARE
  each bigint;
  own record;
  back bytea[];
BEGIN
  FOREACH each IN ARRAY ids LOOP
    SELECT key, state, due_at, turn INTO own FROM @.messages WHERE queue = in_queue AND id = each FOR UPDATE SKIP LOCKED;
    IF NOT FOUND THEN
      INSERT INTO @.visits (queue, at, id) SELECT queue, moment + 100, id FROM @.messages WHERE queue = in_queue AND id = each;
    ELSIF own.state IN ('delayed', 'retrying') THEN
      CONTINUE WHEN CASE WHEN own.due_at >= ${NEVER} THEN NOT @.has_all_children(in_queue, each) ELSE own.due_at > moment END;
      own.state := CASE WHEN own.key IS NULL OR own.state = 'retrying' THEN 'ready' ELSE 'behind' END;
      UPDATE @.messages SET state = own.state, turn = nextval('@.numbers'), due_at = least(due_at, moment)
      WHERE queue = in_queue AND id = each;
      IF own.state = 'behind' THEN back := back || own.key; END IF;
    ELSIF own.turn >= ${LAST_TURNS} THEN
      UPDATE @.messages SET turn = nextval('@.numbers') WHERE queue = in_queue AND id = each;
    END IF;
  END LOOP;
  RETURN back;
END $$;

-- Looks at messages that are due, and at keys whose next message may be ready.
CREATE OR REPLACE FUNCTION @.visit(in_queue text, rules @.queues) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  moment bigint := @.clock();
  due @.visits[];
  ids bigint[];
  back bytea[];
BEGIN
  IF NOT EXISTS (SELECT FROM @.visits WHERE queue = in_queue AND at <= moment) THEN RETURN; END IF;
  WITH taken AS (
    DELETE FROM @.visits v WHERE ctid = ANY (ARRAY(
      SELECT ctid FROM @.visits WHERE queue = in_queue AND at <= moment ORDER BY at, id LIMIT 1000
    )) RETURNING v, at, id, key
  )
  SELECT array_agg(v) FILTER (WHERE key IS NOT NULL), array_agg(id ORDER BY at, id) FILTER (WHERE id IS NOT NULL)
  INTO due, ids FROM taken;
  IF ids IS NOT NULL THEN back := @.wake(in_queue, ids, moment); END IF;
  IF due IS NULL AND back IS NULL THEN RETURN; END IF;
  IF rules.is_ordered AND back IS NOT NULL THEN PERFORM @.demote(in_queue, back); END IF;
  PERFORM @.promote_keys(in_queue, rules, array_agg(key), array_agg(turn), array_agg(turns_left), array_agg(number)) FROM (
    SELECT key, max(turn) AS turn, max(turns_left) AS turns_left, max(number) AS number FROM (
      SELECT key, turn, turns_left, number FROM unnest(due) UNION ALL SELECT unnest(back), NULL, NULL, 0
    ) each GROUP BY key
  ) k;
END $$;

-- The messages that are next, by priority and turn. Each 64th is one of the lowest priority.
CREATE OR REPLACE FUNCTION @.pick_next(in_queue text, rules @.queues, wanted bigint) RETURNS bigint[] LANGUAGE plpgsql AS $$
DECLARE
  picked bigint[] := '{}';
  next record;
  bytes bigint := 0;
  highest int;
  lowest bigint;
BEGIN
  IF rules.key_rate IS NOT NULL THEN RETURN @.pick_by_rate(in_queue, rules, wanted); END IF;
  FOR next IN SELECT id, octet_length(payload) AS size, priority FROM @.messages WHERE queue = in_queue AND state = 'ready'
    ORDER BY priority DESC, turn LIMIT wanted FOR UPDATE SKIP LOCKED
  LOOP
    picked := picked || next.id; bytes := bytes + next.size; highest := coalesce(highest, next.priority);
    EXIT WHEN bytes >= ${MOST_TAKEN_BYTES};
  END LOOP;
  IF highest > 0 THEN
    UPDATE @.queues SET deliveries = deliveries + cardinality(picked) WHERE name = in_queue;
    IF rules.deliveries % 64 + cardinality(picked) >= 64 THEN
      lowest := (SELECT priority FROM @.messages WHERE queue = in_queue AND state = 'ready' ORDER BY priority LIMIT 1);
      SELECT id INTO lowest FROM @.messages WHERE queue = in_queue AND state = 'ready' AND priority = lowest
      ORDER BY turn LIMIT 1 FOR UPDATE SKIP LOCKED;
      IF lowest <> ALL (picked) THEN picked[cardinality(picked)] := lowest; END IF;
    END IF;
  END IF;
  RETURN picked;
END $$;

-- Gives messages to a consumer. If it asks again with the same token, it gets the same messages.
CREATE OR REPLACE FUNCTION @.take(in_queue text, wanted bigint, in_token bigint, in_consumer text, asks_again boolean)
RETURNS TABLE (
  id bigint, key bytea, payload bytea, headers json, attempt int, "sentAt" bigint, "leaseMs" bigint, "attemptMs" bigint
) LANGUAGE plpgsql ${PLANS} AS $$
#variable_conflict use_column
DECLARE
  rules @.queues%ROWTYPE;
  moment bigint;
  picked bigint[];
  taken bigint := 0;
  last record;
BEGIN
  -- A lease that a crash forgets does no harm: the message is delivered again.
  PERFORM set_config('synchronous_commit', 'off', true), @.lock_queue(in_queue);
  rules := @.rules(in_queue);
  IF asks_again THEN
    RETURN QUERY SELECT ${TAKEN} FROM @.messages m WHERE queue = in_queue AND state = 'held' AND token = in_token ORDER BY turn;
    IF FOUND THEN RETURN; END IF;
  END IF;
  IF rules.is_paused THEN RETURN; END IF;
  PERFORM @.tend(in_queue, rules), @.visit(in_queue, rules);
  moment := @.clock();
  IF rules.concurrency IS NOT NULL THEN
    wanted := least(wanted, rules.concurrency - (SELECT count(*) FROM @.messages WHERE queue = in_queue AND state = 'held'));
  END IF;
  IF rules.rate IS NOT NULL THEN
    rules.tokens := least(rules.rate, coalesce(rules.tokens + (moment - rules.filled_at) * rules.rate / rules.rate_ms, rules.rate));
    wanted := least(wanted, floor(rules.tokens + 1e-9));
  END IF;
  WHILE taken < wanted LOOP
    picked := @.pick(in_queue, rules, wanted - taken);
    EXIT WHEN cardinality(picked) = 0;
    taken := taken + cardinality(picked);
    RETURN QUERY WITH m AS (
      UPDATE @.messages SET state = 'held', token = in_token, consumer = in_consumer, taken_at = moment,
        lease_ends = moment + rules.lease_ms
      WHERE queue = in_queue AND id = ANY (picked) RETURNING id, key, long_key, payload, headers, attempts, sent_at, priority, turn
    ) SELECT ${TAKEN} FROM m ORDER BY priority DESC, turn;
    EXIT WHEN rules.is_ordered;
    SELECT sum(octet_length(payload)) AS bytes, array_agg(key ORDER BY turn) FILTER (WHERE key IS NOT NULL) AS keys
    INTO last FROM @.messages WHERE queue = in_queue AND id = ANY (picked);
    -- The next message of each key goes to the end of the line.
    EXIT WHEN last.keys IS NULL;
    EXIT WHEN NOT @.promote_keys(in_queue, rules, last.keys, NULL, NULL, NULL) OR last.bytes >= ${MOST_TAKEN_BYTES};
  END LOOP;
  IF rules.rate IS NOT NULL THEN
    UPDATE @.queues SET tokens = rules.tokens - taken, filled_at = moment WHERE name = in_queue;
  END IF;
END $$;
`

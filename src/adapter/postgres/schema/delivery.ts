/** Contains the SQL that gives messages their ranks (the column `turn`), and delivers them. */

import { PAUSE_MS } from '../../../contract/convention/hold.ts'
import { isShard, LONGEST_MS } from './locks.ts'
import { liveOfKey, NEVER } from './queues.ts'
import { PLANNED, PLPGSQL, withIds } from './sql.ts'
import { LOSSES } from './tending.ts'

/** Ranks from this number on are provisional: a visit of the message replaces them. */
export const LAST_RANKS: bigint = 2n ** 62n
const MOST_TAKEN_BYTES = 16 * 1024 * 1024
const BEHIND = `SELECT id, priority, coalesce(place, id) AS place FROM @.messages m
        WHERE queue = in_queue AND m.key = g.key AND state = 'behind'`
/** Ends a round of picks where, in a queue without order, the next message of a picked key may come first. */
const END_OF_ROUND = `EXIT WHEN next.priority < least_priority;
    IF next.key IS NOT NULL AND NOT rules.is_ordered THEN least_priority := next.priority + least(next.turns_left, 1); END IF;`
const HOLD = `UPDATE @.messages SET state = 'held', token = in_token, consumer = in_consumer, taken_at = moment,
      lease_ends = moment + rules.lease_ms`
const HELD = 'id, key, long_key, payload, headers, attempts, sent_at, priority, turn, last_error'
/** A consumer with negative tokens gets a negative attempt after a loss, because released drivers fix the columns. */
const TAKEN = `m.id, coalesce(m.long_key, m.key), m.payload, m.headers,
      CASE WHEN in_token < 0 AND ${LOSSES} > 0 THEN -1 - attempts ELSE attempts + 1 END, sent_at, rules.lease_ms, rules.attempt_ms`

/** These functions run under the lock of the queue, so they skip every row that an open transaction may hold. */
export const DELIVERY: string = `
-- The time and the number of a key's deliveries in each 128th of the last period. The empty key stands for the queue.
CREATE TABLE @.rates (
  queue text COLLATE "C" NOT NULL,
  key bytea NOT NULL,
  filled_at bigint NOT NULL,
  times bigint[],
  counts bigint[],
  -- A handler has slowed the key down until this time.
  held_until bigint,
  long_key bytea,
  PRIMARY KEY (queue, key)
);

-- Lets a key, or the queue, deliver nothing for at least so long. No message of such a key is ready until its visit.
CREATE OR REPLACE FUNCTION @.slow_down(in_queue text, in_key bytea, duration bigint) RETURNS void ${PLANNED} AS $$
DECLARE
  ends bigint;
BEGIN
  PERFORM @.lock_queue(in_queue);
  ends := @.clock() + duration;
  IF in_key = '' THEN
    INSERT INTO @.queues AS q (name, held_until) VALUES (in_queue, ends)
    ON CONFLICT (name) DO UPDATE SET held_until = greatest(q.held_until, ends);
    RETURN;
  END IF;
  INSERT INTO @.rates AS r (queue, key, long_key, filled_at, held_until) VALUES (in_queue, @.short(in_key), @.long(in_key), 0, ends)
  ON CONFLICT (queue, key) DO UPDATE SET held_until = greatest(r.held_until, ends), long_key = excluded.long_key;
  in_key := @.short(in_key);
  UPDATE @.messages SET state = 'behind' WHERE ctid = ANY (ARRAY(
    SELECT ctid FROM @.messages WHERE queue = in_queue AND key = in_key AND state IN ('ready', 'held', 'retrying')
      AND state || '' = 'ready' FOR UPDATE SKIP LOCKED
  ));
  INSERT INTO @.visits (queue, at, key) VALUES (in_queue, ends, in_key);
END $$;

-- A pause is a long hold. Resuming holds for 0 ms first, which takes the lock and plans a visit of the key.
CREATE OR REPLACE FUNCTION @.pause_key(in_queue text, in_key bytea, paused boolean) RETURNS void ${PLANNED} AS $$
BEGIN
  PERFORM @.slow_down(in_queue, in_key, paused::int * ${PAUSE_MS});
  INSERT INTO @.queues (name) VALUES (in_queue) ON CONFLICT DO NOTHING;
  IF paused THEN RETURN; END IF;
  UPDATE @.rates SET held_until = NULL WHERE queue = in_queue AND key = @.short(in_key);
  DELETE FROM @.visits WHERE queue = in_queue AND key = @.short(in_key) AND at > @.clock();
END $$;

-- Lists the holds of a queue, or those that concern one key, and counts the waiting messages of the held keys.
CREATE OR REPLACE FUNCTION @.held_keys(in_queue text, in_key bytea, most bigint, OUT ends json, OUT held float8) ${PLANNED} AS $$
BEGIN
  SELECT array_to_json((array_agg(json_build_array(encode(name, 'hex'), held_until) ORDER BY key))[1:most]), sum((
    SELECT count(*) FROM ${liveOfKey('h.key')} WHERE @.shown(state, due_at) = 'waiting'
  )) INTO ends, held FROM (
    SELECT ''::bytea AS key, ''::bytea AS name, held_until FROM @.queues WHERE name = in_queue UNION ALL
    SELECT key, coalesce(long_key, key), held_until FROM @.rates WHERE queue = in_queue AND key = coalesce(@.short(in_key), key)
  ) h WHERE held_until > (SELECT @.clock());
END $$;

-- Lets the first message of each key be ready, unless the key must wait. It gets the given turn, or else its own, but
-- none before the given number. It displaces a ready message that comes after it.
CREATE OR REPLACE FUNCTION @.promote_keys(in_queue text, rules @.queues, keys bytea[], turns bigint[], lefts int[], numbers bigint[])
RETURNS void ${PLPGSQL} AS $$
#variable_conflict use_column
DECLARE
  most bigint := CASE WHEN rules.is_ordered THEN 1 ELSE rules.key_concurrency END;
  head record;
  rival record;
BEGIN
  FOR head IN SELECT g.*, first.*, busy.ready FROM unnest(keys, turns, lefts, numbers) g(key, turn, turns_left, number), LATERAL (
      SELECT min(id) FILTER (WHERE state = 'ready') AS ready, min(coalesce(place, id)) FILTER (WHERE state = 'retrying') AS bar
      FROM @.messages m WHERE queue = in_queue AND m.key = g.key AND state IN ('ready', 'held', 'retrying')
      HAVING most IS NULL OR count(*) FILTER (WHERE state = 'held') < most
    ) busy, LATERAL (
      (${BEHIND} AND priority > 0 AND NOT rules.is_ordered ORDER BY priority DESC, 3 LIMIT 1)
      UNION ALL (${BEHIND} ORDER BY 3 LIMIT 1) LIMIT 1
    ) first WHERE (busy.bar IS NULL OR rules.is_ordered AND first.place < busy.bar)
      AND NOT EXISTS (SELECT FROM @.rates r WHERE queue = in_queue AND r.key = g.key AND held_until > @.clock() OFFSET 0)
  LOOP
    IF head.ready IS NOT NULL THEN
      SELECT turn, turns_left INTO rival FROM @.messages WHERE queue = in_queue AND id = head.ready AND CASE
        WHEN state <> 'ready' THEN false
        WHEN rules.is_ordered OR priority = head.priority THEN coalesce(place, id) > head.place ELSE priority < head.priority
      END FOR UPDATE SKIP LOCKED;
      CONTINUE WHEN NOT FOUND;
      UPDATE @.messages SET state = 'behind' WHERE queue = in_queue AND id = head.ready;
      head.turn := rival.turn;
      head.turns_left := rival.turns_left + 1;
    ELSIF head.id > head.number THEN
      -- The key had no further message when it was freed, so its turn has ended.
      head.turn := NULL; head.turns_left := 0;
    END IF;
    UPDATE @.messages SET state = 'ready', turn = CASE
      WHEN head.turn < ${LAST_RANKS} THEN head.turn ELSE greatest(turn, coalesce(head.number, nextval('@.numbers')))
    END, turns_left = CASE
      WHEN head.turns_left > 0 THEN head.turns_left - 1
      WHEN rules.weights::text = '{}' THEN 0
      ELSE coalesce((rules.weights ->> encode(coalesce(long_key, key), 'hex'))::int, 1) - 1
    END WHERE queue = in_queue AND id = (
      SELECT CASE WHEN state = 'behind' THEN id END FROM @.messages WHERE queue = in_queue AND id = head.id FOR UPDATE SKIP LOCKED
    ) AND NOT EXISTS (SELECT FROM @.undecided WHERE queue = in_queue AND message = head.id);
    CONTINUE WHEN FOUND;
    INSERT INTO @.visits (queue, at, key, turn, turns_left) VALUES (in_queue, @.clock() + 100, head.key, head.turn, head.turns_left);
  END LOOP;
END $$;

-- Gives the messages that are due their turns, in the given order. Returns the keys whose messages have come back.
CREATE OR REPLACE FUNCTION @.wake(in_queue text, ids bigint[], moment bigint) RETURNS bytea[] ${PLPGSQL} AS $$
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
      own.state := CASE WHEN own.key IS NULL THEN 'ready' ELSE 'behind' END;
      UPDATE @.messages SET state = own.state, turn = nextval('@.numbers'), due_at = least(due_at, moment)
      WHERE queue = in_queue AND id = each;
      IF own.state = 'behind' THEN back := back || own.key; END IF;
    ELSIF own.turn >= ${LAST_RANKS} THEN
      UPDATE @.messages SET turn = nextval('@.numbers') WHERE queue = in_queue AND id = each;
    END IF;
  END LOOP;
  RETURN back;
END $$;

-- Looks at messages that are due, and at keys whose next message may be ready.
CREATE OR REPLACE FUNCTION @.visit(in_queue text, rules @.queues) RETURNS void ${PLPGSQL} AS $$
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
  SELECT array_agg(v) FILTER (WHERE key IS NOT NULL),
    array_agg(id ORDER BY greatest(at, due_at), coalesce(place, id)) FILTER (WHERE id IS NOT NULL)
  INTO due, ids FROM taken t LEFT JOIN LATERAL (
    -- The message may have been moved or replaced since its visit was planned.
    SELECT greatest(nullif(due_at, ${NEVER}), CASE WHEN place IS NOT NULL THEN sent_at END) AS due_at, place FROM @.messages
    WHERE t.id IS NOT NULL AND queue = in_queue AND id = t.id OFFSET 0
  ) m ON true;
  IF ids IS NOT NULL THEN back := @.wake(in_queue, ids, moment); END IF;
  IF due IS NULL AND back IS NULL THEN RETURN; END IF;
  PERFORM @.promote_keys(in_queue, rules, array_agg(key), array_agg(turn), array_agg(turns_left), array_agg(number)) FROM (
    SELECT key, max(turn) AS turn, max(turns_left) AS turns_left, max(number) AS number FROM (
      SELECT key, turn, turns_left, number FROM unnest(due) UNION ALL SELECT unnest(back), NULL, NULL, 0
    ) each GROUP BY key
  ) k;
END $$;

-- How many deliveries of a key count now, and when the first of them no longer does.
CREATE OR REPLACE FUNCTION @.recent(in_queue text, in_key bytea, period float8, OUT used numeric, OUT opens bigint) LANGUAGE sql AS $$
  SELECT coalesce(sum(n), 0), ceil(min(t) + period)::bigint + 1 FROM @.rates, unnest(times, counts) g(t, n)
  WHERE queue = in_queue AND key = in_key AND t + period >= @.clock()
$$;

CREATE OR REPLACE FUNCTION @.spend(in_queue text, in_key bytea, period float8, deliveries bigint) RETURNS void LANGUAGE sql AS $$
  INSERT INTO @.rates AS r (queue, key, filled_at, times, counts)
  VALUES (in_queue, in_key, @.clock(), ARRAY[@.clock()], ARRAY[deliveries])
  ON CONFLICT (queue, key) DO UPDATE SET filled_at = excluded.filled_at, (times, counts) = (
    SELECT array_agg(t), array_agg(n) FROM (
      SELECT max(t) AS t, sum(n)::bigint AS n FROM unnest(r.times || excluded.times, r.counts || excluded.counts) g(t, n)
      WHERE t + period >= excluded.filled_at GROUP BY floor(t * 128 / period)
    ) parts
  )
$$;

-- The messages that are next, by priority and turn. Each 64th is one of the lowest priority.
CREATE OR REPLACE FUNCTION @.pick_next(in_queue text, rules @.queues, wanted bigint) RETURNS bigint[] ${PLPGSQL} AS $$
DECLARE
  picked bigint[] := '{}';
  next record;
  bytes bigint := 0;
  highest int;
  least_priority int;
  lowest bigint;
BEGIN
  IF rules.key_rate IS NOT NULL THEN RETURN @.pick_by_rate(in_queue, rules, wanted); END IF;
  FOR next IN SELECT id, key, turns_left, octet_length(payload) AS size, priority FROM @.messages
    WHERE queue = in_queue AND state = 'ready' ORDER BY priority DESC, turn LIMIT wanted FOR UPDATE SKIP LOCKED
  LOOP
    ${END_OF_ROUND}
    picked := picked || next.id; bytes := bytes + next.size; highest := coalesce(highest, next.priority);
    EXIT WHEN bytes >= ${MOST_TAKEN_BYTES};
  END LOOP;
  IF highest > 0 THEN
    UPDATE @.queues SET deliveries = deliveries + cardinality(picked) WHERE name = in_queue RETURNING deliveries INTO rules.deliveries;
    IF rules.deliveries % 64 < cardinality(picked) THEN
      lowest := (SELECT priority FROM @.messages WHERE queue = in_queue AND state = 'ready' ORDER BY priority LIMIT 1);
      SELECT id INTO lowest FROM @.messages WHERE queue = in_queue AND state = 'ready' AND priority = lowest
      ORDER BY turn LIMIT 1 FOR UPDATE SKIP LOCKED;
      IF lowest <> ALL (picked) THEN picked[cardinality(picked)] := lowest; END IF;
    END IF;
  END IF;
  RETURN picked;
END $$;

-- The same where each key has a rate. A key that has used it up is visited when it allows the next delivery.
CREATE OR REPLACE FUNCTION @.pick_by_rate(in_queue text, rules @.queues, wanted bigint) RETURNS bigint[]
${PLPGSQL} AS $$
#variable_conflict use_column
DECLARE
  picked bigint[] := '{}';
  next record;
  earlier record;
  least_priority int;
BEGIN
  FOR next IN SELECT id, key, priority, turns_left FROM @.messages WHERE queue = in_queue AND state = 'ready'
    ORDER BY priority DESC, turn FOR UPDATE SKIP LOCKED
  LOOP
    EXIT WHEN cardinality(picked) >= wanted;
    IF next.key IS NOT NULL THEN
      SELECT * INTO earlier FROM @.recent(in_queue, next.key, rules.key_rate_ms);
      IF earlier.used >= rules.key_rate THEN
        UPDATE @.messages SET state = 'retrying' WHERE queue = in_queue AND id = next.id;
        INSERT INTO @.visits (queue, at, id) VALUES (in_queue, earlier.opens, next.id);
        CONTINUE;
      END IF;
    END IF;
    ${END_OF_ROUND}
    IF next.key IS NOT NULL THEN PERFORM @.spend(in_queue, next.key, rules.key_rate_ms, 1); END IF;
    picked := picked || next.id;
  END LOOP;
  RETURN picked;
END $$;

-- The messages that are next. No period has more deliveries than the rate.
CREATE OR REPLACE FUNCTION @.pick(in_queue text, rules @.queues, wanted bigint) RETURNS bigint[] ${PLPGSQL} AS $$
DECLARE
  room float8;
  picked bigint[] := '{}';
  opening bigint;
BEGIN
  IF rules.rate IS NULL THEN RETURN @.pick_next(in_queue, rules, wanted); END IF;
  room := rules.rate - (@.recent(in_queue, '', rules.rate_ms)).used;
  IF room > 0 THEN picked := @.pick_next(in_queue, rules, least(wanted, room)::bigint); END IF;
  IF cardinality(picked) > 0 THEN PERFORM @.spend(in_queue, '', rules.rate_ms, cardinality(picked)); END IF;
  IF cardinality(picked) < room THEN RETURN picked; END IF;
  -- A visit of nothing wakes the consumers.
  opening := coalesce((@.recent(in_queue, '', rules.rate_ms)).opens, 0);
  INSERT INTO @.visits (queue, at) SELECT in_queue, opening
  WHERE NOT EXISTS (SELECT FROM @.visits WHERE queue = in_queue AND at = opening);
  RETURN picked;
END $$;

-- In how many milliseconds 'take' may find something new without a change by anybody; null for never.
CREATE OR REPLACE FUNCTION @.patience(in_queue text) RETURNS bigint ${PLANNED} STABLE AS $$
DECLARE
  rules @.queues%ROWTYPE := @.rules(in_queue);
BEGIN
  IF rules.is_paused THEN RETURN NULL; END IF;
  IF rules.held_until > @.clock() THEN RETURN rules.held_until - @.clock(); END IF;
  RETURN least(
    (SELECT min(at) FROM @.visits WHERE queue = in_queue),
    (SELECT min(lease_ends) FROM @.messages WHERE queue = in_queue AND state = 'held'),
    (SELECT min(expires_at) FROM @.messages WHERE queue = in_queue AND expires_at IS NOT NULL AND state NOT IN ('dead', 'next'))
  ) - @.clock();
END $$;

-- In how many milliseconds 'take' may find a message without a change by anybody; null for never.
-- Minus infinity says that visits are due, of which each 'take' makes only some.
CREATE OR REPLACE FUNCTION @.next_take(in_queue text) RETURNS float8 ${PLANNED} AS $$
DECLARE
  rules @.queues%ROWTYPE := @.rules(in_queue);
  is_open boolean := NOT rules.is_paused;
BEGIN
  IF is_open AND rules.held_until > @.clock() THEN RETURN rules.held_until - @.clock(); END IF;
  IF is_open AND (SELECT min(at) FROM @.visits WHERE queue = in_queue) <= @.clock() THEN RETURN '-Infinity'; END IF;
  IF is_open AND rules.concurrency IS NOT NULL THEN
    is_open := rules.concurrency > (SELECT count(*) FROM @.messages WHERE queue = in_queue AND state = 'held');
  END IF;
  IF is_open AND rules.rate IS NOT NULL THEN
    is_open := (@.recent(in_queue, '', rules.rate_ms)).used < rules.rate;
  END IF;
  IF is_open AND (SELECT min(priority) FROM @.messages WHERE queue = in_queue AND state = 'ready') IS NOT NULL THEN
    RETURN 0;
  END IF;
  RETURN @.patience(in_queue);
END $$;

-- Gives messages to a consumer. If it asks again with the same token, it gets the same messages.
CREATE OR REPLACE FUNCTION @.take(in_queue text, wanted bigint, in_token bigint, in_consumer text, asks_again boolean)
RETURNS TABLE (
  id bigint, key bytea, payload bytea, headers json, attempt int, "sentAt" bigint, "leaseMs" bigint, "attemptMs" bigint
) ${PLANNED} AS $$
#variable_conflict use_column
DECLARE
  rules @.queues%ROWTYPE;
  moment bigint;
  picked bigint[];
  taken bigint := 0;
  bytes bigint := 0;
  last record;
BEGIN
  -- A lease that a crash forgets does no harm: the message is delivered again.
  PERFORM set_config('synchronous_commit', 'off', true), @.lock_queue(in_queue);
  rules := @.rules(in_queue);
  IF asks_again THEN
    RETURN QUERY SELECT ${TAKEN} FROM @.messages m WHERE queue = in_queue AND state = 'held' AND token = in_token ORDER BY turn;
    IF FOUND THEN RETURN; END IF;
  END IF;
  IF rules.is_paused OR rules.held_until > @.clock() THEN RETURN; END IF;
  -- An owner from before the floor would drop a timer that it remembers as fired. Its next renewal ends its locks.
  IF strpos(in_queue, 'troupe/') > 0 AND @.era() / 1000 > @.clock() - ${LONGEST_MS} THEN
    PERFORM FROM @.holds WHERE token < (SELECT @.era()) AND ${isShard('name')} AND expires_at > @.clock();
    IF FOUND THEN RETURN; END IF;
  END IF;
  PERFORM @.tend(in_queue, rules), @.visit(in_queue, rules);
  moment := @.clock();
  IF rules.concurrency IS NOT NULL THEN
    wanted := least(wanted, rules.concurrency - (SELECT count(*) FROM @.messages WHERE queue = in_queue AND state = 'held'));
  END IF;
  WHILE taken < wanted LOOP
    picked := @.pick(in_queue, rules, wanted - taken);
    EXIT WHEN cardinality(picked) = 0;
    taken := taken + cardinality(picked);
    RETURN QUERY WITH m AS (${HOLD} WHERE ${withIds('picked')} RETURNING ${HELD})
    SELECT ${TAKEN} FROM m ORDER BY priority DESC, turn;
    EXIT WHEN rules.is_ordered;
    -- The next message of each key goes to the end of the line, unless the key's weight lets it keep its turn.
    SELECT sum(size) AS bytes, array_agg(key) FILTER (WHERE key IS NOT NULL) AS keys,
      array_agg(CASE WHEN turns_left > 0 THEN turn END) FILTER (WHERE key IS NOT NULL) AS turns,
      array_agg(turns_left) FILTER (WHERE key IS NOT NULL) AS lefts
    INTO last FROM (
      SELECT key, turn, turns_left, octet_length(payload) AS size FROM @.messages WHERE ${withIds('picked')} ORDER BY turn
    ) sorted;
    EXIT WHEN last.keys IS NULL;
    PERFORM @.promote_keys(in_queue, rules, last.keys, last.turns, last.lefts, NULL);
    bytes := bytes + last.bytes;
    EXIT WHEN bytes >= ${MOST_TAKEN_BYTES};
  END LOOP;
END $$;

-- Takes more messages for a consumer that has just called 'take', which has tended the queue. Returns none unless the
-- next ones need no decision: small messages without a key or a priority, in a queue without limits.
CREATE OR REPLACE FUNCTION @.take_more(in_queue text, wanted bigint, in_token bigint, in_consumer text) RETURNS TABLE (
  id bigint, key bytea, payload bytea, headers json, attempt int, "sentAt" bigint, "leaseMs" bigint, "attemptMs" bigint
) ${PLANNED} AS $$
#variable_conflict use_column
DECLARE
  moment bigint := @.clock();
  rules record;
  next record;
  places tid[];
BEGIN
  PERFORM set_config('synchronous_commit', 'off', true), pg_advisory_xact_lock_shared(hashtext('@.messages'), hashtext(in_queue));
  SELECT lease_ms, attempt_ms INTO rules FROM @.queues WHERE name = in_queue AND NOT is_paused
    AND concurrency IS NULL AND rate IS NULL AND key_rate IS NULL AND (held_until > moment) IS NOT TRUE
    AND NOT EXISTS (SELECT FROM @.visits WHERE queue = in_queue AND at <= moment);
  IF NOT FOUND THEN RETURN; END IF;
  FOR next IN SELECT ctid, key IS NOT NULL OR priority > 0 OR expires_at <= moment
    OR octet_length(payload) * wanted > ${MOST_TAKEN_BYTES} AS is_special
    FROM @.messages WHERE queue = in_queue AND state = 'ready' ORDER BY priority DESC, turn LIMIT wanted FOR UPDATE SKIP LOCKED
  LOOP
    EXIT WHEN next.is_special;
    places := places || next.ctid;
  END LOOP;
  RETURN QUERY WITH m AS (${HOLD} WHERE ctid = ANY (places) RETURNING ${HELD}) SELECT ${TAKEN} FROM m ORDER BY turn;
END $$;
`

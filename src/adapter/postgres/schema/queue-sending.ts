/** Contains the SQL that defines queues and sends messages. It belongs to version 4 of the tables. */

import { KEY_LIMIT_BYTES, TTL_LIMIT_MS } from '../../../base/limit.ts'
import { ADMITTED } from './joint-sending.ts'
import { among, PLANS } from './plans.ts'
import { LAST_TURNS } from './queue-order.ts'

/** The largest payload of a message. PostgreSQL returns bytes as text of twice their length, which V8 limits. */
export const PAYLOAD_LIMIT_BYTES: number = 64 * 1024 * 1024

/** The messages that count towards a limit. An expired one does not, although it waits for the next upkeep. */
const TAKES_ROOM = "state NOT IN ('dead', 'next') AND (expires_at > (SELECT @.clock())) IS NOT FALSE"

/** A message may belong to a long transaction. So `send` changes no row that others need, except for its own ids. */
export const QUEUE_SENDING: string = `
-- Sets the rules of a queue, which are given like its row. Returns the names of those that another definition had set
-- to other values.
CREATE OR REPLACE FUNCTION @.define(in_queue text, rules json) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
  present @.queues%ROWTYPE;
  given @.queues%ROWTYPE;
  replaced text;
BEGIN
  PERFORM @.lock_queue(in_queue);
  INSERT INTO @.queues (name) VALUES (in_queue) ON CONFLICT DO NOTHING;
  present := @.rules(in_queue);
  given := json_populate_record(present, rules);
  IF present.is_defined AND to_jsonb(given) = to_jsonb(present) THEN RETURN NULL; END IF;
  UPDATE @.queues SET is_ordered = given.is_ordered, attempts = given.attempts, lease_ms = given.lease_ms,
    attempt_ms = given.attempt_ms, most = given.most, overflow = given.overflow, concurrency = given.concurrency,
    key_concurrency = given.key_concurrency, rate = given.rate, rate_ms = given.rate_ms, key_rate = given.key_rate,
    key_rate_ms = given.key_rate_ms, dead_ms = given.dead_ms, weights = given.weights, is_single = given.is_single,
    is_defined = true, tokens = NULL
  WHERE name = in_queue;
  IF (given.is_ordered, given.key_concurrency) IS DISTINCT FROM (present.is_ordered, present.key_concurrency) THEN
    UPDATE @.messages SET state = CASE WHEN state = 'ready' THEN 'behind' WHEN given.is_ordered THEN 'retrying' ELSE 'delayed' END
    WHERE queue = in_queue AND id = ANY (ARRAY(
      SELECT id FROM @.messages WHERE queue = in_queue AND key IS NOT NULL
        AND (state = 'ready' OR state IN ('delayed', 'retrying') AND turn IS NULL) FOR UPDATE SKIP LOCKED
    ));
  END IF;
  IF given.dead_ms IS DISTINCT FROM present.dead_ms THEN PERFORM @.tend(in_queue, given); END IF;
  INSERT INTO @.visits (queue, at, key, number)
    SELECT DISTINCT in_queue, 0, key, 0 FROM @.messages WHERE queue = in_queue AND state = 'behind';
  -- Serializable transactions that all count the messages would conflict.
  IF given.most IS NOT NULL THEN PERFORM @.room(in_queue, given.most, 0); END IF;
  present.is_single := coalesce(present.is_single, given.is_single);
  replaced := (SELECT string_agg(rule, ',') FROM json_object_keys(rules) rule
    WHERE present.is_defined AND to_jsonb(present) -> rule <> to_jsonb(given) -> rule);
  -- The messages that the former rate of their key holds back are visited at once. Those that wait for a retry are not due.
  IF replaced LIKE '%key_rate%' THEN
    INSERT INTO @.visits (queue, at, id)
    SELECT queue, 0, id FROM @.messages WHERE queue = in_queue AND state = 'retrying' AND due_at <= (SELECT @.clock());
  END IF;
  RETURN replaced;
END $$;

-- How many more messages the queue may have. Counts them only if it could be full.
CREATE OR REPLACE FUNCTION @.room(in_queue text, most bigint, wanted bigint) RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
  newest bigint := (SELECT last_value FROM @.numbers);
  free bigint;
BEGIN
  IF EXISTS (SELECT FROM @.rooms r WHERE queue = in_queue AND r.most = room.most AND until >= newest + wanted) THEN
    RETURN wanted;
  END IF;
  SELECT most - count(*) INTO free FROM @.messages WHERE queue = in_queue AND ${TAKES_ROOM};
  IF free <= 0 THEN RETURN free; END IF;
  -- A large queue may exceed its limit by a thousandth, so that it is not counted for each message.
  free := greatest(free, most / 1000);
  IF current_setting('transaction_isolation') = 'read committed' THEN PERFORM @.forget_room(in_queue); END IF;
  INSERT INTO @.rooms VALUES (in_queue, most, newest + free);
  RETURN free;
END $$;

CREATE FUNCTION @.forget_room(in_queue text) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  DELETE FROM @.rooms WHERE ctid = ANY (ARRAY(SELECT ctid FROM @.rooms WHERE queue = in_queue FOR UPDATE SKIP LOCKED));
END $$;

-- A row lets its transaction list a new queue, or drop the oldest messages of a full one, only when it commits.
CREATE UNLOGGED TABLE @.sent_to (queue text COLLATE "C" NOT NULL);

CREATE FUNCTION @.after_sending() RETURNS trigger LANGUAGE plpgsql ${PLANS} SET lock_timeout = '100ms' AS $$
DECLARE
  rules @.queues%ROWTYPE := @.rules(NEW.queue);
  oldest bigint[];
BEGIN
  DELETE FROM @.sent_to WHERE ctid = NEW.ctid;
  PERFORM set_config('troupe.sent_to', '', true);
  BEGIN
    IF rules.name = '' THEN INSERT INTO @.queues (name) VALUES (NEW.queue) ON CONFLICT DO NOTHING; END IF;
    IF rules.overflow <> 'drop-oldest' OR rules.most IS NULL THEN RETURN NULL; END IF;
    oldest := ARRAY(
      SELECT id FROM @.messages WHERE queue = NEW.queue AND ${TAKES_ROOM} ORDER BY id
      LIMIT greatest(0, -@.room(NEW.queue, rules.most, 0)) FOR UPDATE SKIP LOCKED
    );
    IF cardinality(oldest) = 0 THEN RETURN NULL; END IF;
    PERFORM @.bury(NEW.queue, oldest, 'overflow');
    oldest := ARRAY(
      SELECT id FROM @.messages WHERE queue = NEW.queue AND state = 'dead' AND death = 'overflow' ORDER BY id DESC OFFSET rules.most
    );
    PERFORM @.remove(NEW.queue, ARRAY(
      SELECT id FROM @.messages WHERE ${among('oldest', '@.messages WHERE queue = NEW.queue AND id = item')} FOR UPDATE SKIP LOCKED
    ));
  EXCEPTION WHEN serialization_failure OR lock_not_available THEN
    -- Another transaction that commits does this work, or the next one does it.
  END;
  RETURN NULL;
END $$;

CREATE CONSTRAINT TRIGGER after_sending AFTER INSERT ON @.sent_to DEFERRABLE INITIALLY DEFERRED
FOR EACH ROW EXECUTE FUNCTION @.after_sending();

-- Sends messages, whose deduplication ids are distinct. Returns the id of each, or null for those that find no room.
-- Returns no rows if the fence is outdated.
CREATE OR REPLACE FUNCTION @.send(
  in_queue text, keys bytea[], payloads bytea[], headers text[], priorities bigint[], delays bigint[], dues bigint[],
  ttls bigint[], ids bytea[], modes text[], windows bigint[], in_fence bytea, in_token bigint
) RETURNS TABLE (at bigint, id bigint, "isDuplicate" boolean, overflow text) LANGUAGE plpgsql ${PLANS} AS $$
#variable_conflict use_column
DECLARE
  wanted bigint := cardinality(keys);
  moment bigint;
  rules record;
  room bigint := wanted;
  busy int[];
  -- The ids of the messages that get a row, and their states.
  numbers bigint[];
  states text[];
  is_late boolean := false;
  has_visits boolean := false;
BEGIN
  IF ids IS NOT NULL THEN busy := @.lock_ids(array_fill(in_queue, ARRAY[wanted::int]), ids); END IF;
  IF in_fence IS NOT NULL AND NOT @.is_held(in_fence, in_token) THEN RETURN; END IF;
  moment := @.clock();
  SELECT q.name, q.most, q.overflow, q.most IS NULL OR EXISTS (
    SELECT FROM @.rooms r WHERE r.queue = in_queue AND r.most = q.most AND r.until >= (SELECT last_value FROM @.numbers) + wanted
  ) AS has_room, current_setting('transaction_isolation') <> 'serializable' AND EXISTS (
    SELECT FROM @.visits v WHERE v.queue = in_queue AND v.at BETWEEN 1 AND moment
  ) AS is_late INTO rules FROM @.queues q WHERE q.name IN (in_queue, '') ORDER BY q.name DESC LIMIT 1;
  overflow := rules.overflow;
  is_late := rules.is_late;
  IF NOT rules.has_room AND overflow <> 'drop-oldest' AND in_token IS DISTINCT FROM ${ADMITTED} THEN
    room := @.room(in_queue, rules.most, wanted);
  END IF;
  FOR n IN 1 .. wanted LOOP
    at := n; id := NULL; numbers[n] := NULL;
    dues[n] := greatest(moment, coalesce(dues[n], moment + delays[n]));
    states[n] := CASE WHEN dues[n] > moment THEN 'delayed' WHEN keys[n] IS NULL THEN 'ready' ELSE 'behind' END;
    IF ids[n] IS NOT NULL AND n <> ALL (busy) THEN
      PERFORM @.decide(in_queue, ids[n]);
      id := @.meet(in_queue, keys[n], payloads[n], headers[n]::json, priorities[n]::smallint, dues[n], moment + ttls[n],
        ids[n], modes[n], windows[n]);
      is_late := is_late OR id IS NOT NULL AND modes[n] <> 'drop';
    END IF;
    "isDuplicate" := id IS NOT NULL;
    IF id IS NULL AND room > 0 THEN
      id := nextval('@.numbers'); numbers[n] := id; room := room - 1;
      IF n = ANY (busy) THEN
        INSERT INTO @.undecided VALUES (in_queue, numbers[n], ids[n], modes[n], windows[n]);
        states[n] := 'behind'; ids[n] := NULL; "isDuplicate" := true;
      ELSIF ids[n] IS NOT NULL THEN
        PERFORM @.open_window(in_queue, ids[n], numbers[n], windows[n]);
      END IF;
      has_visits := has_visits OR states[n] <> 'ready';
    END IF;
    RETURN NEXT;
  END LOOP;
  -- While overdue messages have no turn yet, a new one waits for its own turn at the end of the line.
  INSERT INTO @.messages (queue, id, key, long_key, payload, headers, priority, state, sent_at, due_at, expires_at,
    deduplication, long_deduplication, turn)
  SELECT in_queue, numbers[n], @.short(keys[n]), @.long(keys[n]), payloads[n], headers[n]::json, priorities[n], states[n],
    moment, dues[n], moment + ttls[n], @.short(ids[n]), @.long(ids[n]), numbers[n] + is_late::int * ${LAST_TURNS}
  FROM generate_series(1, wanted::int) n WHERE numbers[n] IS NOT NULL;
  IF has_visits OR is_late THEN
    INSERT INTO @.visits (queue, at, id, key, number)
    SELECT in_queue, g.at, g.id, g.key, 0 FROM generate_series(1, wanted::int) n, LATERAL (
      SELECT dues[n], numbers[n], NULL WHERE states[n] = 'delayed' OR is_late
      UNION ALL SELECT 0, NULL, @.short(keys[n]) WHERE states[n] = 'behind'
    ) g(at, id, key) WHERE numbers[n] IS NOT NULL;
  END IF;
  IF (rules.name = '' OR overflow = 'drop-oldest' AND NOT rules.has_room AND room < wanted)
    AND current_setting('troupe.sent_to', true) IS DISTINCT FROM '@.' || in_queue
  THEN
    PERFORM set_config('troupe.sent_to', '@.' || in_queue, true);
    SET CONSTRAINTS @.after_sending DEFERRED;
    INSERT INTO @.sent_to VALUES (in_queue);
  END IF;
END $$;

-- Like 'send' for one message without options, with its rows as JSON. Usually one insert does all the work.
CREATE FUNCTION @.send_plain(in_queue text, in_payload bytea, in_headers text) RETURNS text
LANGUAGE plpgsql SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off SET plan_cache_mode = force_generic_plan AS $$
DECLARE
  moment bigint := @.clock();
  own bigint := nextval('@.numbers');
BEGIN
  IF current_setting('transaction_isolation') <> 'serializable' THEN
    INSERT INTO @.messages (queue, id, turn, payload, headers, priority, state, sent_at, due_at)
    SELECT in_queue, own, own, in_payload, in_headers::json, 0, 'ready', moment, moment FROM @.queues q
    WHERE name = in_queue
      AND (most IS NULL OR EXISTS (SELECT FROM @.rooms r WHERE queue = in_queue AND r.most = q.most AND until >= own OFFSET 0))
      AND NOT EXISTS (SELECT FROM @.visits WHERE queue = in_queue AND at BETWEEN 1 AND moment);
    IF FOUND THEN RETURN '[{"isDuplicate":false,"id":' || own::text || '}]'; END IF;
  END IF;
  RETURN (SELECT json_agg(sent) FROM @.send(
    in_queue, ARRAY[NULL::bytea], ARRAY[in_payload], ARRAY[in_headers], '{0}', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL
  ) sent);
END $$;

-- For programs without Troupe: sends a message whose value is JSON. Returns its id, or null if the queue is full.
-- It does not notify, because the commits of transactions that notify take turns.
CREATE OR REPLACE FUNCTION @.send_json(
  queue text, value json, key text DEFAULT NULL, headers json DEFAULT '{}', delay_ms bigint DEFAULT 0
) RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
  rule text := CASE
    WHEN coalesce(queue, '') = '' THEN 'queue must be a name'
    WHEN octet_length(value::text) > ${PAYLOAD_LIMIT_BYTES} THEN 'value may have at most ${PAYLOAD_LIMIT_BYTES} bytes'
    WHEN octet_length(key) > ${KEY_LIMIT_BYTES} THEN 'key may have at most ${KEY_LIMIT_BYTES} bytes'
    WHEN json_typeof(headers) <> 'object' THEN 'headers must be an object'
    WHEN delay_ms > ${TTL_LIMIT_MS} THEN 'delay_ms may be at most ${TTL_LIMIT_MS}'
  END;
BEGIN
  IF rule IS NOT NULL THEN RAISE EXCEPTION 'send_json: %', rule USING ERRCODE = 'invalid_parameter_value'; END IF;
  RETURN (SELECT id FROM @.send(queue, ARRAY[convert_to(nullif(key, ''), 'UTF8')], ARRAY[convert_to(value::text, 'UTF8')],
    ARRAY[coalesce(headers::text, '{}')], ARRAY[0::bigint], ARRAY[delay_ms], NULL, NULL, NULL, NULL, NULL, NULL, NULL));
END $$;
`

/** Contains the SQL that sends messages. */

import { KEY_LIMIT_BYTES, TTL_LIMIT_MS } from '../../../base/limit.ts'
import { LAST_RANKS } from './delivery.ts'
import { liveOfKey, TAKES_ROOM } from './queues.ts'
import { among, PLANNED, PLPGSQL } from './sql.ts'

/** The largest payload of a message. PostgreSQL returns bytes as text of twice their length, which V8 limits. */
export const PAYLOAD_LIMIT_BYTES: number = 64 * 1024 * 1024

/** With this in the place of a fencing token, `send` ignores the limit of its queue. */
const ADMITTED = 0
/** With this one, it also ignores the limit of the key. */
export const KEY_ADMITTED = -1

/**
 * Returns the SQL that sends one of the messages. A queue with room for the first one takes all, or else a commit with
 * more messages than the limit could never succeed. So does a key. The variable `entered` lists these queues and keys.
 */
export function sendJointly(at: string, sent: string): string {
  const own = ['keys', 'payloads', 'headers', 'priorities', 'delays', 'dues', 'ttls', 'ids', 'modes', 'windows']
  const key = `(targets[${at}] || ' ' || keys[${at}]::text)`
  return `SELECT * INTO ${sent} FROM @.send(targets[${at}], ${own.map((name) => `${name}[${at}:${at}]`).join(', ')},
      NULL, CASE WHEN ${key} = ANY (entered) OR concat(targets[${at}], ' ', keys[${at}]) = current_setting('troupe.successor', true)
        THEN ${KEY_ADMITTED} WHEN targets[${at}] = ANY (entered) THEN ${ADMITTED} END);
    IF ${sent}.id IS NULL THEN RAISE EXCEPTION '%', targets[${at}] USING ERRCODE = 'TFULL'; END IF;
    IF NOT ${sent}."isDuplicate" THEN entered := entered || targets[${at}] || ${key}; END IF;`
}

/** A message may belong to a long transaction. So `send` changes no row that others need, except for its own ids. */
export const SENDING: string = `
-- A row lets its transaction list a new queue, or drop the oldest messages of a full queue or key, only when it commits.
CREATE UNLOGGED TABLE @.sent_to (queue text COLLATE "C" NOT NULL, key bytea);

-- The messages that must make room: those of a key beyond its limit, or else the oldest of the largest keys, one by one.
CREATE OR REPLACE FUNCTION @.surplus(in_queue text, in_key bytea, rules @.queues) RETURNS bigint[] ${PLPGSQL} AS $$
DECLARE
  excess bigint;
BEGIN
  IF in_key IS NOT NULL THEN
    RETURN ARRAY(SELECT id FROM ${liveOfKey('in_key')} WHERE rules.key_most IS NOT NULL ORDER BY id DESC OFFSET rules.key_most);
  END IF;
  excess := -@.room(in_queue, rules.most, 0);
  IF (excess > 0) IS NOT TRUE THEN RETURN '{}'; END IF;
  -- A large queue is not searched for each message.
  IF rules.most >= 2000 THEN
    IF current_setting('transaction_isolation') = 'read committed' THEN PERFORM @.forget_room(in_queue); END IF;
    INSERT INTO @.rooms SELECT in_queue, rules.most, last_value + rules.most / 1000 FROM @.numbers;
  END IF;
  RETURN ARRAY(
    SELECT id FROM @.messages WHERE queue = in_queue AND ${TAKES_ROOM}
    ORDER BY row_number() OVER (PARTITION BY key ORDER BY id DESC) DESC, id LIMIT excess
  );
END $$;

CREATE OR REPLACE FUNCTION @.after_sending() RETURNS trigger ${PLANNED} SET lock_timeout = '100ms' AS $$
DECLARE
  rules @.queues%ROWTYPE := @.rules(NEW.queue);
  oldest bigint[];
BEGIN
  DELETE FROM @.sent_to WHERE ctid = NEW.ctid;
  PERFORM set_config('troupe.sent_to', '', true);
  BEGIN
    IF rules.name = '' THEN INSERT INTO @.queues (name) VALUES (NEW.queue) ON CONFLICT DO NOTHING; END IF;
    IF rules.overflow <> 'drop-oldest' OR NEW.key IS NULL AND rules.most IS NULL THEN RETURN NULL; END IF;
    oldest := @.surplus(NEW.queue, NEW.key, rules);
    oldest := ARRAY(
      SELECT id FROM @.messages WHERE ${among('oldest', '@.messages WHERE queue = NEW.queue AND id = item')} FOR UPDATE SKIP LOCKED
    );
    IF cardinality(oldest) = 0 THEN RETURN NULL; END IF;
    PERFORM @.bury(NEW.queue, oldest, 'overflow');
    -- Nor are the dead letters of a large queue searched for each message.
    IF (random() * rules.most < 2000 * cardinality(oldest)) IS NOT TRUE THEN RETURN NULL; END IF;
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

-- Sends messages, whose deduplication ids are distinct. Returns the id of each, or null for those that find no room.
-- Returns no rows if the fence is outdated.
CREATE OR REPLACE FUNCTION @.send(
  in_queue text, keys bytea[], payloads bytea[], headers text[], priorities bigint[], delays bigint[], dues bigint[],
  ttls bigint[], ids bytea[], modes text[], windows bigint[], in_fence bytea, in_token bigint
) RETURNS TABLE (at bigint, id bigint, "isDuplicate" boolean, overflow text) ${PLANNED} AS $$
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
  -- The number of messages of each key, at the place of its first one.
  sizes bigint[];
  own int;
BEGIN
  IF ids IS NOT NULL THEN busy := @.lock_ids(array_fill(in_queue, ARRAY[wanted::int]), ids); END IF;
  IF in_fence IS NOT NULL AND NOT @.is_held(in_fence, in_token) THEN RETURN; END IF;
  PERFORM @.era();
  moment := @.clock();
  SELECT q.name, q.most, q.key_most, q.overflow, q.most IS NULL OR EXISTS (
    SELECT FROM @.rooms r WHERE r.queue = in_queue AND r.most = q.most AND r.until >= (SELECT last_value FROM @.numbers) + wanted
  ) AS has_room, current_setting('transaction_isolation') <> 'serializable' AND EXISTS (
    SELECT FROM @.visits v WHERE v.queue = in_queue AND v.at BETWEEN 1 AND moment
  ) AS is_late INTO rules FROM @.queues q WHERE q.name IN (in_queue, '') ORDER BY q.name DESC LIMIT 1;
  overflow := rules.overflow;
  is_late := rules.is_late;
  IF NOT rules.has_room AND overflow <> 'drop-oldest' AND (in_token <= ${ADMITTED}) IS NOT TRUE THEN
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
    IF rules.key_most IS NOT NULL AND id IS NULL AND room > 0 AND keys[n] IS NOT NULL THEN
      own := array_position(keys, keys[n]);
      sizes[own] := coalesce(sizes[own], @.size_of_key(in_queue, @.short(keys[n]))) + 1;
      IF sizes[own] > rules.key_most AND overflow <> 'drop-oldest' AND in_token IS DISTINCT FROM ${KEY_ADMITTED} THEN
        RETURN NEXT;
        CONTINUE;
      END IF;
    END IF;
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
    moment, dues[n], moment + ttls[n], @.short(ids[n]), @.long(ids[n]), numbers[n] + is_late::int * ${LAST_RANKS}
  FROM generate_series(1, wanted::int) n WHERE numbers[n] IS NOT NULL;
  IF has_visits OR is_late THEN
    INSERT INTO @.visits (queue, at, id, key, number)
    SELECT DISTINCT in_queue, g.at, g.id, g.key, 0 FROM generate_series(1, wanted::int) n, LATERAL (
      SELECT dues[n], numbers[n], NULL WHERE states[n] = 'delayed' OR is_late
      UNION ALL SELECT 0, NULL, @.short(keys[n]) WHERE states[n] = 'behind'
    ) g(at, id, key) WHERE numbers[n] IS NOT NULL;
  END IF;
  IF sizes IS NOT NULL AND overflow = 'drop-oldest' THEN
    SET CONSTRAINTS @.after_sending DEFERRED;
    INSERT INTO @.sent_to SELECT in_queue, @.short(keys[n]) FROM generate_series(1, wanted::int) n WHERE sizes[n] > rules.key_most;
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
CREATE OR REPLACE FUNCTION @.send_plain(in_queue text, in_payload bytea, in_headers text) RETURNS text
${PLPGSQL} SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off SET plan_cache_mode = force_generic_plan AS $$
DECLARE
  moment bigint := @.clock();
  own bigint := CASE WHEN @.era() >= 0 THEN nextval('@.numbers') END;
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
) RETURNS bigint ${PLPGSQL} AS $$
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

CREATE CONSTRAINT TRIGGER after_sending AFTER INSERT ON @.sent_to DEFERRABLE INITIALLY DEFERRED
FOR EACH ROW EXECUTE FUNCTION @.after_sending();
ALTER TABLE @.sent_to ENABLE ALWAYS TRIGGER after_sending;
`

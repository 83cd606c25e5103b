/** Contains the SQL of the tables for queues, and of their rules and locks. */

/**
 * How many rows may change before PostgreSQL cleans the table up, as a part of all rows. The rows of queues change all
 * the time.
 */
const BUSY = 'autovacuum_vacuum_scale_factor = 0.02, autovacuum_vacuum_threshold = 1000'

/**
 * Senders only insert rows, so that they never wait for each other or for consumers, even if a message belongs to a
 * long transaction of the application. The function `take` decides everything that needs an order, while it
 * holds the lock of the queue.
 *
 * The states of a message: 'ready' for delivery; 'behind' others of its key; 'delayed'; 'retrying', which holds up its
 * key; 'held' by a consumer; 'next', which waits until the message with the same deduplication id has ended; 'dead'.
 */
export const QUEUE_TABLES: string = `
-- The rules of queues. Null means no limit. The row without a name has the defaults.
CREATE TABLE @.queues (
  name text COLLATE "C" PRIMARY KEY,
  is_ordered boolean NOT NULL DEFAULT true,
  attempts int NOT NULL DEFAULT 5,
  lease_ms bigint NOT NULL DEFAULT 30000,
  attempt_ms bigint,
  most bigint DEFAULT 1000000,
  overflow text NOT NULL DEFAULT 'reject',
  concurrency bigint,
  key_concurrency bigint,
  rate float8,
  rate_ms float8 NOT NULL DEFAULT 1000,
  key_rate float8,
  key_rate_ms float8 NOT NULL DEFAULT 1000,
  dead_ms bigint DEFAULT 1209600000,
  -- By keys in hexadecimal form.
  weights json NOT NULL DEFAULT '{}',
  -- Whether a definition has set these rules.
  is_defined boolean NOT NULL DEFAULT false,
  is_paused boolean NOT NULL DEFAULT false,
  -- The deliveries that 'rate' allows now, and when that was.
  tokens float8,
  filled_at bigint,
  -- Counts deliveries, so that now and then one has the lowest priority.
  deliveries bigint NOT NULL DEFAULT 0
);
INSERT INTO @.queues (name) VALUES ('');

CREATE TABLE @.messages (
  queue text COLLATE "C" NOT NULL,
  id bigint NOT NULL,
  key bytea,
  payload bytea NOT NULL,
  headers json NOT NULL,
  priority smallint NOT NULL,
  state text NOT NULL,
  sent_at bigint NOT NULL,
  due_at bigint NOT NULL,
  expires_at bigint,
  deduplication bytea,
  attempts int NOT NULL DEFAULT 0,
  -- The place among the messages that are ready, and how many more its key may deliver before it loses this place.
  turn bigint,
  turns_left int NOT NULL DEFAULT 0,
  -- Names the delivery. A settlement under another token is refused.
  token bigint,
  consumer text,
  taken_at bigint,
  lease_ends bigint,
  first_error bytea,
  last_error bytea,
  progress bytea,
  death text,
  died_at bigint,
  PRIMARY KEY (queue, id)
) WITH (${BUSY});
CREATE INDEX messages_ready ON @.messages (queue, priority DESC, turn) WHERE state = 'ready';
CREATE INDEX messages_behind ON @.messages (queue, key, id) WHERE state = 'behind';
CREATE INDEX messages_busy ON @.messages (queue, key) WHERE key IS NOT NULL AND state IN ('ready', 'held', 'retrying');
CREATE INDEX messages_held ON @.messages (queue, lease_ends) WHERE state = 'held';
CREATE INDEX messages_expire ON @.messages (queue, expires_at) WHERE expires_at IS NOT NULL AND state <> 'dead';
CREATE INDEX messages_dead ON @.messages (queue, died_at) WHERE state = 'dead';
CREATE INDEX messages_same ON @.messages (queue, deduplication) WHERE deduplication IS NOT NULL;

-- What 'take' must look at from a time on: a message that is due, or a key whose next message may be ready.
CREATE TABLE @.visits (
  queue text COLLATE "C" NOT NULL,
  at bigint NOT NULL,
  id bigint,
  key bytea,
  turn bigint,
  turns_left int
) WITH (${BUSY});
CREATE INDEX visits_at ON @.visits (queue, at);

-- The latest message with each deduplication id. The id is in use until a time, and as long as the message exists.
CREATE TABLE @.known (
  queue text COLLATE "C" NOT NULL,
  id bytea NOT NULL,
  message bigint NOT NULL,
  until bigint NOT NULL,
  -- When to find out whether the id is free.
  look_at bigint NOT NULL,
  PRIMARY KEY (queue, id)
);
CREATE INDEX known_look ON @.known (queue, look_at);

-- The deliveries that 'key_rate' allowed each key at a time.
CREATE TABLE @.rates (
  queue text COLLATE "C" NOT NULL,
  key bytea NOT NULL,
  tokens float8 NOT NULL,
  filled_at bigint NOT NULL,
  PRIMARY KEY (queue, key)
);

-- While ids are below 'until', a queue cannot be full.
CREATE TABLE @.rooms (queue text COLLATE "C" PRIMARY KEY, until bigint NOT NULL);

-- The consumers of queues that have been there lately.
CREATE TABLE @.consumers (id bigint PRIMARY KEY, queue text COLLATE "C" NOT NULL, name text NOT NULL, seen_at bigint NOT NULL);

-- The row of a queue, or the one with the defaults.
CREATE FUNCTION @.rules(in_queue text) RETURNS @.queues LANGUAGE plpgsql STABLE AS $$
DECLARE
  found @.queues%ROWTYPE;
BEGIN
  SELECT * INTO found FROM @.queues WHERE name = in_queue;
  IF found.name IS NULL THEN SELECT * INTO found FROM @.queues WHERE name = ''; END IF;
  RETURN found;
END $$;

CREATE FUNCTION @.lock_queue(queue text) RETURNS void LANGUAGE plpgsql AS
$$ BEGIN PERFORM pg_advisory_xact_lock(hashtext('@.messages'), hashtext(queue)); END $$;

-- Applies the mode of a message whose deduplication id is known. Returns the message that it duplicates, replaces or
-- follows; null if it must be sent.
CREATE FUNCTION @.meet(
  in_queue text, in_key bytea, in_payload bytea, in_headers json, in_priority smallint, in_due bigint,
  in_expires bigint, in_id bytea, mode text, in_window bigint
) RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
  moment bigint := @.clock();
  earlier @.known%ROWTYPE;
  found @.messages%ROWTYPE;
BEGIN
  -- Locks the id, also if it is new.
  INSERT INTO @.known AS k VALUES (in_queue, in_id, 0, 0, moment) ON CONFLICT (queue, id) DO UPDATE SET message = k.message
    RETURNING * INTO earlier;
  SELECT * INTO found FROM @.messages WHERE queue = in_queue AND id = earlier.message AND state <> 'dead' FOR UPDATE;
  IF found.id IS NULL AND earlier.until <= moment THEN RETURN NULL; END IF;
  IF mode = 'drop' THEN RETURN earlier.message; END IF;
  IF found.id IS NULL THEN RETURN NULL; END IF;
  DELETE FROM @.messages WHERE queue = in_queue AND deduplication = in_id AND state = 'next';
  IF mode = 'requeue' THEN
    INSERT INTO @.messages (queue, id, key, payload, headers, priority, state, sent_at, due_at, expires_at, deduplication)
    VALUES (in_queue, nextval('@.numbers'), in_key, in_payload, in_headers, in_priority, 'next', moment, in_due, in_expires, in_id);
    RETURN found.id;
  END IF;
  IF mode = 'replace' THEN in_due := found.due_at;
  ELSE UPDATE @.known SET until = moment + in_window, look_at = moment + in_window WHERE queue = in_queue AND id = in_id; END IF;
  UPDATE @.messages SET key = in_key, payload = in_payload, headers = in_headers, priority = in_priority,
    state = 'delayed', sent_at = moment, due_at = in_due, expires_at = in_expires, attempts = 0, token = NULL,
    consumer = NULL, first_error = NULL, last_error = NULL, progress = NULL
  WHERE queue = in_queue AND id = found.id;
  INSERT INTO @.visits (queue, at, id) VALUES (in_queue, in_due, found.id);
  IF found.key IS NOT NULL THEN INSERT INTO @.visits (queue, at, key) VALUES (in_queue, 0, found.key); END IF;
  RETURN found.id;
END $$;
`

/** Contains the SQL that brings the tables of queues to version 4. */

import { SHORT_BYTES } from './short-keys.ts'

export const QUEUE_COLUMNS: string = `
-- Null if an older driver has defined the queue.
ALTER TABLE @.queues ADD is_single boolean;

-- The columns of indexes have the short form of a key. These have the key itself, if it is long.
CREATE FUNCTION @.long(key bytea) RETURNS bytea LANGUAGE sql IMMUTABLE AS
$$ SELECT CASE WHEN octet_length(key) > ${SHORT_BYTES} THEN key END $$;
ALTER TABLE @.messages ADD long_key bytea, ADD long_deduplication bytea;
ALTER TABLE @.known ADD long_id bytea;
-- The condition keeps the lookup of an id from using this index.
DROP INDEX @.known_look;
CREATE INDEX known_look ON @.known (queue, look_at) WHERE look_at >= 0;
ALTER TABLE @.flows ADD long_name bytea;
CREATE INDEX flows_message ON @.flows (queue, message);

-- A message that has replaced another one keeps its id, but gets a later place among the messages of its key.
ALTER TABLE @.messages ADD place bigint;
DROP INDEX @.messages_behind;

-- The key of a visit gets no turn before 'number'.
ALTER TABLE @.visits ADD number bigint, REPLICA IDENTITY FULL;
ALTER TABLE @.visits ALTER number SET DEFAULT nextval('@.numbers');
DROP INDEX @.visits_at;
CREATE INDEX visits_at ON @.visits (queue, at, id);

-- 'ending' is 'done', 'removed' or 'dead'. The other columns describe the dead letter.
ALTER TABLE @.children ADD ending text NOT NULL DEFAULT 'done', ADD dead_queue text, ADD dead_id bigint, ADD death text,
  ADD last_error bytea;
ALTER TABLE @.parents ADD if_dead text NOT NULL DEFAULT 'wait';

-- While ids are below 'until', a queue with this limit cannot be full. No index is unique, so no sender waits for another.
DROP TABLE @.rooms;
CREATE UNLOGGED TABLE @.rooms (queue text COLLATE "C" NOT NULL, most bigint NOT NULL, until bigint NOT NULL);
CREATE INDEX rooms_until ON @.rooms (queue, most, until);

-- The setting lets these changes pass the marks of a migration.
SELECT set_config('troupe.loading', split_part('@.marks', '.', 1), true);
UPDATE @.messages SET key = @.short(key), long_key = @.long(key), deduplication = @.short(deduplication),
  long_deduplication = @.long(deduplication) WHERE coalesce(@.long(key), @.long(deduplication)) IS NOT NULL;
UPDATE @.visits SET key = @.short(key) WHERE @.long(key) IS NOT NULL;
UPDATE @.known SET id = @.short(id), long_id = id WHERE @.long(id) IS NOT NULL;
UPDATE @.flows SET name = @.short(name), long_name = name WHERE @.long(name) IS NOT NULL;

CREATE INDEX messages_behind ON @.messages (queue, key, coalesce(place, id)) WHERE state = 'behind';
CREATE INDEX messages_urgent ON @.messages (queue, key, priority DESC, coalesce(place, id)) WHERE state = 'behind' AND priority > 0;
`

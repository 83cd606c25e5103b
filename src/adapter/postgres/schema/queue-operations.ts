/** Contains the SQL functions with which operators look at queues and change them. */

export const QUEUE_OPERATIONS: string = `
CREATE FUNCTION @.purge(in_queue text, what text) RETURNS bigint LANGUAGE sql AS $$
  SELECT @.remove(in_queue, ARRAY(
    SELECT id FROM @.messages WHERE queue = in_queue AND state <> 'next'
      AND (what = 'all' OR (state = 'dead') = (what = 'dead'))
  ))
$$;

-- The state of a message as the driver contract names it.
CREATE FUNCTION @.shown(state text, due bigint) RETURNS text LANGUAGE sql AS $$
  SELECT CASE
    WHEN state = 'dead' THEN 'dead' WHEN state = 'held' THEN 'leased' WHEN state = 'next' THEN 'next'
    WHEN state IN ('ready', 'behind') OR due <= @.clock() THEN 'waiting' ELSE 'delayed'
  END
$$;

-- Counts the messages of a queue, or of all.
CREATE FUNCTION @.count(in_queue text) RETURNS TABLE (
  name text, waiting float8, delayed float8, leased float8, dead float8, "isPaused" boolean, "isFull" boolean,
  "oldestWaitingMs" float8
) LANGUAGE plpgsql AS $$
#variable_conflict use_column
DECLARE
  each text;
BEGIN
  -- One after the other in the order of their names, so that two callers cannot block each other.
  FOR each IN SELECT q.name FROM @.queues q WHERE q.name <> '' AND (in_queue IS NULL OR q.name = in_queue) ORDER BY q.name LOOP
    PERFORM @.lock_queue(each);
    PERFORM @.tend(each, @.rules(each));
  END LOOP;
  RETURN QUERY
  SELECT q.name, coalesce(c.waiting, 0), coalesce(c.delayed, 0), coalesce(c.leased, 0), coalesce(c.dead, 0),
    q.is_paused, coalesce(c.waiting + c.delayed + c.leased >= q.most, false), coalesce(@.clock() - c.oldest, 0)
  FROM @.queues q LEFT JOIN (
    SELECT queue, count(*) FILTER (WHERE shown = 'waiting')::float8 AS waiting,
      count(*) FILTER (WHERE shown = 'delayed')::float8 AS delayed,
      count(*) FILTER (WHERE shown = 'leased')::float8 AS leased,
      count(*) FILTER (WHERE shown = 'dead')::float8 AS dead,
      min(sent_at) FILTER (WHERE shown = 'waiting')::float8 AS oldest
    FROM (SELECT queue, sent_at, @.shown(state, due_at) AS shown FROM @.messages
      WHERE in_queue IS NULL OR queue = in_queue) m
    GROUP BY queue
  ) c ON c.queue = q.name
  WHERE q.name <> '' AND (in_queue IS NULL OR q.name = in_queue) ORDER BY q.name;
END $$;

CREATE FUNCTION @.pause(in_queue text, paused boolean) RETURNS void LANGUAGE sql AS $$
  INSERT INTO @.queues (name, is_paused) VALUES (in_queue, paused)
  ON CONFLICT (name) DO UPDATE SET is_paused = excluded.is_paused
$$;
`

/** Contains the SQL for numbers in headers, sliding rate limits, and waiting times. */

export const QUEUE_LIMITS: string = `
-- The parts of a header that match a pattern. The operators of JSON would fail if any header had the character 0.
CREATE FUNCTION @.header(headers json, name text, pattern text) RETURNS float8[] LANGUAGE sql IMMUTABLE AS
$$ SELECT regexp_match(headers::text, '[{,] *"' || name || '" *: *"' || pattern || '"')::float8[] $$;

-- Version 4 defines 'fail' and 'meet' anew.
ALTER FUNCTION @.fail RENAME TO fail_by_rules;
ALTER FUNCTION @.meet RENAME TO meet_by_mode;

-- The time and the number of a key's deliveries in each 128th of the last period. The empty key stands for the queue.
ALTER TABLE @.rates ADD times bigint[], ADD counts bigint[];

-- How many deliveries of a key count now, and when the first of them no longer does.
CREATE FUNCTION @.recent(in_queue text, in_key bytea, period float8, OUT used numeric, OUT opens bigint) LANGUAGE sql AS $$
  SELECT coalesce(sum(n), 0), ceil(min(t) + period)::bigint + 1 FROM @.rates, unnest(times, counts) g(t, n)
  WHERE queue = in_queue AND key = in_key AND t + period >= @.clock()
$$;

CREATE FUNCTION @.spend(in_queue text, in_key bytea, period float8, deliveries bigint) RETURNS void LANGUAGE sql AS $$
  INSERT INTO @.rates AS r VALUES (in_queue, in_key, 0, @.clock(), ARRAY[@.clock()], ARRAY[deliveries])
  ON CONFLICT (queue, key) DO UPDATE SET filled_at = excluded.filled_at, (times, counts) = (
    SELECT array_agg(t), array_agg(n) FROM (
      SELECT max(t) AS t, sum(n)::bigint AS n FROM unnest(r.times || excluded.times, r.counts || excluded.counts) g(t, n)
      WHERE t + period >= excluded.filled_at GROUP BY floor(t * 128 / period)
    ) parts
  )
$$;

-- No period has more deliveries than the rate. The token bucket of 'take' allows all that this function does.
ALTER FUNCTION @.pick RENAME TO pick_next;
CREATE FUNCTION @.pick(in_queue text, rules @.queues, wanted bigint) RETURNS bigint[] LANGUAGE plpgsql AS $$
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

-- A message waits from the time at which it is due.
DO $$ BEGIN
  EXECUTE replace(pg_get_functiondef('@.count(text)'::regprocedure), 'sent_at', 'due_at');
END $$;
`

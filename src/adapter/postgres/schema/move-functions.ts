/** Contains the SQL by which a migration follows keys, and moves messages. It belongs to version 4. */

import { PLANS } from './plans.ts'

export const MOVE_FUNCTIONS: string = `
-- Jumps from map to map in the index. A row without a key has the position of its map before the listed changes.
-- The planner expects so many rows that it would compile each call, which takes far longer than the query.
CREATE FUNCTION @.changes_since(since json, most int) RETURNS TABLE (map text, revision bigint, key bytea, "isLost" boolean)
LANGUAGE sql STABLE SET jit = off AS $$
  WITH RECURSIVE changed (map) AS (
    SELECT min(map) FROM @.changes
    UNION ALL SELECT (SELECT min(c.map) FROM @.changes c WHERE c.map > changed.map) FROM changed WHERE map IS NOT NULL
  ), maps AS (
    SELECT map, c.revision > coalesce(known, 0) AS is_lost,
      CASE WHEN since IS NULL OR c.revision > coalesce(known, 0) THEN @.newest(map) ELSE coalesce(known, 0) END AS known
    FROM (SELECT map FROM changed WHERE map IS NOT NULL UNION SELECT map FROM @.compactions) names
    LEFT JOIN (SELECT key COLLATE "C" AS map, value::bigint AS known FROM json_each_text(since)) given USING (map)
    LEFT JOIN @.compactions c USING (map)
  )
  SELECT map, known, NULL, is_lost FROM maps
  UNION ALL SELECT map, later.*, false FROM maps, LATERAL (
    SELECT revision, key FROM @.changes c WHERE c.map = maps.map AND revision > known ORDER BY revision LIMIT most
  ) later
  -- The claim of a step is no change until its record, which gives it an end. See 'claim_key'.
  UNION ALL SELECT map, 0, key, false FROM maps, LATERAL (
    SELECT key FROM @.entries e WHERE e.map = maps.map AND expires_at IS NULL OFFSET 0
  ) claims WHERE strpos(map, 'troupe/workflow/step@') > 0 AND EXISTS (SELECT FROM @.marks WHERE state = 'frozen')
$$;

-- Finishes the sends into frozen queues, because other engines have no undecided messages.
CREATE FUNCTION @.decide_frozen() RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  each record;
BEGIN
  PERFORM set_config('troupe.loading', split_part('@.marks', '.', 1), true);
  FOR each IN SELECT DISTINCT id, queue FROM @.undecided u
    WHERE EXISTS (SELECT FROM @.marks WHERE state = 'frozen' AND subject IN ('engine', 'queue ' || u.queue)) ORDER BY id, queue
  LOOP
    WHILE NOT @.try_rows(ARRAY[each.queue], ARRAY[each.id], NULL, '0') LOOP END LOOP;
    PERFORM @.decide(each.queue, each.id);
  END LOOP;
END $$;

-- Returns the ids of the messages, in their order. A kind is 'next', 'blocking', a reason of death, or empty.
CREATE OR REPLACE FUNCTION @.load_messages(
  in_queue text, never bigint, kinds text[], keys bytea[], payloads bytea[], in_headers text[], priorities bigint[],
  sents bigint[], dues bigint[], ends bigint[], sames bytea[], counts bigint[], firsts bytea[], lasts bytea[],
  progresses bytea[], deaths bigint[]
) RETURNS SETOF bigint LANGUAGE plpgsql ${PLANS} AS $$
DECLARE
  moment bigint := @.clock();
  is_ordered boolean := (@.rules(in_queue)).is_ordered;
  numbers bigint[] := ARRAY(SELECT nextval('@.numbers') FROM generate_series(1, cardinality(keys)));
BEGIN
  WITH stored AS (
    INSERT INTO @.messages (queue, id, turn, key, long_key, payload, headers, priority, sent_at, due_at, expires_at,
      deduplication, long_deduplication, attempts, first_error, last_error, progress, died_at, death, state)
    SELECT in_queue, id, id, @.short(key), @.long(key), payload, header::json, priority, sent, due, expires,
      @.short(same), @.long(same), failed, first, last, progress, died, CASE WHEN died IS NOT NULL THEN kind END, CASE
        WHEN died IS NOT NULL THEN 'dead'
        WHEN kind = 'next' THEN 'next'
        WHEN due > moment AND key IS NOT NULL AND is_ordered AND kind = 'blocking' THEN 'retrying'
        WHEN due > moment THEN 'delayed'
        WHEN key IS NULL THEN 'ready' ELSE 'behind'
      END
    FROM unnest(numbers, kinds, keys, payloads, in_headers, priorities, sents, dues, ends, sames, counts, firsts, lasts,
      progresses, deaths) g(id, kind, key, payload, header, priority, sent, due, expires, same, failed, first, last, progress, died)
    RETURNING id, key, state, due_at, deduplication, long_deduplication
  ), visited AS (
    INSERT INTO @.visits (queue, at, id, key, number)
    SELECT in_queue, due_at, id, NULL, 0 FROM stored WHERE state IN ('delayed', 'retrying') AND due_at < never
    UNION ALL SELECT DISTINCT in_queue, 0, NULL::bigint, key, 0 FROM stored WHERE state = 'behind'
  )
  INSERT INTO @.known SELECT in_queue, deduplication, max(id), 0, moment, long_deduplication FROM stored
  WHERE deduplication IS NOT NULL AND state NOT IN ('dead', 'next') GROUP BY deduplication, long_deduplication
  ON CONFLICT (queue, id) DO UPDATE SET message = excluded.message;
  RETURN QUERY SELECT unnest(numbers);
END $$;

-- A dead child has another id in these tables, which is not known yet. So its end names no message.
CREATE FUNCTION @.load_children(
  in_queue text, in_id bigint, in_name bytea, results bytea[], endings text[], queues text[], deaths text[], errors bytea[]
) RETURNS void LANGUAGE sql AS $$
  INSERT INTO @.flows VALUES (in_queue, @.short(in_name), in_id, @.long(in_name))
  ON CONFLICT (queue, name) DO UPDATE SET message = excluded.message;
  INSERT INTO @.children SELECT in_queue, in_id, at - 1, result, ending, queue, 0, death, error
  FROM unnest(results, endings, queues, deaths, errors) WITH ORDINALITY g(result, ending, queue, death, error, at)
$$;

CREATE FUNCTION @.load_links(in_queue text, ids bigint[], queues text[], names bytea[], children bigint[], if_deads text[])
RETURNS void LANGUAGE sql AS $$
  INSERT INTO @.parents SELECT in_queue, g.id, f.queue, f.message, g.child, g.if_dead
  FROM unnest(ids, queues, names, children, if_deads) g(id, queue, name, child, if_dead)
  JOIN @.flows f ON f.queue = g.queue AND f.name = @.short(g.name)
$$;

CREATE OR REPLACE FUNCTION @.load_windows(in_queue text, ids bytea[], ends bigint[]) RETURNS void LANGUAGE sql AS $$
  INSERT INTO @.known AS k SELECT in_queue, @.short(id), 0, max(until), max(until), @.long(id)
  FROM unnest(ids, ends) g(id, until) GROUP BY id
  ON CONFLICT (queue, id) DO UPDATE SET until = greatest(k.until, excluded.until)
$$;
`

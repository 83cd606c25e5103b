/** Contains the tables and SQL functions of flows: messages that wait until others, their children, are done. */

export const FLOW_TABLES: string = `
-- The children of flows. 'result' is null until the child has ended.
CREATE TABLE @.children (
  queue text COLLATE "C" NOT NULL,
  flow bigint NOT NULL,
  child int NOT NULL,
  result bytea,
  PRIMARY KEY (queue, flow, child)
);

-- The flows that wait for a message.
CREATE TABLE @.parents (
  queue text COLLATE "C" NOT NULL,
  message bigint NOT NULL,
  flow_queue text COLLATE "C" NOT NULL,
  flow bigint NOT NULL,
  child int NOT NULL
);
CREATE INDEX parents_message ON @.parents (queue, message);

-- The messages of flows, by the names of the flows.
CREATE TABLE @.flows (
  queue text COLLATE "C" NOT NULL,
  name bytea NOT NULL,
  message bigint NOT NULL,
  PRIMARY KEY (queue, name)
);

-- Tells flows that children of them have ended. A flow is due when its last child has.
CREATE FUNCTION @.arrive(in_queue text, ids bigint[], in_result bytea) RETURNS void LANGUAGE plpgsql AS $$
#variable_conflict use_column
DECLARE
  each record;
BEGIN
  FOR each IN SELECT DISTINCT flow_queue, flow FROM @.parents WHERE queue = in_queue AND message = ANY (ids)
    ORDER BY flow_queue, flow
  LOOP
    -- Two last children may end at the same moment: the second one then sees the first.
    PERFORM FROM @.messages WHERE queue = each.flow_queue AND id = each.flow FOR UPDATE;
    UPDATE @.children SET result = in_result WHERE queue = each.flow_queue AND flow = each.flow AND child IN (
      SELECT child FROM @.parents WHERE queue = in_queue AND message = ANY (ids) AND flow_queue = each.flow_queue
        AND flow = each.flow
    );
    CONTINUE WHEN EXISTS (
      SELECT FROM @.children WHERE queue = each.flow_queue AND flow = each.flow AND result IS NULL
    );
    UPDATE @.messages SET due_at = @.clock() WHERE queue = each.flow_queue AND id = each.flow AND state = 'delayed';
    INSERT INTO @.visits (queue, at, id) VALUES (each.flow_queue, @.clock(), each.flow);
  END LOOP;
  DELETE FROM @.parents WHERE queue = in_queue AND message = ANY (ids);
END $$;

-- Called when messages are gone: flows that wait for them go on, and flows among them are forgotten.
CREATE FUNCTION @.leave(in_queue text, ids bigint[], in_result bytea) RETURNS void LANGUAGE plpgsql AS $$
#variable_conflict use_column
BEGIN
  IF EXISTS (SELECT FROM @.parents WHERE queue = in_queue AND message = ANY (ids)) THEN
    PERFORM @.arrive(in_queue, ids, in_result);
  END IF;
  IF EXISTS (SELECT FROM @.children WHERE queue = in_queue AND flow = ANY (ids)) THEN
    DELETE FROM @.children WHERE queue = in_queue AND flow = ANY (ids);
    DELETE FROM @.flows WHERE queue = in_queue AND message = ANY (ids);
    DELETE FROM @.parents WHERE flow_queue = in_queue AND flow = ANY (ids);
  END IF;
END $$;

-- Sends a flow and its children, or none of them. The first item of each array is the flow's own message. 'no_result' is
-- the result of children that have none.
CREATE FUNCTION @.send_flow(
  in_name bytea, no_result bytea, waits_until bigint, targets text[],
  keys bytea[], payloads bytea[], headers text[], priorities bigint[], delays bigint[], dues bigint[], ttls bigint[],
  ids bytea[], modes text[], windows bigint[], OUT id bigint, OUT "isDuplicate" boolean
) LANGUAGE plpgsql AS $$
#variable_conflict use_column
DECLARE
  known bigint;
  sent record;
BEGIN
  PERFORM pg_advisory_xact_lock(hashtext('@.flows'), hashtext(targets[1] || encode(in_name, 'hex')));
  SELECT f.message INTO known FROM @.flows f JOIN @.messages m ON m.queue = f.queue AND m.id = f.message
    WHERE f.queue = targets[1] AND f.name = in_name;
  IF known IS NOT NULL THEN
    id := known;
    "isDuplicate" := true;
    RETURN;
  END IF;
  FOR at IN 1 .. cardinality(targets) LOOP
    SELECT s.* INTO sent FROM @.send(targets[at], keys[at:at], payloads[at:at], headers[at:at], priorities[at:at],
      delays[at:at], CASE WHEN at = 1 THEN ARRAY[waits_until] ELSE dues[at:at] END, ttls[at:at], ids[at:at], modes[at:at],
      windows[at:at], NULL, NULL) s;
    IF sent.id IS NULL THEN RAISE EXCEPTION '%', targets[at] USING ERRCODE = 'TFULL'; END IF;
    IF at = 1 THEN
      id := sent.id;
      -- Only its children decide when the flow is due.
      DELETE FROM @.visits v WHERE v.queue = targets[1] AND v.at = waits_until AND v.id = sent.id;
      INSERT INTO @.flows VALUES (targets[1], in_name, sent.id)
        ON CONFLICT (queue, name) DO UPDATE SET message = excluded.message;
    ELSE
      INSERT INTO @.children VALUES (targets[1], send_flow.id, at - 2, NULL);
      INSERT INTO @.parents VALUES (targets[at], sent.id, targets[1], send_flow.id, at - 2);
      -- The child may be a duplicate of a message that is done.
      IF sent."isDuplicate" AND NOT EXISTS (
        SELECT FROM @.messages m WHERE m.queue = targets[at] AND m.id = sent.id
      ) THEN
        PERFORM @.arrive(targets[at], ARRAY[sent.id], coalesce(
          (SELECT value FROM @.results r WHERE r.queue = targets[at] AND r.id = sent.id), no_result
        ));
      END IF;
    END IF;
  END LOOP;
  "isDuplicate" := false;
END $$;
`

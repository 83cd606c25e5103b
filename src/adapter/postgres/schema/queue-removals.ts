/** Contains the SQL by which `result` tells a removed message from one that is done. It belongs to version 4. */

import { PLANS } from './plans.ts'

/** As in Troupe's own engine: how long a removal is known, and how many ids of one call are known exactly. */
const KEEP_MS = 3_600_000
const MOST_IDS = 4096

export const QUEUE_REMOVALS: string = `
-- With 'is_bound', each message up to this id may have been removed.
CREATE TABLE @.removals (queue text COLLATE "C", is_bound boolean, id bigint, until bigint NOT NULL, PRIMARY KEY (queue, is_bound, id));
CREATE INDEX removals_until ON @.removals (until);

CREATE FUNCTION @.note_removals(in_queue text, ids bigint[]) RETURNS void LANGUAGE plpgsql STRICT ${PLANS} AS $$
DECLARE
  moment bigint := @.clock();
BEGIN
  DELETE FROM @.removals WHERE ctid = ANY (ARRAY(
    SELECT ctid FROM @.removals WHERE until <= moment ORDER BY until LIMIT ${2 * MOST_IDS} FOR UPDATE SKIP LOCKED
  ));
  INSERT INTO @.removals SELECT in_queue, row_number() OVER () > ${MOST_IDS}, id, moment + ${KEEP_MS}
  FROM (SELECT id FROM unnest(ids) id ORDER BY id DESC LIMIT ${MOST_IDS + 1}) newest ON CONFLICT DO NOTHING;
END $$;

-- This function and the next hold many locks. So they fail instead of waiting for an open transaction, and are repeated.
ALTER FUNCTION @.purge SET lock_timeout = '100ms';

-- Deletes a queue that no consumer uses. Returns the number of its messages; null if it has consumers
-- or schedules.
CREATE OR REPLACE FUNCTION @.drop_queue(in_queue text) RETURNS bigint LANGUAGE plpgsql SET lock_timeout = '100ms' AS $$
DECLARE
  ids bigint[];
BEGIN
  PERFORM @.lock_queue(in_queue);
  IF EXISTS (SELECT FROM @.present(in_queue)) OR EXISTS (SELECT FROM @.schedules WHERE queue = in_queue) THEN
    RETURN NULL;
  END IF;
  PERFORM @.leave(in_queue, ARRAY(SELECT id FROM @.messages WHERE queue = in_queue), NULL);
  WITH gone AS (DELETE FROM @.messages WHERE queue = in_queue RETURNING id, state)
  SELECT ARRAY(SELECT id FROM gone WHERE state <> 'next') INTO ids;
  PERFORM @.note_removals(in_queue, ids);
  DELETE FROM @.undecided WHERE queue = in_queue;
  DELETE FROM @.visits WHERE queue = in_queue;
  DELETE FROM @.known WHERE queue = in_queue;
  DELETE FROM @.results WHERE queue = in_queue;
  DELETE FROM @.rates WHERE queue = in_queue;
  DELETE FROM @.rooms WHERE queue = in_queue;
  DELETE FROM @.queues WHERE name = in_queue AND name <> '';
  RETURN cardinality(ids);
END $$;
`

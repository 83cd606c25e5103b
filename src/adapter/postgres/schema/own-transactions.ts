/** Contains the SQL for transactions of the application. It belongs to version 4 of the tables. */

import { RECORD_NAMES, RECORDS } from './topic-tables.ts'

export const OWN_TRANSACTIONS: string = `
-- Records lock their partitions only at the commit, also after SET CONSTRAINTS ALL IMMEDIATE.
CREATE OR REPLACE FUNCTION @.stage_records(${RECORDS}) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  SET CONSTRAINTS @.append_staged DEFERRED;
  INSERT INTO @.staged_records (name, rule, part, key, payload, headers) SELECT * FROM unnest(${RECORD_NAMES});
END $$;

-- Creates a key without the lock of its map. For the application's transaction, an existing key is an error.
CREATE FUNCTION @.claim_key(in_map text, in_key bytea, in_value bytea, is_within boolean)
RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
  lock bigint := hashtextextended('@.entries ' || in_map || encode(in_key, 'hex'), 0);
BEGIN
  IF is_within THEN PERFORM pg_advisory_xact_lock(lock);
  ELSIF NOT pg_try_advisory_xact_lock(lock) THEN RETURN false; END IF;
  INSERT INTO @.entries (map, key, value, revision) VALUES (in_map, in_key, in_value, nextval('@.numbers'))
  ON CONFLICT DO NOTHING;
  IF is_within AND NOT FOUND THEN RAISE EXCEPTION 'the step has ended already' USING ERRCODE = 'TCLMD'; END IF;
  RETURN FOUND;
END $$;
`

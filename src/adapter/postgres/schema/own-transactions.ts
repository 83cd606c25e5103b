/** Contains the SQL for transactions of the application. It belongs to version 4 of the tables. */

import { RECORD_NAMES, RECORDS } from './topic-tables.ts'

export const OWN_TRANSACTIONS: string = `
-- Records lock their partitions only at the commit, also after SET CONSTRAINTS ALL IMMEDIATE.
CREATE OR REPLACE FUNCTION @.stage_records(${RECORDS}) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  SET CONSTRAINTS @.append_staged DEFERRED;
  INSERT INTO @.staged_records (name, rule, part, key, payload, headers) SELECT * FROM unnest(${RECORD_NAMES});
END $$;
`

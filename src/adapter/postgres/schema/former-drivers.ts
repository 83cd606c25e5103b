/** Contains the SQL that notices when the programs of version 0.5.0 are gone, and refuses them from then on. */

import { PLANNED } from './sql.ts'

/** Once the tables need this version of the driver, the writers of a map share its lock. */
export const SHARING_VERSION = 6
/** A program polls at least once a second. After this time without a poll, it counts as gone. */
const GONE_MS = 10_000
/** The id in `sightings` that stands for all former drivers. */
const FORMER = 0

/** The condition that `refuse_former` has work. */
export const MAY_REFUSE: string = `(SELECT a.least FROM @.about a) < ${SHARING_VERSION}
  AND NOT EXISTS (SELECT FROM @.last_sighting(${FORMER}) at WHERE at > @.clock() - ${GONE_MS})`

export const FORMER_DRIVERS: string = `
-- Only former drivers poll under this name.
CREATE OR REPLACE FUNCTION @.poll(is_durable boolean, kinds text[], names text[], all_a bigint[], all_b bigint[], all_c bigint[])
RETURNS TABLE (question int, answer float8, note text) ${PLANNED} AS $$
BEGIN
  BEGIN
    PERFORM @.sight(${FORMER}, NULL) WHERE pg_try_advisory_xact_lock(hashtext('@.about'), 0);
  EXCEPTION WHEN insufficient_privilege OR read_only_sql_transaction OR feature_not_supported THEN
    -- A program that may only read leaves no trace.
  END;
  RETURN QUERY SELECT * FROM @.answer(is_durable, kinds, names, all_a, all_b, all_c);
END $$;

-- After an upgrade, a crash or a start of the server, former drivers get the whole time to show up.
CREATE OR REPLACE FUNCTION @.refuse_former() RETURNS void ${PLANNED} AS $$
BEGIN
  IF NOT (${MAY_REFUSE}) OR NOT pg_try_advisory_xact_lock(hashtext('@.about'), 0) THEN RETURN; END IF;
  IF EXISTS (SELECT FROM @.last_sighting(${FORMER})) AND pg_postmaster_start_time() < now() - interval '${GONE_MS} ms' THEN
    UPDATE @.about a SET least = ${SHARING_VERSION} WHERE a.least < ${SHARING_VERSION};
  ELSE
    PERFORM @.sight(${FORMER}, NULL);
  END IF;
END $$;
`

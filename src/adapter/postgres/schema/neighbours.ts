/** Contains the SQL that makes the tables and functions independent of publications and of a session's settings. */

/** Returns the names that some SQL gives to tables or functions, as an array of SQL. The schema may have others too. */
export function namesIn(sql: string, kind: 'TABLE' | 'FUNCTION'): string {
  const found = sql.matchAll(new RegExp(`(?:${kind} @\\.|RENAME TO )(\\w+)`, 'g'))
  return `'{${[...new Set(Array.from(found, ([, name]) => name))].join()}}'::name[]`
}

/** In a publication, PostgreSQL refuses to update or delete rows of a table that has no replica identity. */
export const OLD_IDENTITIES: string = `
ALTER TABLE @.about REPLICA IDENTITY FULL;
ALTER TABLE @.visits REPLICA IDENTITY FULL;
`

export const NEIGHBOURS: string = `
-- The errors that programs get again and again, for 'troupe doctor'.
CREATE UNLOGGED TABLE @.troubles (message text PRIMARY KEY, code text NOT NULL, until bigint NOT NULL);

-- Undoes a statement's choice of an asynchronous commit, and makes sure that the driver hears of a cancelled wait. The
-- role's own synchronous_commit, to which the function returns, may be off.
CREATE OR REPLACE FUNCTION @.confirm() RETURNS SETOF @.about LANGUAGE plpgsql AS $$
BEGIN
  IF current_setting('synchronous_standby_names') = '' THEN RETURN; END IF;
  IF set_config('synchronous_commit', NULL, true) = 'off' THEN PERFORM set_config('synchronous_commit', 'on', true); END IF;
  PERFORM set_config('client_min_messages', 'warning', true), setval('@.confirmations', 1);
END $$;

-- Each DELETE has a condition, as the extension safeupdate demands.
CREATE OR REPLACE FUNCTION @.erase(kind text, in_name text) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  IF kind = 'map' THEN
    DELETE FROM @.entries WHERE map = in_name;
    PERFORM @.lose_changes(in_name);
  ELSIF kind = 'topic' THEN
    PERFORM @.drop_topic(in_name);
  ELSIF kind = 'queue' THEN
    DELETE FROM @.schedules WHERE queue = in_name;
    DELETE FROM @.consumers WHERE queue = in_name;
    -- Without these rows, no flow learns that its child is gone.
    DELETE FROM @.parents WHERE queue = in_name;
    PERFORM @.drop_queue(in_name);
  ELSE
    DELETE FROM @.holds WHERE true;
    DELETE FROM @.entries WHERE lease IS NOT NULL;
  END IF;
END $$;

-- An application may turn triggers off with session_replication_role. A real replica, which has no query, gets the
-- appended records from its publisher.
DROP TRIGGER append_staged ON @.staged_records;
CREATE CONSTRAINT TRIGGER append_staged AFTER INSERT ON @.staged_records DEFERRABLE INITIALLY DEFERRED
FOR EACH ROW WHEN (current_query() IS NOT NULL) EXECUTE FUNCTION @.append_staged();
ALTER TABLE @.staged_records ENABLE ALWAYS TRIGGER append_staged;
`

/**
 * Returns the last step of a version. Functions also run behind poolers and on connections of the application, where the
 * driver cannot change the session. Those in plain SQL get no `search_path`, so that PostgreSQL can inline them.
 *
 * @param sql all earlier steps and versions
 */
export function lastStepOf(sql: string): string {
  return `
DO $$
DECLARE
  home oid := (SELECT relnamespace FROM pg_class WHERE oid = '@.about'::regclass);
  tables name[] := ${namesIn(sql, 'TABLE')};
  change text;
BEGIN
  FOR change IN
    SELECT format('ALTER TABLE %s REPLICA IDENTITY FULL', oid::regclass) FROM pg_class c
    WHERE relnamespace = home AND relname = ANY (tables) AND relkind = 'r' AND relpersistence = 'p'
      AND relreplident = 'd' AND NOT EXISTS (SELECT FROM pg_index WHERE indrelid = c.oid AND indisprimary AND indimmediate)
    -- No replica gets the rows of an unlogged table, so its triggers may ignore session_replication_role.
    UNION ALL SELECT format('ALTER TABLE %s ENABLE ALWAYS TRIGGER %I', c.oid::regclass, tgname)
    FROM pg_class c JOIN pg_trigger ON tgrelid = c.oid
    WHERE relnamespace = home AND relname = ANY (tables) AND relpersistence = 'u' AND tgdeferrable AND NOT tgisinternal
    UNION ALL SELECT format('ALTER FUNCTION %s SET %s', p.oid::regprocedure, setting)
    FROM pg_proc p JOIN pg_language l ON l.oid = prolang, LATERAL (VALUES
      ('search_path = pg_catalog, pg_temp', lanname = 'plpgsql'),
      ('array_nulls = on', lanname = 'plpgsql'),
      ('standard_conforming_strings = on', strpos(prosrc, chr(92)) > 0)
    ) settings (setting, is_needed)
    WHERE pronamespace = home AND proname = ANY (${namesIn(sql, 'FUNCTION')}) AND is_needed
      -- An application that shares the schema may have functions of the same names.
      AND (strpos(prosrc, $own$@.$own$) > 0 OR strpos(prosrc, '''@.') > 0)
  LOOP
    EXECUTE change;
  END LOOP;
END $$;
`
}

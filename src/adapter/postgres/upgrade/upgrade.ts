/** Writes the statement that creates or upgrades the tables while programs use them. */

import type { Millis } from '../../../base/time.ts'
import { inSchema } from '../connection/database.ts'
import { PINNED } from '../connection/session.ts'
import { BASICS } from '../schema/basics.ts'
import { SHARING_VERSION } from '../schema/former-drivers.ts'
import { SUBJECTS } from '../schema/schema.ts'
import { KEPT_RIGHTS, OLD_OBJECTS } from './kept-rights.ts'
import { LATER_VERSIONS } from './versions.ts'

/** The version of the tables that `schema/` describes. */
export const VERSION: number = LATER_VERSIONS.length + 1
export const TABLES: readonly string[] =
  SUBJECTS.concat(BASICS)
    .join()
    .match(/(?<=^CREATE (UNLOGGED )?TABLE @\.)\w+/gm) ?? []

/** How long an attempt waits for its first table, and for each further one. Other statements queue behind it. */
const FIRST_MS: Millis = 100
const FURTHER_MS: Millis = 30
/** An attempt that has not got all tables by then begins again. */
const ATTEMPT_MS: Millis = 300

/** A function may call one that only a later subject defines. */
const SETTINGS = { ...PINNED, check_function_bodies: 'off' }

/**
 * A session looks for a deadlock once, after it has waited for `deadlock_timeout`, and fails if it finds one. So the
 * upgrade waits for no table while such a look is near. PostgreSQL 13 does not tell since when a session waits.
 */
const IS_LOOK_NEAR = `EXISTS (
  SELECT FROM pg_locks l WHERE NOT granted AND (to_jsonb(l) ->> 'waitstart')::timestamptz + look - clock_timestamp()
    BETWEEN interval '-20 ms' AND least(look / 2, interval '${2 * FURTHER_MS} ms')
)`

/** Programs lock tables in any order. So a failed attempt frees all, and the next begins with the one that was busy. */
const LOCK_ALL = `LOOP
  BEGIN
    -- This lock holds up no program. Autovacuum gives way to it after deadlock_timeout.
    PERFORM set_config('lock_timeout', (look_ms + 500)::text, true);
    FOREACH busy IN ARRAY needed LOOP EXECUTE format('LOCK TABLE %s IN SHARE UPDATE EXCLUSIVE MODE', busy); END LOOP;
    began := clock_timestamp();
    PERFORM set_config('lock_timeout', '${FIRST_MS}', true);
    FOREACH busy IN ARRAY needed LOOP
      EXECUTE format('LOCK TABLE %s %s', busy, CASE WHEN busy <> needed[1]
        AND (clock_timestamp() - began > least(look / 3, interval '${ATTEMPT_MS} ms') OR ${IS_LOOK_NEAR}) THEN 'NOWAIT' END);
      PERFORM set_config('lock_timeout', least(${FURTHER_MS}, look_ms / 4 + 1)::text, true);
    END LOOP;
    EXIT;
  EXCEPTION WHEN lock_not_available OR deadlock_detected THEN
    IF clock_timestamp() > deadline THEN
      RAISE lock_not_available USING MESSAGE = format('a long transaction or a backup uses %s, which an upgrade must lock', busy);
    END IF;
    PERFORM pg_sleep((1 + random()) * CASE WHEN busy = needed[1] THEN ${(2 * FIRST_MS) / 1000} ELSE ${FURTHER_MS / 1000} END);
    needed := busy || array_remove(needed, busy);
  END;
END LOOP;`

interface Upgrade {
  readonly schema: string
  readonly codec: string
  /** How long the statement tries to lock the tables. */
  readonly timeoutMs: Millis
}

/**
 * One statement, so that it changes everything or nothing, and holds no lock while a program is slow. It restores the
 * settings, because it may be part of the transaction of a migration tool.
 */
export function upgradeOf({ schema, codec, timeoutMs }: Upgrade): string {
  const isUpgrade = `present BETWEEN 1 AND ${VERSION - 1}`
  const changed = LATER_VERSIONS.flatMap(({ changes }, at) =>
    Object.entries(changes).map(([table, sql]) => ({
      table,
      sql,
      when: `present BETWEEN ${firstVersionOf(table)} AND ${at + 1}`,
    })),
  )
  const dropped = LATER_VERSIONS.flatMap(({ drops }) => drops ?? [])
  const steps = [
    runIf(isUpgrade, OLD_OBJECTS),
    ...install(BASICS),
    ...changed.map(({ when, sql }) => runIf(when, sql)),
    runIf(isUpgrade, `DROP FUNCTION IF EXISTS ${dropped.join()}`),
    ...SUBJECTS.flatMap(install),
    runIf(isUpgrade, KEPT_RIGHTS),
  ]
  const locked = changed.map(({ table, when }) => `${when} AND relname = '${table}'`)
  const text = `-- Creates the tables of Troupe, or upgrades them to version ${VERSION}.
DO $setup$
DECLARE
  pinned json := '${JSON.stringify(SETTINGS)}';
  earlier json := (SELECT json_object_agg(key, current_setting(key, true)) FROM json_each_text(pinned));
  look interval := current_setting('deadlock_timeout');
  look_ms int := extract(epoch FROM look) * 1000;
  present int := 0;
  needed regclass[];
  busy regclass;
  began timestamptz;
  deadline timestamptz;
BEGIN
PERFORM set_config(key, value, true) FROM json_each_text(pinned) WHERE earlier ->> key IS NOT NULL;
PERFORM pg_advisory_xact_lock(hashtext('troupe'), hashtext('${schema}'));
IF NOT EXISTS (SELECT FROM pg_namespace WHERE nspname = '${schema}') THEN CREATE SCHEMA "${schema}"; END IF;
IF EXISTS (SELECT FROM pg_tables WHERE schemaname = '${schema}' AND tablename = 'about') THEN
  SELECT version INTO present FROM @.about;
END IF;
deadline := clock_timestamp() + interval '${timeoutMs} ms';
needed := ARRAY(SELECT oid FROM pg_class WHERE relnamespace = '"${schema}"'::regnamespace AND relkind = 'r'
  AND (${locked.join('\n    OR ')}) ORDER BY oid);
${LOCK_ALL}
${steps.join('\n')}
UPDATE @.about a SET version = ${VERSION}, codec = coalesce(codec, '${codec}'),
  least = CASE WHEN present = 0 THEN ${SHARING_VERSION} ELSE a.least END WHERE version < ${VERSION};
PERFORM set_config(key, value, true) FROM json_each_text(earlier) WHERE value IS NOT NULL;
END $setup$;
`
  return inSchema(schema, text)
}

/** An upgrade installs all functions again, and creates only the tables, sequences and triggers that are new. */
function install(subject: string): readonly string[] {
  return subject.split('\n\n').map((sql) => {
    const [name] = /(?<=^CREATE [A-Z ]*(TABLE @\.|SEQUENCE @\.|TRIGGER ))\w+/m.exec(sql) ?? []
    return runIf(`present < ${name === undefined ? VERSION : firstVersionOf(name)}`, sql)
  })
}

function firstVersionOf(name: string): number {
  return LATER_VERSIONS.findIndex(({ adds }) => adds.split(/\s+/).includes(name)) + 2
}

function runIf(condition: string, sql: string): string {
  return `IF ${condition} THEN EXECUTE $change$${sql}$change$; END IF;`
}

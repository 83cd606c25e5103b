/** Checks that a server has the settings that the driver's promises need. */

import { TroupeError } from '../../../base/error.ts'
import { warn } from '../../shared/warning.ts'
import type { Database, Statement } from '../connection/database.ts'
import { READ_ONLY_HINT } from '../connection/failure.ts'
import { PINNED } from '../connection/session.ts'

const LEAST_VERSION = 13

interface Setting {
  readonly name: string
  /** @param needsFsync whether the promised durability depends on the server's own syncs */
  readonly isRight: (value: string, needsFsync: boolean) => boolean
  readonly why: string
  /** The statement that corrects the setting. */
  readonly remedy: string
}

/** The driver corrects most of these on its own connections (`session.ts`), but not behind a pooler. */
const SETTINGS: readonly Setting[] = [
  {
    name: 'fsync',
    isRight: (value, needsFsync) => value === 'on' || !needsFsync,
    why: 'a crash of the machine would lose or damage acknowledged writes',
    remedy: "ALTER SYSTEM SET fsync = on and reload the server, or accept the risk with `durability: 'os'`",
  },
  {
    name: 'synchronous_commit',
    isRight: (value) => value !== 'off',
    why: 'a crash of the server would lose acknowledged writes',
    remedy: 'ALTER ROLE … SET synchronous_commit = on',
  },
  {
    name: 'default_transaction_isolation',
    isRight: (value) => value.startsWith('read '),
    why: 'the driver locks rows and then reads them',
    remedy: "ALTER ROLE … SET default_transaction_isolation = 'read committed'",
  },
  {
    name: 'session_replication_role',
    isRight: (value) => value !== 'replica',
    why: 'the triggers of the driver would not fire',
    remedy: 'ALTER ROLE … SET session_replication_role = origin',
  },
  {
    name: 'extra_float_digits',
    isRight: (value) => Number(value) >= 0,
    why: 'times and offsets would be rounded',
    remedy: 'ALTER ROLE … SET extra_float_digits = 1',
  },
  {
    name: 'array_nulls',
    isRight: (value) => value === 'on',
    why: 'the driver cannot pass arrays with gaps',
    remedy: 'ALTER ROLE … SET array_nulls = on',
  },
  {
    name: 'exit_on_error',
    isRight: (value) => value === 'off',
    why: 'each conflict would end a connection',
    remedy: 'ALTER ROLE … SET exit_on_error = off',
  },
  {
    name: 'plpgsql.extra_errors',
    isRight: (value) => !/all|too_many_rows|strict_multi_assignment/i.test(value),
    why: 'functions of the driver may fail',
    remedy: "ALTER ROLE … SET plpgsql.extra_errors = 'none'",
  },
  {
    name: 'server_encoding',
    isRight: (value) => value === 'UTF8',
    why: 'headers can contain any character',
    remedy: "CREATE DATABASE … ENCODING 'UTF8' TEMPLATE template0",
  },
]

const ASK: Statement = {
  text: `SELECT coalesce(pg_catalog.current_setting(name, true), '') AS value FROM pg_catalog.unnest($1::text[]) name`,
  isWrite: false,
}

/**
 * Finds a function that takes the place of a built-in one: it comes first in the path, or fits an array of the driver
 * better. The functions of extensions are compatible.
 */
const SHADOWING: Statement = {
  text: `SELECT own.oid::regprocedure::text AS name FROM pg_proc own
    WHERE own.oid >= 16384 AND pg_function_is_visible(own.oid) AND EXISTS (
      SELECT FROM pg_proc WHERE proname = own.proname AND pronamespace = 'pg_catalog'::regnamespace AND oid <> own.oid
        AND (proargtypes = own.proargtypes OR proargtypes[0] = 'anyarray'::regtype AND pronargs = own.pronargs
          AND own.proargtypes[0] = ANY ('{_bytea,_int8,_text}'::regtype[]))
    ) AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_proc'::regclass AND objid = own.oid AND deptype = 'e')`,
  isWrite: false,
}

/** Only Neon has this setting. It runs without `fsync`, because its storage service confirms each commit. */
const OF_NEON = 'neon.timeline_id'

/** `anon` is the role with which Supabase serves requests from the internet that have no login. */
const IS_EXPOSED: Statement = {
  text: `SELECT FROM pg_roles WHERE rolname = 'anon'
    AND has_schema_privilege(oid, $1, 'USAGE') AND has_table_privilege(oid, '@.entries', 'SELECT, INSERT')`,
  isWrite: false,
}

const IS_READ_ONLY = `SELECT current_setting('transaction_read_only') AS value`

/** Rejects with `UNSUPPORTED` if the server is too old or has a wrong setting. */
export async function checkSettings(database: Database, signal: AbortSignal, tell: typeof warn = warn): Promise<void> {
  const names = [
    'server_version_num',
    OF_NEON,
    'synchronous_standby_names',
    'search_path',
    ...SETTINGS.map(({ name }) => name),
  ]
  const rows = await database.run<{ value: string }>(ASK, [names], signal)
  const [version = '0', neon, standbys, path, ...values] = rows.map(({ value }) => value)
  const needsFsync = database.receipt.durability === 'disk' && neon === ''
  const release = Math.floor(Number(version) / 10_000)
  if (release < LEAST_VERSION) {
    throw new TroupeError(
      'UNSUPPORTED',
      `this is PostgreSQL ${release}, and the driver needs ${LEAST_VERSION} or later: upgrade it`,
    )
  }
  for (const [at, { name, isRight, why, remedy }] of SETTINGS.entries()) {
    const value = values[at] ?? ''
    if (name === 'synchronous_commit' && value === 'local' && standbys !== '') {
      tell(
        'TROUPE_POSTGRES',
        `PostgreSQL has \`${name}\` = 'local', so a failover may lose acknowledged writes: run ${remedy}`,
      )
    }
    if (isRight(value, needsFsync)) continue
    throw new TroupeError(
      'UNSUPPORTED',
      `PostgreSQL ${release} has \`${name}\` = '${value}', so ${why}: run ${remedy}, then connect again`,
      { details: { setting: name, value } },
    )
  }
  const [shadow] = path === PINNED.search_path ? [] : await database.run<{ name: string }>(SHADOWING, [], signal)
  if (shadow === undefined) return
  throw new TroupeError(
    'UNSUPPORTED',
    `with \`search_path\` = '${path}', the function ${shadow.name} hides one of PostgreSQL: give Troupe a role of its own, and run ALTER ROLE … SET search_path = pg_catalog`,
    { details: { setting: 'search_path', value: path } },
  )
}

/** Rejects if Supabase's API may serve the driver's tables to everybody. */
export async function checkPrivacy(database: Database, signal: AbortSignal): Promise<void> {
  if ((await database.run(IS_EXPOSED, [database.schema], signal)).length === 0) return
  throw new TroupeError(
    'UNSUPPORTED',
    `the role 'anon' may use the tables in the schema '${database.schema}', so an API may expose them: run REVOKE ALL ON ALL TABLES IN SCHEMA ${database.schema} FROM anon, or name another \`schema\``,
  )
}

/** Rejects unless the server answers and accepts writes. */
export async function checkWritable(database: Database, signal: AbortSignal, hasTables = true): Promise<void> {
  // A statement that reads a table also waits for a synchronous standby.
  const text = hasTables ? `${IS_READ_ONLY} FROM @.about` : IS_READ_ONLY
  const [row] = await database.run<{ value: string }>({ text, isWrite: false }, [], signal)
  if (row?.value !== 'on') return
  throw new TroupeError('NO_QUORUM', `PostgreSQL is read-only: ${READ_ONLY_HINT}`)
}

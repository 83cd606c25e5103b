/** Creates the driver's tables, and upgrades them. */

import type { Client } from 'pg'
import { badArgument } from '../../base/argument.ts'
import { TroupeError } from '../../base/error.ts'
import { type Database, inSchema } from './database.ts'
import { failureOf } from './failure.ts'
import { CACHE_LIMITS } from './schema/cache-limits.ts'
import { CACHE_TABLES } from './schema/cache-tables.ts'
import { COMMIT_FUNCTIONS } from './schema/commit-functions.ts'
import { CONFIRMATION } from './schema/confirmation.ts'
import { COUNTER_VALUES } from './schema/counter-values.ts'
import { DEATH_NOTICES } from './schema/death-notices.ts'
import { EXPIRY_TABLES } from './schema/expiry-tables.ts'
import { FLOW_OUTCOMES } from './schema/flow-outcomes.ts'
import { FLOW_TABLES } from './schema/flow-tables.ts'
import { GUARD_TABLES } from './schema/guard-tables.ts'
import { KEPT_RIGHTS } from './schema/kept-rights.ts'
import { KEY_FUNCTIONS } from './schema/key-functions.ts'
import { LOAD_OPERATIONS } from './schema/load-operations.ts'
import { LOCK_TABLES } from './schema/lock-tables.ts'
import { LOCK_WAITING } from './schema/lock-waiting.ts'
import { LONG_KEYS } from './schema/long-keys.ts'
import { MAP_OPERATIONS } from './schema/map-operations.ts'
import { MAP_TABLES } from './schema/map-tables.ts'
import { MARK_TABLES } from './schema/mark-tables.ts'
import { OWN_TRANSACTIONS } from './schema/own-transactions.ts'
import { MOVE_FUNCTIONS } from './schema/move-functions.ts'
import { PEER_TABLES } from './schema/peer-tables.ts'
import { QUEUE_COLUMNS } from './schema/queue-columns.ts'
import { QUEUE_DUPLICATES } from './schema/queue-duplicates.ts'
import { QUEUE_ENDINGS } from './schema/queue-endings.ts'
import { QUEUE_LIMITS } from './schema/queue-limits.ts'
import { QUEUE_OPERATIONS } from './schema/queue-operations.ts'
import { QUEUE_ORDER } from './schema/queue-order.ts'
import { QUEUE_SENDING } from './schema/queue-sending.ts'
import { QUEUE_SETTLING } from './schema/queue-settling.ts'
import { QUEUE_TABLES } from './schema/queue-tables.ts'
import { QUEUE_TAKING } from './schema/queue-taking.ts'
import { RANGE_CHECKS } from './schema/range-checks.ts'
import { RATE_FUNCTIONS } from './schema/rate-functions.ts'
import { SCHEDULE_TABLES } from './schema/schedule-tables.ts'
import { SHORT_KEYS } from './schema/short-keys.ts'
import { TOPIC_READING } from './schema/topic-reading.ts'
import { TOPIC_RETENTION } from './schema/topic-retention.ts'
import { TOPIC_TABLES } from './schema/topic-tables.ts'
import { TURN_TABLES } from './schema/turn-tables.ts'

const SHARED = `
-- 'version' is the newest change of these tables, and 'least' the oldest driver that can still use them. 'codec' is the
-- form of all values.
CREATE TABLE @.about (version int NOT NULL, least int NOT NULL, codec text);
INSERT INTO @.about VALUES (0, 1);
-- Revisions, fencing tokens, places in a line and ids of messages.
CREATE SEQUENCE @.numbers;
SELECT setval('@.numbers', 1);
CREATE FUNCTION @.clock() RETURNS bigint LANGUAGE sql VOLATILE AS
$$ SELECT (extract(epoch FROM clock_timestamp()) * 1000)::bigint $$;
`

/**
 * Each version of the tables adds a text at the end. Programs with older versions of the driver go on meanwhile, so a
 * change must leave them what they use.
 */
export const VERSIONS: readonly string[] = [
  [
    SHARED,
    LOCK_TABLES,
    MAP_TABLES,
    QUEUE_TABLES,
    QUEUE_TAKING,
    QUEUE_SETTLING,
    QUEUE_OPERATIONS,
    SCHEDULE_TABLES,
    FLOW_TABLES,
  ].join('\n'),
  [EXPIRY_TABLES, CACHE_TABLES, COUNTER_VALUES, MAP_OPERATIONS].join('\n'),
  [
    PEER_TABLES,
    LOCK_WAITING,
    COMMIT_FUNCTIONS,
    TOPIC_TABLES,
    TOPIC_READING,
    TOPIC_RETENTION,
    CONFIRMATION,
    MARK_TABLES,
    DEATH_NOTICES,
    LOAD_OPERATIONS,
    QUEUE_LIMITS,
  ].join('\n'),
  [
    SHORT_KEYS,
    RANGE_CHECKS,
    CACHE_LIMITS,
    RATE_FUNCTIONS,
    GUARD_TABLES,
    LONG_KEYS,
    KEY_FUNCTIONS,
    TURN_TABLES,
    MOVE_FUNCTIONS,
    QUEUE_COLUMNS,
    QUEUE_DUPLICATES,
    QUEUE_SENDING,
    QUEUE_ORDER,
    QUEUE_ENDINGS,
    FLOW_OUTCOMES,
    OWN_TRANSACTIONS,
    KEPT_RIGHTS,
  ].join('\n'),
]

/**
 * Brings the tables to the version of this driver. Of several processes, one changes the tables and the others wait.
 * Rejects with `CONFLICT` if the tables have values in another form.
 */
export async function prepareSchema(
  database: Database,
  codec: Codec,
  signal: AbortSignal,
  mayChange = true,
): Promise<void> {
  const client = await database.dial()
  // Close the connection when the signal aborts: the server may be silent, or another process may hold the lock for
  // long.
  const end = (): void => void client.end().catch(() => {})
  signal.addEventListener('abort', end, { once: true })
  try {
    signal.throwIfAborted()
    const present = await versionOf(client, database.schema)
    if (isCurrent(present)) return checkCodec(database.schema, codec, present?.codec)
    if (!mayChange) throw unprepared(database.schema, present)
    await client.query('BEGIN')
    await client.query(`SELECT pg_advisory_xact_lock(hashtext('troupe'), hashtext('${database.schema}'))`)
    const version = await versionOf(client, database.schema)
    if (!isCurrent(version)) await upgrade(client, database.schema, version?.version)
    await client.query(`UPDATE "${database.schema}".about SET codec = $1 WHERE codec IS NULL`, [codec])
    await client.query('COMMIT')
    checkCodec(database.schema, codec, version?.codec ?? codec)
  } catch (error) {
    signal.throwIfAborted()
    const failure = failureOf(error, { mayHaveHappened: false })
    throw failure.code === 'FORBIDDEN' ? lackingRights(database.schema, error) : failure
  } finally {
    signal.removeEventListener('abort', end)
    end()
  }
}

export function checkSchema(schema: unknown): void {
  if (typeof schema === 'string' && /^(?!pg_)[a-z_][a-z0-9_]{0,40}$/.test(schema)) return
  throw badArgument(
    'schema',
    "at most 41 lower-case letters, digits and underscores, without a digit or 'pg_' at the beginning",
    schema,
  )
}

function lackingRights(schema: string, cause: unknown): TroupeError {
  const said = `PostgreSQL says '${(cause as Error).message}'`
  return new TroupeError(
    'FORBIDDEN',
    `this user may not create, upgrade or read the tables in the schema '${schema}' (${said}): let an administrator run the SQL that \`postgresSetup({ user, schema })\` of 'troupe/postgres' returns. Or let the user own the schema and its tables; a new schema needs CREATE on the database`,
    { cause, details: { schema } },
  )
}

function unprepared(schema: string, present: Version | undefined): TroupeError {
  const remedy = "start the application, or run a command that adds data, such as 'troupe map set'"
  if (present === undefined) {
    const message = `this database has no tables of Troupe in the schema '${schema}': check the database and \`schema\`. To create the tables, ${remedy}`
    return new TroupeError('NOT_FOUND', message, { details: { schema } })
  }
  const message = `an older version of Troupe has made the tables in the schema '${schema}'. Its programs can go on after an upgrade of the tables: with this version, ${remedy}`
  return new TroupeError('VERSION_SKEW', message, { details: { schema } })
}

/** The form in which the tables have values. */
export type Codec = 'troupe' | 'json'

interface Version {
  readonly version: number
  readonly least: number
  readonly codec: Codec | null
}

async function versionOf(client: Client, schema: string): Promise<Version | undefined> {
  // Ask the catalogue instead of `to_regclass`, whose cache would not show what another process has created during the
  // wait for the lock.
  const { rowCount } = await client.query(`SELECT FROM pg_tables WHERE schemaname = $1 AND tablename = 'about'`, [
    schema,
  ])
  if (rowCount === 0) return undefined
  return (await client.query<Version>(`SELECT version, least, codec FROM "${schema}".about`)).rows[0]
}

/** Refuses a codec other than that of the stored values, which the driver would misread and then overwrite. */
function checkCodec(schema: string, codec: Codec, present: Codec | null | undefined): void {
  if (present === codec) return
  const remedy = present === 'json' ? "set `codec: 'json'`" : 'leave `codec` out'
  throw new TroupeError(
    'CONFLICT',
    `the schema '${schema}' has values in another form (\`codec\`) than this program uses: ${remedy}, or name another \`schema\``,
    { details: { schema, codec: present } },
  )
}

function isCurrent(found: Version | undefined): boolean {
  if (found !== undefined && found.least > VERSIONS.length) {
    throw new TroupeError(
      'VERSION_SKEW',
      `the tables in PostgreSQL need version ${found.least} of the driver, and this is ${VERSIONS.length}: upgrade troupe`,
    )
  }
  return found !== undefined && found.version >= VERSIONS.length
}

async function upgrade(client: Client, schema: string, from: number | undefined): Promise<void> {
  // Look for the schema first: `IF NOT EXISTS` would need the right to create schemas even if there is one.
  const { rowCount } = await client.query('SELECT FROM pg_namespace WHERE nspname = $1', [schema])
  if (rowCount === 0) await client.query(`CREATE SCHEMA "${schema}"`)
  for (const change of VERSIONS.slice(from ?? 0)) await client.query(inSchema(schema, change))
  await client.query(`UPDATE "${schema}".about SET version = ${VERSIONS.length}`)
}

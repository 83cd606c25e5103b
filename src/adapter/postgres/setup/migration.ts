/** Creates the driver's tables, and upgrades them. */

import { badArgument } from '../../../base/argument.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import type { Millis } from '../../../base/time.ts'
import type { Database, Statement } from '../connection/database.ts'
import { CACHE_LIMITS } from '../schema/cache-limits.ts'
import { CACHE_TABLES } from '../schema/cache-tables.ts'
import { CONFIRMATION } from '../schema/confirmation.ts'
import { COUNTER_VALUES } from '../schema/counter-values.ts'
import { DEATH_NOTICES, NOTICE_SENDING } from '../schema/death-notices.ts'
import { EXPIRY_TABLES } from '../schema/expiry-tables.ts'
import { FLOW_OUTCOMES } from '../schema/flow-outcomes.ts'
import { FLOW_TABLES } from '../schema/flow-tables.ts'
import { GUARD_TABLES } from '../schema/guard-tables.ts'
import { JOINT_SENDING } from '../schema/joint-sending.ts'
import { KEY_FUNCTIONS } from '../schema/key-functions.ts'
import { LOAD_OPERATIONS } from '../schema/load-operations.ts'
import { LOCK_TABLES } from '../schema/lock-tables.ts'
import { LOCK_TERMS } from '../schema/lock-terms.ts'
import { LONG_KEYS } from '../schema/long-keys.ts'
import { MAP_OPERATIONS } from '../schema/map-operations.ts'
import { MAP_TABLES } from '../schema/map-tables.ts'
import { MARK_TABLES } from '../schema/mark-tables.ts'
import { MOVE_FUNCTIONS } from '../schema/move-functions.ts'
import { lastStepOf, NEIGHBOURS, OLD_IDENTITIES } from '../schema/neighbours.ts'
import { OWN_TRANSACTIONS } from '../schema/own-transactions.ts'
import { PEER_TABLES } from '../schema/peer-tables.ts'
import { POLL_FUNCTIONS } from '../schema/poll-functions.ts'
import { PROGRAM_TABLES } from '../schema/program-tables.ts'
import { QUEUE_COLUMNS } from '../schema/queue-columns.ts'
import { QUEUE_DUPLICATES } from '../schema/queue-duplicates.ts'
import { QUEUE_ENDINGS } from '../schema/queue-endings.ts'
import { QUEUE_LIMITS } from '../schema/queue-limits.ts'
import { QUEUE_OPERATIONS } from '../schema/queue-operations.ts'
import { QUEUE_ORDER } from '../schema/queue-order.ts'
import { QUEUE_REMOVALS } from '../schema/queue-removals.ts'
import { QUEUE_SENDING } from '../schema/queue-sending.ts'
import { QUEUE_SETTLING } from '../schema/queue-settling.ts'
import { QUEUE_TABLES } from '../schema/queue-tables.ts'
import { QUEUE_TAKING } from '../schema/queue-taking.ts'
import { RANGE_CHECKS } from '../schema/range-checks.ts'
import { RATE_FUNCTIONS } from '../schema/rate-functions.ts'
import { SCHEDULE_TABLES } from '../schema/schedule-tables.ts'
import { SHORT_KEYS } from '../schema/short-keys.ts'
import { TOPIC_READING } from '../schema/topic-reading.ts'
import { TOPIC_RETENTION } from '../schema/topic-retention.ts'
import { TOPIC_TABLES } from '../schema/topic-tables.ts'
import { TURN_TABLES } from '../schema/turn-tables.ts'
import { checkWritable } from './settings.ts'
import { upgradeOf } from './upgrade.ts'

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
 *
 * An upgrade runs all missing versions in one transaction. So a version that replaces a function deletes the earlier
 * definition from these texts, unless a `RENAME` needs it. Nothing else in a released version may change.
 * `test/fixture/postgres` has the texts as they were released.
 */
const CHANGES: readonly string[] = [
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
    LOCK_TERMS,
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
    NEIGHBOURS,
    SHORT_KEYS,
    RANGE_CHECKS,
    CACHE_LIMITS,
    RATE_FUNCTIONS,
    GUARD_TABLES,
    LONG_KEYS,
    KEY_FUNCTIONS,
    TURN_TABLES,
    QUEUE_COLUMNS,
    QUEUE_DUPLICATES,
    QUEUE_SENDING,
    QUEUE_ORDER,
    QUEUE_ENDINGS,
    NOTICE_SENDING,
    QUEUE_REMOVALS,
    JOINT_SENDING,
    FLOW_OUTCOMES,
    MOVE_FUNCTIONS,
    OWN_TRANSACTIONS,
    PROGRAM_TABLES,
    POLL_FUNCTIONS,
  ].join('\n'),
]

/** The SQL of each version. Version 4 begins and ends with steps that concern all tables and functions. */
export const VERSIONS: readonly string[] = CHANGES.map((change, at) =>
  at === 3 ? OLD_IDENTITIES + change + lastStepOf(CHANGES.slice(0, 4).join('')) : change,
)

/** The oldest tables whose data this driver can list and count, as `troupe migrate --check` does. */
const LISTED_VERSION = 3
/** How long one statement tries to lock the tables. Its error then tells which one is busy. */
const LOCKING_MS: Millis = 2000
const HAS_TABLES: Statement = {
  text: `SELECT FROM pg_tables WHERE schemaname = $1 AND tablename = 'about'`,
  isWrite: false,
}
const VERSION: Statement = { text: 'SELECT version, least, codec FROM @.about', isWrite: false }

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
  const { schema } = database
  try {
    let present = await versionOf(database, signal)
    if (!isCurrent(present)) {
      if (present?.codec) checkCodec(schema, codec, present.codec)
      if (!mayChange) throw unprepared(schema, present)
      const text = `SET LOCAL statement_timeout = 0; ${upgradeOf(VERSIONS, { schema, codec, timeoutMs: LOCKING_MS })}`
      await checkWritable(database, signal, false)
      await database.run({ text, isWrite: false, answerMs: Number.POSITIVE_INFINITY }, [], signal)
      present = await versionOf(database, signal)
    }
    checkCodec(schema, codec, present?.codec)
  } catch (error) {
    throw isTroupeError(error, 'FORBIDDEN') ? lackingRights(schema, error.cause) : error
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
  return new TroupeError('VERSION_SKEW', message, { details: { schema, canList: present.version >= LISTED_VERSION } })
}

/** The form in which the tables have values. */
export type Codec = 'troupe' | 'json'

interface Version {
  readonly version: number
  readonly least: number
  readonly codec: Codec | null
}

async function versionOf(database: Database, signal: AbortSignal): Promise<Version | undefined> {
  if ((await database.run(HAS_TABLES, [database.schema], signal)).length === 0) return undefined
  return (await database.run<Version>(VERSION, [], signal))[0]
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

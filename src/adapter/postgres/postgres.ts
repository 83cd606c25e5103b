/** Provides `postgres()`, the driver for PostgreSQL. */

import type { ConnectionOptions } from 'node:tls'
import { checkChoice, checkInteger, refuseUnknownOptions } from '../../base/argument.ts'
import { checkedDuration, type Duration } from '../../base/duration.ts'
import type { Millis } from '../../base/time.ts'
import type { Connection, ConnectOptions, Facets, Feature } from '../../contract/contract.ts'
import { doubting } from '../shared/doubt.ts'
import { WatchStarts } from '../shared/watch-starts.ts'
import { addressOf } from './connection/address.ts'
import { Database } from './connection/database.ts'
import { AS_ENCODED, asJson } from './connection/encoding.ts'
import { PostgresNotifier } from './connection/notifier.ts'
import { PostgresPoll } from './connection/poll.ts'
import { Servers } from './connection/servers.ts'
import { PostgresLeases } from './lock/leases.ts'
import { PostgresLocks } from './lock/locks.ts'
import { PostgresAtomics } from './map/atomics.ts'
import { PostgresMaps } from './map/maps.ts'
import { PostgresWatches } from './map/watches.ts'
import { postgresMigration } from './move/move.ts'
import { BusyRows } from './part/busy-rows.ts'
import { PostgresCaches } from './part/caches.ts'
import { followEras, recentMove } from './part/eras.ts'
import { PostgresLine } from './part/line.ts'
import { PostgresOutcomes } from './part/outcomes.ts'
import type { PostgresParts } from './part/parts.ts'
import { DefinedQueues } from './part/queue-rules.ts'
import { type PostgresRenewer, renewerOf } from './part/renewer.ts'
import { followStandby } from './part/standby.ts'
import { DefinedTopics } from './part/topic-rules.ts'
import { keepUp } from './part/upkeep.ts'
import { PostgresPeers } from './peer/peers.ts'
import { PostgresFlows } from './queue/flows.ts'
import { PostgresMessages } from './queue/messages.ts'
import { PostgresQueueAdmin } from './queue/queue-admin.ts'
import { PostgresQueues } from './queue/queues.ts'
import { PostgresSchedules } from './queue/schedules.ts'
import { PostgresHealth } from './setup/health.ts'
import { type Codec, checkSchema, prepareSchema } from './setup/migration.ts'
import { checkPrivacy, checkSettings } from './setup/settings.ts'
import { checkTables } from './setup/table-checks.ts'
import { PostgresTopicAdmin } from './topic/topic-admin.ts'
import { PostgresTopics } from './topic/topics.ts'
import { PostgresTransactions } from './transaction/transactions.ts'
import type { AnyPostgresTransaction, SequelizeTransaction } from './within/libraries.ts'
import { OwnTransactions } from './within/own-transactions.ts'
import { sharedFinishes } from './write/shared-finishes.ts'
import { PostgresWrites } from './write/writes.ts'

/** Options of the driver for PostgreSQL. */
export interface PostgresOptions {
  /**
   * The password. A function is called for each new connection, so that it can return a new password when the old one
   * expires.
   */
  readonly password?: string | (() => string | Promise<string>)
  /** How to check and encrypt connections: `true`, or options of Node's `tls.connect`. They add to `sslmode`. */
  readonly tls?: boolean | ConnectionOptions
  /** The most connections for statements; default 10. One more receives notifications, and one renews entities. */
  readonly connections?: number
  /** The schema in which the driver keeps its tables; default `'troupe'`. */
  readonly schema?: string
  /**
   * The form in which the tables have values and messages: that of Troupe's own engine, or `'json'`, which programs
   * without Troupe can read and write. Then values can contain only what JSON can. Choose the form before the first
   * use.
   */
  readonly codec?: 'json'
  /** How long a watch can be away and resume without a gap; default 1 hour. */
  readonly history?: { readonly retention?: Duration }
  /**
   * `'os'` accepts a server with `fsync = off`, where a power failure may lose or damage data; default `'disk'`. Neon
   * does not need it.
   */
  readonly durability?: 'disk' | 'os'
  /**
   * Whether reads and deliveries wait until a synchronous standby has what they return; default true. With `false` they
   * are faster and go on without the standby, but a failover may take back what they have returned.
   */
  readonly confirmReads?: boolean
}

/** The facets that PostgreSQL supports. */
export interface PostgresDriver extends Connection, Omit<Facets, 'eventualMaps' | 'registers' | 'nodes'> {
  /** With `codec: 'json'`, the driver lacks entities and workflows, because their records are no JSON. */
  readonly lacks: readonly Feature[]
  /**
   * Makes calls that belong to a transaction of the application. They take effect if and only if it commits: sending,
   * publishing, starting and signalling a run, and the `commit` of a handler or a step. Reads see what is committed. Other
   * calls reject with `UNSUPPORTED`.
   *
   * @param transaction that of a database library, or a connection of `pg` after `BEGIN`
   * @example
   * await client.query('BEGIN')
   * await client.query('INSERT INTO orders (id) VALUES (7)')
   * await engine.within(client, () => troupe.queue(orders).send({ id: 7 }))
   * await client.query('COMMIT')
   */
  within<Result>(
    transaction: AnyPostgresTransaction | SequelizeTransaction,
    call: () => Result | PromiseLike<Result>,
  ): Promise<Result>
}

const OPTIONS: ReadonlySet<string> = new Set<keyof PostgresOptions>([
  'password',
  'tls',
  'connections',
  'schema',
  'codec',
  'history',
  'durability',
  'confirmReads',
])
const HOUR_MS: Millis = 3_600_000
/** How long `open` waits for the tables, once the server has answered. */
const PREPARE_MS: Millis = 60_000

/**
 * Returns a driver that keeps everything in a PostgreSQL database (13 or later). It needs the package `pg`.
 *
 * @param url such as `postgres://user:password@host:5432/database`. With several hosts, as in `@a:5432,b:5432/`, the
 * driver uses the primary.
 * @example
 * const troupe = await open({ driver: postgres('postgres://app@db.internal/shop', { password }) })
 */
export function postgres(url: string, options: PostgresOptions = {}): PostgresDriver {
  refuseUnknownOptions('postgres', options, OPTIONS)
  const { schema = 'troupe', connections = 10, history = {}, codec, password, tls } = options
  const { durability = 'disk', confirmReads = true } = options
  const address = addressOf(url, tls)
  checkSchema(schema)
  checkInteger('connections', connections, 2)
  refuseUnknownOptions('history', history, new Set(['retention']))
  const historyMs = checkedDuration('history.retention', history.retention ?? HOUR_MS, 1000)
  checkChoice('codec', codec, ['json', undefined])
  checkChoice('durability', durability, ['disk', 'os'])
  checkChoice('confirmReads', confirmReads, [true, false])
  const values = codec === 'json' ? asJson() : AS_ENCODED
  const database = new Database(new Servers({ address, password }), { schema, connections, values, durability })
  const settings = { codec: codec ?? 'troupe', historyMs, confirmReads, connectMs: address.connectMs } as const
  return driverOf(partsOf(database, renewerOf({ address, password }, schema), url), settings)
}

interface DriverSettings {
  readonly codec: Codec
  readonly historyMs: Millis
  readonly confirmReads: boolean
  readonly connectMs: Millis
}

/** Checks the server and prepares the tables, and then calls `begin`. */
async function withTables(
  database: Database,
  { codec, connectMs }: Pick<DriverSettings, 'codec' | 'connectMs'>,
  { prepares = true, ...call }: ConnectOptions,
  begin: (signal: AbortSignal) => Promise<void>,
): Promise<void> {
  await database.calls.run({ timeout: connectMs, ...call }, (signal) => checkSettings(database, signal))
  await database.calls.run({ timeout: Math.max(connectMs, prepares ? PREPARE_MS : 0), ...call }, async (signal) => {
    // Row security also fails the preparation, with an error that says less.
    await prepareSchema(database, codec, signal, prepares).catch(async (error: unknown) => {
      if (!signal.aborted) await checkTables(database, signal, false)
      throw error
    })
    await checkTables(database, signal)
    await checkPrivacy(database, signal)
    await begin(signal)
  })
}

function partsOf(database: Database, renewer: PostgresRenewer, url: string): PostgresParts {
  const poll = new PostgresPoll(database)
  const notifier = new PostgresNotifier(database, poll)
  return {
    database,
    notifier,
    poll,
    renewer,
    own: new OwnTransactions(database, notifier, url),
    defined: new DefinedQueues(database),
    definedTopics: new DefinedTopics(database),
    caches: new PostgresCaches(database, notifier),
    outcomes: new PostgresOutcomes(database, url),
    busy: new BusyRows(database),
    line: new PostgresLine(database),
    starts: new WatchStarts(),
  }
}

function driverOf(parts: PostgresParts, { codec, historyMs, confirmReads, connectMs }: DriverSettings): PostgresDriver {
  const { database, notifier, own, renewer } = parts
  const writes = new PostgresWrites(parts)
  const atomics = new PostgresAtomics(parts, writes)
  const leases = new PostgresLeases(parts, writes)
  const locks = new PostgresLocks(parts, leases)
  let cleanUp: (() => Promise<unknown>) | undefined
  const queues = new PostgresQueues({ ...parts, writes, finishes: sharedFinishes(database) })
  const messages = new PostgresMessages(parts)
  const peers = new PostgresPeers(parts)
  const schedules = new PostgresSchedules(parts)
  const topics = new PostgresTopics(parts)
  const health = new PostgresHealth(parts)
  return {
    name: 'postgres',
    lacks: codec === 'json' ? ['maps.entities'] : [],
    maps: new PostgresMaps(parts, writes),
    expiry: atomics,
    atomics,
    transactions: new PostgresTransactions(parts, writes),
    watches: new PostgresWatches(parts),
    locks,
    elections: locks,
    leases,
    peers,
    queues,
    queueAdmin: doubting('queueAdmin', new PostgresQueueAdmin(parts)),
    messages: doubting('messages', messages),
    flows: new PostgresFlows(parts, messages),
    schedules: doubting('schedules', schedules),
    topics,
    topicAdmin: doubting('topicAdmin', new PostgresTopicAdmin(parts)),
    migration: postgresMigration(database, notifier),
    isWithin: () => own.current !== undefined,
    within: (transaction, call) => own.run(transaction, call),
    connect: ({ maintains = true, ...options }) =>
      withTables(database, { codec, connectMs }, options, async (signal) => {
        health.begin({ ...options, maintains })
        // The question begins an era that is due, before any call reads from it.
        await recentMove(parts.poll)
        if (confirmReads && cleanUp === undefined) await followStandby(parts, signal)
        if (!maintains || cleanUp !== undefined) return
        cleanUp = keepUp(parts, historyMs)
        followEras(parts.poll, (news) => {
          if (news !== undefined) health.report(news)
          for (const rules of [parts.defined, parts.definedTopics]) rules.forget()
          queues.reviewDeliveries()
        })
        void schedules.run()
      }),
    catchUp: async () => {
      await cleanUp?.()
    },
    outcome: (operationId, call) => parts.outcomes.outcome(operationId, call),
    ping: (call) => database.calls.run(call, (signal) => health.ping(signal)),
    async close() {
      await Promise.all([queues.close(), topics.close(), leases.close(), peers.close()])
      renewer.close()
      await database.close()
    },
  }
}

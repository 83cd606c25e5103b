/** Provides the state of queues in PostgreSQL, and the calls of operators. */

import { compareKeys } from '../../../base/key/key-order.ts'
import type {
  CallOptions,
  ConsumerStatus,
  NamedQueue,
  NamedQueueStats,
  QueueAdmin,
  QueueStats,
} from '../../../contract/contract.ts'
import { type HoldEnd, heldStats, MOST_HOLDS, PAUSE_MS } from '../../../contract/convention/hold.ts'
import { OWN_NAME } from '../../../contract/convention/namespace.ts'
import { UNUSED_QUEUE } from '../../../contract/convention/unused-queue.ts'
import { checkUnused } from '../../../contract/errors.ts'
import type { Statement, Values } from '../connection/database.ts'
import { bytesOf } from '../connection/encoding.ts'
import { topicOf } from '../connection/notifier.ts'
import type { PostgresParts } from '../part/parts.ts'

const NAMES: Statement = { text: "SELECT name FROM @.queues WHERE name <> '' ORDER BY name", isWrite: false }
/** The statement that counts the messages of a queue; without a name, those of all queues. */
const COUNT: Statement = { text: 'SELECT * FROM @.count($1) c, @.held_keys(c.name, $2, $3)', isWrite: false }
const COUNT_KEY: Statement = {
  text: `SELECT ${['waiting', 'delayed', 'leased', 'dead'].map((state) => `count(*) FILTER (WHERE shown = '${state}')::float8 AS ${state}`).join()},
      greatest(0, @.clock() - min(due_at) FILTER (WHERE shown = 'waiting'))::float8 AS "oldestWaitingMs"
    FROM @.messages, @.shown(state, due_at) WHERE queue = $1 AND coalesce(long_key, key, '') = $2`,
  isWrite: false,
}
const WITH_RATE: Statement = {
  text: 'SELECT name FROM @.queues WHERE name = $1 AND coalesce(rate, key_rate) IS NOT NULL',
  isWrite: false,
}
const CONSUMERS: Statement = { text: 'SELECT * FROM @.consumer_states($1)', isWrite: false }
const END_HOLDS = `SELECT count(@.pause_key($1, coalesce(long_key, key), false)) FROM @.rates
  WHERE queue = $1 AND NOT $2 AND held_until BETWEEN @.clock() AND ${PAUSE_MS}`
const PAUSE: Statement = { text: `SELECT (${END_HOLDS}), @.pause($1, $2)`, isWrite: false }
const PAUSE_KEY: Statement = { text: 'SELECT @.pause_key($1, $2, $3)', isWrite: false }
const PURGE: Statement = { text: 'SELECT @.purge($1, $2) AS count', isWrite: true }
const PURGE_KEY: Statement = { text: 'SELECT @.purge_key($1, $2, $3) AS count', isWrite: true }
const SCHEDULES: Statement = { text: 'SELECT id FROM @.schedules WHERE queue = $1', isWrite: false }
const DROP: Statement = { text: 'SELECT @.drop_queue($1) AS count', isWrite: true }

interface Counted extends Omit<NamedQueueStats, 'consumers' | 'held'> {
  /** The holds as JSON, with their keys in hexadecimal form. */
  readonly ends: string | null
  readonly held: number | null
}

interface CountedConsumer extends ConsumerStatus {
  readonly queue: string
}

export class PostgresQueueAdmin implements QueueAdmin {
  readonly #parts: PostgresParts

  constructor(parts: PostgresParts) {
    this.#parts = parts
  }

  queues(options: CallOptions): Promise<readonly NamedQueue[]> {
    return this.#parts.database.query(options, NAMES, [])
  }

  async stats(queue: string, options: CallOptions, key?: string): Promise<QueueStats> {
    const [found] = await this.#stats(queue, options, key)
    if (found === undefined) return { ...UNUSED_QUEUE, consumers: [] }
    const { name: _name, isFull: _isFull, ...stats } = found
    return stats
  }

  async keyStats(queue: string, key: string, options: CallOptions): Promise<QueueStats> {
    const whole = await this.stats(queue, options, key)
    const own = await this.#parts.database.one<{ waiting: number }>(options, COUNT_KEY, [queue, bytesOf(key)])
    return { ...whole, ...own, ...(whole.holds && { held: own.waiting }) }
  }

  async hasRate(queue: string, options: CallOptions): Promise<boolean> {
    return (await this.#parts.database.query(options, WITH_RATE, [queue])).length > 0
  }

  overview(options: CallOptions): Promise<readonly NamedQueueStats[]> {
    return this.#stats(null, options)
  }

  async pause(queue: string, isPaused: boolean, options: CallOptions): Promise<void> {
    await this.#parts.database.query(options, PAUSE, [queue, isPaused])
    this.#parts.notifier.notify(topicOf('queue', queue))
  }

  async pauseKey(queue: string, key: string, isPaused: boolean, options: CallOptions): Promise<void> {
    await this.#parts.database.query(options, PAUSE_KEY, [queue, bytesOf(key), isPaused])
    this.#parts.notifier.notify(topicOf('queue', queue))
  }

  purge(queue: string, what: 'waiting' | 'dead' | 'all', options: CallOptions): Promise<number> {
    return this.#purge(queue, PURGE, [what], options)
  }

  purgeKey(queue: string, key: string, what: 'waiting' | 'dead' | 'all', options: CallOptions): Promise<number> {
    return this.#purge(queue, PURGE_KEY, [bytesOf(key), what], options)
  }

  async #purge(queue: string, statement: Statement, values: Values, options: CallOptions): Promise<number> {
    const { count } = await this.#parts.database.one<{ count: bigint }>(options, statement, [queue, ...values])
    this.#parts.notifier.notify(topicOf('consumers', queue))
    this.#parts.notifier.notify(topicOf('room', queue))
    return Number(count)
  }

  async delete(queue: string, options: CallOptions): Promise<number> {
    const [row] = await this.#parts.database.query<{ count: bigint | null }>(options, DROP, [queue])
    if (row?.count === null) {
      const { consumers } = await this.stats(queue, options)
      const schedules = (await this.#parts.database.query(options, SCHEDULES, [queue])).length
      checkUnused(`queue '${queue}'`, { consumers: consumers.length, schedules })
    }
    this.#parts.defined.forget(queue)
    this.#parts.notifier.notify(topicOf('room', queue))
    return Number(row?.count ?? 0)
  }

  async #stats(queue: string | null, options: CallOptions, key?: string): Promise<readonly NamedQueueStats[]> {
    const values = [queue, key === undefined ? null : bytesOf(key), MOST_HOLDS[queue === null ? 'overview' : 'stats']]
    const counts = await this.#parts.database.query<Counted>(options, COUNT, values)
    const present = await this.#parts.database.query<CountedConsumer>(options, CONSUMERS, [queue])
    const consumers = Map.groupBy(present, (each) => each.queue)
    // A queue has a row only from its first message or rule on.
    const unused = new Set(consumers.keys().filter((name) => !OWN_NAME.test(name))).difference(
      new Set(counts.map(({ name }) => name)),
    )
    const all: Counted[] = [
      ...counts,
      ...Array.from(unused, (name) => ({ name, ...UNUSED_QUEUE, ends: null, held: null })),
    ]
    all.sort((one, other) => compareKeys(one.name, other.name))
    const decoded = ([key, until]: HoldEnd): HoldEnd => [Buffer.from(key, 'hex').toString(), until]
    return all.map(({ ends, held, ...count }) => ({
      ...count,
      ...heldStats(JSON.parse(ends ?? '[]').map(decoded), count.waiting, held ?? 0),
      consumers: (consumers.get(count.name) ?? []).map(({ queue: _queue, ...status }) => status),
    }))
  }
}

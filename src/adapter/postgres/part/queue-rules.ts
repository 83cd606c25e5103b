/** Tells the database the rules of queues, with the first call and whenever they change. */

import { Once } from '../../../call/once.ts'
import type { NamedQueue, QueueRules } from '../../../contract/contract.ts'
import { KnownRules } from '../../../contract/convention/known-rules.ts'
import { warnOfReplaced } from '../../shared/warning.ts'
import type { Database, Statement } from '../connection/database.ts'

/** The statement that defines a queue. It has the same effect if it is repeated. */
const DEFINE: Statement = { text: 'SELECT @.define($1, $2) AS replaced', isWrite: false }
/** Stands for Infinity in the column `attempts`, which cannot be null. */
const ENDLESS_ATTEMPTS = 2 ** 31 - 1

interface Defined {
  /** The columns whose values were different, with commas between them; null for none. */
  readonly replaced: string | null
}

/** The rule for each column of the table `queues`. */
const RULES: Readonly<Record<string, keyof QueueRules>> = {
  is_ordered: 'order',
  attempts: 'maxAttempts',
  lease_ms: 'leaseMs',
  attempt_ms: 'attemptMs',
  most: 'limit',
  key_concurrency: 'keyConcurrency',
  rate_ms: 'ratePeriodMs',
  key_rate: 'keyRate',
  key_rate_ms: 'keyRatePeriodMs',
  dead_ms: 'deadKeepMs',
  weights: 'keyWeights',
  is_single: 'single',
  key_most: 'keyLimit',
}

export class DefinedQueues {
  readonly #database: Database
  readonly #known = new KnownRules()
  readonly #definitions = new Once<true>()

  constructor(database: Database) {
    this.#database = database
  }

  /** Returns a promise while the rules of the queue are on their way; undefined if the database has them. */
  define({ name, rules }: NamedQueue): Promise<unknown> | undefined {
    if (rules === undefined || !this.#known.isNew(name, rules)) return this.#definitions.pending(name)
    this.#definitions.discard(name)
    return this.#definitions.refresh(name, async () => {
      try {
        const [defined] = await this.#database.query<Defined>({}, DEFINE, [name, rowOf(rules)])
        warnOfColumns(name, rules, defined?.replaced ?? '')
        return true
      } catch (error) {
        this.forget(name)
        throw error
      }
    })
  }

  /** Forgets the rules of a deleted queue, or all: the next call with rules defines the queue again. */
  forget(name?: string): void {
    this.#known.forget(name)
  }
}

function warnOfColumns(name: string, rules: QueueRules, replaced: string): void {
  if (replaced === '') return
  const changed = replaced.split(',').map((column) => RULES[column] ?? column)
  warnOfReplaced(`queue '${name}'`, rules, changed)
}

/** Encodes a key for JSON in PostgreSQL, which cannot read all characters there. */
function hexOf(key: string): string {
  return Buffer.from(key).toString('hex')
}

/** Writes the rules as a row of the table `queues`. Infinity becomes null, and omitted limits are left out. */
export function rowOf(rules: QueueRules): string {
  const { omitted = [] } = rules
  return JSON.stringify({
    is_ordered: rules.order === 'key',
    attempts: Math.min(rules.maxAttempts, ENDLESS_ATTEMPTS),
    lease_ms: Math.ceil(rules.leaseMs),
    attempt_ms: rules.attemptMs === undefined ? null : Math.ceil(rules.attemptMs),
    is_single: rules.single,
    ...(!omitted.includes('limit') && { most: rules.limit }),
    ...(!omitted.includes('keyLimit') && { key_most: rules.keyLimit ?? null }),
    overflow: rules.overflow,
    concurrency: rules.concurrency,
    key_concurrency: rules.keyConcurrency,
    rate: rules.rate,
    rate_ms: rules.ratePeriodMs,
    key_rate: rules.keyRate,
    key_rate_ms: rules.keyRatePeriodMs,
    dead_ms: Math.ceil(rules.deadKeepMs),
    weights: Object.fromEntries(Object.entries(rules.keyWeights).map(([key, weight]) => [hexOf(key), weight])),
  })
}

/** Reads a row of the table `queues`, as JSON. */
export function rulesOfRow(text: string): QueueRules {
  const row = JSON.parse(text)
  const limit = (column: string): number => row[column] ?? Number.POSITIVE_INFINITY
  const weights = Object.entries<number>(row.weights)
  return {
    order: row.is_ordered === true ? 'key' : 'none',
    maxAttempts: row.attempts === ENDLESS_ATTEMPTS ? Number.POSITIVE_INFINITY : row.attempts,
    leaseMs: limit('lease_ms'),
    limit: limit('most'),
    overflow: row.overflow,
    concurrency: limit('concurrency'),
    keyConcurrency: limit('key_concurrency'),
    rate: limit('rate'),
    ratePeriodMs: row.rate_ms,
    keyRate: limit('key_rate'),
    keyRatePeriodMs: row.key_rate_ms,
    deadKeepMs: limit('dead_ms'),
    single: row.is_single === true || row.concurrency !== null || row.rate !== null,
    keyWeights: Object.fromEntries(weights.map(([key, weight]) => [Buffer.from(key, 'hex').toString(), weight])),
    ...(row.attempt_ms !== null && { attemptMs: row.attempt_ms }),
    ...(typeof row.key_most === 'number' && { keyLimit: row.key_most }),
  }
}

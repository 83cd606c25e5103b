/** Tells the database the rules of topics, with the first call and whenever they change. */

import { TroupeError } from '../../../base/error.ts'
import type { NamedTopic, TopicRules } from '../../../contract/contract.ts'
import { KnownRules } from '../../../contract/convention/known-rules.ts'
import { otherPartitions } from '../../../contract/errors.ts'
import { topicDeleted } from '../../shared/errors.ts'
import { warnOfChanges } from '../../shared/warning.ts'
import type { Database, Statement, Values } from '../connection/database.ts'

/** The statement that defines a topic. It has the same effect if it is repeated. */
const DEFINE: Statement = { text: 'SELECT * FROM @.define_topic($1, $2)', isWrite: false }
/** The rules that a definition may omit. `define_topic` takes a flag for each after the rules. */
const OPTIONAL = ['keepMs', 'keepBytes', 'keepCount', 'compact'] as const
const NO_LIMIT = Number.POSITIVE_INFINITY

/** A row of the table `topics`. */
export interface TopicRow {
  readonly name: string
  readonly partitions: number
  readonly keep_ms: number | null
  readonly keep_bytes: number | null
  readonly keep_count: number | null
  readonly is_compact: boolean
}

export class DefinedTopics {
  readonly #database: Database
  readonly #known = new KnownRules()

  constructor(database: Database) {
    this.#database = database
  }

  /**
   * Makes one attempt to set the rules of a topic, unless this process has set them before. Other calls need not wait
   * for it, because each statement that needs a topic can create it.
   */
  async define(topic: NamedTopic, signal: AbortSignal): Promise<void> {
    await this.#set(topic, (values) => this.#database.attempt(DEFINE, values, signal))
  }

  /** Like `define`, with all attempts of a call. Returns undefined if this process has set the rules before. */
  begin(topic: NamedTopic): Promise<void> | undefined {
    return this.#set(topic, (values) => this.#database.query({}, DEFINE, values))
  }

  #set({ name, rules }: NamedTopic, send: (values: Values) => Promise<TopicRow[]>): Promise<void> | undefined {
    if (!this.#known.isNew(name, rules)) return undefined
    const omitted = OPTIONAL.map((rule) => (rules.omitted?.includes(rule) === true ? 1 : 0))
    return send([name, `${rulesText(rules).slice(0, -1)},${omitted.join()}}`]).then(
      ([before]) => warnOfChanges(`topic '${name}'`, before && rulesOf(before), rules),
      (error: unknown) => {
        this.forget(name)
        throw topicRefusalOf(error)
      },
    )
  }

  /** Forgets the rules of a deleted topic, or all: the next call defines the topic again. */
  forget(name?: string): void {
    this.#known.forget(name)
  }
}

/** Writes the rules for the SQL function `open_topic`. */
export function rulesText({ partitions, keepMs, keepBytes, keepCount, compact }: TopicRules): string {
  return `{${partitions},${limitText(keepMs)},${limitText(keepBytes)},${limitText(keepCount)},${compact ? 1 : 0}}`
}

function limitText(limit: number): number | 'NULL' {
  return limit === NO_LIMIT ? 'NULL' : limit
}

export function rulesOf(row: TopicRow): TopicRules {
  return {
    partitions: row.partitions,
    keepMs: row.keep_ms ?? NO_LIMIT,
    keepBytes: row.keep_bytes ?? NO_LIMIT,
    keepCount: row.keep_count ?? NO_LIMIT,
    compact: row.is_compact,
  }
}

/** Turns the errors that the SQL functions for topics raise into those of the driver contract. */
export function topicRefusalOf(error: unknown): unknown {
  if (!(error instanceof TroupeError && error.cause instanceof Error)) return error
  const { code, message, detail }: Error & { readonly code?: string; readonly detail?: string } = error.cause
  if (code === 'TPART') return otherPartitions(message, Number(detail))
  return code === 'TGONE' ? topicDeleted(message) : error
}

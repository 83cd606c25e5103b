/**
 * Makes the answers of two drivers comparable: replaces values that a driver chooses freely, such as ids, by numbers.
 */

import type { WallMillis } from '../../../base/time.ts'
import { fieldsOf, show } from '../workload/mixed/show.ts'
import { EPOCH } from '../world/event-queue.ts'

/** The names of fields that a driver chooses freely. Equal values get equal names. */
const CHOSEN: ReadonlySet<string> = new Set(['id', 'revision', 'token', 'cursor'])
/** The names of fields whose values no driver promises, or that depend on the duration of a call. */
const IGNORED: ReadonlySet<string> = new Set([
  'receipt',
  'stack',
  'lastPollMs',
  'oldestUnsettledMs',
  'lagMs',
  'ms',
  'diedAt',
  'startedAt',
  'member',
  'troupe-parent',
  'troupe-large',
])
const TIMES: ReadonlySet<string> = new Set(['dueAt', 'nextAt', 'time', 'missedTimes', 'until', 'at', 'from'])
/** Lists in any order. */
const UNORDERED: ReadonlySet<string> = new Set(['consumers'])
const DURATIONS: ReadonlySet<string> = new Set(['oldestWaitingMs'])

export class Normalizer {
  readonly #chosen = new Map<string, string>()
  /** How many values that the driver chose were replaced by names in the current answer. */
  #named = 0

  /**
   * Formats the answer to a call, with names in the place of values that the driver chose. The names are numbered
   * within the call, because concurrent calls end in any order.
   */
  answer(value: unknown, call: number): string {
    this.#named = 0
    return show(this.#plain(value, '', call), Number.POSITIVE_INFINITY)
  }

  /**
   * Formats a result of background work, without the values that a driver has chosen. These cannot be numbered, because
   * such results arrive in any order.
   */
  news(value: unknown): string {
    return show(this.#plain(value, '', undefined), Number.POSITIVE_INFINITY)
  }

  /** Replaces ids and other values that a driver chose earlier by the names that `answer` gave them. */
  text(text: string): string {
    let named = text
    for (const [key, name] of this.#chosen) {
      const value = key.slice(key.indexOf(' ') + 1)
      if (value.length > 2) named = named.replaceAll(value, name)
    }
    return named
  }

  #plain(value: unknown, name: string, call: number | undefined): unknown {
    if (CHOSEN.has(name)) return call === undefined ? undefined : this.#nameOf(name, value, call)
    if (name === 'lastFiring' || name === 'troupe-firing') return this.#firing(String(value))
    // Rounds a time to periods of ten seconds, because a crash may delay the handler that sends a message. Each period
    // begins just before a crash can happen.
    if (typeof value === 'number' && (name === 'sentAt' || name === 'newest'))
      return `ten seconds ${Math.floor((value - EPOCH + 3800) / 10_000)}`
    if (typeof value === 'number' && TIMES.has(name)) return `second ${secondOf(value)}`
    if (typeof value === 'number' && DURATIONS.has(name))
      return `${Math.floor((value + 1060) / 5000)} times five seconds`
    if (typeof value !== 'object' || value === null || value instanceof Error) return value
    if (Array.isArray(value)) {
      const items = value.map((item) => this.#plain(item, name, call))
      return UNORDERED.has(name) ? items.map((item) => show(item)).sort() : items
    }
    if (Object.getPrototypeOf(value) !== Object.prototype) return value
    // Ignore the time of the next attempt: restarts of the engine delay the end of a failed attempt, and so the next
    // one.
    const hasFailed = ('attempts' in value && value.attempts !== 0) || 'firstError' in value
    // The message of an error may contain ids, so it is ignored if the error has a code.
    const isIgnored = (field: string): boolean =>
      IGNORED.has(field) || (hasFailed && field === 'dueAt') || (field === 'message' && 'code' in value)
    const fields = fieldsOf(value).filter(([field]) => !isIgnored(field))
    const sorted = fields.toSorted(([a], [b]) => (a < b ? -1 : 1))
    return Object.fromEntries(sorted.map(([field, item]) => [field, this.#plain(item, field, call)]))
  }

  /** Rounds the time in the name of a firing to seconds, because it may depend on the time of a call. */
  #firing(text: string): string {
    const at = text.lastIndexOf('@')
    return at < 0 ? text : `${text.slice(0, at)}@${secondOf(Number(text.slice(at + 1)) / 1000)}`
  }

  #nameOf(kind: string, value: unknown, call: number): string {
    const key = `${kind} ${String(value)}`
    const name = this.#chosen.get(key) ?? `${kind}${call}.${++this.#named}`
    this.#chosen.set(key, name)
    return name
  }
}

/**
 * Returns the second in which a time lies. Seconds begin at moments when nothing is due; see
 * `workload/mixed/durations.ts`.
 */
function secondOf(time: WallMillis): number {
  return Math.floor((time - EPOCH) / 1000 + 0.3)
}

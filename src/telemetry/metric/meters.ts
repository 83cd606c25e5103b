/**
 * Counts in the memory of one thread. The names that are used most have series of their own; all other names share one
 * series.
 */

import { required } from '../../base/assert.ts'
import { hashText } from '../../base/binary/hash.ts'
import type { Millis } from '../../base/time.ts'
import { bucketOf } from './buckets.ts'
import { METRIC_LIST, METRICS, type MetricName } from './catalogue.ts'
import { MeterMemory, numbersAt, SERIES_LIMIT, SUM_OFFSET } from './memory.ts'

/**
 * The name of the series that counts everything without a series of its own. No name of a map, queue or topic has
 * brackets.
 */
export const OTHER = '(other)'

/** How many names without a series are counted until the next review. */
const CANDIDATE_LIMIT = 1000
/** The metrics of failures have series of their own, which no busy name can take. */
const OF_FAILURES = /_errors_total$|^troupe_(?:limit_reached|skipped_records)_total$/
/** How many marks estimate the number of different series that were left out. */
const MARKS = 2 ** 17

/**
 * Counts in one series. Look the meter up again for each batch, because its place in memory may go to another series.
 */
export class Meter {
  readonly #numbers: Float64Array
  readonly #at: number

  constructor(numbers: Float64Array, at: number) {
    this.#numbers = numbers
    this.#at = at
  }

  add(amount = 1): void {
    this.#numbers[this.#at] = required(this.#numbers[this.#at], 'a series') + amount
  }

  set(value: number): void {
    this.#numbers[this.#at] = value
  }

  /** Adds `count` equal durations to a histogram. */
  record(duration: Millis, count = 1): void {
    const bucket = this.#at + bucketOf(duration)
    const sum = this.#at + SUM_OFFSET
    this.#numbers[bucket] = required(this.#numbers[bucket], 'a series') + count
    this.#numbers[sum] = required(this.#numbers[sum], 'a series') + (duration * count) / 1000
  }
}

/** A series with a name that the application has chosen. */
interface Named {
  readonly family: Family
  readonly name: string
  readonly record: number
  /** How often the series had been used at the last review. */
  reviewed: number
}

interface Candidate {
  readonly family: Family
  readonly name: string
  uses: number
}

/** Series with names that the application has chosen. All other series are fixed, or have the name `OTHER`. */
class Pool {
  readonly named = new Set<Named>()
  /** How often each name without a series of its own was used since the last review. */
  candidates = new Map<string, Candidate>()
  misses = 0
  readonly limit: number
  /** How many calls without a series are counted until the next review of who gets a series. */
  readonly missesPerReview: number

  constructor(limit: number, missesPerReview: number) {
    this.limit = limit
    this.missesPerReview = missesPerReview
  }
}

/** A call that has failed or was slow. */
export interface NotableCall {
  readonly kind: 'map' | 'queue' | 'topic' | 'lock'
  readonly operation: string
  /** The name of the map, queue, topic or lock. */
  readonly name: string
  readonly startedAt: Millis
  /** Undefined if the call has succeeded. */
  readonly error: unknown
}

export class Meters {
  /** Gets each failed or slow call that has no span. */
  onNotable: ((call: NotableCall) => void) | undefined
  /** Gets the error of each failed call, and the name of its map, queue, topic or lock. */
  onFailure: ((error: unknown, name: string) => void) | undefined
  /** Called when something of this kind has no series of its own. */
  onOmitted: ((kind: string) => void) | undefined
  /** Gets each measurement of a call besides the series. */
  sink: MeterSink | undefined
  readonly #memory: MeterMemory
  readonly #free: number[] = Array.from({ length: SERIES_LIMIT }, (_, record) => SERIES_LIMIT - 1 - record)
  readonly #usual = new Pool(800, 10_000)
  readonly #failures = new Pool(200, 1000)
  /** Locks are often named after ids. Such names must neither take the series of others nor cause a warning. */
  readonly #locks = new Pool(100, 10_000)
  /** Each series that was left out sets the mark of its hash. */
  #omitted: { readonly marks: Uint8Array; readonly meter: Meter; count: number } | undefined
  #families = 0

  constructor(memory: SharedArrayBuffer) {
    this.#memory = new MeterMemory(memory)
  }

  /**
   * Creates a series that stays for as long as the thread runs. If there is no room, the returned meter counts where
   * nobody reads.
   */
  fixed(metric: MetricName, labels: readonly string[] = []): Meter {
    return this.#begin(metric, labels)?.meter ?? new Meter(new Float64Array(SUM_OFFSET + 1), 0)
  }

  /** Returns the series of a metric whose labels are `labels` and one more, whose value the application names. */
  family(metric: MetricName, labels: Readonly<Record<string, string>> = {}): Family {
    this.#families++
    return new Family(this.#families, { metric, labels }, this)
  }

  /**
   * @internal Gives a name a series of its own if there is room.
   */
  admit(family: Family, name: string): Meter | undefined {
    const { named, limit } = this.#poolOf(family)
    const begun = named.size < limit ? this.#begin(family.metric, family.labelsOf(name)) : undefined
    if (begun === undefined) this.#missed(family, name)
    else named.add({ family, name, record: begun.record, reviewed: 0 })
    return begun?.meter
  }

  /** Ends the series of a name for which `has` is true, such as a deleted queue. */
  end(has: (family: Family, name: string) => boolean): void {
    for (const pool of [this.#usual, this.#failures, this.#locks])
      for (const named of pool.named) if (has(named.family, named.name)) this.#remove(named)
  }

  #poolOf({ isOfFailures, labels }: Family): Pool {
    if (labels.kind === 'lock' && !isOfFailures) return this.#locks
    return isOfFailures ? this.#failures : this.#usual
  }

  #begin(
    metric: MetricName,
    labels: readonly string[],
  ): { readonly meter: Meter; readonly record: number } | undefined {
    const record = this.#free.pop()
    if (record === undefined) return undefined
    this.#memory.begin(
      record,
      METRIC_LIST.findIndex(({ name }) => name === metric),
      labels,
    )
    return { meter: new Meter(this.#memory.numbers, numbersAt(record)), record }
  }

  #remove(named: Named): void {
    this.#poolOf(named.family).named.delete(named)
    named.family.forget(named.name)
    this.#memory.end(named.record)
    this.#free.push(named.record)
  }

  /** Counts the use of a name without a series. Now and then, the most used such names take the places of others. */
  #missed(family: Family, name: string): void {
    const key = `${family.id} ${name}`
    const pool = this.#poolOf(family)
    const candidate = pool.candidates.get(key)
    if (candidate !== undefined) candidate.uses++
    else if (pool.candidates.size < CANDIDATE_LIMIT) pool.candidates.set(key, { family, name, uses: 1 })
    if (++pool.misses === pool.missesPerReview) this.#review(pool)
    if (candidate === undefined && pool !== this.#locks) this.#omit(key)
  }

  /** Estimates the number of different keys by linear counting, because a set of them would have no limit. */
  #omit(key: string): void {
    this.#omitted ??= { marks: new Uint8Array(MARKS), meter: this.fixed('troupe_series_omitted', ['name']), count: 0 }
    const { marks, meter } = this.#omitted
    const at = hashText(key) % MARKS
    if (marks[at] === 1) return
    marks[at] = 1
    meter.set(Math.round(MARKS * Math.log(MARKS / Math.max(1, MARKS - ++this.#omitted.count))))
    this.onOmitted?.('name')
  }

  /**
   * Gives series to the names that were used most. A name takes the place of another only if it was used twice as
   * often, so that equally used names do not take turns.
   */
  #review(pool: Pool): void {
    const candidates = [...pool.candidates.values()].sort((a, b) => b.uses - a.uses)
    const series = Array.from(pool.named, (named) => ({ named, uses: this.#total(named) - named.reviewed }))
    series.sort((a, b) => a.uses - b.uses)
    for (const { named, uses } of series) named.reviewed += uses
    pool.candidates = new Map()
    pool.misses = 0
    for (const [at, { family, name, uses }] of candidates.entries()) {
      const least = series[at]
      if (least === undefined || uses <= 2 * least.uses) break
      this.#remove(least.named)
      family.of(name)
    }
  }

  #total({ record }: Named): number {
    const at = numbersAt(record)
    let sum = 0
    for (const count of this.#memory.numbers.subarray(at, at + SUM_OFFSET)) sum += count
    return sum
  }
}

/** The series of one metric that differ only in one label, which `labels` lacks. */
export class Family {
  readonly id: number
  readonly metric: MetricName
  readonly labels: Readonly<Record<string, string>>
  readonly isOfFailures: boolean
  readonly #meters: Meters
  readonly #byName = new Map<string, Meter>()
  #other: Meter | undefined

  constructor(id: number, { metric, labels }: Pick<Family, 'metric' | 'labels'>, meters: Meters) {
    this.id = id
    this.metric = metric
    this.labels = labels
    this.isOfFailures = OF_FAILURES.test(metric) || labels.state === 'failed' || labels.state === 'stuck'
    this.#meters = meters
  }

  of(name: string): Meter {
    const known = this.#byName.get(name)
    if (known !== undefined) return known
    const meter = this.#meters.admit(this, name)
    if (meter !== undefined) {
      this.#byName.set(name, meter)
      return meter
    }
    this.#other ??= this.#meters.fixed(this.metric, this.labelsOf(OTHER))
    return this.#other
  }

  /**
   * @internal Forgets the series of a name, because the series has ended.
   */
  forget(name: string): void {
    this.#byName.delete(name)
  }

  /**
   * @internal Returns the values of all labels, in the order of the catalogue.
   */
  labelsOf(name: string): readonly string[] {
    return METRICS[this.metric].labels.map((label) => this.labels[label] ?? name)
  }
}

export interface MeasuredCall {
  /** The kind of thing that was called: a map, queue, topic, lock or entity. */
  readonly kind: string
  readonly name: string
  /** The operation of the call, such as `set` or `send`; `process` for a handler. */
  readonly operation: string
  readonly duration: Millis
  /** The code of the error if the call has failed. */
  readonly error: string | undefined
}

/** Gets each measurement by itself, for applications that collect metrics on their own. */
export interface MeterSink {
  /** Whether anybody collects measurements. Reading this must cost nothing. */
  readonly isOn: boolean
  add(call: MeasuredCall): void
}

/**
 * The shared memory in which a thread counts. One thread writes, any thread reads, and neither waits for the other.
 *
 * A record holds one series: a version, the metric's place in the catalogue, the values of its labels as JSON, then its
 * numbers. The version is odd while the writer gives the record to another series, so that readers skip it.
 */

import { required } from '../../base/assert.ts'
import { BUCKET_COUNT } from './buckets.ts'
import { METRIC_LIST, type Metric } from './catalogue.ts'

/** The most series that one thread counts, those for `OTHER` included. */
export const SERIES_LIMIT = 1700

const VERSION = 0
const METRIC = 1
const TEXT_LENGTH = 2
const HEAD_BYTES = 16
const TEXT_BYTES = 400
const NUMBERS_AT = (HEAD_BYTES + TEXT_BYTES) / 8
/** The place of a histogram's sum, which comes after its buckets. Counters and gauges use only the first number. */
const SUM = BUCKET_COUNT
const RECORD_NUMBERS = NUMBERS_AT + BUCKET_COUNT + 1
const RECORD_BYTES = RECORD_NUMBERS * 8

/** One series of a metric with its present value. */
export interface Sample {
  readonly metric: Metric
  /** The values of the metric's labels. */
  readonly labels: readonly string[]
  /** Whether all programs report the same series. It then has no label of its origin. */
  readonly isShared?: boolean
  /** The value of a counter or gauge; the sum of a histogram, in its unit. */
  readonly value: number
  /** How many measurements are in each bucket of a histogram. */
  readonly buckets?: readonly number[]
}

/** Allocates the memory in which one thread counts. The system provides its pages only when they are used. */
export function allocateMeters(): SharedArrayBuffer {
  return new SharedArrayBuffer(SERIES_LIMIT * RECORD_BYTES)
}

/** Writes records into the memory of a thread. Only one thread may do that. */
export class MeterMemory {
  readonly #heads: Int32Array
  readonly #bytes: Uint8Array
  /** The numbers of all records; `numbersAt` finds those of one record. */
  readonly numbers: Float64Array

  constructor(memory: SharedArrayBuffer) {
    this.#heads = new Int32Array(memory)
    this.#bytes = new Uint8Array(memory)
    this.numbers = new Float64Array(memory)
  }

  /** Gives a record to a new series, whose numbers begin at 0. */
  begin(record: number, metric: number, labels: readonly string[]): void {
    const text = fitting(labels)
    this.#change(record, () => {
      const head = (record * RECORD_BYTES) / 4
      this.#heads[head + METRIC] = metric
      this.#heads[head + TEXT_LENGTH] = text.length
      this.#bytes.set(text, record * RECORD_BYTES + HEAD_BYTES)
    })
  }

  /** Ends the series of a record, so that readers no longer see it. */
  end(record: number): void {
    this.#change(record, () => {
      this.#heads[(record * RECORD_BYTES) / 4 + TEXT_LENGTH] = 0
    })
  }

  #change(record: number, change: () => void): void {
    const version = (record * RECORD_BYTES) / 4 + VERSION
    Atomics.add(this.#heads, version, 1)
    change()
    this.numbers.fill(0, numbersAt(record), numbersAt(record) + BUCKET_COUNT + 1)
    Atomics.add(this.#heads, version, 1)
  }
}

/** Returns the place of a record's first number. */
export function numbersAt(record: number): number {
  return record * RECORD_NUMBERS + NUMBERS_AT
}

/** How far a histogram's sum is behind its first number. */
export const SUM_OFFSET: number = SUM

/** Reads all series of a thread, which may go on counting meanwhile. */
export function* readMeters(memory: SharedArrayBuffer): Generator<Sample> {
  const heads = new Int32Array(memory)
  for (let record = 0; record < SERIES_LIMIT; record++) {
    const head = (record * RECORD_BYTES) / 4
    const version = Atomics.load(heads, head + VERSION)
    if (version === 0 || version % 2 !== 0) continue
    // Copy the record by `slice`, because a TextDecoder refuses shared memory.
    const bytes = new Uint8Array(memory, record * RECORD_BYTES, RECORD_BYTES).slice()
    // Read the version by an addition: unlike a load, an addition cannot overtake the reads before it.
    if (Atomics.add(heads, head + VERSION, 0) !== version) continue
    const sample = sampleOf(bytes)
    if (sample !== undefined) yield sample
  }
}

function sampleOf(bytes: Uint8Array): Sample | undefined {
  const head = new Int32Array(bytes.buffer, 0, HEAD_BYTES / 4)
  const metric = METRIC_LIST[head[METRIC] ?? -1]
  const length = required(head[TEXT_LENGTH], 'a field')
  if (metric === undefined || length === 0) return undefined
  const labels: string[] = JSON.parse(new TextDecoder().decode(bytes.subarray(HEAD_BYTES, HEAD_BYTES + length)))
  const numbers = new Float64Array(bytes.buffer, NUMBERS_AT * 8)
  if (metric.type !== 'histogram') return { metric, labels, value: required(numbers[0], 'a field') }
  return {
    metric,
    labels,
    value: required(numbers[SUM], 'a field'),
    buckets: Array.from(numbers.subarray(0, BUCKET_COUNT)),
  }
}

/** Returns the labels as JSON. If they are too long together, each label keeps its beginning. */
function fitting(labels: readonly string[]): Uint8Array {
  const encoder = new TextEncoder()
  const text = encoder.encode(JSON.stringify(labels))
  if (text.length <= TEXT_BYTES) return text
  const longest = Math.max(...labels.map((label) => label.length))
  return fitting(labels.map((label) => (label.length > longest / 2 ? `${label.slice(0, longest / 2)}…` : label)))
}

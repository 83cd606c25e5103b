/** Keeps the traces of the last minutes in memory, so that they can be seen without a tracing system. */

import type { SpanRecord } from '../span.ts'
import { isSampled } from './sample.ts'
import { limitSpan, spanBytes } from './size.ts'
import { UsualDurations } from './slow.ts'
import {
  fits,
  joinSummaries,
  newest,
  summarize,
  type TraceFilter,
  type TraceParts,
  type TraceSummary,
} from './summary.ts'

/** The most spans of a trace, both here and where the trace is exported to: tracing systems refuse larger traces. */
export const MAX_TRACE_SPANS = 5_000
/** The room in a trace for spans that have failed, and for the first span, which ends last. */
const SPARE_SPANS = 500
/** About how much memory V8 needs for a trace without its spans. */
const TRACE_BYTES = 300
const DEFAULT_BYTES = 32 * 1024 * 1024

interface Trace {
  readonly summary: TraceSummary
  readonly spans: SpanRecord[]
  readonly bytes: number
  readonly omitted: number
  /** Whether the spans of this trace are worth sending to a tracing system. */
  readonly isChosen: boolean
}

export interface TraceStoreOptions {
  readonly maxBytes?: number
  /**
   * The part of all traces that is worth sending to a tracing system, from 0 to 1. Traces with a failure, a slow span
   * or a redelivered message always are, unless the ratio is 0. A span may bring a ratio of its own.
   */
  readonly ratio?: number
}

export class TraceStore {
  readonly #maxBytes: number
  readonly #ratio: number
  readonly #usual = new UsualDurations()
  readonly #ordinary = new TraceBuffer()
  /** Traces with a slow span, or with a message that was delivered again. */
  readonly #notable = new TraceBuffer()
  readonly #failed = new TraceBuffer()
  readonly #buffers: readonly TraceBuffer[] = [this.#ordinary, this.#notable, this.#failed]

  constructor({ maxBytes = DEFAULT_BYTES, ratio = 1 }: TraceStoreOptions = {}) {
    this.#maxBytes = maxBytes
    this.#ratio = ratio
  }

  /** About how much memory the traces take. */
  get bytes(): number {
    return this.#buffers.reduce((sum, buffer) => sum + buffer.bytes, 0)
  }

  /**
   * Adds spans, and returns those that are worth sending to a tracing system. If a trace is chosen late, because a span
   * has failed, its earlier spans are among them.
   */
  add(spans: readonly SpanRecord[]): readonly SpanRecord[] {
    const chosen: SpanRecord[] = []
    for (const span of spans) {
      for (const each of this.#add(limitSpan(span))) if ((each.ratio ?? this.#ratio) > 0) chosen.push(each)
      while (this.bytes > this.#maxBytes) this.#forgetOne()
    }
    return chosen
  }

  /** Returns the newest traces that fit the filter. */
  traces(filter: TraceFilter): readonly TraceSummary[] {
    const traces = this.#buffers.flatMap((buffer) => [...buffer.traces.values()])
    const fitting = traces.filter(({ summary, spans }) => fits(filter, summary, spans))
    return newest(
      fitting.map((trace) => trace.summary),
      filter.limit,
    )
  }

  /** Returns the spans of a trace in the order in which they came. Undefined if this store has none of the trace. */
  trace(traceId: string): TraceParts | undefined {
    const trace = this.#bufferOf(traceId)?.traces.get(traceId)
    return trace && { traceId, spans: trace.spans, omitted: trace.omitted }
  }

  /**
   * Adds a span to its trace, and returns the spans of the trace that have become worth sending to a tracing system.
   */
  #add(span: SpanRecord): readonly SpanRecord[] {
    const { traceId } = span
    const before = this.#bufferOf(traceId)
    const known = before?.traces.get(traceId)
    const buffer = this.#bufferFor(span, before)
    if (known !== undefined) before?.remove(known)
    const summary = known === undefined ? summarize(span) : joinSummaries(known.summary, summarize(span))
    const { spans = [], bytes = TRACE_BYTES, omitted = 0, isChosen: wasChosen = false }: Partial<Trace> = known ?? {}
    const isNeeded = span.hasFailed === true || span.parentId === undefined
    const hasRoom = spans.length < MAX_TRACE_SPANS - (isNeeded ? 0 : SPARE_SPANS)
    if (hasRoom) spans.push(span)
    const isChosen = wasChosen || buffer !== this.#ordinary || isSampled(traceId, span.ratio ?? this.#ratio)
    const size = hasRoom ? { bytes: bytes + spanBytes(span), omitted } : { bytes, omitted: omitted + 1 }
    buffer.insert({ summary, spans, isChosen, ...size })
    if (!isChosen) return []
    return wasChosen ? spans.slice(spans.length - (hasRoom ? 1 : 0)) : spans
  }

  #bufferOf(traceId: string): TraceBuffer | undefined {
    return this.#buffers.find((buffer) => buffer.traces.has(traceId))
  }

  #bufferFor(span: SpanRecord, before: TraceBuffer | undefined): TraceBuffer {
    const isSlow = this.#usual.isSlow(span)
    if (span.hasFailed === true || before === this.#failed) return this.#failed
    const isRedelivered = Number(span.attributes['troupe.message.attempt'] ?? 1) > 1
    return isSlow || isRedelivered || before === this.#notable ? this.#notable : this.#ordinary
  }

  /**
   * Forgets the oldest trace of the kind that takes most. So each kind can count on a third of the memory, and failures,
   * which are rare, stay longer than the rest.
   */
  #forgetOne(): void {
    this.#buffers.reduce((one, other) => (other.bytes > one.bytes ? other : one)).forgetOldest()
  }
}

/** The traces of one kind by their ids. The trace that was changed least recently is the first. */
class TraceBuffer {
  readonly traces = new Map<string, Trace>()
  bytes = 0
  /**
   * Finds the oldest trace. This iterator stays, because a new one would pass all entries that were removed since the
   * map was last compacted.
   */
  #oldest = this.traces.values()

  insert(trace: Trace): void {
    this.traces.set(trace.summary.traceId, trace)
    this.bytes += trace.bytes
  }

  remove(trace: Trace): void {
    this.traces.delete(trace.summary.traceId)
    this.bytes -= trace.bytes
  }

  forgetOldest(): void {
    const { value, done = false } = this.#oldest.next()
    if (value !== undefined) this.remove(value)
    // Begin anew, because an iterator that has reached the end does not see later entries.
    if (done) this.#oldest = this.traces.values()
  }
}

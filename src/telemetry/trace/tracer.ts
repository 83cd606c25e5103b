/** Makes the spans of a program, and knows to which trace its calls belong. */

import type { Headers } from '../../base/binary/headers.ts'
import { setNewest } from '../../base/collection/set-newest.ts'
import type { Random } from '../../base/random.ts'
import type { Clock, Millis, TimePorts, WallMillis } from '../../base/time.ts'
import { contextOf, flagsOf, type SpanRecord, type StageTimes, type TraceContext } from '../span.ts'
import { type RequestHeaders, withCause, withTrace } from './headers.ts'
import type { Sdk, SdkSpan, SpanStart, TraceScope } from './scope.ts'
import { Span, type SpanSink } from './span.ts'

/** Knows to which trace running code belongs, even after the code has waited for a promise. */
export interface TraceScopes {
  current(): TraceScope | undefined
  run<Result>(scope: TraceScope, work: () => Result): Result
}

/** Carries finished spans to those who collect them. */
export interface SpanExporter {
  readonly isWanted: boolean | undefined
  report(spans: readonly SpanRecord[]): void
}

export interface TracerPorts extends TimePorts {
  readonly random: Random
  /** The name of this program, which people see in traces. */
  readonly service: string
  readonly exporter?: SpanExporter | undefined
  /**
   * Follows running code through its promises. Without `scopes`, calls in a handler begin traces of their own, unless
   * the application's tracing follows the code.
   */
  readonly scopes?: TraceScopes | undefined
  readonly sdk?: Sdk | undefined
  /** Returns the members that the program adds to a finished span, just before the span leaves. */
  readonly stamp?: (span: SpanRecord) => Pick<SpanRecord, 'instance' | 'ratio' | 'isInSdk'>
  /** The part of the calls outside of any trace that may begin one. Default: all. */
  readonly rootRatio?: number | undefined
  /** The headers of a trace that the program neither reads nor writes. Default: none. */
  readonly withheld?: 'baggage' | 'all' | undefined
}

/** How long the difference between the time of day and the monotonic clock counts as constant. */
const ORIGIN_MS: Millis = 10_000
/** How long finished spans wait for others. Sending them takes several times longer than making one. */
const GATHER_MS: Millis = 50
/** How many finished spans are sent at once, before that time has passed. */
const BATCH = 256
/** How many failed or slow calls a second get a trace afterwards, so that an outage does not flood the collector. */
const NOTABLE_PER_SECOND = 1000
const NOTHING = /^0+$/

export class Tracer implements SpanSink {
  readonly #ports: TracerPorts
  readonly #roots: RootSampler
  readonly #notable: RootSampler
  readonly #sizes = new TraceSizes()
  #finished: SpanRecord[] = []
  #origin: Millis = 0
  #originAt: Millis = Number.NEGATIVE_INFINITY

  constructor(ports: TracerPorts) {
    this.#ports = ports
    this.#roots = new RootSampler(ports.clock)
    this.#notable = new RootSampler(ports.clock, NOTABLE_PER_SECOND)
  }

  get service(): string {
    return this.#ports.service
  }

  /** Whether anybody wants spans. */
  get isOn(): boolean {
    return this.#ports.exporter?.isWanted === true || this.#isSdkOn()
  }

  /** Whether a call can have a span. The first span may begin before it is known whether somebody collects spans. */
  get mayTrace(): boolean {
    const { exporter } = this.#ports
    return (exporter !== undefined && exporter.isWanted !== false) || this.#isSdkOn()
  }

  /** No getter, because V8 calls its runtime for each private one. */
  #isSdkOn(): boolean {
    return this.#ports.sdk?.isOn === true
  }

  /** The trace to which the running code belongs. */
  get scope(): TraceScope | undefined {
    return this.#scope(this.#isSdkOn())
  }

  /** The baggage that the application has set for the running code, even outside of any trace. */
  get baggage(): string | undefined {
    return this.#isSdkOn() ? this.#ports.sdk?.baggage() : undefined
  }

  #scope(isSdkOn: boolean): TraceScope | undefined {
    const { sdk, scopes } = this.#ports
    return (isSdkOn ? sdk?.current() : undefined) ?? scopes?.current()
  }

  /**
   * Whether a call gets a span: if the running code belongs to a sampled trace. A few of the calls outside of any trace
   * begin a trace; but if the application has its own tracing, only that tracing begins traces.
   *
   * Ask once for each call, before anything is allocated for its span.
   */
  takesCall(): boolean {
    const { exporter } = this.#ports
    // Look for the application's tracing only once, because that takes longer than the rest.
    const isSdkOn = this.#isSdkOn()
    if (!isSdkOn && (exporter === undefined || exporter.isWanted === false)) return false
    return this.takesCallIn(this.#scope(isSdkOn))
  }

  /** Like `takesCall`, for a caller who has checked `mayTrace` and needs the present `scope` anyway. */
  takesCallIn(scope: TraceScope | undefined): boolean {
    return scope === undefined ? !this.#isSdkOn() && this.#takesRoot() : this.mayGrow(scope)
  }

  /** Whether a failed or slow call without a span gets a trace. The application's own tracing decides for itself. */
  takesNotable(): boolean {
    return this.#ports.exporter?.isWanted === true && !this.#isSdkOn() && this.#notable.take()
  }

  /** Begins a span only if the running code belongs to a sampled trace. */
  part(start: () => SpanStart): Span | undefined {
    const scope = this.isOn ? this.scope : undefined
    return scope !== undefined && this.mayGrow(scope) ? this.begin(start(), scope) : undefined
  }

  /** Whether a trace is recorded, and has room for another span. */
  mayGrow({ isSampled, traceId }: TraceScope): boolean {
    return isSampled && !this.#sizes.isFull(traceId)
  }

  /** Whether a handler whose message belongs to no trace begins one. */
  takesHandler(): boolean {
    return this.#isSdkOn() || this.#takesRoot()
  }

  #takesRoot(): boolean {
    if (!this.#roots.take()) return false
    const { rootRatio = 1, random } = this.#ports
    return rootRatio === 1 || random.below(2 ** 32) < rootRatio * 2 ** 32
  }

  /** Returns the headers of a message or request, without those that must not continue a trace. */
  admitted<Given extends RequestHeaders>(headers: Given): Given {
    const { withheld } = this.#ports
    if (withheld === undefined) return headers
    return (withheld === 'all' ? {} : { ...headers, baggage: undefined }) as Given
  }

  /** Adds the present trace to the headers of a message. `span` is the span of the sending, if there is one. */
  headers(headers: Headers, span?: Span, scope: TraceScope | undefined = this.scope): Headers {
    const context = span?.context ?? scope
    if (context === undefined || this.#ports.withheld === 'all') return headers
    if (context.isSampled && this.#sizes.isFull(context.traceId)) return withCause(headers, context)
    return withTrace(headers, context, scope?.steps ?? 0)
  }

  /** Names the present trace as the cause in the headers of a message that begins a trace of its own. */
  cause(headers: Headers, span?: Span): Headers {
    const context = span?.context ?? this.scope
    return context === undefined || this.#ports.withheld === 'all' ? headers : withCause(headers, context)
  }

  get now(): Millis {
    return this.#ports.clock.now()
  }

  get wallTime(): WallMillis {
    return this.#ports.clock.wallTime()
  }

  /** Begins a span. Without a parent, the span also begins a trace. */
  begin(start: SpanStart, parent: TraceScope | undefined, began: Millis = this.now): Span {
    const { sdk } = this.#ports
    const startUs = Math.round(this.#wallTime(began) * 1000)
    const sdkSpan = this.#isSdkOn() ? sdk?.begin(start, parent, startUs) : undefined
    const own = sdkSpan?.context ?? this.#context(parent, start.traceId)
    const baggage = parent?.baggage ?? start.baggage
    const context = baggage === undefined ? own : { ...own, baggage }
    this.#sizes.add(context.traceId)
    return new Span(this, { start, began, startUs, context, parent, sdkSpan })
  }

  #context(parent: TraceContext | undefined, newTrace: string | undefined): TraceContext {
    const spanId = this.#id(16)
    if (parent === undefined) return { traceId: newTrace ?? this.#id(32), spanId, isSampled: true }
    return contextOf(parent.traceId, spanId, flagsOf(parent), parent.state)
  }

  /** Runs code as a part of a trace. */
  run<Result>(scope: TraceScope, work: () => Result): Result {
    const { sdk, scopes } = this.#ports
    if (this.#isSdkOn() && sdk?.followsCode === true) return sdk.run(scope, work)
    return scopes === undefined ? work() : scopes.run(scope, work)
  }

  /** Runs code as a part of no sampled trace, whatever the present one is. */
  detached<Result>(work: () => Result): Result {
    return this.run({ ...this.#context(undefined, undefined), isSampled: false, steps: 0 }, work)
  }

  microsSince(began: Millis): number {
    return Math.round((this.#ports.clock.now() - began) * 1000)
  }

  /** Takes a span that has ended. Spans are sent a moment later. */
  ended(span: SpanRecord, stages: StageTimes | undefined, sdkSpan: SdkSpan | undefined): void {
    // The application's tracing chooses its own ids.
    const newId = this.#ports.exporter?.isWanted === true ? () => this.#id(16) : () => ''
    const parts = stages === undefined ? [] : stageSpans(span, stages, newId)
    sdkSpan?.end(span, parts)
    this.#toExporter([span, ...parts])
  }

  /** Adds a span for the time from `since` until now, in which this program did nothing for the trace. */
  waited(parent: TraceContext, name: string, since: WallMillis): void {
    this.#pause(parent, name, since, Math.max(0, this.wallTime - since))
  }

  /** Adds a span for the coming time, in which nothing happens in the trace. */
  waits(parent: TraceContext, name: string, duration: Millis): void {
    this.#pause(parent, name, this.wallTime, duration)
  }

  #pause(parent: TraceContext, name: string, from: WallMillis, duration: Millis): void {
    const startUs = Math.round(from * 1000)
    const durationUs = Math.round(duration * 1000)
    const { traceId, spanId: parentId } = parent
    const own = { traceId, parentId, spanId: this.#id(16), name, kind: 'internal', attributes: {} } as const
    const span: SpanRecord = { ...own, startUs, durationUs, service: this.service }
    this.#toSdk(span)
    this.#toExporter([span])
  }

  #toSdk(span: SpanRecord): void {
    const { name, kind, traceId, parentId = '', startUs } = span
    const parent = { traceId, spanId: parentId, isSampled: true }
    if (this.#isSdkOn()) this.#ports.sdk?.begin({ name, kind, attributes: {} }, parent, startUs)?.end(span)
  }

  #toExporter(spans: readonly SpanRecord[]): void {
    const { exporter } = this.#ports
    if (exporter === undefined || exporter.isWanted === false) return
    if (this.#finished.length === 0) this.#flushLater()
    this.#finished.push(...spans)
    if (this.#finished.length >= BATCH) this.flush()
  }

  /** Keeps up to a batch of spans until a node has said whether somebody collects them. */
  #flushLater(): void {
    this.#ports.scheduler.at(this.now + GATHER_MS, () => {
      if (this.#finished.length > 0 && this.#ports.exporter?.isWanted === undefined) this.#flushLater()
      else this.flush()
    })
  }

  flush(): void {
    if (this.#finished.length === 0) return
    const spans = this.#finished
    this.#finished = []
    const { exporter, stamp } = this.#ports
    if (exporter?.isWanted !== true) return
    if (stamp !== undefined) for (const span of spans) Object.assign(span, stamp(span))
    exporter.report(spans)
  }

  #wallTime(now: Millis): Millis {
    if (now - this.#originAt > ORIGIN_MS) {
      this.#originAt = now
      this.#origin = this.#ports.clock.wallTime() - now
    }
    return this.#origin + now
  }

  #id(digits: number): string {
    let id = ''
    while (id.length < digits) id += hexOf(this.#ports.random.below(2 ** 32))
    return NOTHING.test(id) ? this.#id(digits) : id
  }
}

/** Writes 32 bits as eight digits. V8 converts each half several times faster than the whole, which is no small integer. */
function hexOf(word: number): string {
  return (word >>> 16).toString(16).padStart(4, '0') + (word & 0xffff).toString(16).padStart(4, '0')
}

const MOST_SPANS = 1_000
const MOST_TRACES = 1_000

/** Counts the spans that this program adds to each trace, because tracing systems refuse very large traces. */
class TraceSizes {
  readonly #sizes = new Map<string, number>()

  /** Whether the trace has reached its greatest size. Later calls then belong to other traces. */
  isFull(traceId: string): boolean {
    return (this.#sizes.get(traceId) ?? 0) >= MOST_SPANS
  }

  add(traceId: string): void {
    const size = this.#sizes.get(traceId) ?? 0
    // Move the trace to the end, so that the traces that were used least recently come first.
    setNewest(this.#sizes, traceId, size + 1, MOST_TRACES)
  }
}

/**
 * Returns a span for each stage of a write. The way to the leader and back is known only as a whole, so each direction
 * gets half of it.
 */
function stageSpans(span: SpanRecord, stages: StageTimes, newId: () => string): readonly SpanRecord[] {
  const { traceId, spanId: parentId, service, durationUs: totalUs } = span
  const append = stages.gatherMs * 1000
  const sync = stages.syncMs * 1000
  const replicate = stages.replicateMs * 1000
  const execute = stages.executeMs * 1000
  const way = Math.max(0, totalUs - append - sync - replicate - execute) / 2
  const parts = { route: way, append, sync, replicate, execute, reply: way }
  let at = span.startUs
  return Object.entries(parts).map(([stage, length]): SpanRecord => {
    const startUs = Math.round(at)
    at += length
    const name = `troupe.${stage}`
    const durationUs = Math.round(at) - startUs
    return { traceId, parentId, spanId: newId(), name, kind: 'internal', attributes: {}, service, startUs, durationUs }
  })
}

/** Decides which calls outside of any trace begin a trace: a limited number each second. */
class RootSampler {
  readonly #clock: Clock
  readonly #perSecond: number
  #left: number
  #since: Millis = 0

  /**
   * @param perSecond how many traces may begin in a row, and then in each second. The default shows how a program
   * works, and costs nothing that could be measured.
   */
  constructor(clock: Clock, perSecond = 20) {
    this.#clock = clock
    this.#perSecond = perSecond
    this.#left = perSecond
  }

  take(): boolean {
    const now = this.#clock.now()
    if (now - this.#since >= 1000) {
      this.#since = now
      this.#left = this.#perSecond
    }
    if (this.#left === 0) return false
    this.#left--
    return true
  }
}

import { isTroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import { safeName } from '../log/redact.ts'
import type { SpanRecord, StageTimes, TraceContext, TracedCall } from '../span.ts'
import type { SpanAttributes } from './attribute.ts'
import type { SdkSpan, SpanStart, TraceScope } from './scope.ts'

/** Takes spans when they end. */
export interface SpanSink {
  readonly service: string
  microsSince(began: Millis): number
  ended(span: SpanRecord, stages: StageTimes | undefined, sdkSpan: SdkSpan | undefined): void
}

export interface SpanParts {
  readonly start: SpanStart
  readonly began: Millis
  readonly startUs: number
  readonly context: TraceContext
  readonly parent: TraceScope | undefined
  readonly sdkSpan: SdkSpan | undefined
}

export class Span implements TracedCall {
  readonly context: TraceContext
  /** The durations of the stages of a write; the driver sets them if it learns them. */
  stages: StageTimes | undefined
  readonly #sink: SpanSink
  readonly #parts: SpanParts

  constructor(sink: SpanSink, parts: SpanParts) {
    this.context = parts.context
    this.#sink = sink
    this.#parts = parts
  }

  /** Ends the span when the promise settles. */
  async follow<Result>(promise: Promise<Result>, learnt?: (result: Result) => SpanAttributes): Promise<Result> {
    try {
      const result = await promise
      this.end(undefined, learnt?.(result))
      return result
    } catch (error) {
      this.end(error)
      throw error
    }
  }

  /** @param failure anything but undefined marks the span as failed */
  end(failure?: unknown, learnt?: SpanAttributes): void {
    const { start, began, startUs, parent, sdkSpan } = this.#parts
    const { traceId, spanId } = this.context
    const failed = failure === undefined ? undefined : { 'error.type': errorType(failure) }
    // Add optional fields one by one, because spreading takes several times longer.
    const span: { -readonly [Field in keyof SpanRecord]: SpanRecord[Field] } = {
      traceId,
      spanId,
      name: start.name,
      kind: start.kind,
      startUs,
      durationUs: this.#sink.microsSince(began),
      attributes: Object.assign({}, start.attributes, learnt, failed),
      service: this.#sink.service,
    }
    if (parent !== undefined) span.parentId = parent.spanId
    if (failure !== undefined) span.hasFailed = true
    if (start.links !== undefined) span.links = start.links
    this.#sink.ended(span, this.stages, sdkSpan)
  }
}

function errorType(error: unknown): string {
  if (isTroupeError(error)) return error.code
  return error instanceof Error ? safeName(error.name) : typeof error
}

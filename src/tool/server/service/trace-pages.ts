/** Answers the other HTTP servers with the traces that this server keeps. */

import type { SpanRecord } from '../../../telemetry/span.ts'
import { spanBytes } from '../../../telemetry/trace/size.ts'
import type { TraceStore } from '../../../telemetry/trace/store.ts'
import type { TraceFilter, TraceParts, TraceSummary } from '../../../telemetry/trace/summary.ts'

/** Asks for the spans of a trace, without the first `from`, which have come already. */
export interface TraceQuestion {
  readonly traceId: string
  readonly from: number
}

/** Some of the spans that a server has of a trace. */
export interface TracePage extends TraceParts {
  readonly isLast: boolean
}

/** The most bytes of a page of spans: a message between nodes has at most 2 MiB. */
const MOST_BYTES = 1024 * 1024

/** Creates the functions that answer the other HTTP servers' questions about traces. */
export function traceAnswers(store: TraceStore): {
  readonly traces: (filter: TraceFilter) => readonly TraceSummary[]
  readonly trace: (question: TraceQuestion) => TracePage
} {
  return {
    traces: (filter) => store.traces(filter),
    trace: ({ traceId, from }) => {
      const { spans, omitted } = store.trace(traceId) ?? { spans: [], omitted: 0 }
      const page = firstOf(spans.slice(from))
      return { traceId, spans: page, omitted, isLast: from + page.length >= spans.length }
    },
  }
}

function firstOf(spans: readonly SpanRecord[]): readonly SpanRecord[] {
  let bytes = 0
  const end = spans.findIndex((span) => {
    bytes += spanBytes(span)
    return bytes > MOST_BYTES
  })
  return end < 0 ? spans : spans.slice(0, end)
}

/** Declares the answers about traces, logs and metrics. */

import type { LogEvent } from '../../../../telemetry/log/event.ts'
import type { Quantiles } from '../../../../telemetry/metric/latency.ts'
import type { TraceParts, TraceSummary } from '../../../../telemetry/trace/summary.ts'
import type { Gathered } from './basic.ts'

/** An item of `GET /api/traces`, which lists the newest traces that fit the filter. */
export type TraceItem = TraceSummary

/** `GET /api/trace?id=…`. */
export interface TraceAnswer extends Gathered, TraceParts {}

/** The answer to an OpenTelemetry SDK that has sent traces, in OpenTelemetry's form `ExportTraceServiceResponse`. */
export interface TakenTraces {
  readonly partialSuccess?: { readonly rejectedSpans: string; readonly errorMessage: string }
}

/** An event of the log of a node or of a program on it. */
export type LogItem = LogEvent

/** `GET /api/logs?level&module&after&limit`: the newest events first. */
export interface LogsAnswer extends Gathered {
  readonly items: readonly LogItem[]
  /** With `filter` or `offset`: how many events fit. */
  readonly total?: number
  /** Gives later events if the next request has this value as its parameter `after`. */
  readonly next: string
}

/** `GET /api/traces`: the newest traces first. */
export interface TracesAnswer extends Gathered {
  readonly items: readonly TraceItem[]
  /** Gives older traces if the next request has this value as its parameter `offset`; absent at the end. */
  readonly next?: number
}

/**
 * `GET /api/series?names=…&minutes=…`, for charts. A name is that of a series at `/metrics`, such as
 * `troupe_queue_messages{queue="emails",state="waiting"}`. The values of all nodes are added up, and a counter comes as
 * its rate per second.
 */
export interface SeriesAnswer extends Gathered {
  /** The times of all points of the chart, in ascending order. */
  readonly times: readonly number[]
  readonly series: readonly {
    readonly name: string
    /** The values of the series, one for each time; null where nothing was measured. */
    readonly values: readonly (number | null)[]
  }[]
}

/** `GET /api/latency?of=…&minutes=…`. The quantiles are right within a factor of 2. */
export interface LatencyAnswer extends Gathered, Quantiles {
  /** Whether any process that has answered measures this duration. */
  readonly isMeasured: boolean
}

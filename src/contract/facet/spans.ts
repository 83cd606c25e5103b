/** The exchange of spans between the programs that make them and those that collect them. */

import type { SpanRecord } from '../../telemetry/span.ts'

export interface SpanExchange {
  /** Whether somebody collects spans: otherwise programs need not make them. Undefined as long as this is not known. */
  readonly isWanted: boolean | undefined
  /** Sends finished spans to the collectors, without waiting. They may be lost. */
  report(spans: readonly SpanRecord[]): void
  /** Calls `receive` with the spans that others report, until the returned function is called. */
  collect(receive: (spans: readonly SpanRecord[]) => void): () => void
}

import type { SpanRecord } from '../../../../src/telemetry/span.ts'

/** The time from the first beginning to the last end of the spans of a trace. */
export function totalUs(spans: readonly SpanRecord[]): number {
  const ends = spans.map(({ startUs, durationUs }) => startUs + durationUs)
  return Math.max(...ends) - Math.min(...spans.map(({ startUs }) => startUs))
}

/** Adds up the parts of a trace: the time of each span that none of its descendants covers. */
export function partsUs(spans: readonly SpanRecord[]): number {
  const below = (parent: SpanRecord): readonly SpanRecord[] =>
    spans.filter(({ parentId }) => parentId === parent.spanId).flatMap((child) => [child, ...below(child)])
  return spans.reduce((sum, span) => sum + span.durationUs - coveredUs(span, below(span)), 0)
}

function coveredUs(span: SpanRecord, others: readonly SpanRecord[]): number {
  let covered = 0
  let reached = span.startUs
  for (const { startUs, durationUs } of others.toSorted((one, other) => one.startUs - other.startUs)) {
    const end = Math.min(startUs + durationUs, span.startUs + span.durationUs)
    covered += Math.max(0, end - Math.max(reached, startUs))
    reached = Math.max(reached, end)
  }
  return covered
}

/** Divides the span of a write into the stages that its shard's leader reported. */

import type { SpanRecord, StageTimes } from '../span.ts'

/**
 * Returns a span for each stage of a write. The way to the leader and back is known only as a whole, so each direction
 * gets half of it.
 */
export function stageSpans(span: SpanRecord, stages: StageTimes, newId: () => string): readonly SpanRecord[] {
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

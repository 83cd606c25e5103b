/** Writes samples of metrics in the format of OTLP/HTTP with JSON (`/v1/metrics`). */

import type { WallMillis } from '../../base/time.ts'
import { otlpAttributes, otlpTime } from '../export/otlp-value.ts'
import { BUCKET_BOUNDS } from './buckets.ts'
import type { Metric } from './catalogue.ts'
import type { Sample } from './memory.ts'

/** Tell the receiver that values count since the last export, or since the start. */
const [DELTA, CUMULATIVE] = [1, 2]
const UNITS = { seconds: 's', bytes: 'By', ratio: '1' } as const

export interface ExportOrigin {
  /** The attributes of the program that is measured, such as `service.name`. */
  readonly resource: Readonly<Record<string, string>>
  readonly version: string
  /** When the counts began. */
  readonly startedAt: WallMillis
  /** Whether they began with the last export. */
  readonly isDelta?: boolean
}

/** Encodes one export of metrics: an item of `resourceMetrics` in a request, which can have several of them. */
export function otlpMetrics(samples: readonly Sample[], origin: ExportOrigin, now: WallMillis): object {
  const byMetric = Map.groupBy(samples, ({ metric }) => metric.name)
  const times = { startTimeUnixNano: otlpTime(origin.startedAt), timeUnixNano: otlpTime(now) }
  const metrics = Array.from(byMetric.values(), (family) =>
    metricOf(family, times, origin.isDelta === true ? DELTA : CUMULATIVE),
  )
  const scope = { name: 'troupe', version: origin.version }
  return { resource: { attributes: otlpAttributes(origin.resource) }, scopeMetrics: [{ scope, metrics }] }
}

interface Times {
  readonly startTimeUnixNano: string
  readonly timeUnixNano: string
}

function metricOf(family: readonly Sample[], times: Times, aggregationTemporality: number): object {
  const [{ metric }] = family as readonly [Sample]
  const points = family.map((sample) => pointOf(sample, times))
  const { type, unit, help } = metric
  const head = { name: nameOf(metric), description: help, ...(unit === undefined ? {} : { unit: UNITS[unit] }) }
  if (type === 'gauge') return { ...head, gauge: { dataPoints: points } }
  if (type === 'histogram') return { ...head, histogram: { dataPoints: points, aggregationTemporality } }
  return { ...head, sum: { dataPoints: points, aggregationTemporality, isMonotonic: true } }
}

/** Returns the name of a metric without the endings that Prometheus adds again when it receives the export. */
function nameOf({ name, unit }: Metric): string {
  const counted = name.replace(/_total$/, '')
  return unit === undefined ? counted : counted.replace(new RegExp(`_${unit}$`), '')
}

function pointOf({ metric, labels, value, buckets }: Sample, times: Times): object {
  const named = Object.fromEntries(metric.labels.map((label, at) => [label, labels[at] ?? '']))
  const point = { attributes: otlpAttributes(named), ...times }
  // Write infinity as a text, because JSON has no number for it.
  if (buckets === undefined) return { ...point, asDouble: Number.isFinite(value) ? value : 'Infinity' }
  const count = buckets.reduce((sum, each) => sum + each, 0)
  const bucketCounts = buckets.map((each) => `${each}`)
  return { ...point, count: `${count}`, sum: value, bucketCounts, explicitBounds: BUCKET_BOUNDS }
}

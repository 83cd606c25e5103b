/** Writes samples of metrics as text for Prometheus, in the format that the request asks for. */

import { BUCKET_BOUNDS } from './buckets.ts'
import type { Metric } from './catalogue.ts'
import type { Sample } from './memory.ts'

export interface Exposition {
  readonly contentType: string
  /** The pieces of the text, which are written while somebody reads them. */
  readonly parts: Iterable<string>
}

interface Format {
  readonly type: string
  readonly version: string
  readonly isOpenMetrics: boolean
}

/** The formats that Prometheus can ask for. A request that accepts anything gets the first one. */
const FORMATS: readonly Format[] = [
  { type: 'text/plain', version: '0.0.4', isOpenMetrics: false },
  { type: 'application/openmetrics-text', version: '1.0.0', isOpenMetrics: true },
  { type: 'application/openmetrics-text', version: '0.0.1', isOpenMetrics: true },
]

/**
 * Writes samples of metrics as text.
 *
 * @param accept the header of the request: Prometheus 3 refuses a type that it has not asked for
 * @param origin labels that every series gets, such as the node
 */
export function exposition(
  samples: readonly Sample[],
  accept: string | undefined,
  origin: Readonly<Record<string, string>>,
): Exposition {
  const format = formatFor(accept)
  const contentType = `${format.type}; version=${format.version}; charset=utf-8`
  return { contentType, parts: write(samples, format, origin) }
}

function* write(
  samples: readonly Sample[],
  format: Format,
  origin: Readonly<Record<string, string>>,
): Generator<string> {
  const families = Map.groupBy(samples, ({ metric }) => metric)
  const common = Object.entries(origin).map(([name, value]) => label(name, value))
  for (const [metric, family] of families) {
    yield head(metric, format)
    for (const sample of family) yield lines(sample, sample.isShared === true ? [] : common)
  }
  if (format.isOpenMetrics) yield '# EOF\n'
}

/**
 * Chooses the supported format that the request prefers; plain text if there is none, because a person may be asking.
 */
function formatFor(accept = ''): Format {
  let best = FORMATS[0] as Format
  let bestWeight = 0
  for (const range of accept.toLowerCase().split(',')) {
    const [type = '', ...parameters] = range.split(';').map((part) => part.trim())
    const given = new Map(parameters.map((parameter) => parameter.split('=', 2) as [string, string | undefined]))
    const weight = Number(given.get('q') ?? 1)
    const version = given.get('version')
    const format = FORMATS.find(
      (known) => (known.type === type || type === '*/*') && (version === undefined || version === known.version),
    )
    if (format === undefined || !(weight > bestWeight)) continue
    best = format
    bestWeight = weight
  }
  return best
}

/**
 * Writes the lines before the samples of a metric. OpenMetrics names a counter without `_total`, which only its samples
 * have.
 */
function head({ name, type, unit, help }: Metric, { isOpenMetrics }: Format): string {
  const family = isOpenMetrics && type === 'counter' ? name.slice(0, -'_total'.length) : name
  const units = isOpenMetrics && unit !== undefined ? `# UNIT ${family} ${unit}\n` : ''
  return `# HELP ${family} ${help.replaceAll('\\', '\\\\')}\n# TYPE ${family} ${type}\n${units}`
}

/** Returns the name of a series without the labels of its origin, such as `troupe_queue_sent_total{queue="mails"}`. */
export function seriesName({ metric, labels }: Sample): string {
  const own = labelsOf(metric, labels).join(',')
  return own === '' ? metric.name : `${metric.name}{${own}}`
}

function labelsOf(metric: Metric, values: readonly string[]): readonly string[] {
  return metric.labels.map((name, at) => label(name, values[at] ?? ''))
}

function lines({ metric, labels, value, buckets }: Sample, common: readonly string[]): string {
  const { name } = metric
  const own = [...common, ...labelsOf(metric, labels)].join(',')
  const all = own === '' ? '' : `{${own}}`
  if (buckets === undefined) return `${name}${all} ${Number.isFinite(value) ? value : '+Inf'}\n`
  const prefix = `${name}_bucket{${own}${own === '' ? '' : ','}le="`
  let total = 0
  let text = ''
  for (const [at, count] of buckets.entries()) {
    total += count
    text += `${prefix}${LE[at]}"} ${total}\n`
  }
  return `${text}${name}_sum${all} ${value}\n${name}_count${all} ${total}\n`
}

const SPECIAL = /[\\"\n]/

/** The upper bounds of the buckets as text. OpenMetrics wants a decimal point in each bound, so all formats have it. */
const LE: readonly string[] = [
  ...BUCKET_BOUNDS.map((bound) => (Number.isInteger(bound) ? `${bound}.0` : `${bound}`)),
  '+Inf',
]

function label(name: string, value: string): string {
  // Return early, because most values need no change, and this runs for each series.
  if (!SPECIAL.test(value)) return `${name}="${value}"`
  return `${name}="${value.replaceAll('\\', '\\\\').replaceAll('"', '\\"').replaceAll('\n', '\\n')}"`
}

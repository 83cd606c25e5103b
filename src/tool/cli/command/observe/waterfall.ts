/** Draws a trace as lines of text: a tree of its spans, with a bar for the time of each. */

import type { SpanRecord } from '../../../../telemetry/span.ts'
import type { TraceParts } from '../../../../telemetry/trace/summary.ts'

/** The least width of the bars. Narrower bars would say nothing. */
const LEAST_BAR = 10
const MOST_NAME = 48
/** The most spans that are drawn. */
const MOST_LINES = 500

interface Row {
  readonly name: string
  readonly service: string
  readonly duration: string
  readonly span: SpanRecord
}

/**
 * Draws a trace.
 *
 * @param width the number of columns that the lines may have
 */
export function waterfall({ traceId, spans, omitted }: TraceParts, width: number): readonly string[] {
  const [first] = spans
  if (first === undefined) return [`the trace ${traceId} has no spans`]
  const rows = rowsOf(spans)
  const start = spans.reduce((least, { startUs }) => Math.min(least, startUs), first.startUs)
  const end = spans.reduce((most, { startUs, durationUs }) => Math.max(most, startUs + durationUs), first.startUs)
  const failed = spans.filter(({ hasFailed }) => hasFailed === true).length
  const counts = [`${spans.length} spans`, ...(failed === 0 ? [] : [`${failed} failed`])].join(', ')
  const missing = omitted + Math.max(0, rows.length - MOST_LINES)
  return [
    cut(`trace ${traceId}: ${duration(end - start)}, ${counts}`, width),
    ...linesOf(rows.slice(0, MOST_LINES), { start, end, width }),
    ...(missing === 0 ? [] : [`… and ${missing} more spans`]),
  ]
}

function linesOf(
  rows: readonly Row[],
  { start, end, width }: { readonly start: number; readonly end: number; readonly width: number },
): readonly string[] {
  const longest = (of: (row: Row) => string): number => rows.reduce((most, row) => Math.max(most, of(row).length), 0)
  const durationWidth = longest((row) => row.duration)
  const serviceWidth = Math.min(
    16,
    longest((row) => row.service),
  )
  const nameWidth = Math.min(
    MOST_NAME,
    longest((row) => row.name),
  )
  // Leave out the name of the program in a narrow terminal, then a part of the span's name.
  const hasService = width - nameWidth - durationWidth - serviceWidth - 6 >= LEAST_BAR
  const taken = durationWidth + 4 + (hasService ? serviceWidth + 2 : 0)
  const name = Math.max(8, Math.min(nameWidth, width - taken - LEAST_BAR))
  const bar = Math.max(0, Math.min(60, width - taken - name))
  return rows.map((row) => {
    const cells = [cut(row.name, name).padEnd(name), ...(hasService ? [cut(row.service, serviceWidth)] : [])]
    if (hasService) cells[1] = (cells[1] ?? '').padEnd(serviceWidth)
    const line = [...cells, row.duration.padStart(durationWidth), barOf(row.span, { start, end, bar })].join('  ')
    return line.trimEnd()
  })
}

function barOf(
  { startUs, durationUs }: SpanRecord,
  { start, end, bar }: { readonly start: number; readonly end: number; readonly bar: number },
): string {
  if (bar === 0) return ''
  const scale = bar / Math.max(1, end - start)
  const from = Math.min(bar - 1, Math.floor((startUs - start) * scale))
  const length = Math.max(1, Math.min(bar - from, Math.round(durationUs * scale)))
  return `${' '.repeat(from)}${'█'.repeat(length)}`
}

/** Puts each span below the one that has caused it, in the order in which they began. */
function rowsOf(spans: readonly SpanRecord[]): readonly Row[] {
  const known = new Set(spans.map(({ spanId }) => spanId))
  const children = new Map<string, SpanRecord[]>()
  for (const span of spans.toSorted((one, other) => one.startUs - other.startUs)) {
    const { parentId = '' } = span
    // Take a span whose parent is missing as a first one: the parent may be in another system, or still run. A span
    // that is its own parent is malformed.
    const parent = known.has(parentId) && parentId !== span.spanId ? parentId : ''
    const siblings = children.get(parent)
    if (siblings === undefined) children.set(parent, [span])
    else siblings.push(span)
  }
  const rows: Row[] = []
  const open = (children.get('') ?? []).map((span): [SpanRecord, number] => [span, 0]).reverse()
  children.delete('')
  for (let next = open.pop(); next !== undefined; next = open.pop()) {
    const [span, depth] = next
    rows.push(rowOf(span, depth))
    const below = children.get(span.spanId) ?? []
    children.delete(span.spanId)
    for (const child of below.toReversed()) open.push([child, depth + 1])
  }
  // Put malformed spans that are each other's parents last.
  for (const span of [...children.values()].flat()) rows.push(rowOf(span, 0))
  return rows
}

function rowOf(span: SpanRecord, depth: number): Row {
  const error = span.hasFailed === true ? ` ✗ ${span.attributes['error.type'] ?? 'failed'}` : ''
  return {
    name: plain(`${'  '.repeat(Math.min(depth, 10))}${span.name}${error}`),
    service: plain(span.instance ?? span.service),
    duration: duration(span.durationUs),
    span,
  }
}

function duration(us: number): string {
  if (us < 1_000) return `${Math.round(us)} µs`
  if (us < 1_000_000) return `${(us / 1_000).toPrecision(3)} ms`.replace(/\.0+ /, ' ')
  return `${(us / 1_000_000).toFixed(2)} s`
}

/** Replaces control characters in a name, which could change the terminal. */
function plain(text: string): string {
  return text.replaceAll(/\p{Cc}/gu, '·')
}

function cut(text: string, width: number): string {
  return text.length <= width ? text : `${text.slice(0, Math.max(0, width - 1))}…`
}

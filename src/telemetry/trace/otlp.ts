/** Writes spans in the format of OTLP/HTTP with JSON (`/v1/traces`). */

import { type Limits, limitedAttributes, type OtlpAttribute, otlpAttributes } from '../export/otlp-value.ts'
import { type Resource, resourceOf } from '../export/resource.ts'
import type { SpanKind, SpanRecord } from '../span.ts'

/** The OpenTelemetry semantic conventions that the names in `attribute.ts` follow. */
const SCHEMA_URL = 'https://opentelemetry.io/schemas/1.44.0'
const STATUS_ERROR = 2

/** The numbers of the kinds of spans, which the format requires instead of names. */
export const OTLP_KINDS: Readonly<Record<SpanKind, number>> = {
  internal: 1,
  server: 2,
  client: 3,
  producer: 4,
  consumer: 5,
}

export interface OtlpTraces {
  readonly resourceSpans: readonly OtlpResourceSpans[]
}

interface OtlpResourceSpans {
  readonly resource: { readonly attributes: readonly OtlpAttribute[] }
  readonly scopeSpans: readonly {
    readonly scope: { readonly name: string; readonly version: string }
    readonly spans: readonly OtlpSpan[]
    readonly schemaUrl: string
  }[]
}

interface OtlpSpan {
  readonly traceId: string
  readonly spanId: string
  readonly parentSpanId?: string
  readonly name: string
  readonly kind: number
  readonly startTimeUnixNano: string
  readonly endTimeUnixNano: string
  readonly attributes: readonly OtlpAttribute[]
  readonly links?: readonly { readonly traceId: string; readonly spanId: string }[]
  readonly status?: { readonly code: number }
}

/**
 * Writes spans as the body of a request.
 *
 * @param version of Troupe, whose spans these are
 * @param own describes the process that exports them
 */
export function otlpTraces(
  spans: readonly SpanRecord[],
  version: string,
  own: Resource = {},
  limits: Limits = {},
): OtlpTraces {
  const byProcess = Map.groupBy(spans, ({ service, instance }) => JSON.stringify([service, instance]))
  return { resourceSpans: [...byProcess.values()].map((each) => resourceSpans(each, version, own, limits)) }
}

function resourceSpans(
  spans: readonly SpanRecord[],
  version: string,
  own: Resource,
  limits: Limits,
): OtlpResourceSpans {
  const [first] = spans
  const resource = resourceOf(own, first?.service ?? '', first?.instance)
  const scope = { name: 'troupe', version }
  return {
    resource: { attributes: otlpAttributes(resource) },
    scopeSpans: [{ scope, spans: spans.map((span) => otlpSpan(span, limits)), schemaUrl: SCHEMA_URL }],
  }
}

function otlpSpan(span: SpanRecord, limits: Limits): OtlpSpan {
  const { traceId, spanId, parentId, name, kind, startUs, durationUs, attributes, links, hasFailed } = span
  const kept = links?.slice(0, limits.mostLinks)
  const droppedLinksCount = (links?.length ?? 0) - (kept?.length ?? 0)
  return {
    traceId,
    spanId,
    ...(parentId !== undefined && { parentSpanId: parentId }),
    name,
    kind: OTLP_KINDS[kind],
    startTimeUnixNano: nanoseconds(startUs),
    endTimeUnixNano: nanoseconds(Math.round(startUs) + durationUs),
    ...limitedAttributes(attributes, limits),
    ...(kept !== undefined && { links: kept }),
    ...(droppedLinksCount > 0 && { droppedLinksCount }),
    ...(hasFailed && { status: { code: STATUS_ERROR } }),
  }
}

/** Writes a time as nanoseconds since 1970 in a text, because they do not fit into a number. */
function nanoseconds(microseconds: number): string {
  return `${Math.round(microseconds)}000`
}

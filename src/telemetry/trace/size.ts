/** Limits how much memory one span takes, and estimates it. */

import type { SpanRecord } from '../span.ts'

/** The longest name or value of an attribute. The rest of a longer one is cut. */
const MAX_TEXT = 1_000
const MAX_ATTRIBUTES = 64
const MAX_LINKS = 32

/** About how much memory V8 needs for a span without attributes, and for an attribute or a link without its text. */
const SPAN_BYTES = 400
const ITEM_BYTES = 48
const LINK_BYTES = 112

/** Returns the span itself if it is within the limits, otherwise a shorter copy. */
export function limitSpan(span: SpanRecord): SpanRecord {
  const { name, service, instance, links } = span
  const entries = Object.entries(span.attributes)
  const isSmall =
    name.length <= MAX_TEXT &&
    service.length <= MAX_TEXT &&
    (instance?.length ?? 0) <= MAX_TEXT &&
    entries.length <= MAX_ATTRIBUTES &&
    (links?.length ?? 0) <= MAX_LINKS &&
    entries.every(([key, value]) => key.length <= MAX_TEXT && (typeof value !== 'string' || value.length <= MAX_TEXT))
  if (isSmall) return span
  const attributes = entries.slice(0, MAX_ATTRIBUTES).map(([key, value]) => [cut(key), limitValue(value)])
  return {
    ...span,
    name: cut(name),
    service: cut(service),
    ...(instance !== undefined && { instance: cut(instance) }),
    attributes: Object.fromEntries(attributes) as SpanRecord['attributes'],
    ...(links !== undefined && { links: links.slice(0, MAX_LINKS) }),
  }
}

export function spanBytes({ name, service, instance = '', attributes, links = [] }: SpanRecord): number {
  let bytes = SPAN_BYTES + name.length + service.length + instance.length
  for (const { traceId, spanId } of links) bytes += LINK_BYTES + traceId.length + spanId.length
  for (const [key, value] of Object.entries(attributes))
    bytes += ITEM_BYTES + key.length + (typeof value === 'string' ? value.length : 0)
  return bytes
}

function limitValue(value: string | number | boolean): string | number | boolean {
  return typeof value === 'string' ? cut(value) : value
}

function cut(text: string): string {
  if (text.length <= MAX_TEXT) return text
  // Copy the text, because a part of a string can keep the whole string in memory.
  return JSON.parse(JSON.stringify(`${text.slice(0, MAX_TEXT)}...`)) as string
}

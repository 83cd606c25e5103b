/** Writes attributes and times in the format of OTLP/HTTP with JSON. */

import type { WallMillis } from '../../base/time.ts'

export interface OtlpAttribute {
  readonly key: string
  readonly value: OtlpValue
}

/** The value of an attribute. 64-bit integers are strings, as always in the JSON form of Protocol Buffers. */
type OtlpValue =
  | { readonly stringValue: string }
  | { readonly boolValue: boolean }
  | { readonly intValue: string }
  | { readonly doubleValue: number | string }

export function otlpAttributes(values: Readonly<Record<string, string | number | boolean>>): readonly OtlpAttribute[] {
  return Object.entries(values).map(([key, value]) => ({ key, value: otlpValue(value) }))
}

function otlpValue(value: string | number | boolean): OtlpValue {
  if (typeof value === 'string') return { stringValue: value }
  if (typeof value === 'boolean') return { boolValue: value }
  if (Number.isSafeInteger(value)) return { intValue: `${value}` }
  // Write infinity as a text, because JSON has no number for it.
  return { doubleValue: Number.isFinite(value) ? value : `${value}` }
}

export function otlpTime(time: WallMillis): string {
  return `${Math.round(time * 1000)}000`
}

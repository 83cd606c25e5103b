/** An envelope holds anything that waits in a mailbox: a message, a call, or a notice of the runtime. */

import type { Millis } from '../../../base/time.ts'
import type { TraceScope } from '../../../telemetry/trace/scope.ts'

export const ENVELOPE = { message: 0, cast: 1, call: 2, exit: 3, down: 4, step: 5, stop: 6 } as const

/** The kinds from here on are notices of the runtime: a full mailbox accepts them too. */
const FIRST_NOTICE = ENVELOPE.exit

/** The most elements of an array whose sizes are added up for the size of a message. */
const WEIGHED_PARTS = 16
/** How many levels of arrays and objects count for the size of a message that must wait. */
const WEIGHED_LEVELS = 3
/** The bytes that a message in a mailbox takes besides its content. */
export const ENVELOPE_BYTES = 64

/** The trace of a message's sender, and when the message came to this program, by its monotonic clock. */
export interface EnvelopeTrace {
  readonly scope: TraceScope
  readonly at: Millis
}

/** Envelopes form linked lists, so that a selective receive can take one from the middle. */
export class Envelope {
  readonly kind: number
  /** The handler for which a cast or call is meant; otherwise empty. */
  readonly name: string
  /** The message, or the arguments of a cast or call. */
  content: unknown
  /** The next envelope of the mailbox, while this one is in it. */
  next: Envelope | undefined = undefined
  /** The approximate size of the message in the mailbox; 0 until it is known. */
  bytes = 0
  /** When the message arrived, in whole milliseconds, modulo 2^32. */
  since = 0
  trace: EnvelopeTrace | undefined = undefined

  constructor(kind: number, name: string, content: unknown) {
    this.kind = kind
    this.name = name
    this.content = content
  }

  get isNotice(): boolean {
    return this.kind >= FIRST_NOTICE
  }
}

/**
 * Estimates how many bytes a message keeps in memory. Strings and binary data count in full, also as elements of an
 * array. Deeper parts are not visited, because that would cost more than the delivery.
 */
export function weigh(content: unknown): number {
  if (typeof content !== 'object' || content === null) return ENVELOPE_BYTES + weighPart(content)
  if (ArrayBuffer.isView(content)) return ENVELOPE_BYTES + content.byteLength
  try {
    return ENVELOPE_BYTES + (Array.isArray(content) ? weighParts(content) : 0)
  } catch {
    // Estimate a fixed size if a proxy or a getter of the message throws: this error concerns the receiver, not the
    // sender.
    return ENVELOPE_BYTES
  }
}

/** Like {@link weigh}, but also visits the first parts of nested arrays and plain objects. */
export function weighNested(content: unknown): number {
  try {
    return ENVELOPE_BYTES + weighLevels(content, WEIGHED_LEVELS)
  } catch {
    return ENVELOPE_BYTES
  }
}

function weighLevels(value: unknown, levels: number): number {
  if (typeof value !== 'object' || value === null || levels === 0) return weighPart(value)
  if (value instanceof ArrayBuffer) return value.byteLength
  const isPlain = Object.getPrototypeOf(value) === Object.prototype
  if (!isPlain && !Array.isArray(value)) return weighPart(value)
  const parts: readonly unknown[] = Array.isArray(value) ? value : Object.values(value)
  const weighed = Math.min(parts.length, WEIGHED_PARTS)
  let bytes = 8 * (parts.length - weighed)
  for (let at = 0; at < weighed; at++) bytes += weighLevels(parts[at], levels - 1)
  return bytes
}

function weighParts(content: readonly unknown[]): number {
  const parts = Math.min(content.length, WEIGHED_PARTS)
  let bytes = 8 * (content.length - parts)
  for (let at = 0; at < parts; at++) bytes += weighPart(content[at])
  return bytes
}

function weighPart(part: unknown): number {
  if (typeof part === 'string') return 2 * part.length
  return ArrayBuffer.isView(part) ? part.byteLength : 8
}

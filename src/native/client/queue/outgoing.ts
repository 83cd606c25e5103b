import { ByteReader, type ByteWriter } from '../../../base/binary/bytes.ts'
import type { NamedQueue, OutgoingMessage } from '../../../contract/contract.ts'
import {
  encodeContent,
  encodeEnvelope,
  encodeLargeHead,
  type SendCommand,
  SPREAD,
} from '../../format/command/queue-encode.ts'
import { BUNDLED_BYTES } from '../route/bundle.ts'
import type { LargeName } from './large.ts'
import type { RuledQueue } from './rules.ts'

/** A queue with a lower `limit` is often full. It would then get each bundle twice: whole, and message by message. */
const LEAST_BUNDLED_LIMIT = 4096
/** The fields of a message that has no options but headers. */
const PLAIN: Omit<SendCommand, 'queue' | 'headers' | 'payload'> = {
  key: '',
  priority: 0,
  due: 0,
  isDueRelative: false,
  expires: 0,
  isExpiresRelative: false,
  deduplication: '',
  mode: 'drop',
  windowMs: 0,
  isSpread: true,
}

/** A large payload that its shard has already. */
export interface StoredPayload extends LargeName {
  readonly shard: number
}

export function encodeLarge(
  writer: ByteWriter,
  queue: NamedQueue,
  message: OutgoingMessage,
  { upload, bytes }: LargeName,
): void {
  encodeLargeHead(writer, queue.name, upload, bytes)
  encodeContent(writer, sendCommand(queue, message))
}

/**
 * Encodes the command that sends a message.
 *
 * @param isSpread see `SendCommand`
 */
export function sendCommand(queue: NamedQueue, message: OutgoingMessage, isSpread = false): SendCommand {
  const { key, delay, ttl, priority, deduplication, headers, payload } = message
  const isDueRelative = typeof delay === 'number'
  const due = Math.round((isDueRelative ? delay : delay.at) * 1000)
  return {
    queue: queue.name,
    key,
    priority,
    due: Math.max(due, 0),
    isDueRelative: isDueRelative && due > 0,
    expires: Number.isFinite(ttl) ? Math.max(1, Math.round(ttl * 1000)) : 0,
    isExpiresRelative: Number.isFinite(ttl),
    deduplication: deduplication?.id ?? '',
    mode: deduplication?.mode ?? 'drop',
    windowMs: Number.isFinite(deduplication?.window) ? Math.ceil(deduplication?.window ?? 0) : 0,
    headers,
    payload,
    isSpread,
  }
}

/** Whether a message can be a part of a bundle: it is small and plain, and its queue will probably have room. */
export function mayBundle({ rules }: RuledQueue, message: OutgoingMessage): boolean {
  const { key, delay, ttl, priority, deduplication, payload } = message
  const isPlain =
    key === '' && delay === 0 && ttl === Number.POSITIVE_INFINITY && priority === 0 && deduplication === undefined
  return (
    isPlain && payload.length <= BUNDLED_BYTES && rules.limit >= LEAST_BUNDLED_LIMIT && rules.overflow !== 'drop-oldest'
  )
}

/** Writes the fields that a plain message has before its headers. */
export function encodePlainHead(writer: ByteWriter, queue: string): void {
  writer.text(queue)
  encodeEnvelope(writer, PLAIN)
}

/** Returns the body of a `send` without the mark that its sender uses all shards; undefined if the body has no mark. */
export function unspread(body: Uint8Array): Uint8Array | undefined {
  const reader = new ByteReader(body)
  reader.text()
  reader.text()
  const flags = body[reader.at] ?? 0
  if ((flags & SPREAD) === 0) return undefined
  const copy = body.slice()
  copy[reader.at] = flags & ~SPREAD
  return copy
}

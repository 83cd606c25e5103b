/** The messages between Socket.IO servers, and their text. A server ignores the kinds that it does not know. */

import { types } from 'node:util'
import type { BroadcastFlags } from 'socket.io-adapter'
import { PAYLOAD_LIMIT_BYTES } from '../../base/limit.ts'
import type { LossCheck } from '../../base/value/loss-check.ts'

/** A record of the topic, with messages of one server. Without pieces, it shows that the server is alive. */
export interface Parcel {
  readonly from: string
  /** Counts the parcels of the server. A parcel that was published twice has the same number. */
  readonly number: number
  readonly pieces: readonly Piece[]
  /** The last message that the server has begun to publish. */
  readonly seq: number
  readonly isBeat: boolean
  readonly isLast: boolean
}

/** A part of the text of a message. `seq` counts the messages of a server, and `at` is the index of the part. */
export type Piece = readonly [seq: number, at: number, isEnd: boolean, text: string]

/** A packet of Socket.IO. It has an `id` if its sender expects an acknowledgement. */
export interface Packet {
  readonly type: number
  readonly data: readonly unknown[]
  readonly id?: number
}

/** The sockets of a namespace that a message means. */
export interface Target {
  readonly nsp: string
  readonly rooms: readonly string[]
  readonly except: readonly string[]
  readonly flags: BroadcastFlags
}

export type Broadcast = Target & { readonly kind: 'broadcast'; readonly packet: Packet }

/** A message to all servers. If it has an `id`, each server replies, even one that lacks the namespace. */
export type Request = { readonly id?: number } & (
  | Broadcast
  | (Target & { readonly kind: 'join' | 'leave'; readonly changed: string[] })
  | (Target & { readonly kind: 'disconnect'; readonly close: boolean })
  | (Target & { readonly kind: 'fetch' })
  | { readonly kind: 'emit'; readonly nsp: string; readonly values: readonly unknown[] }
  | { readonly kind: 'release'; readonly nsp: string; readonly key: string }
)

/** A server's reply to a request, or a client's acknowledgement that the server passes on. */
export interface Reply {
  readonly kind: 'reply' | 'ack'
  readonly to: string
  readonly id: number
  readonly values: readonly unknown[]
}

/** Begins the strings that stand for bytes or a date. */
const ESCAPE = '\0'

/** Writes JSON, so that `toJSON` applies as for local clients, but keeps bytes and dates. */
export function pack(value: unknown, losses: LossCheck, isLenient = true): string {
  return losses.stringify(value, PAYLOAD_LIMIT_BYTES, isLenient, function (key, json) {
    const own = this[key]
    if (typeof own === 'object' && types.isDate(own)) return `${ESCAPE}d${own.getTime()}`
    if (typeof json === 'string') return json.startsWith(ESCAPE) ? `${ESCAPE}s${json}` : json
    const bytes = bytesOf(own) ?? bytesOf(json)
    return bytes === undefined ? json : `${ESCAPE}b${bytes.toString('base64')}`
  })
}

export function unpack(text: string): unknown {
  if (!text.includes('"\\u0000')) return JSON.parse(text)
  return JSON.parse(text, (_, json: unknown) => {
    if (typeof json !== 'string' || !json.startsWith(ESCAPE)) return json
    const rest = json.slice(2)
    return json[1] === 'b' ? Buffer.from(rest, 'base64') : json[1] === 'd' ? new Date(Number(rest)) : rest
  })
}

function bytesOf(value: unknown): Buffer | undefined {
  if (ArrayBuffer.isView(value)) return Buffer.from(value.buffer, value.byteOffset, value.byteLength)
  return typeof value === 'object' && types.isArrayBuffer(value) ? Buffer.from(value) : undefined
}

/** Translates between Troupe's messages and those of RabbitMQ, which other programs read and write too. */

import { isUtf8 } from 'node:buffer'
import { createHash, randomBytes } from 'node:crypto'
import type { AsyncMessage, HeaderFields } from 'rabbitmq-client'
import { badArgument } from '../../base/argument.ts'
import type { WallMillis } from '../../base/time.ts'
import type { DeathReason } from '../../contract/contract.ts'
import { textOfBytes } from '../shared/value/binary-text.ts'
import { JsonValues } from '../shared/value/json-value.ts'
import { bodyOf, JSON_TYPE, OWN_TYPE, TEXT_TYPE } from './body.ts'
import type { Address, Letter } from './publisher.ts'

/** The beginning of the names of this driver's headers, which applications do not see. */
const OURS = 'x-troupe-'
const KEY = `${OURS}key`
const ATTEMPT = `${OURS}attempt`
/** The headers that tell the reader of a dead letter why the message died, and its last error. */
const DEATH = 'troupe-death'
const ERROR = 'troupe-error'
/** Matches the headers that RabbitMQ adds to a message. */
const BROKERS = /^x-(death$|first-death-|last-death-|delivery-count$|acquired-count$|stream-offset$)/
/** The headers that name further queues, to which RabbitMQ sends copies of a message. */
const ROUTING: ReadonlySet<string> = new Set(['CC', 'BCC'])
/** The properties that a message keeps when it is sent again. */
const KEPT = [
  'contentType',
  'contentEncoding',
  'priority',
  'correlationId',
  'replyTo',
  'timestamp',
  'type',
  'appId',
] as const
/** The longest name of a header that AMQP can represent. The client cuts longer ones. */
const HEADER_NAME_BYTES = 255

/** Matches ids that this driver has made. They contain the time of sending, because AMQP has only seconds for it. */
const OWN_ID = /^troupe-([0-9a-z]+)-/

/** The part of a message that an application sees. */
export interface Content {
  readonly key: string
  readonly payload: Uint8Array
  readonly headers: Readonly<Record<string, string>>
}

export interface ReceivedContent extends Content {
  readonly id: string
  readonly attempt: number
  readonly sentAt: WallMillis
}

/** The fields in which a message that is sent again differs from the original. */
export interface Continuation {
  readonly attempt?: number
  readonly death?: DeathReason
  readonly error?: Uint8Array
  /** After how many milliseconds RabbitMQ deletes the message, as a text. */
  readonly expiration?: string | undefined
}

export class Envelopes {
  readonly #isJson: boolean
  readonly #json = new JsonValues()
  readonly #process = randomBytes(6).toString('base64url')
  #packed = 0
  #packedAt: WallMillis = 0
  /** The beginning of the ids of the messages of that time. */
  #prefix = ''

  /** @param codec `'json'`: other programs can read the values */
  constructor(codec: 'troupe' | 'json') {
    this.#isJson = codec === 'json'
  }

  pack({ key, payload, headers: more }: Content, { exchange, routingKey }: Address): Letter {
    const messageId = this.#nextId()
    const names = Object.keys(more)
    for (const name of names) checkHeaderName(name)
    const { buffer, byteOffset, length } = this.#isJson ? this.#json.toJson(payload) : payload
    const contentType = this.#isJson ? JSON_TYPE : OWN_TYPE
    // Name each field here: a spread with further fields takes twice as long.
    const envelope: Letter['envelope'] = {
      exchange,
      routingKey,
      messageId,
      contentType,
      durable: true,
      mandatory: true,
    }
    if (key !== '') envelope.headers = { ...more, [KEY]: key }
    else if (names.length > 0) envelope.headers = more
    return { envelope, body: Buffer.from(buffer, byteOffset, length) }
  }

  unpack(message: AsyncMessage): ReceivedContent {
    const { messageId, headers = {} } = message
    const body = bodyOf(message)
    return {
      id: messageId ?? createHash('sha1').update(body).digest('hex'),
      key: textOf(headers[KEY] ?? ''),
      payload: this.#payloadOf(message, body),
      headers: ownHeaders(headers),
      attempt: Number(headers[ATTEMPT]) || 1,
      sentAt: timeOf(messageId) ?? ((message.timestamp ?? 0) * 1000 || Date.now()),
    }
  }

  #nextId(): string {
    const now = Date.now()
    // Write the time only when it has changed, because that is slow for so large a number.
    if (now !== this.#packedAt) this.#prefix = `troupe-${now.toString(36)}-${this.#process}`
    this.#packedAt = now
    return `${this.#prefix}${++this.#packed}`
  }

  #payloadOf({ contentType }: AsyncMessage, body: Buffer): Uint8Array {
    if (contentType === OWN_TYPE) return body
    const isText = contentType === TEXT_TYPE && isUtf8(body)
    return this.#json.fromJson(isText ? Buffer.from(JSON.stringify(body.toString())) : body)
  }
}

/** Returns how often RabbitMQ has taken the message back. */
export function returnsOf({ headers }: AsyncMessage): number {
  return Number(headers?.['x-delivery-count'] ?? 0)
}

/** Returns the same message for a further attempt, or as a dead letter. Properties of other programs are kept. */
export function continued(
  message: AsyncMessage,
  messageId: string,
  { attempt, death, error, expiration }: Continuation,
  address: Address,
): Letter {
  const kept = KEPT.filter((name) => message[name] !== undefined).map((name) => [name, message[name]])
  // Leave out the further queues, which have their copies already.
  const isKept = (name: string): boolean => !BROKERS.test(name) && !ROUTING.has(name) && name !== ATTEMPT
  const headers = Object.entries(message.headers ?? {}).filter(([name]) => isKept(name))
  const more = {
    ...(attempt !== undefined && { [ATTEMPT]: attempt }),
    ...(death !== undefined && { [DEATH]: death, [ERROR]: Buffer.from(error ?? []).toString() }),
  }
  const properties: Omit<HeaderFields, 'messageId'> = Object.fromEntries(kept)
  return {
    envelope: {
      ...properties,
      ...(expiration !== undefined && { expiration }),
      ...address,
      durable: true,
      mandatory: true,
      messageId,
      headers: { ...Object.fromEntries(headers), ...more },
    },
    body: bodyOf(message),
  }
}

/** Returns when this driver has sent a message; undefined if another program has sent it. */
export function timeOf(id = ''): WallMillis | undefined {
  const [, time] = OWN_ID.exec(id) ?? []
  return time === undefined ? undefined : Number.parseInt(time, 36)
}

function ownHeaders(headers: Readonly<Record<string, unknown>>): Readonly<Record<string, string>> {
  const names = Object.keys(headers).filter((name) => !name.startsWith(OURS) && !BROKERS.test(name))
  return names.length === 0 ? {} : Object.fromEntries(names.map((name) => [name, textOf(headers[name])]))
}

/** Turns a header into a text, because other programs also use bytes, numbers, tables and lists. */
function textOf(value: unknown): string {
  if (Buffer.isBuffer(value)) return textOfBytes(value)
  return typeof value === 'string' ? value : JSON.stringify(value)
}

function checkHeaderName(name: string): void {
  if (ROUTING.has(name)) {
    throw badArgument('the name of a header', "another name than 'CC' and 'BCC', which RabbitMQ takes for queues", name)
  }
  if (name.length * 3 > HEADER_NAME_BYTES && Buffer.byteLength(name) > HEADER_NAME_BYTES) {
    throw badArgument('the name of a header', `at most ${HEADER_NAME_BYTES} bytes long with RabbitMQ`, name)
  }
}

/** How all drivers name and describe the messages of queues, and their consumers. */

import { badArgument } from '../../base/argument.ts'
import { PARENT_HEADER } from '../../base/binary/headers.ts'
import type { ConsumerStatus, Effect, InspectedMessage, OutgoingMessage } from '../contract.ts'

const MESSAGE_ID = /^(\d{1,5})\.(\d{1,16})$/
const LOW = 100_000_000

/**
 * Writes the id of a message: `shard.number`, where the number is unique in its shard. Only drivers know this format.
 * Applications store ids, so it never changes.
 */
export function messageId(shard: number, number: number): string {
  if (number < LOW) return `${shard}.${number}`
  // V8 writes two small integers three times as fast as one large number.
  const high = Math.floor(number / LOW) | 0
  return `${shard}.${high}${`${(number - high * LOW) | 0}`.padStart(8, '0')}`
}

/**
 * Reads the id of a message.
 *
 * @throws TroupeError `INVALID_ARGUMENT` if the text is malformed or names a shard beyond `shards`
 */
export function readMessageId(id: string, shards: number): { readonly shard: number; readonly number: number } {
  const [, shard, number] = MESSAGE_ID.exec(id) ?? []
  const place = { shard: Number(shard), number: Number(number) }
  if (number !== undefined && place.shard < shards && Number.isSafeInteger(place.number)) return place
  throw badArgument('id', 'the `id` that `send` resolved with', id)
}

const NOTHING_KNOWN = {
  key: '',
  payload: new Uint8Array(0),
  headers: {},
  attempts: 0,
  sentAt: 0,
  dueAt: 0,
  priority: 0,
  death: undefined,
  firstError: undefined,
  lastError: undefined,
  progress: undefined,
} as const

/** Describes a message that is done, of which an engine keeps only the result. */
export function doneMessage(id: string, result: Uint8Array | undefined): InspectedMessage {
  return { ...NOTHING_KNOWN, id, state: 'done', result }
}

/** Copies a dead letter as a new message. It is no child of a flow: the flow regards the dead letter as removed. */
export function movedMessage({ key, payload, priority, headers }: InspectedMessage): OutgoingMessage {
  const { [PARENT_HEADER]: _parent, ...own } = headers
  return { key, payload, headers: own, delay: 0, ttl: Number.POSITIVE_INFINITY, priority, deduplication: undefined }
}

/**
 * The failure record, as JSON, of an attempt to handle a message whose worker exited or hung, and so could not report a
 * failure itself.
 */
export function lossRecord(worker: string, hasEnded: boolean, losses = 0): Uint8Array {
  const what = hasEnded ? 'ended, or lost its connection,' : 'did not extend its lease'
  const message = `${LOSS_WORDS[Math.min(losses, SUSPECT_LOSSES)]}the worker '${worker}' ${what} while it worked on this message`
  return new TextEncoder().encode(JSON.stringify({ name: 'WorkerLost', message }))
}

/** After so many losses in a row, a message, run or call is a suspect. The first one is mostly a deploy or a failover. */
export const SUSPECT_LOSSES = 2
/** A message with so many losses is a prime suspect: it has crashed in its turn. Only its losses cost attempts. */
export const PRIME_LOSSES = 3
/** How the record of the first, second and each further loss begins. */
const LOSS_WORDS = ['', 'once more, ', 'again, ']
const LOSS_STARTS = LOSS_WORDS.map((words) => `{"name":"WorkerLost","message":"${words}`)

/** Reads from the last error of a message how many workers it has lost in a row, up to `PRIME_LOSSES`. */
export function lossesOf(error: Uint8Array | undefined): number {
  if (error === undefined) return 0
  const text = String.fromCharCode(...error.subarray(0, 48))
  return LOSS_STARTS.findLastIndex((start) => text.startsWith(start)) + 1
}

/** Returns one status for each name: a consumer is known to every shard of its queue, and workers may share a name. */
export function mergeConsumers(all: readonly ConsumerStatus[]): readonly ConsumerStatus[] {
  const byName = new Map<string, ConsumerStatus>()
  for (const each of all) {
    const known = byName.get(each.consumer)
    byName.set(each.consumer, {
      consumer: each.consumer,
      lastPollMs: Math.min(each.lastPollMs, known?.lastPollMs ?? Number.POSITIVE_INFINITY),
      unsettled: each.unsettled + (known?.unsettled ?? 0),
      oldestUnsettledMs: Math.max(each.oldestUnsettledMs, known?.oldestUnsettledMs ?? 0),
    })
  }
  return [...byName.values()]
}

/** Marks the first message that a commit sends to the queue and key of its own message: see `isSuccessor`. */
export function withSuccessor(effects: readonly Effect[], queue: string, key: string): readonly Effect[] {
  const at = effects.findIndex((each) => each.type === 'send' && each.queue.name === queue && each.message.key === key)
  const found = effects[at]
  if (found?.type !== 'send') return effects
  return effects.with(at, { ...found, message: { ...found.message, isSuccessor: true } })
}

/**
 * Names the messages that a client has counted, so that its action leaves later ones alone. Ids and times grow within a
 * shard, so the highest id and the latest time of each shard name any number of messages. A client that cannot wait for
 * a count names them by the engine's time instead.
 */

import type { InspectedQueueMessage } from '../../../api/message/queue/inspected-message.ts'
import type { PeekOptions } from '../../../api/message/queue/troupe-queue.ts'
import { badArgument } from '../../../base/argument.ts'
import { allEnded } from '../../../call/steps.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { type Field, optionalText } from '../../operation/field.ts'
import { idOf, lastOf, partsOf, peekListed, type QueuePart, shardsOf } from '../service/messages.ts'

/** The states in the order in which messages pass through them, so that a scan meets a message that moves on. */
const STATES = {
  waiting: ['waiting', 'leased', 'delayed'],
  dead: ['dead'],
  all: ['waiting', 'leased', 'delayed', 'dead'],
} as const
const WATERMARK = /^(?:(\d{1,5})\.)?(\d{1,16})@(\d{1,16}(?:\.\d{1,16})?)$/
const MOMENT = /^until-(\d{1,16})-(\d{1,16})$/

export type What = keyof typeof STATES

export const SHOWN: Field<string | undefined> = optionalText(
  'Only the messages that `GET /api/selection` has counted: `shown` of its last answer.',
)

export class Shown {
  readonly #what: What
  readonly #watermarks = new Map<number | undefined, { readonly number: number; readonly time: number }>()
  /** Stands instead of watermarks: a time, and how many messages the queue had then. */
  readonly #moment: { readonly time: number; readonly total: number } | undefined

  constructor(what: What, text: string) {
    this.#what = what
    const [, until, total] = MOMENT.exec(text) ?? []
    this.#moment = until === undefined ? undefined : { time: Number(until), total: Number(total) }
    for (const watermark of text === 'none' || until !== undefined ? [] : text.split(',')) {
      const [, shard, number, time] = WATERMARK.exec(watermark) ?? []
      if (time === undefined) throw badArgument('shown', '`shown` of an answer of GET /api/selection', text)
      this.#watermarks.set(shard === undefined ? undefined : Number(shard), {
        number: Number(number),
        time: Number(time),
      })
    }
  }

  /** Returns false for a message that is too late to be counted. */
  add(message: InspectedQueueMessage): boolean {
    if (this.#moment !== undefined) return this.has(message)
    const { shard, number } = partsOf(message.id)
    const watermark = this.#watermarks.get(shard) ?? { number: 0, time: 0 }
    this.#watermarks.set(shard, {
      number: Math.max(watermark.number, number),
      time: Math.max(watermark.time, this.#timeOf(message)),
    })
    return true
  }

  has(message: InspectedQueueMessage): boolean {
    if (this.#moment !== undefined) return Math.floor(this.#timeOf(message)) <= this.#moment.time
    const { shard, number } = partsOf(message.id)
    const watermark = this.#watermarks.get(shard)
    return watermark !== undefined && number <= watermark.number && this.#timeOf(message) <= watermark.time
  }

  /** Whether the queue has no message that was sent later. Reads only the first message behind each watermark. */
  async isAll(queue: QueuePart, options: CallOptions): Promise<boolean> {
    if (this.#moment !== undefined) {
      const marked = await this.#marked(queue, this.#moment.time, options)
      return (await marked.isAll(queue, options)) && (await totalOf(queue, this.#what, options)) <= this.#moment.total
    }
    const starts = [{}, ...Array.from(this.#watermarks, ([shard, { number }]) => ({ after: idOf(shard, number) }))]
    for (const state of STATES[this.#what])
      for (const start of starts)
        for await (const message of peekListed(queue, { ...options, ...start, state, limit: 1 }))
          if (!this.has(message)) return false
    return true
  }

  toString(): string {
    if (this.#moment !== undefined) return shownUntil(this.#moment.time, this.#moment.total)
    const watermarks = Array.from(this.#watermarks, ([shard, { number, time }]) => `${idOf(shard, number)}@${time}`)
    return watermarks.join(',') || 'none'
  }

  /** Marks the last message of each shard, unless it came after the moment. */
  async #marked(queue: QueuePart, time: number, options: CallOptions): Promise<Shown> {
    const marked = new Shown(this.#what, 'none')
    for (const state of STATES[this.#what]) {
      const peek = (range: PeekOptions) => peekListed(queue, { ...options, ...range, state })
      const shards = await Array.fromAsync(shardsOf(peek))
      const found = await allEnded(
        shards.map((shard) => lastOf(peek, shard, marked.#watermarks.get(shard)?.number ?? 0)),
      )
      for (const last of found) {
        if (last === undefined || !this.has(last)) continue
        const { shard, number } = partsOf(last.id)
        marked.#watermarks.set(shard, { number, time: time + 1 })
      }
    }
    return marked
  }

  #timeOf({ diedAt, sentAt }: InspectedQueueMessage): number {
    return this.#what === 'dead' ? (diedAt ?? sentAt) : sentAt
  }
}

export function shownUntil(time: number, total: number): string {
  return `until-${Math.floor(time)}-${total}`
}

export async function totalOf(queue: QueuePart, what: What, options: CallOptions): Promise<number> {
  const stats = await queue.stats(options)
  return STATES[what].reduce((sum, state) => sum + stats[state], 0)
}

/** Yields the messages of some states, each with a cursor `state:id` from which a later scan continues. */
export async function* messagesOf(
  queue: QueuePart,
  what: What,
  { after, ...options }: CallOptions & { readonly after: string | undefined },
): AsyncGenerator<readonly [message: InspectedQueueMessage, cursor: string]> {
  const states = STATES[what]
  const [name, id] = after?.split(':') ?? []
  const first = after === undefined ? 0 : (states as readonly unknown[]).indexOf(name)
  if (first < 0) throw badArgument('after', '`next` of the previous answer', after)
  for (const state of states.slice(first)) {
    const start = state === name && id !== undefined ? { after: id } : {}
    for await (const message of peekListed(queue, { ...options, ...start, state }))
      yield [message, `${state}:${message.id}`]
  }
}

/**
 * Counts the deliveries of a message that are no attempts, because the worker gave the message back. JetStream counts
 * these deliveries too, so the stream keeps their number in a small message of its own.
 */

import { ERRORS, type JetStream } from './api.ts'
import type { Deadline } from './deadline.ts'
import type { QueuePlace } from './queue-catalog.ts'
import { unless } from './streams.ts'

interface FoundMessage {
  readonly message: { readonly data?: string }
}

export class Returns {
  readonly #api: JetStream

  constructor(api: JetStream) {
    this.#api = api
  }

  /**
   * Reads and changes the number of returns.
   *
   * @param sequence of the message
   */
  async count({ stream, returned }: QueuePlace, sequence: string, deadline: Deadline): Promise<number> {
    const request = { last_by_subj: `${returned}.${sequence}` }
    const call = this.#api.call<FoundMessage>(`STREAM.MSG.GET.${stream}`, request, deadline)
    const found = await unless(call, ERRORS.noMessage)
    return Number(Buffer.from(found?.message.data ?? '', 'base64').toString()) || 0
  }

  async set({ returned }: QueuePlace, sequence: string, count: number, deadline: Deadline): Promise<void> {
    const headers = this.#api.client.headers()
    // Let this message replace the earlier one of its subject, which has the former number.
    headers.set('Nats-Rollup', 'sub')
    const subject = `${returned}.${sequence}`
    await this.#api.store({ subject, payload: Buffer.from(`${count}`), headers, effect: 'write-once' }, deadline)
  }

  async forget({ stream, returned }: QueuePlace, sequence: string, deadline: Deadline): Promise<void> {
    await this.#api.call(`STREAM.PURGE.${stream}`, { filter: `${returned}.${sequence}` }, deadline)
  }
}

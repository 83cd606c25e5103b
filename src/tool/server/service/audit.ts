/** Keeps the actions that people take through the HTTP API, in a topic of the cluster. */

import { defineTopic } from '../../../api/message/topic.ts'
import type { Troupe } from '../../../api/runtime/troupe.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import type { AuditItem, Page } from '../schema/answer.ts'

const DAY_MS = 86_400_000
const ACTIONS = defineTopic<AuditItem>('troupe/audit', {
  partitions: 1,
  retention: { age: 90 * DAY_MS, count: 10_000 },
})

export class Audit {
  readonly #troupe: Troupe

  constructor(troupe: Troupe) {
    this.#troupe = troupe
  }

  async add(action: AuditItem): Promise<void> {
    await this.#troupe.topic(ACTIONS).publish(action, { timeout: 5_000 })
  }

  /** Returns a page of the audit: the newest actions first. */
  async page(
    { offset, limit }: { readonly offset: number; readonly limit: number },
    options: CallOptions,
  ): Promise<Page<AuditItem>> {
    const topic = this.#troupe.topic(ACTIONS)
    const [partition] = await topic.partitions(options)
    if (partition === undefined) return { items: [], total: 0 }
    const { first, end, records } = partition
    const count = Math.max(0, records - offset)
    // A restored topic has a gap in its offsets, so only reading from the beginning finds the position of a record.
    const skipped = end - first === BigInt(records) ? Math.max(0, count - limit) : 0
    const read = { ...options, partition: 0, from: first + BigInt(skipped), limit: count - skipped }
    const found = count === 0 ? [] : (await topic.peek(read)).slice(-limit)
    return { items: found.map(({ value }) => value).reverse(), total: records }
  }
}

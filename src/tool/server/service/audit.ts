/**
 * Keeps the actions that people take through the HTTP API, in a topic of the cluster. If the engine cannot keep this
 * topic, the server logs each action, and remembers it until it ends.
 */

import { defineTopic, type TroupeTopic } from '../../../api/message/topic.ts'
import type { Troupe } from '../../../api/runtime/troupe.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { ignoreUnsupported } from '../../operation/dataset.ts'
import type { Page } from '../schema/answer/basic.ts'
import type { AuditItem } from '../schema/answer/cluster.ts'

const MOST_ACTIONS = 10_000
const ACTIONS = defineTopic<AuditItem>('troupe/audit', {
  partitions: 1,
  retention: '90d',
  maxRecords: MOST_ACTIONS,
})

interface Range {
  readonly offset: number
  readonly limit: number
}

export class Audit {
  readonly #topic: TroupeTopic<AuditItem> | undefined
  readonly #note: ((action: string) => void) | undefined
  /** The actions that the engine has not taken, the newest first. */
  #unkept: readonly AuditItem[] = []

  /** @param troupe undefined if its engine cannot read the records of a topic back */
  constructor(troupe: Troupe | undefined, note?: (action: string) => void) {
    this.#note = note
    this.#topic = troupe?.topic(ACTIONS)
  }

  async add(action: AuditItem): Promise<void> {
    const publish = async (): Promise<unknown> => this.#topic?.publish(action, { timeout: 5_000 })
    if ((await publish().catch(ignoreUnsupported)) !== undefined) return
    this.#unkept = [action, ...this.#unkept.slice(0, MOST_ACTIONS - 1)]
    this.#note?.(`the engine keeps no audit, so only this log has the action ${JSON.stringify(action)}`)
  }

  /** Returns a page of the audit: the newest actions first. */
  async page(range: Range, options: CallOptions): Promise<Page<AuditItem>> {
    const kept = await this.#read(range, options).catch(ignoreUnsupported)
    return kept ?? { items: this.#unkept.slice(range.offset, range.offset + range.limit), total: this.#unkept.length }
  }

  async #read({ offset, limit }: Range, options: CallOptions): Promise<Page<AuditItem> | undefined> {
    const topic = this.#topic
    if (topic === undefined || this.#unkept.length > 0) return undefined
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

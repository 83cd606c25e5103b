/** Computes the shard of a key, message or lock as an engine would, because limits count in each shard. */

import type { ShardId } from '../../base/identity.ts'
import { isDirectory } from '../../base/key/ranged-name.ts'
import { tenantOf } from '../../base/key/tenant.ts'
import type { OutgoingMessage, QueueRules } from '../../contract/contract.ts'
import { HashSharding } from '../../native/format/sharding/hash.ts'

/**
 * The place of a message that an engine may put into any shard. Nothing else is sure to be in the same shard, unless
 * the engine has only one.
 */
const ANYWHERE = -1

export class MemoryPlaces {
  readonly shards: number
  readonly #sharding: HashSharding

  constructor(shards: number) {
    this.shards = shards
    this.#sharding = new HashSharding(shards)
  }

  ofKey(map: string, key: string): ShardId {
    return this.#sharding.shardOf(map, isDirectory(map) ? (tenantOf(key) ?? key) : key)
  }

  /** @param beside the shard of the message or flow that it is sent with, if any */
  ofMessage(queue: string, { single }: QueueRules, message: OutgoingMessage, beside: number = ANYWHERE): number {
    if (single || this.shards === 1) return this.ofKey(queue, '')
    const key = message.key || message.deduplication?.id
    return key === undefined ? beside : this.ofKey(queue, key)
  }
}

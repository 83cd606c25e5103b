/** Keeps payloads of the log in memory. */

import type { GroupId } from '../../../../base/identity.ts'
import type { LogIndex } from '../../protocol/core.ts'
import { isLocal } from '../local-log.ts'
import type { GroupLog } from './group-log.ts'
import { PayloadQueue } from './payload-queue.ts'
import type { Usage } from './usage.ts'

/**
 * How many bytes of large payloads the cache keeps. A small limit is enough: a follower that is further behind reads
 * large payloads from disk at a good rate, and a node that only passes a large payload on should not keep it in memory.
 */
const LARGE_LIMIT_BYTES: number = 2 * 1024 * 1024

/** The usual size of a slab (a buffer for several payloads) that only one group uses. */
const GROUP_SLAB_BYTES: number = 256 * 1024

export interface Payloads {
  add(group: GroupLog, index: LogIndex, payload: Uint8Array): void
  /** Evicts payloads that need not stay in memory. */
  trim(): void
}

/** Keeps the newest payloads of all groups, up to a number of bytes. */
export class PayloadCache implements Payloads {
  readonly #usage: Usage
  readonly #small: PayloadQueue
  readonly #large: PayloadQueue

  /** @param limit bytes of payloads that are not large */
  constructor(usage: Usage, limit: number) {
    this.#usage = usage
    this.#small = new PayloadQueue(() => usage.smallBytes > limit)
    this.#large = new PayloadQueue(() => usage.largeBytes > Math.min(limit, LARGE_LIMIT_BYTES))
  }

  add(group: GroupLog, index: LogIndex, payload: Uint8Array): void {
    // Only a start reads a local log.
    if (isLocal(group.id)) return
    const queue = this.#usage.isLarge(payload.length) ? this.#large : this.#small
    queue.add(group, index, payload)
  }

  /** Evicts the oldest payloads beyond the limits, except those that are not in a file of the log yet. */
  trim(): void {
    this.#small.trim()
    this.#large.trim()
  }
}

/**
 * Keeps all payloads, for a log without a disk. Each group has its own slabs: in a shared one, a single entry of a quiet
 * group would keep the memory of many removed entries.
 */
export class WholePayloads implements Payloads {
  readonly #queues = new Map<GroupId, PayloadQueue>()

  add(group: GroupLog, index: LogIndex, payload: Uint8Array): void {
    const queue = this.#queues.get(group.id) ?? new PayloadQueue(() => false, GROUP_SLAB_BYTES)
    this.#queues.set(group.id, queue)
    queue.trim()
    queue.add(group, index, payload)
  }

  trim(): void {}
}

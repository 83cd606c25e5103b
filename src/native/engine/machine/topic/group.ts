/** A consumer group: its members share the partitions of a topic, so that each partition has one reader at a time. */

import { assert, required } from '../../../../base/assert.ts'
import { type ByteReader, ByteWriter, malformed } from '../../../../base/binary/bytes.ts'
import { keptFor } from '../../../../contract/convention/retention.ts'
import type { LeaderMicros } from '../../../format/command/batch.ts'
import { LEVEL_0_6, type Level } from '../../../format/command/level.ts'
import { encodeGroupState, GROUP_KEEP_MS, type GroupState, PARTITIONS_LIMIT } from '../../../format/command/topic.ts'

interface Share {
  /** The lease of the member that may read the partition; 0 for none. */
  owner: number
  /** The lease of the member that has yet to yield the revoked partition; 0 for none. */
  yielding: number
  /** The generation in which the current owner got the partition, or in which it was revoked. */
  changed: number
  /** The generation in which the partition was assigned to the lease that may now commit its offset. */
  since: number
  /** The committed offset plus one; 0 for none. */
  committed: number
}

/**
 * Distributes the partitions by sticky and cooperative rebalancing: a member keeps its partitions unless it has more
 * than its part. The excess is revoked in one generation and assigned in a later one, so that two members never read
 * the same partition.
 *
 * Invariant: no partition has both an owner and a member that has yet to yield it.
 */
export class ConsumerGroup {
  readonly key: string
  generation = 0
  /** How long the group keeps its offsets while it has no member. */
  keepMs: number = GROUP_KEEP_MS
  /** When an entry of level 3 or above last found the group in use, by a member or a commit; 0 for never. */
  seen: LeaderMicros = 0
  /** The members of the group, in the order in which they joined. */
  readonly #members: Set<number> = new Set()
  readonly #shares: Share[] = []

  constructor(key: string) {
    this.key = key
  }

  /** The members, and those that have withdrawn and still keep a partition. */
  get leases(): ReadonlySet<number> {
    return new Set([...this.#members, ...this.#shares.flatMap(({ yielding }) => yielding || [])])
  }

  get size(): number {
    return this.leases.size
  }

  /** Whether the group has nothing to remember: no member, and no committed offset. */
  get isBlank(): boolean {
    return this.size === 0 && this.#shares.every(({ committed }) => committed === 0)
  }

  /** When the group will have had no member for as long as it keeps its offsets. */
  expiresAt(level: Level): LeaderMicros {
    const keepMs = level < LEVEL_0_6 ? this.keepMs : keptFor('expires', this.keepMs)
    return this.size === 0 && this.seen > 0 ? this.seen + keepMs * 1000 : Number.POSITIVE_INFINITY
  }

  get offsets(): readonly number[] {
    return this.#shares.map((_, partition) => this.offsetOf(partition))
  }

  offsetOf(partition: number): number {
    return Math.max(0, (this.#shares[partition]?.committed ?? 0) - 1)
  }

  get state(): GroupState {
    const partitions = this.#shares.map(({ owner, yielding, committed }) => {
      // The state can name only members, so it shows no lease that has withdrawn.
      return {
        owner,
        yielding: this.has(yielding) ? yielding : 0,
        committed: committed === 0 ? undefined : committed - 1,
      }
    })
    return { generation: this.generation, members: [...this.#members], partitions }
  }

  has(lease: number): boolean {
    return this.#members.has(lease)
  }

  /** Whether `join` would change anything for this member. */
  wants(lease: number, partitions: number): boolean {
    return !this.#members.has(lease) || partitions > this.#shares.length
  }

  join(lease: number, partitions: number, generation: number): void {
    this.#members.add(lease)
    this.#widen(partitions)
    this.#rebalance(generation)
  }

  /** @param kept a partition that gets no other owner until the lease leaves once more */
  leave(lease: number, generation: number, kept?: number): void {
    this.#members.delete(lease)
    for (const [partition, share] of this.#shares.entries()) {
      if (share.owner !== lease && share.yielding !== lease) continue
      share.owner = 0
      share.yielding = partition === kept ? lease : 0
    }
    this.#rebalance(generation)
  }

  /** Whether `lease` has yet to yield a partition that was revoked up to this generation. */
  canYield(lease: number, upTo: number): boolean {
    return this.#shares.some((share) => share.yielding === lease && share.changed <= upTo)
  }

  yield(lease: number, upTo: number, generation: number): void {
    for (const share of this.#shares) if (share.yielding === lease && share.changed <= upTo) share.yielding = 0
    this.#rebalance(generation)
  }

  /** Whether the member with this lease may commit records that it received in this generation. */
  mayCommit(lease: number, partition: number, received: number): boolean {
    const share = this.#shares[partition]
    return share !== undefined && (share.owner || share.yielding) === lease && share.since <= received
  }

  /**
   * Commits an offset.
   *
   * @param mayGoBack otherwise a lower offset is ignored, because commits may arrive in any order
   */
  commit(partition: number, offset: number, mayGoBack: boolean): void {
    this.#widen(partition + 1)
    const share = required(this.#shares[partition], 'a partition')
    // A snapshot cannot hold a number above the highest safe integer.
    if (mayGoBack || offset >= share.committed) share.committed = Math.min(offset + 1, Number.MAX_SAFE_INTEGER)
  }

  /**
   * Encodes the group: `[generation u53, members u32, lease u53 …, partitions u32, (owner u53, yielding u53, changed
   * u53, since u53, committed u53) …]`
   */
  encode(writer: ByteWriter): void {
    writer.u53(this.generation)
    writer.u32(this.#members.size)
    for (const lease of this.#members) writer.u53(lease)
    writer.u32(this.#shares.length)
    for (const { owner, yielding, changed, since, committed } of this.#shares) {
      for (const number of [owner, yielding, changed, since, committed]) writer.u53(number)
    }
  }

  load(reader: ByteReader): void {
    this.generation = reader.u53()
    for (let left = reader.u32(); left > 0; left--) this.#members.add(reader.u53())
    const partitions = reader.u32()
    if (partitions > PARTITIONS_LIMIT)
      throw malformed(`a consumer group must have at most ${PARTITIONS_LIMIT} partitions, got ${partitions}`)
    while (this.#shares.length < partitions) {
      const [owner, yielding] = [reader.u53(), reader.u53()]
      if (owner !== 0 && !this.has(owner))
        throw malformed('a partition has an owner that is not a member of the consumer group')
      this.#shares.push({ owner, yielding, changed: reader.u53(), since: reader.u53(), committed: reader.u53() })
    }
  }

  get announcement(): Uint8Array {
    const writer = new ByteWriter()
    encodeGroupState(writer, this.state)
    return writer.take()
  }

  #widen(partitions: number): void {
    while (this.#shares.length < partitions) {
      this.#shares.push({ owner: 0, yielding: 0, changed: 0, since: 0, committed: 0 })
    }
  }

  #rebalance(generation: number): void {
    assert(generation > this.generation, 'generations grow')
    this.generation = generation
    const owned = this.#countOwned()
    const parts = this.#partsOf(owned)
    const take = (lease: number, more: number) => owned.set(lease, required(owned.get(lease), 'a member') + more)
    const lacks = (lease: number) => (owned.get(lease) ?? 0) < (parts.get(lease) ?? 0)
    for (const share of this.#shares) {
      if (share.yielding === 0 || !lacks(share.yielding)) continue
      share.owner = share.yielding
      share.yielding = 0
      share.changed = generation
      take(share.owner, 1)
    }
    for (const share of [...this.#shares].reverse()) {
      if (
        share.owner === 0 ||
        required(owned.get(share.owner), 'a member') <= required(parts.get(share.owner), 'a member')
      )
        continue
      take(share.owner, -1)
      share.yielding = share.owner
      share.owner = 0
      share.changed = generation
    }
    const wanting = [...this.#members].filter(lacks)
    for (const share of this.#shares) {
      if (share.owner !== 0 || share.yielding !== 0) continue
      while (wanting[0] !== undefined && !lacks(wanting[0])) wanting.shift()
      const owner = wanting[0]
      if (owner === undefined) return
      take(owner, 1)
      share.owner = owner
      share.changed = generation
      share.since = generation
    }
  }

  #countOwned(): Map<number, number> {
    const owned = new Map<number, number>()
    for (const lease of this.#members) owned.set(lease, 0)
    for (const { owner } of this.#shares) if (owner !== 0) owned.set(owner, required(owned.get(owner), 'a member') + 1)
    return owned
  }

  /** Computes the number of partitions for each member: almost equal, and the larger ones for those that have most. */
  #partsOf(owned: ReadonlyMap<number, number>): Map<number, number> {
    const least = Math.floor(this.#shares.length / Math.max(1, this.#members.size))
    const greater = this.#shares.length - least * this.#members.size
    const byOwned = [...this.#members].sort(
      (a, b) => required(owned.get(b), 'a member') - required(owned.get(a), 'a member'),
    )
    return new Map(byOwned.map((lease, rank) => [lease, rank < greater ? least + 1 : least]))
  }
}

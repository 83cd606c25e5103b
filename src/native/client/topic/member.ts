/** A member of a consumer group: reads the partitions that the group assigns to it. */

import { ByteReader, type ByteWriter } from '../../../base/binary/bytes.ts'
import { isTroupeError } from '../../../base/error.ts'
import type { Millis, Timer } from '../../../base/time.ts'
import { JoinedSignal } from '../../../call/aborts.ts'
import type { Feed, FeedSource } from '../../../call/feed.ts'
import { pause } from '../../../call/pause.ts'
import { standing } from '../../../call/standing.ts'
import type { CallOptions, Change, RecordBatch, SubscribeOptions } from '../../../contract/contract.ts'
import { batchLost, groupDeleted } from '../../../contract/errors.ts'
import {
  decodeGroupState,
  encodeCommit,
  encodeGroupDelete,
  encodeGroupKeep,
  encodeJoin,
  encodeWithdraw,
  encodeYield,
  GROUP_MAP,
  type GroupState,
  MEMBERS,
  TOPIC_COMMAND,
} from '../../format/command/topic.ts'
import { SessionLease } from '../lease/session-lease.ts'
import { commandVerb, type Done } from '../route/body.ts'
import { Operation, type Verb } from '../route/operation.ts'
import { ENDLESS } from '../route/router.ts'
import { feedOf } from '../stream/feed.ts'
import { watch } from '../stream/watch.ts'
import { type BatchHandler, FIRST, PartitionBatch, PartitionReader, type StartOffset } from './partition.ts'
import { mayResume, RETRY_DELAY_MS, type SubscriptionParts } from './subscription.ts'

const JOIN = commandVerb(TOPIC_COMMAND.join)
const YIELD = commandVerb(TOPIC_COMMAND.yield)
const WITHDRAW = commandVerb(TOPIC_COMMAND.withdraw)
const KEEP = commandVerb(TOPIC_COMMAND.groupKeep)
const DELETE = commandVerb(TOPIC_COMMAND.groupDelete)
const COMMIT = commandVerb(TOPIC_COMMAND.commit, { kind: 'topic', operation: 'commit' })
const MEMBER_TTL_MS = 10_000
/** How long a member that leaves its group waits for the confirmation. */
const LEAVE_TIMEOUT_MS = 2000
/** How long a member may handle a batch before it must give up the partition. */
const GRACE_MS = 5000

/** A partition that this member must give up: the generation of the group that requires it, and the latest time. */
interface Yield {
  readonly generation: number
  readonly until: Millis
}

/** A partition that this member of the group owns, or must give up. */
interface Owned {
  readonly reader: PartitionReader
  /** The generation in which this member last got the partition. */
  generation: number
  /** A batch that the consumer has taken and not committed. */
  open: PartitionBatch | undefined
}

export class NativeGroupMember implements FeedSource<RecordBatch>, BatchHandler {
  readonly feed: Feed<RecordBatch>
  readonly #topic: string
  readonly #group: string
  readonly #partitions: number
  readonly #parts: SubscriptionParts
  readonly #options: SubscribeOptions
  readonly #owned = new Map<number, Owned>()
  readonly #over = new AbortController()
  #lease: SessionLease | undefined
  readonly #yields = new Map<number, Yield>()
  #generation = 0
  /** The latest generation of the group for which this subscription has given up all revoked partitions. */
  #yielded = 0
  #grace: Timer | undefined
  /**
   * Whether the topic was deleted since this subscription began. A new group then reads the new topic from its
   * beginning.
   */
  #isAnew = false
  /** The partition of the batch that the consumer has taken last. */
  #taken: number | undefined
  #isWithdrawn = false

  constructor(
    name: { readonly topic: string; readonly group: string; readonly partitions: number },
    options: SubscribeOptions,
    parts: SubscriptionParts,
  ) {
    this.#topic = name.topic
    this.#group = name.group
    this.#partitions = name.partitions
    this.#parts = parts
    this.#options = options
    this.feed = feedOf<RecordBatch>(parts.router, this, options.signal)
  }

  begin(): void {
    this.#options.draining?.addEventListener('abort', this.#withdraw, { once: true })
    this.#run().catch((error: unknown) => this.feed.fail(error))
  }

  /** Leaves the group, so that its offsets can be reset and others get the partitions. */
  end(): Promise<void> {
    this.#options.draining?.removeEventListener('abort', this.#withdraw)
    this.#over.abort()
    this.#loseAll()
    return this.#leave(LEAVE_TIMEOUT_MS)
  }

  taken({ partition }: PartitionBatch): void {
    this.#taken = partition
  }

  /** Leaves the group, and keeps only the partition of the present batch. If that fails, all stay until the end. */
  readonly #withdraw = (): void => {
    const [lease, kept] = [this.#lease, this.#taken]
    if (lease === undefined || kept === undefined) return
    this.#isWithdrawn = true
    this.#yields.clear()
    for (const [partition, { reader }] of this.#owned) {
      if (partition === kept) reader.stop()
      else this.#lose(partition)
    }
    this.#insist(WITHDRAW, lease, (writer) => encodeWithdraw(writer, this.#identity(lease), kept)).catch(() => {})
  }

  received(batch: PartitionBatch): void {
    this.look()
    const owned = this.#owned.get(batch.partition)
    if (owned?.reader !== batch.reader) return
    owned.open = batch
    this.feed.push(batch)
  }

  /** Gives up all partitions if the lease is lost. After a suspension, a timer may not have done so yet. */
  look(): void {
    if (this.#lease?.lost.aborted === true) this.#loseAll()
  }

  /**
   * Deletes the group: it was joined while its topic was being deleted, so it has offsets of the old topic. The members
   * join a new group, which reads the new topic from the start.
   */
  deleted(reader: PartitionReader): void {
    const lease = this.#lease
    if (this.#owned.get(reader.partition)?.reader !== reader || lease === undefined) return
    this.#lose(reader.partition)
    this.#isAnew = true
    const name = { topic: this.#topic, group: this.#group }
    const encode = (writer: ByteWriter): void => encodeGroupDelete(writer, name, MEMBERS.renew)
    this.#insist(DELETE, lease, encode).catch((error: unknown) => this.feed.fail(error))
  }

  async commit(batch: PartitionBatch, options: CallOptions): Promise<void> {
    const owned = this.#owned.get(batch.partition)
    const lease = this.#lease
    if (owned?.reader !== batch.reader || lease === undefined || lease.isOver) throw batchLost(batch)
    const { partition, next } = batch
    const { generation } = owned
    try {
      await this.#commit(lease, { partition, offset: next, generation }, options)
    } catch (error) {
      if (!isTroupeError(error, 'FENCED')) throw error
      // The refusal says nothing about a later assignment of the partition to this member.
      if (this.#owned.get(partition)?.generation === generation) this.#lose(partition)
      throw batchLost(batch)
    }
    if (owned.open === batch) owned.open = undefined
    this.#yieldWhatIsDone()
  }

  async #commit(
    lease: SessionLease,
    place: { readonly partition: number; readonly offset: number; readonly generation: number },
    options: CallOptions,
  ): Promise<void> {
    const value = this.#parts.router.bodies.write((writer) =>
      encodeCommit(writer, { ...this.#identity(lease), ...place }),
    )
    await this.#parts.router.submit(new Operation(COMMIT, { map: this.#topic, shard: lease.shard, value }), options)
  }

  /** Joins the group, and again after each loss of the lease. */
  async #run(): Promise<void> {
    while (!this.#over.signal.aborted && !this.#isWithdrawn) {
      try {
        await this.#parts.prepare()
        await this.#follow()
      } catch (error) {
        if (!this.#over.signal.aborted && !mayResume(error)) throw error
      }
      this.#loseAll()
      // Leave the group, or the old membership would keep its partitions until its lease has run out.
      await this.#leave(MEMBER_TTL_MS)
      await pause(this.#parts.router, RETRY_DELAY_MS)
    }
  }

  async #follow(): Promise<void> {
    const { router } = this.#parts
    const key = `${this.#topic}/${this.#group}`
    await router.whenReady(ENDLESS)
    const shard = router.shardOf(GROUP_MAP, key)
    const lease = await SessionLease.grant(router, shard, MEMBER_TTL_MS, { timeout: MEMBER_TTL_MS })
    this.#lease = lease
    lease.makeEphemeral()
    const ending = new JoinedSignal([this.#over.signal, lease.lost])
    const { signal } = ending
    let changes: AsyncIterator<Change> | undefined
    try {
      // The watch begins before the join, so that no generation is missed.
      const stood = await standing((onStanding) =>
        watch(router, { map: GROUP_MAP, from: key, until: `${key}\0`, shard }, { signal, onStanding }),
      )
      changes = stood.changes
      const value = router.bodies.write((writer) => encodeJoin(writer, this.#identity(lease), this.#partitions))
      await router.submit(new Operation(JOIN, { shard, value }), { signal, timeout: MEMBER_TTL_MS })
      await this.#keep(lease)
      let isMember = false
      for (let next = await stood.first; next.done !== true; next = await changes.next()) {
        if (next.value.type === 'set') {
          const state = decodeGroupState(new ByteReader(next.value.value))
          if (isMember && state.partitions.length === 0) throw groupDeleted(this.#topic, this.#group)
          isMember = true
          await this.#assigned(state, lease)
        }
        // Before the first assignment, a deletion is that of an earlier group of this name.
        else if (isMember) {
          // Once a group has begun to read, it ends only if its topic is deleted.
          this.#isAnew ||= this.#owned.size > 0
          return
        }
      }
    } finally {
      ending.release()
      await changes?.return?.()
    }
  }

  async #keep(lease: SessionLease): Promise<void> {
    const { expires } = this.#options
    if (expires === undefined) return
    const keepMs = Math.min(Math.ceil(expires), Number.MAX_SAFE_INTEGER)
    const value = this.#parts.router.bodies.write((writer) => encodeGroupKeep(writer, this.#identity(lease), keepMs))
    await this.#parts.router.submit(new Operation(KEEP, { shard: lease.shard, value }), { timeout: MEMBER_TTL_MS })
  }

  /** Handles a new assignment: first the partitions that this member must give up within `GRACE_MS`. */
  async #assigned(state: GroupState, lease: SessionLease): Promise<void> {
    if (this.#isWithdrawn) return
    this.#generation = state.generation
    const given: [partition: number, committed: number | undefined][] = []
    for (const [partition, { owner, yielding, committed }] of state.partitions.entries()) {
      const owned = this.#owned.get(partition)
      if (yielding === lease.id) {
        this.#isToYield(partition)
        continue
      }
      const wasToYield = this.#yields.delete(partition)
      if (owner !== lease.id) this.#lose(partition)
      else if (owned === undefined) given.push([partition, committed])
      else if (wasToYield) {
        // The partition stays with this member after all. Continue where it stopped, because its last commit may be
        // newer than the announced one. If the member has yielded already, the group refuses the old generation.
        owned.generation = state.generation
        owned.reader.begin()
      }
    }
    this.#yieldWhatIsDone()
    const taken = await Promise.allSettled(
      given.map(([partition, committed]) => this.#take(partition, committed, lease)),
    )
    for (const take of taken) if (take.status === 'rejected') throw take.reason
  }

  /**
   * Stops reading a partition that this subscription must give up. It has `GRACE_MS` for that, even if the group
   * changes again meanwhile.
   */
  #isToYield(partition: number): void {
    if (this.#yields.has(partition)) return
    this.#yields.set(partition, { generation: this.#generation, until: this.#parts.router.clock.now() + GRACE_MS })
    this.#owned.get(partition)?.reader.stop()
  }

  /** Starts to read a partition. A new group commits its first offset at once, to continue there after a pause. */
  async #take(partition: number, committed: number | undefined, lease: SessionLease): Promise<void> {
    const beginning = (): Promise<StartOffset> | StartOffset =>
      this.#isAnew ? FIRST : this.#parts.beginning(this.#topic, partition)
    const from = committed === undefined ? await beginning() : { offset: committed, newest: 0 }
    if (committed === undefined) {
      await this.#commit(lease, { partition, offset: from.offset, generation: this.#generation }, {})
    }
    if (!this.#over.signal.aborted) this.#read(partition, from)
  }

  #read(partition: number, from: StartOffset): void {
    const shard = this.#parts.shardOf(this.#topic, partition)
    const { batch, onSkipped } = this.#options
    const place = { topic: this.#topic, partition, shard, from, partitions: this.#partitions, batch, onSkipped }
    const reader = new PartitionReader(place, this.#parts.router, this)
    this.#owned.set(partition, { reader, generation: this.#generation, open: undefined })
    reader.begin()
  }

  /** Gives up the partitions of a generation together, once their batches are handled or their time is over. */
  #yieldWhatIsDone(): void {
    const { clock, scheduler } = this.#parts.router
    const lease = this.#lease
    this.#grace?.cancel()
    if (lease === undefined) return
    const now = clock.now()
    const isHandled = ([partition, { until }]: [number, Yield]): boolean =>
      until > now && this.#owned.get(partition)?.open !== undefined
    const waiting = [...this.#yields].filter(isHandled).map(([, each]) => each)
    if (waiting.length > 0) {
      this.#grace = scheduler.at(Math.min(...waiting.map(({ until }) => until)), () => this.#yieldWhatIsDone())
    }
    const below = Math.min(...waiting.map(({ generation }) => generation))
    const done = [...this.#yields].filter(([, { generation }]) => generation < below)
    // A partition without an open batch is kept in case it is assigned to this member again: everything that was read
    // is committed.
    for (const [partition] of done) if (this.#owned.get(partition)?.open !== undefined) this.#lose(partition)
    const upTo = Math.max(0, ...done.map(([, { generation }]) => generation))
    if (upTo <= this.#yielded) return
    this.#yielded = upTo
    const encode = (writer: ByteWriter): void => encodeYield(writer, this.#identity(lease), upTo)
    this.#insist(YIELD, lease, encode).catch((error: unknown) => this.feed.fail(error))
  }

  /** Sends a command to the group until that succeeds, or the lease is over and with it the membership. */
  async #insist(verb: Verb<Done>, lease: SessionLease, encode: (writer: ByteWriter) => void): Promise<void> {
    while (!lease.isOver) {
      try {
        await this.#parts.router.ask(verb, lease.shard, { timeout: GRACE_MS }, encode)
        return
      } catch (error) {
        if (!mayResume(error)) throw error
      }
      await pause(this.#parts.router, RETRY_DELAY_MS)
    }
  }

  #lose(partition: number): void {
    const owned = this.#owned.get(partition)
    if (owned === undefined) return
    this.#owned.delete(partition)
    owned.reader.lose()
    this.feed.drop((batch) => batch instanceof PartitionBatch && batch.reader === owned.reader)
  }

  /**
   * Leaves the group by ending the lease. The partitions then go to other members, at the latest when the lease runs
   * out.
   */
  async #leave(timeout: Millis): Promise<void> {
    await this.#lease?.end({ timeout }).catch(() => {})
  }

  #loseAll(): void {
    this.#grace?.cancel()
    this.#yields.clear()
    this.#yielded = 0
    for (const partition of this.#owned.keys()) this.#lose(partition)
  }

  #identity(lease: SessionLease): { readonly topic: string; readonly group: string; readonly lease: number } {
    return { topic: this.#topic, group: this.#group, lease: lease.id }
  }
}

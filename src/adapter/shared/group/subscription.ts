/** Reads a topic as a member of a consumer group, for engines that have no such groups themselves. */

import { TroupeError } from '../../../base/error.ts'
import type { Millis } from '../../../base/time.ts'
import type { JoinedSignal } from '../../../call/aborts.ts'
import { Feed } from '../../../call/feed.ts'
import type { CallOptions, RecordBatch, SubscribeOptions } from '../../../contract/contract.ts'
import { type Calls, orAborted } from '../calls.ts'
import { GroupMember, type GroupOptions } from './member.ts'
import type { Start } from './state.ts'

/** How long a subscription that ends tries to tell its group. */
const LEAVE_MS: Millis = 2000
const LATE = 'the consumer group did not store the offset within the `timeout` of the call: check the engine'

/** The parts of a driver that a subscription uses. */
export interface GroupParts extends Pick<GroupOptions, 'topic' | 'store' | 'starts' | 'wallTime'> {
  readonly calls: Calls
  /** Reads one partition until the signal aborts. */
  readonly read: (partition: number, from: Start, signal: AbortSignal) => AsyncIterable<RecordBatch>
}

/** The driver, which ends its open subscriptions when it closes. */
interface Owner {
  readonly begun: () => void
  readonly ended: () => void
}

/** A batch that waits until the application asks for it. */
interface Ready {
  readonly batch: RecordBatch
  readonly lost: AbortSignal
  /** Lets the reader of the partition go on, also when the partition is lost. */
  readonly taken: () => void
}

export class GroupSubscription implements AsyncIterator<RecordBatch, undefined> {
  readonly #parts: GroupParts
  readonly #options: SubscribeOptions
  readonly #owner: Owner
  readonly #member: GroupMember
  readonly #reading = new Map<number, AbortController>()
  #ready: Ready[] = []
  #end: JoinedSignal | undefined
  #left: Promise<unknown> = Promise.resolve()
  readonly #feed = new Feed<RecordBatch>({
    begin: () => this.#begin(),
    end: () => this.#finish(),
  })

  constructor(parts: GroupParts, group: string, options: SubscribeOptions, owner: Owner) {
    this.#parts = parts
    this.#owner = owner
    this.#options = options
    this.#member = new GroupMember({
      ...parts,
      group,
      keepMs: options.expires,
      gained: (partition, from) => this.#gain(partition, from),
      lost: (partition) => this.#lose(partition),
    })
  }

  get topic(): string {
    return this.#parts.topic
  }

  next(): Promise<IteratorResult<RecordBatch, undefined>> {
    const next = this.#feed.next()
    this.#serve()
    return next
  }

  /** Resolves when the group knows that this member has left, or could not be told in time. */
  async return(): Promise<IteratorResult<RecordBatch, undefined>> {
    const end = await this.#feed.return()
    await this.#left
    return end
  }

  /** Ends the subscription with an error, and resolves like `return`. */
  async fail(error: unknown): Promise<void> {
    this.#feed.fail(error)
    await this.#left
  }

  #begin(): void {
    const end = this.#parts.calls.follow(this.#options.signal)
    this.#end = end
    this.#owner.begun()
    end.signal.addEventListener('abort', () => void this.fail(end.signal.reason), { once: true })
    this.#member.run().catch((error: unknown) => this.fail(error))
  }

  #finish(): void {
    if (this.#end === undefined) return
    this.#end.release()
    this.#left = this.#member.leave(AbortSignal.timeout(LEAVE_MS)).catch(() => undefined)
    void this.#left.then(this.#owner.ended)
  }

  #gain(partition: number, from: Start): void {
    const lost = new AbortController()
    this.#reading.set(partition, lost)
    this.#read(partition, from, lost.signal).catch((error: unknown) => {
      if (!lost.signal.aborted) void this.fail(error)
    })
  }

  #lose(partition: number): void {
    const message = `this subscription has lost partition ${partition} of '${this.#parts.topic}': stop handling this batch`
    this.#reading.get(partition)?.abort(new TroupeError('LEASE_LOST', message))
    this.#reading.delete(partition)
    const ready = this.#ready
    this.#ready = ready.filter(({ lost }) => !lost.aborted)
    for (const { lost, taken } of ready) if (lost.aborted) taken()
  }

  async #read(partition: number, from: Start, lost: AbortSignal): Promise<void> {
    for await (const batch of this.#parts.read(partition, from, lost)) {
      if (lost.aborted) return
      await new Promise<void>((taken) => {
        this.#ready.push({ batch, lost, taken })
        this.#serve()
      })
    }
  }

  #serve(): void {
    while (this.#feed.isWaiting) {
      const ready = this.#ready.shift()
      if (ready === undefined) return
      this.#feed.push(this.#batch(ready))
      ready.taken()
    }
  }

  #batch({ batch, lost }: Ready): RecordBatch {
    const { topic, partition, records } = batch
    const next = Number(records.at(-1)?.offset ?? -1n) + 1
    return {
      topic,
      partition,
      records,
      lost,
      // Ask only when the application does, because some engines cannot tell.
      get lag() {
        return batch.lag
      },
      commit: (options: CallOptions) =>
        this.#parts.calls.run(options, (end) => orAborted(this.#member.commit(partition, next), end), LATE),
    }
  }
}

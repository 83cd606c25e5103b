/**
 * Recognises a batch that crashes the members of its group. After a crash, that batch is the first of its partition. So a
 * member marks only these batches while it works on them. See decision 114.
 */

import { type Pauses, pauseLength } from '../../../base/backoff.ts'
import type { Millis } from '../../../base/time.ts'
import { JoinedSignal } from '../../../call/aborts.ts'
import { waitAtMost } from '../../data/waiting.ts'
import type { MessageParts, Working } from '../parts.ts'
import type { Permit } from '../solitude.ts'
import type { TopicBatch } from '../topic.ts'

const MARKS = 'troupe/group/begun'
const KEEP_MS: Millis = 3_600_000
/** The marks only protect other work, so a member does not wait long for them. */
const CALL = { timeout: 1000 } as const
/** The pauses after the crashes of a batch that ran alone. Other partitions go on meanwhile. */
const PAUSES: Pauses = { firstMs: 2000, longestMs: 300_000 }
/** The pause of a partition whose batch has not got the permit. Each pause ends with a rebalance of the group. */
const BUSY_MS: Millis = 10_000
/** An error that leaves the loop ends the process within this time, unless somebody catches it. */
const EXIT_MS: Millis = 1000

/** The offset of the batch, how often it has begun without an end, and the program that has begun it last. */
type BatchMark = readonly [offset: bigint, begun: number, program: number]

export class FirstBatches {
  /** Resolves when the last mark is removed. */
  ended: Promise<unknown> | undefined
  readonly #parts: MessageParts
  readonly #group: string
  readonly #signals: readonly (AbortSignal | undefined)[]
  readonly #seen = new Set<number>()
  /** When the pause of each partition ends. The member drops its batches meanwhile. */
  readonly #paused = new Map<number, Millis>()
  /** The partitions that have had their pause. */
  readonly #rested = new Set<number>()
  #key: string | undefined
  #permit: Permit | undefined

  /** @param signals end the wait before a batch */
  constructor(parts: MessageParts, group: string, signals: readonly (AbortSignal | undefined)[]) {
    this.#signals = signals
    this.#parts = parts
    this.#group = group
  }

  /** When the first pause ends; undefined if no partition has one. */
  get resumesAt(): Millis | undefined {
    return this.#paused.size === 0 ? undefined : Math.min(...this.#paused.values())
  }

  isPaused(partition: number): boolean {
    return this.#paused.has(partition)
  }

  /** Ends the pauses that are over. The member must then read its partitions again from their last commits. */
  resume(now: Millis): void {
    for (const [partition, end] of this.#paused) {
      if (end > now) continue
      this.#paused.delete(partition)
      this.#seen.delete(partition)
      this.#rested.add(partition)
    }
  }

  /** Whether the application may work on this batch. */
  admit(batch: TopicBatch<unknown>): Promise<boolean> | boolean {
    const offset = batch.records[0]?.offset
    if (offset === undefined || this.#seen.has(batch.partition)) return !this.isPaused(batch.partition)
    this.#seen.add(batch.partition)
    const over = new JoinedSignal(this.#signals)
    // The engine may have no maps, or the program no right to use them.
    return this.#admit(batch, offset, over.signal)
      .catch(() => true)
      .finally(() => over.release())
  }

  /** Notes that the application is done with its batch. */
  end(): void {
    const key = this.#key
    this.#key = undefined
    this.#permit?.end()
    if (key !== undefined) this.ended = this.#maps.delete(MARKS, key, CALL).catch(() => {})
  }

  /** Notes that the application has left its loop, perhaps by an error. */
  leave(): void {
    const { clock, scheduler, workers } = this.#parts
    this.#permit?.end()
    if (this.#key === undefined) return
    const close = async (): Promise<void> => {
      timer.cancel()
      workers.delete(leaving)
      this.end()
      await this.ended
    }
    const leaving: Working = { drain: close, close }
    const timer = scheduler.at(clock.now() + EXIT_MS, () => void close())
    workers.add(leaving)
  }

  get #maps(): MessageParts['driver']['maps'] {
    return (this.#parts.untraced ?? this.#parts.driver).maps
  }

  async #admit({ topic, partition }: TopicBatch<unknown>, offset: bigint, signal: AbortSignal): Promise<boolean> {
    const { clock, codec, solitude, log } = this.#parts
    const key = `${partition}/${this.#group}/${topic}`
    const { value } = await this.#maps.get(MARKS, key, CALL)
    const [marked, begun = 0, program] = value === undefined ? [] : (codec.decode(value) as BatchMark)
    const crashes = marked === offset && program !== solitude.id ? begun : 0
    if (crashes > 1 && !this.#rested.has(partition)) {
      const pauseMs = pauseLength(PAUSES, crashes - 2)
      const message = `group '${this.#group}' has lost its program ${crashes} times at offset ${offset} of partition ${partition}, and tries again in ${pauseMs} ms: correct the code, or move the group with \`reset\``
      log?.add({ level: 'error', module: `topic:${topic}`, code: 'BATCH_CRASHES', message })
      this.#paused.set(partition, clock.now() + pauseMs)
      return false
    }
    if (crashes > 0 && !signal.aborted) {
      const given = new Promise<void>((resolve) => {
        this.#permit = solitude.ask(crashes - 1, resolve)
      })
      await waitAtMost(this.#parts, CALL.timeout, given, signal)
    }
    if (signal.aborted) return crashes === 0
    if (crashes > 0 && this.#permit?.isGiven !== true) {
      this.#permit?.end()
      this.#paused.set(partition, clock.now() + BUSY_MS)
      return false
    }
    this.#key = key
    const mark: BatchMark = [offset, crashes + 1, solitude.id]
    await this.#maps.set(MARKS, key, codec.encode(mark), { ...CALL, ttl: KEEP_MS })
    return true
  }
}

/** Sends telemetry to a collector in batches. A collector that is away or slow costs a limited amount of memory. */

import { type Pauses, pauseLength, withJitter } from '../../base/backoff.ts'
import type { Random } from '../../base/random.ts'
import type { Millis, TimePorts, Timer } from '../../base/time.ts'

/** The collector's answer to a batch. */
export type Outcome =
  /** The collector has the batch, except for `lost` items. */
  | { readonly type: 'done'; readonly lost: number; readonly reason?: string }
  /** The collector does not answer, or has no time: the batch is sent again, after `pauseMs` if that is given. */
  | { readonly type: 'unavailable'; readonly pauseMs?: Millis; readonly reason: string }

export interface ExportPorts<Item> extends TimePorts {
  readonly random: Random
  /** Sends a batch. It never rejects, and ends soon after the signal has aborted. */
  send(batch: readonly Item[], signal: AbortSignal): Promise<Outcome>
  bytesOf(item: Item): number
  /** Counts items that the collector never gets. */
  lose(items: number): void
  /** Tells the people who run the program that deliveries fail. */
  warn(reason: string): void
}

/** How items are gathered and sent. */
export interface Batching {
  /** How long the first item waits for others, unless they fill a batch. Default: a second. */
  readonly delayMs?: Millis | undefined
  /** How long the collector may take to answer. Default: 10 s. */
  readonly timeoutMs?: Millis | undefined
  /** The most items that wait. Default: only their size is limited. */
  readonly mostWaiting?: number | undefined
  /** The most items of a batch. Default: 512. */
  readonly batchSize?: number | undefined
}

const MAX_WAITING_BYTES = 16 * 1024 * 1024
const MAX_BATCH_BYTES = 1024 * 1024
const PAUSES: Pauses = { firstMs: 1_000, longestMs: 60_000 }
/** The least time between two warnings about a collector that fails again and again. */
const WARNING_PAUSE_MS: Millis = 600_000

export class ExportQueue<Item> {
  readonly #ports: ExportPorts<Item>
  readonly #delayMs: Millis
  readonly #timeoutMs: Millis
  readonly #mostWaiting: number
  readonly #batchSize: number
  /** The oldest first. */
  #waiting: Item[] = []
  #waitingBytes = 0
  #timer: Timer | undefined
  /** The batch that is being sent. */
  #sending: { readonly sent: Promise<void>; readonly abort: AbortController } | undefined
  #failures = 0
  #isClosed = false
  #warnedAt: Millis = Number.NEGATIVE_INFINITY

  constructor(ports: ExportPorts<Item>, batching: Batching = {}) {
    this.#ports = ports
    this.#delayMs = batching.delayMs ?? 1_000
    this.#timeoutMs = batching.timeoutMs ?? 10_000
    this.#mostWaiting = batching.mostWaiting ?? Number.POSITIVE_INFINITY
    this.#batchSize = Math.min(batching.batchSize ?? 512, this.#mostWaiting)
  }

  /** Adds items for the next batch, without waiting. If too many items wait, the oldest ones are lost. */
  add(items: readonly Item[]): void {
    for (const item of items) {
      this.#waiting.push(item)
      this.#waitingBytes += this.#ports.bytesOf(item)
    }
    this.#shed()
    // A full batch leaves at once, unless the collector needs a pause.
    if (this.#isFull() && this.#failures === 0) {
      this.#timer?.cancel()
      this.#timer = undefined
    }
    this.#schedule(this.#isFull() ? 0 : this.#delayMs)
  }

  /** Sends the items that wait, if the collector takes them within `timeoutMs`. The others are lost. */
  async close(timeoutMs: Millis): Promise<void> {
    const { clock, scheduler } = this.#ports
    this.#isClosed = true
    this.#timer?.cancel()
    let isLate = false
    const limit = scheduler.at(clock.now() + timeoutMs, () => {
      isLate = true
      this.#sending?.abort.abort()
    })
    await this.#sending?.sent
    // Stop at the first failure, because there is no time for a second attempt.
    for (this.#failures = 0; this.#waiting.length > 0 && this.#failures === 0 && !isLate;) await this.#send()
    limit.cancel()
    if (this.#waiting.length > 0) this.#ports.lose(this.#waiting.length)
    this.#waiting = []
  }

  #isFull(): boolean {
    return this.#waiting.length >= this.#batchSize || this.#waitingBytes >= MAX_BATCH_BYTES
  }

  #schedule(pauseMs: Millis): void {
    if (this.#isClosed || this.#timer !== undefined || this.#sending !== undefined || this.#waiting.length === 0) return
    const { clock, scheduler } = this.#ports
    this.#timer = scheduler.at(clock.now() + pauseMs, () => {
      this.#timer = undefined
      void this.#send()
    })
  }

  #send(): Promise<void> {
    const { clock, scheduler } = this.#ports
    const batch = this.#take()
    const abort = new AbortController()
    const limit = scheduler.at(clock.now() + this.#timeoutMs, () => abort.abort())
    const sent = this.#ports.send(batch, abort.signal).then((outcome) => {
      limit.cancel()
      this.#sending = undefined
      this.#schedule(this.#settle(batch, outcome))
    })
    this.#sending = { sent, abort }
    return sent
  }

  /** Takes note of the collector's answer to a batch, and returns the pause before the next batch. */
  #settle(batch: readonly Item[], outcome: Outcome): Millis {
    if (outcome.reason !== undefined) this.#warn(outcome.reason)
    if (outcome.type === 'done') {
      if (outcome.lost > 0) this.#ports.lose(outcome.lost)
      this.#failures = 0
      return this.#isFull() ? 0 : this.#delayMs
    }
    this.#waiting = [...batch, ...this.#waiting]
    for (const item of batch) this.#waitingBytes += this.#ports.bytesOf(item)
    this.#shed()
    return Math.max(outcome.pauseMs ?? 0, withJitter(pauseLength(PAUSES, this.#failures++), this.#ports.random))
  }

  #take(): readonly Item[] {
    let bytes = 0
    let count = 0
    for (const item of this.#waiting) {
      const size = this.#ports.bytesOf(item)
      if (count === this.#batchSize || (count > 0 && bytes + size > MAX_BATCH_BYTES)) break
      bytes += size
      count++
    }
    this.#waitingBytes -= bytes
    return this.#waiting.splice(0, count)
  }

  /** Forgets the oldest items if they are too many, or take too much memory. */
  #shed(): void {
    let count = 0
    for (const item of this.#waiting) {
      if (this.#waitingBytes <= MAX_WAITING_BYTES && this.#waiting.length - count <= this.#mostWaiting) break
      this.#waitingBytes -= this.#ports.bytesOf(item)
      count++
    }
    if (count === 0) return
    this.#waiting.splice(0, count)
    this.#ports.lose(count)
  }

  #warn(reason: string): void {
    const now = this.#ports.clock.now()
    if (now - this.#warnedAt < WARNING_PAUSE_MS) return
    this.#warnedAt = now
    this.#ports.warn(reason)
  }
}

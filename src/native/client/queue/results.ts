/**
 * Waits for the results of messages, with one watch for each queue and shard. The watch brings a short result. For any other
 * it wakes the call, which then reads it.
 */

import { TroupeError } from '../../../base/error.ts'
import { DEFAULT_TIMEOUT_MS, type Millis, type Timer } from '../../../base/time.ts'
import { atDeadline, timeLeft } from '../../../call/deadlines.ts'
import { orAborted } from '../../../call/pause.ts'
import type { CallOptions, Change, InspectedMessage } from '../../../contract/contract.ts'
import { deadLetter } from '../../../contract/errors.ts'
import { numberOfResult, RESULT_MAP, resultKey } from '../../format/command/queue.ts'
import type { Router } from '../route/router.ts'
import { watch } from '../stream/watch.ts'

/**
 * How often waiting callers look at their message without an event. A message that ends without a result causes no
 * event for a watch.
 */
const LOOK_MS: Millis = 1000
/** How long a caller waits for an event before its first look, if the message is probably not done yet. */
const FIRST_LOOK_MS: Millis = 50

export interface Awaited {
  readonly queue: string
  readonly shard: number
  readonly number: number
  readonly id: string
  readonly inspect: (options: CallOptions) => Promise<InspectedMessage | undefined>
}

export class ResultWaits {
  readonly #router: Router
  readonly #watches = new Map<string, ResultWatch>()

  constructor(router: Router) {
    this.#router = router
  }

  async wait(awaited: Awaited, options: CallOptions): Promise<Uint8Array | undefined> {
    const { clock } = this.#router
    const { queue, shard, number, id } = awaited
    const deadline = clock.now() + (options.timeout ?? DEFAULT_TIMEOUT_MS)
    const name = `${shard} ${queue}`
    const begin = (): ResultWatch => new ResultWatch(this.#router, { queue, shard }, () => this.#watches.delete(name))
    const results = this.#watches.getOrInsertComputed(name, begin)
    const waiter = results.join(resultKey(queue, number))
    try {
      if (results.isAhead(number))
        await this.#woken(waiter, Math.min(clock.now() + FIRST_LOOK_MS, (clock.now() + deadline) / 2), options.signal)
      if (waiter.result !== undefined) return waiter.result
      // After a blocked event loop, news that came in time leads to one more look.
      do {
        waiter.isWoken = false
        const now = clock.now()
        const looked = awaited.inspect({ ...options, timeout: timeLeft(deadline, now) })
        const found = await new Promise<InspectedMessage | undefined>((resolve, reject) => {
          waiter.brought = () => resolve(undefined)
          looked.then(resolve, reject)
        })
        if (waiter.result !== undefined) return waiter.result
        if (found === undefined || found.state === 'done' || found.state === 'dead') results.missed()
        if (found === undefined || found.state === 'done') return found?.result
        if (found.state === 'dead') throw deadLetter(queue, found)
        if (now >= deadline) break
        await this.#woken(waiter, deadline, options.signal)
        if (waiter.result !== undefined) return waiter.result
      } while (waiter.isWoken)
      throw new TroupeError(
        'TIMEOUT',
        `message ${id} of '${queue}' was not done when the timeout passed: ask for its result again`,
      )
    } finally {
      results.leave(waiter)
    }
  }

  /** Resolves when the waiter is woken, or at the deadline. */
  async #woken(waiter: Waiter, deadline: Millis, signal: AbortSignal | undefined): Promise<void> {
    if (waiter.isWoken) return
    const timer = atDeadline(this.#router, deadline, () => waiter.wake?.())
    try {
      await orAborted(new Promise<void>((resolve) => (waiter.wake = resolve)), signal)
    } finally {
      timer.cancel()
    }
  }
}

/** A caller that waits for the result of one message. */
interface Waiter {
  readonly key: string
  isWoken: boolean
  wake: (() => void) | undefined
  /** The result, once the watch has brought it. A look that is under way then ends at once. */
  result?: Uint8Array
  brought?: () => void
}

/** Stays until a regular look finds no waiter, so that a caller who asks again and again needs only one. */
class ResultWatch {
  readonly #router: Router
  readonly #changes: AsyncIterable<Change>
  readonly #waiters = new Map<string, Set<Waiter>>()
  readonly #end = new AbortController()
  readonly #onEnd: () => void
  /** The number of the newest message whose result the watch has brought, since a look last found a message ended. */
  #newest: number | undefined
  #look: Timer | undefined
  #isFollowing = false

  constructor(router: Router, { queue, shard }: Pick<Awaited, 'queue' | 'shard'>, onEnd: () => void) {
    this.#onEnd = onEnd
    this.#router = router
    const range = { map: RESULT_MAP, from: `${queue}\0`, until: `${queue}\x01`, shard }
    this.#changes = watch(router, range, { signal: this.#end.signal })
    void this.#follow()
    this.#lookLater()
  }

  join(key: string): Waiter {
    const waiter: Waiter = { key, isWoken: false, wake: undefined }
    const waiters = this.#waiters.get(key) ?? new Set()
    this.#waiters.set(key, waiters.add(waiter))
    return waiter
  }

  /** Whether a message was sent after all whose results have come. Then its own result is probably still to come. */
  isAhead(number: number): boolean {
    return this.#newest !== undefined && number > this.#newest
  }

  /** Notes that a message had ended without an event for its waiter. The next ones may have done so too. */
  missed(): void {
    this.#newest = undefined
  }

  leave(waiter: Waiter): void {
    const waiters = this.#waiters.get(waiter.key)
    waiters?.delete(waiter)
    if (waiters?.size === 0) this.#waiters.delete(waiter.key)
    if (!this.#isFollowing) this.#endIfIdle()
  }

  #endIfIdle(): boolean {
    if (this.#waiters.size > 0 || this.#end.signal.aborted) return false
    this.#end.abort()
    this.#look?.cancel()
    this.#onEnd()
    return true
  }

  /**
   * Wakes a waiter when the watch reports its message. If the watch fails, all waiters wake up and read their results,
   * and the next regular check starts another watch.
   */
  async #follow(): Promise<void> {
    if (this.#isFollowing) return
    this.#isFollowing = true
    try {
      for await (const change of this.#changes) {
        this.#newest = Math.max(this.#newest ?? 0, numberOfResult(change.key))
        this.#wake(this.#waiters.get(change.key), change.type === 'set' ? change.value : undefined)
      }
    } catch {
      // If the driver has closed, the waiters get the error when they read their results.
      this.#wakeAll()
    }
    this.#isFollowing = false
    this.missed()
    this.#endIfIdle()
  }

  #lookLater(): void {
    const { clock, scheduler } = this.#router
    this.#look = scheduler.at(clock.now() + LOOK_MS, () => {
      if (this.#endIfIdle()) return
      void this.#follow()
      this.#wakeAll()
      this.#lookLater()
    })
  }

  #wakeAll(): void {
    for (const waiters of this.#waiters.values()) this.#wake(waiters)
  }

  #wake(waiters: ReadonlySet<Waiter> | undefined, result?: Uint8Array): void {
    for (const waiter of waiters ?? []) {
      if (result !== undefined) {
        waiter.result = result
        waiter.brought?.()
      }
      waiter.isWoken = true
      waiter.wake?.()
    }
  }
}

/** Limits the reports of progress that leave a thread, because a loop can make millions without awaiting one. */

import type { Millis } from '../../base/time.ts'

const PERIOD_MS: Millis = 100
/** So many reports of a period leave at once, because their thread may not yield for a long time. */
const AT_ONCE = 5

export class PacedProgress {
  /** The report that waits for the answer to an earlier one. It sends the latest value. */
  waiting: Promise<void> | undefined
  readonly #send: (value: Uint8Array) => Promise<void>
  #latest: Uint8Array = new Uint8Array()
  #sent = Promise.resolve()
  #periodEnd = 0
  #left = 0

  constructor(send: (value: Uint8Array) => Promise<void>) {
    this.#send = send
  }

  report(value: Uint8Array, now: Millis): Promise<void> {
    this.#latest = value
    if (now >= this.#periodEnd) {
      this.#periodEnd = now + PERIOD_MS
      this.#left = AT_ONCE
    }
    if (this.#left-- > 0) return this.#sendLatest()
    this.waiting ??= optional(this.#sendLater())
    return this.waiting
  }

  async #sendLater(): Promise<void> {
    await Promise.allSettled([this.#sent])
    this.waiting = undefined
    return this.#sendLatest()
  }

  #sendLatest(): Promise<void> {
    this.#sent = this.#send(this.#latest)
    return this.#sent
  }
}

/** Marks a promise that nobody needs to await. Its late failure must not end the attempt of another message. */
export function optional<Value>(promise: Promise<Value>): Promise<Value> {
  promise.catch(() => {})
  return promise
}

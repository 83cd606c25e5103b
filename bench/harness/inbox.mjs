/** Keeps pushed messages until the workers of a closed loop ask for them, one at a time. */

import { VALUE_BYTES } from './built.mjs'

/** Workers that wait fail after so long without any message. */
const SILENCE_MS = 10_000
const FILLERS = 512

/** @typedef {(() => Promise<unknown> | undefined) | undefined} Settle */

export class Inbox {
  /** @type {Settle[]} */
  #arrived = []
  /** @type {((settle: Settle) => void)[]} */
  #waiting = []
  /** @type {NodeJS.Timeout | undefined} */
  #silence
  #heard = 0

  /**
   * Adds a message.
   * @param {Settle} settle acknowledges the message; the worker that takes the message calls it
   */
  push(settle) {
    this.#heard += 1
    const waiting = this.#waiting.shift()
    if (waiting === undefined) this.#arrived.push(settle)
    else waiting(settle)
  }

  /**
   * Adds several messages that are acknowledged together with the last one. Resolves after that.
   * @param {number} count
   * @param {() => Promise<unknown>} settle
   */
  pushAll(count, settle) {
    return new Promise((resolve, reject) => {
      for (let at = 1; at < count; at++) this.push(undefined)
      this.push(() => settle().then(resolve, reject))
    })
  }

  /** An operation of the closed loop: takes the next message and acknowledges it. */
  operation = async () => {
    const settle = await this.#take()
    await settle?.()
  }

  /**
   * Rejects all workers that wait.
   * @param {Error} error
   */
  fail(error) {
    for (const waiting of this.#waiting.splice(0)) waiting(() => Promise.reject(error))
  }

  /** @param {() => Promise<unknown>} ending ends the source of the messages */
  async end(ending) {
    clearTimeout(this.#silence)
    await ending()
  }

  /** Watches for silence with one timer for all waiting workers. */
  #listen() {
    if (this.#silence !== undefined) return
    const heard = this.#heard
    this.#silence = setTimeout(() => {
      this.#silence = undefined
      if (this.#heard === heard) this.fail(new Error(`nothing arrived for ${SILENCE_MS / 1000} s`))
      else if (this.#waiting.length > 0) this.#listen()
    }, SILENCE_MS)
  }

  /** @returns {Promise<Settle>} */
  #take() {
    if (this.#arrived.length > 0) return Promise.resolve(this.#arrived.shift())
    this.#listen()
    return new Promise((resolve) => this.#waiting.push(resolve))
  }
}

/** Runs roundtrips: an operation ends when its message has been received and acknowledged by any consumer. */
export class Roundtrips {
  /** @type {(() => void)[]} */
  #arrivals = []
  #send

  /** @param {(payload: Buffer) => Promise<unknown>} send */
  constructor(send) {
    this.#send = send
  }

  /** @type {import('./system.d.ts').Operation} */
  operation = (worker) => {
    const payload = Buffer.alloc(VALUE_BYTES)
    payload.writeUInt32LE(worker)
    const arrival = /** @type {Promise<void>} */ (
      new Promise((resolve) => {
        this.#arrivals[worker] = resolve
      })
    )
    return Promise.all([this.#send(payload), arrival])
  }

  /** @param {Uint8Array} payload of a message that has been received and acknowledged */
  arrived(payload) {
    this.#arrivals[Buffer.from(payload.buffer, payload.byteOffset, 4).readUInt32LE()]?.()
  }
}

/**
 * Runs an operation `count` times, with `workers` calls at once.
 * @param {number} count
 * @param {() => Promise<unknown>} operation
 * @param {number} [workers]
 */
export async function repeat(count, operation, workers = FILLERS) {
  let begun = 0
  const work = async () => {
    while (begun++ < count) await operation()
  }
  await Promise.all(Array.from({ length: Math.min(workers, Math.ceil(count)) }, work))
}

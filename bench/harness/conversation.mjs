/** Exchanges messages, in order, between the bench and a process that measures. */

import { on, once } from 'node:events'

export class Conversation {
  #name
  #process
  #messages
  #ended

  /**
   * @param {string} name
   * @param {import('node:child_process').ChildProcess} other
   */
  constructor(name, other) {
    this.#name = name
    this.#process = other
    this.#messages = on(other, 'message')
    this.#ended = once(other, 'exit').then(() => ({ value: [{ failure: 'it ended' }] }))
  }

  get pid() {
    return Number(this.#process.pid)
  }

  /** @param {object} message */
  say(message) {
    // If the process has ended, `heard` says so. Without a callback, the error would end the bench before it cleans up.
    this.#process.send(message, () => {})
  }

  /**
   * Resolves with the next message of the other process. Rejects if it fails or ends.
   * @returns {Promise<any>}
   */
  async heard() {
    const { value } = await Promise.race([this.#messages.next(), this.#ended])
    const message = value?.[0]
    if (message.failure !== undefined) throw new Error(`the client of ${this.#name} failed: ${message.failure}`)
    return message
  }
}

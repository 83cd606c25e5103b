/** Tells leaders which handlers begin, before they begin: a handler may end this process at once. */

import type { Millis } from '../../../base/time.ts'
import type { Router } from '../route/router.ts'
import type { Notes, SharedNotes } from './notes.ts'

/** A message whose handler is about to begin. */
export interface Starting {
  /** Adds the message to the report for its leader, and the reporter to `dirty`. */
  noteStart(dirty: Set<StartReporter>, now: Millis): void
}

/** Reports to one leader which handlers begin. */
export interface StartReporter {
  /** Writes the report to the link of the shard's leader. */
  reportStarts(): void
}

/**
 * Reports to all leaders which handlers begin: for each turn of the event loop, with one frame to each node and one
 * write of notes.
 */
export class StartReports {
  readonly #router: Router
  #messages: Starting[] = []
  #begun: (() => void)[] = []
  readonly #shared: SharedNotes

  constructor(router: Router, shared: SharedNotes) {
    this.#router = router
    this.#shared = shared
  }

  /** The notes on disk. Undefined if this process has no node whose loss the notes would have to survive. */
  get notes(): Notes | undefined {
    return this.#shared.notes
  }

  /**
   * Adds a message whose handler is about to begin.
   *
   * @param begun called once the report was sent
   */
  add(message: Starting, begun: () => void): void {
    // Report this at the end of the turn of the event loop, because an event that came meanwhile may end the lease.
    if (this.#messages.length === 0) this.#router.scheduler.defer(() => this.#tell())
    this.#messages.push(message)
    this.#begun.push(begun)
  }

  #tell(): void {
    const [messages, begun] = [this.#messages, this.#begun]
    this.#messages = []
    this.#begun = []
    const now = this.#router.clock.now()
    const dirty = new Set<StartReporter>()
    for (const message of messages) message.noteStart(dirty, now)
    for (const reporter of dirty) reporter.reportStarts()
    // A handler may end this process, so the acknowledgements of earlier handlers must leave too, for all shards.
    this.#router.flush()
    this.notes?.write()
    for (const begin of begun) begin()
  }
}

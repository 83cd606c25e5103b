/** The messages that wait for a process, oldest first. */

import { type Envelope, weigh, weighNested } from './envelope.ts'

/** The limits of a mailbox, as options of a definition. */
export interface MailboxOptions {
  /** The most messages that wait in the mailbox. Default 1,000,000. */
  readonly count?: number
  /** About how many bytes the waiting messages may take in memory. Default 256 MiB. */
  readonly bytes?: number
  /** Whether a full mailbox refuses a new message or drops the oldest one. Default `'reject'`. */
  readonly overflow?: 'reject' | 'drop-oldest'
}

/** The limits of a mailbox, with defaults for missing options. */
export type MailboxRules = Required<MailboxOptions>

export const DEFAULT_MAILBOX: MailboxRules = { count: 1_000_000, bytes: 2 ** 28, overflow: 'reject' }

/** A place in a mailbox, which is valid until a message is taken. */
export interface MailboxCursor {
  readonly last: Envelope | undefined
  readonly removals: number
}

export class Mailbox {
  count = 0
  #bytes = 0
  #first: Envelope | undefined = undefined
  #last: Envelope | undefined = undefined
  /** How many messages were taken from the mailbox. A {@link MailboxCursor} is valid while this number stays the same. */
  removals = 0

  get first(): Envelope | undefined {
    return this.#first
  }

  hasRoom({ count, bytes }: MailboxRules): boolean {
    return this.count < count && this.#bytes < bytes
  }

  push(envelope: Envelope, now: number): void {
    // Take the time for a closer look only if the receiver is behind: a message of an earlier turn still waits.
    const isBehind = this.#first !== undefined && this.#first.since !== now
    if (envelope.bytes === 0) envelope.bytes = isBehind ? weighNested(envelope.content) : weigh(envelope.content)
    envelope.since = now
    if (this.#last === undefined) this.#first = envelope
    else this.#last.next = envelope
    this.#last = envelope
    this.count++
    this.#bytes += envelope.bytes
  }

  shift(): Envelope | undefined {
    const envelope = this.#first
    if (envelope === undefined) return undefined
    this.#first = envelope.next
    if (envelope.next === undefined) this.#last = undefined
    return this.#taken(envelope)
  }

  /** The present end of the mailbox, from which a later `take` can go on. */
  get cursor(): MailboxCursor {
    return { last: this.#last, removals: this.removals }
  }

  /**
   * Takes the oldest message that `fits`; the others keep their order.
   *
   * @param seen the end of the mailbox when nothing fitted before, so that those messages are not tried again
   */
  take(fits: (envelope: Envelope) => boolean, seen?: MailboxCursor): Envelope | undefined {
    let before = seen?.removals === this.removals ? seen.last : undefined
    for (
      let envelope = before === undefined ? this.#first : before.next;
      envelope !== undefined;
      before = envelope, envelope = envelope.next
    ) {
      if (!fits(envelope)) continue
      if (before === undefined) return this.shift()
      before.next = envelope.next
      if (envelope.next === undefined) this.#last = before
      return this.#taken(envelope)
    }
    return undefined
  }

  #taken(envelope: Envelope): Envelope {
    envelope.next = undefined
    this.count--
    this.removals++
    this.#bytes -= envelope.bytes
    return envelope
  }
}

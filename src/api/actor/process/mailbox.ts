/** The letters that wait for a process, oldest first. */

import { type Letter, weigh, weighNested } from './envelope.ts'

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

/** A place in a mailbox, which is valid until a letter is taken. */
export interface Mark {
  readonly last: Letter | undefined
  readonly removals: number
}

export class Mailbox {
  count = 0
  #bytes = 0
  #first: Letter | undefined = undefined
  #last: Letter | undefined = undefined
  /** How many letters were taken from the mailbox. A {@link Mark} is valid while this number stays the same. */
  removals = 0

  get first(): Letter | undefined {
    return this.#first
  }

  hasRoom({ count, bytes }: MailboxRules): boolean {
    return this.count < count && this.#bytes < bytes
  }

  push(letter: Letter, now: number): void {
    // Take the time for a closer look only if the receiver is behind: a letter of an earlier turn still waits.
    const isBehind = this.#first !== undefined && this.#first.since !== now
    if (letter.bytes === 0) letter.bytes = isBehind ? weighNested(letter.content) : weigh(letter.content)
    letter.since = now
    if (this.#last === undefined) this.#first = letter
    else this.#last.next = letter
    this.#last = letter
    this.count++
    this.#bytes += letter.bytes
  }

  shift(): Letter | undefined {
    const letter = this.#first
    if (letter === undefined) return undefined
    this.#first = letter.next
    if (letter.next === undefined) this.#last = undefined
    return this.#taken(letter)
  }

  /** The present end of the mailbox, from which a later `take` can go on. */
  get mark(): Mark {
    return { last: this.#last, removals: this.removals }
  }

  /**
   * Takes the oldest letter that `fits`; the others keep their order.
   *
   * @param seen the end of the mailbox when nothing fitted before, so that those letters are not tried again
   */
  take(fits: (letter: Letter) => boolean, seen?: Mark): Letter | undefined {
    let before = seen?.removals === this.removals ? seen.last : undefined
    for (
      let letter = before === undefined ? this.#first : before.next;
      letter !== undefined;
      before = letter, letter = letter.next
    ) {
      if (!fits(letter)) continue
      if (before === undefined) return this.shift()
      before.next = letter.next
      if (letter.next === undefined) this.#last = before
      return this.#taken(letter)
    }
    return undefined
  }

  #taken(letter: Letter): Letter {
    letter.next = undefined
    this.count--
    this.removals++
    this.#bytes -= letter.bytes
    return letter
  }
}

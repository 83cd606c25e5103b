/** The names of an application in a cluster that it shares with others. */

import { TroupeError } from '../../base/error.ts'
import { KEY_LIMIT_BYTES } from '../../base/limit.ts'

/** The character between a namespace and a name: `shop~orders`. Names of maps, queues and topics cannot contain it. */
export const NAMESPACE_MARK = '~'
/** In this namespace, lists have the full names of all namespaces. */
export const ALL_NAMESPACES = '*'
/** Matches the queues and topics that Troupe itself defines. */
export const OWN_NAME: RegExp = /^(?:[\w.-]+~)?troupe\//

/** Matches the beginning of a lock's full name. It begins with a mark too, because a lock may have any name. */
const LOCK_OF_NAMESPACE = /^~[\w.-]+~/
const ENCODER = new TextEncoder()

export function isNamespace(name: string): boolean {
  return name === ALL_NAMESPACES || /^[\w.-]{1,64}$/.test(name)
}

/** Translates between the names that an application uses and the full ones that its engine knows. */
export class Namespace {
  readonly #prefix: string
  readonly #lockPrefix: string
  #last = ''
  #lastFull = ''

  /**
   * Translates the names of one application.
   *
   * @param name the namespace; `''` for names without a namespace
   */
  constructor(name: string) {
    this.#prefix = name === '' ? '' : `${name}${NAMESPACE_MARK}`
    this.#lockPrefix = name === '' ? '' : `${NAMESPACE_MARK}${this.#prefix}`
    this.#lastFull = this.#prefix
  }

  /** The full name of a map, queue, topic or room. Keeps the last one, because programs often repeat a name. */
  full(name: string): string {
    if (name === this.#last) return this.#lastFull
    this.#last = name
    this.#lastFull = this.#prefix + name
    return this.#lastFull
  }

  /** The application's name for a map, queue or topic; undefined if it belongs to another namespace. */
  own(full: string): string | undefined {
    if (this.#prefix === '') return full.includes(NAMESPACE_MARK) ? undefined : full
    return full.startsWith(this.#prefix) ? full.slice(this.#prefix.length) : undefined
  }

  /**
   * The full name of a lock.
   *
   * @throws TroupeError `TOO_LARGE` if the name is too long together with the namespace
   */
  fullLock(name: string): string {
    const full = this.#lockPrefix + name
    if (full.length * 3 > KEY_LIMIT_BYTES && ENCODER.encode(full).length > KEY_LIMIT_BYTES) {
      const most = KEY_LIMIT_BYTES - this.#lockPrefix.length
      throw new TroupeError(
        'TOO_LARGE',
        `in this namespace, the name of a lock must have at most ${most} bytes: shorten it`,
      )
    }
    return full
  }

  ownLock(full: string): string | undefined {
    if (this.#prefix === '') return LOCK_OF_NAMESPACE.test(full) ? undefined : full
    return full.startsWith(this.#lockPrefix) ? full.slice(this.#lockPrefix.length) : undefined
  }
}

/** The sessions of a web framework. Each is a key with the session as JSON, and expires with its cookie. */

import { checkedDurationOrInfinity, type Duration } from '../../base/duration.ts'
import { ignoreConflict } from '../../base/error.ts'
import { VALUE_LIMIT_BYTES } from '../../base/limit.ts'
import type { Millis } from '../../base/time.ts'
import type { Revision } from '../../contract/contract.ts'
import { lossCheckOf } from '../warn.ts'
import { lifetime, type StoreMap, type StoreOptions, storeMap, type TroupeWithMaps } from './store-map.ts'

const DAY_MS = 86_400_000
/** Ends an update without a write. */
const GONE = new Error('the session has ended')

/** Options of `sessionStore`. */
export interface SessionStoreOptions extends StoreOptions {
  /** How long an unused session lives if its cookie has no `maxAge` or `expires`. Default: a day. */
  readonly ttl?: Duration
}

interface WithCookie {
  readonly cookie?: { readonly expires?: Date | string | null | undefined }
}

/** A request replaces a stored session only under these conditions. */
interface Expected<Session> {
  /** The request has read its session at this revision. A save needs no read while the key is unchanged. */
  readonly revision: Revision | undefined
  readonly isSame?: (stored: Session) => boolean
}

export class WebSessions<Session extends WithCookie> implements StoreMap<string> {
  readonly map: StoreMap<string>['map']
  readonly call: StoreMap<string>['call']
  readonly #ttl: Millis
  readonly #losses = lossCheckOf('sessionStore')
  /** The writes that rely on a revision. A later save waits for them, so that it cannot overtake their next attempt. */
  readonly #guesses = new Map<string, Promise<unknown>>()

  constructor(troupe: TroupeWithMaps, options: SessionStoreOptions, name: string) {
    const { map, call } = storeMap<string>(troupe, options, { maker: 'sessionStore', name, options: ['ttl'] })
    this.map = map
    this.call = call
    this.#ttl = checkedDurationOrInfinity('ttl', options.ttl ?? DAY_MS, 1)
  }

  /** Writes a session, or deletes it if its cookie has expired. Resolves with the revision of a written one. */
  async set(id: string, session: Session): Promise<Revision | undefined> {
    const left = this.timeLeft(session)
    if (left > 0) return (await this.map.set(id, this.#textOf(session), { ...this.call, ttl: lifetime(left) })).revision
    await this.destroy(id)
    return undefined
  }

  /**
   * Writes a session only if the stored one exists and `isSame`, so that a slow request cannot undo a logout. Resolves
   * with the new revision, or with undefined if it has written nothing.
   */
  async replace(id: string, session: Session, { revision, isSame }: Expected<Session>): Promise<Revision | undefined> {
    const text = this.#textOf(session)
    const options = { ...this.call, ttl: lifetime(this.timeLeft(session)) }
    const earlier = this.#guesses.get(id)
    if (earlier !== undefined) {
      try {
        await earlier
      } catch {
        // The earlier save reports its error. A call of `catch` would let a save in its callback overtake this one.
      }
    } else if (revision !== undefined) {
      const guess = this.map.set(id, text, { ...options, ifRevision: revision }).catch(ignoreConflict)
      this.#guesses.set(id, guess)
      try {
        const written = await guess
        if (written !== undefined) return written.revision
      } finally {
        this.#guesses.delete(id)
      }
    }
    const change = (stored: string | undefined): string => {
      if (stored === undefined || isSame?.(JSON.parse(stored)) === false) throw GONE
      return text
    }
    try {
      return (await this.map.update(id, change, options)).revision
    } catch (error) {
      if (error === GONE) return undefined
      throw error
    }
  }

  async destroy(id: string): Promise<void> {
    await this.map.delete(id, this.call)
  }

  /** The class of the session itself belongs to the framework, which restores it. */
  #textOf(session: Session): string {
    return this.#losses.stringify('toJSON' in session ? session : { ...session }, VALUE_LIMIT_BYTES)
  }

  timeLeft({ cookie }: Session): Millis {
    return cookie?.expires ? new Date(cookie.expires).getTime() - Date.now() : this.#ttl
  }
}

/** The store for express-session. */

import type { EventEmitter } from 'node:events'
import { Session, type SessionData, Store } from 'express-session'
import { defined } from '../../base/argument.ts'
import { ignoreConflict } from '../../base/error.ts'
import type { Millis, WallMillis } from '../../base/time.ts'
import type { Revision } from '../../contract/contract.ts'
import { type SessionStoreOptions, WebSessions } from '../store/sessions.ts'
import { deleteAll, keysOf, lifetime, type TroupeWithMaps, warn } from '../store/store-map.ts'

/** Gets the error of a call, or null and its result. */
export type SessionCallback<Result> = (error: unknown, result?: Result) => void

/** The methods of a store for express-session. Each takes a callback, and also returns a promise. */
export interface SessionCalls {
  get(id: string, callback?: SessionCallback<SessionData | null>): Promise<SessionData | null>
  set(id: string, session: SessionData, callback?: SessionCallback<void>): Promise<void>
  /** Renews the time to live of a session. It never brings a session back, and never changes its data. */
  touch(id: string, session: SessionData, callback?: SessionCallback<void>): Promise<void>
  destroy(id: string, callback?: SessionCallback<void>): Promise<void>
  /** Reads all sessions, each with its `id`. */
  all(callback?: SessionCallback<(SessionData & { id: string })[]>): Promise<(SessionData & { id: string })[]>
  ids(callback?: SessionCallback<string[]>): Promise<string[]>
  length(callback?: SessionCallback<number>): Promise<number>
  clear(callback?: SessionCallback<void>): Promise<void>
}

/**
 * Makes a store that keeps the sessions of express-session in a map.
 *
 * @example
 * app.use(session({ store: sessionStore(troupe), secret, resave: false, saveUninitialized: false }))
 */
export function sessionStore(troupe: TroupeWithMaps, options: SessionStoreOptions = {}): SessionCalls & Store {
  return new TroupeSessionStore(new WebSessions(troupe, options, 'express-session'))
}

/** The entry from which a session comes. */
interface Origin {
  readonly id: string
  readonly revision: Revision
  /** The entry lives at least until then. */
  readonly until: WallMillis
}

interface Inherited extends EventEmitter, Pick<Store, 'load' | 'regenerate'> {
  createSession(...given: Parameters<Store['createSession']>): Session & SessionData
}

/** `Store` without the declarations of the methods that return a promise here. */
const BareStore: abstract new () => Inherited = Store

class TroupeSessionStore extends BareStore implements SessionCalls {
  readonly #sessions: WebSessions<SessionData>
  readonly #read = new WeakMap<SessionData, Origin>()
  /** The origins of the sessions that requests work on. */
  readonly #loaded = new WeakMap<SessionData, Origin>()

  constructor(sessions: WebSessions<SessionData>) {
    super()
    this.#sessions = sessions
  }

  override createSession(...[request, data]: Parameters<Store['createSession']>): Session & SessionData {
    const session = super.createSession(request, data)
    const origin = this.#read.get(data)
    if (origin !== undefined) this.#loaded.set(session, origin)
    return session
  }

  get(id: string, callback?: SessionCallback<SessionData | null>): Promise<SessionData | null> {
    return answer(callback, async () => {
      const askedAt = Date.now()
      const entry = await this.#sessions.map.get(id, this.#sessions.call)
      if (entry === undefined) return null
      const data = dataOf(entry)
      this.#read.set(data, { id, revision: entry.revision, until: askedAt + (entry.ttl ?? 0) })
      return data
    })
  }

  set(id: string, session: SessionData, callback?: SessionCallback<void>): Promise<void> {
    return answer(callback, async () => {
      const [origin, now, left] = [this.#originOf(id, session), Date.now(), this.#sessions.timeLeft(session)]
      const isStored = origin !== undefined && left > 0
      // If the session has ended meanwhile, the save counts as having come just before that end.
      const revision = await (isStored ? this.#sessions.replace(id, session, origin) : this.#sessions.set(id, session))
      if (revision !== undefined && session instanceof Session)
        this.#loaded.set(session, { id, revision, until: now + left })
    })
  }

  touch(id: string, session: SessionData, callback?: SessionCallback<void>): Promise<void> {
    return answer(callback, async () => {
      const { map, call } = this.#sessions
      const left = this.#sessions.timeLeft(session)
      if (left <= 0) return this.#sessions.destroy(id)
      const origin = this.#originOf(id, session)
      if (origin !== undefined && isRenewed(origin, left)) return
      // Another request that has written meanwhile has renewed the session, perhaps with another `maxAge`.
      const condition = defined({ ifRevision: origin?.revision })
      await map.touch(id, lifetime(left), { ...call, ...condition }).catch(ignoreConflict)
    })
  }

  destroy(id: string, callback?: SessionCallback<void>): Promise<void> {
    return answer(callback, () => this.#sessions.destroy(id))
  }

  all(callback?: SessionCallback<(SessionData & { id: string })[]>): Promise<(SessionData & { id: string })[]> {
    return answer(callback, async () => {
      const all = []
      for await (const entry of this.#sessions.map.scan(this.#sessions.call))
        all.push({ ...dataOf(entry), id: entry.key })
      return all
    })
  }

  ids(callback?: SessionCallback<string[]>): Promise<string[]> {
    return answer(callback, () => keysOf(this.#sessions, ''))
  }

  length(callback?: SessionCallback<number>): Promise<number> {
    return answer(callback, async () => (await keysOf(this.#sessions, '')).length)
  }

  clear(callback?: SessionCallback<void>): Promise<void> {
    return answer(callback, () => deleteAll(this.#sessions, ''))
  }

  #originOf(id: string, session: SessionData): Origin | undefined {
    const origin = this.#loaded.get(session)
    return origin?.id === id ? origin : undefined
  }
}

/**
 * Whether an entry already ends in the same second as the cookie, whose date has no fractions. So a burst of requests
 * needs one write. A session loses at most 1 % of its time that way.
 */
function isRenewed({ until }: Origin, left: Millis): boolean {
  const end = Date.now() + left
  return until <= end && end - until <= Math.min(end % 1000, left / 100)
}

/** A touch renews only the key. So the key tells when the cookie expires, and the stored date may have passed. */
function dataOf({ value, ttl }: { readonly value: string; readonly ttl?: number }): SessionData {
  const data = JSON.parse(value)
  if (data.cookie?.expires && ttl !== undefined) data.cookie.expires = new Date(Date.now() + ttl).toISOString()
  return data
}

/** Applications call `req.session.destroy()` without a callback. Its failure is a warning, and ends no process. */
function answer<Result>(callback: SessionCallback<Result> | undefined, work: () => Promise<Result>): Promise<Result> {
  const result = work()
  void result.then(
    (value) => callback?.(null, value),
    callback ?? ((error) => warn('a call of the session store has failed', error)),
  )
  return result
}

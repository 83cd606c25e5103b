/** The store for `@fastify/session`. */

import type { SessionStore } from '@fastify/session'
import { type SessionStoreOptions, WebSessions } from '../store/sessions.ts'
import type { TroupeWithMaps } from '../store/store-map.ts'

type Session = Parameters<SessionStore['set']>[1] & {
  /** `regenerate` gives a session a new generation, and keeps its key. */
  readonly __fastifySessionMetadata?: { readonly generation: string }
}

/**
 * Makes a store that keeps the sessions of `@fastify/session` in a map.
 *
 * @example
 * await app.register(fastifySession, { store: sessionStore(troupe), secret })
 */
export function sessionStore(troupe: TroupeWithMaps, options: SessionStoreOptions = {}): SessionStore {
  const sessions = new WebSessions<Session>(troupe, options, 'fastify-session')
  const read = async (id: string): Promise<Session | null> => {
    const entry = await sessions.map.get(id, sessions.call)
    return entry === undefined ? null : JSON.parse(entry.value)
  }
  return {
    get: (id, callback) => void read(id).then((session) => callback(null, session), callback),
    set: (id, session, callback) => void sessions.set(id, session).then(() => callback(), callback),
    destroy: (id, callback) => void sessions.destroy(id).then(callback, callback),
    compareAndSet: (id, generation, session, callback) =>
      void sessions
        .replace(id, session, (stored) => (stored.__fastifySessionMetadata?.generation ?? id) === generation)
        .then((revision) => callback(revision === undefined ? ended() : undefined), callback),
  }
}

/** `@fastify/session` knows this code, and clears the cookie. */
function ended(): Error {
  return Object.assign(new Error('the session has expired, or was destroyed or regenerated'), { code: 'ENOENT' })
}

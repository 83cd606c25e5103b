/** The store for `@fastify/session`. */

import type { SessionStore } from '@fastify/session'
import { setNewest } from '../../base/collection/set-newest.ts'
import type { Revision } from '../../contract/contract.ts'
import { type SessionStoreOptions, WebSessions } from '../store/sessions.ts'
import type { TroupeWithMaps } from '../store/store-map.ts'

/** How many of the sessions that were read last can be saved without another read. */
const MOST_RECENT = 1024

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
  const recent = new Map<string, { readonly generation: string; readonly revision: Revision }>()
  const read = async (id: string): Promise<Session | null> => {
    const entry = await sessions.map.get(id, sessions.call)
    if (entry === undefined) return null
    const session: Session = JSON.parse(entry.value)
    setNewest(recent, id, { generation: generationOf(id, session), revision: entry.revision }, MOST_RECENT)
    return session
  }
  const replace = (id: string, generation: string, session: Session): Promise<Revision | undefined> => {
    const seen = recent.get(id)
    recent.delete(id)
    const revision = seen?.generation === generation ? seen.revision : undefined
    return sessions.replace(id, session, { revision, isSame: (stored) => generationOf(id, stored) === generation })
  }
  return {
    get: (id, callback) => void read(id).then((session) => callback(null, session), callback),
    set: (id, session, callback) => void sessions.set(id, session).then(() => callback(), callback),
    destroy: (id, callback) => void sessions.destroy(id).then(callback, callback),
    compareAndSet: (id, generation, session, callback) =>
      void replace(id, generation, session).then(
        (revision) => callback(revision === undefined ? ended() : undefined),
        callback,
      ),
  }
}

function generationOf(id: string, session: Session): string {
  return session.__fastifySessionMetadata?.generation ?? id
}

/** `@fastify/session` knows this code, and clears the cookie. */
function ended(): Error {
  return Object.assign(new Error('the session has expired, or was destroyed or regenerated'), { code: 'ENOENT' })
}

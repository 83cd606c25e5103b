/** The entry `troupe/fastify-session` has a store for the sessions of `@fastify/session`. */

import { checkVersion } from '../platform/system/library-versions.ts'

export { sessionStore } from '../integration/fastify-session/session-store.ts'
export type { SessionStoreOptions } from '../integration/store/sessions.ts'
export type { StoreOptions, TroupeWithMaps } from '../integration/store/store-map.ts'

checkVersion('@fastify/session')

/** The entry `troupe/express-session` has a store for the sessions of express-session. */

import { checkVersion } from '../platform/system/library-versions.ts'

export type { SessionCallback, SessionCalls } from '../integration/express-session/session-store.ts'
export { sessionStore } from '../integration/express-session/session-store.ts'
export type { SessionStoreOptions as ExactSessionStoreOptions } from '../integration/store/sessions.ts'
export type { StoreOptions as ExactStoreOptions, TroupeWithMaps } from '../integration/store/store-map.ts'
export type { SessionStoreOptions, StoreOptions } from './loose/stores.ts'

checkVersion('express-session')

/** The entry `troupe/express-session` has a store for the sessions of express-session. */

import { checkVersion } from '../platform/system/library-versions.ts'

export type { SessionCallback, SessionCalls } from '../integration/express-session/session-store.ts'
export { sessionStore } from '../integration/express-session/session-store.ts'
export type { SessionStoreOptions } from '../integration/store/sessions.ts'
export type { StoreOptions, TroupeWithMaps } from '../integration/store/store-map.ts'

checkVersion('express-session')

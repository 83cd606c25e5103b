/** The entry `troupe/express-rate-limit` has a store for the counters of express-rate-limit. */

import { checkVersion } from '../platform/system/library-versions.ts'

export { rateLimitStore } from '../integration/express-rate-limit/rate-limit-store.ts'
export type { StoreOptions, TroupeWithMaps } from '../integration/store/store-map.ts'

checkVersion('express-rate-limit')

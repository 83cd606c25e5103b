/** The entry `troupe/fastify-rate-limit` has a store for the counters of `@fastify/rate-limit`. */

import { checkVersion } from '../platform/system/library-versions.ts'

export { rateLimitStore } from '../integration/fastify-rate-limit/rate-limit-store.ts'
export type { StoreOptions, TroupeWithMaps } from '../integration/store/store-map.ts'

checkVersion('@fastify/rate-limit')

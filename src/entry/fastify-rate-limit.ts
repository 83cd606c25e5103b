/** The entry `troupe/fastify-rate-limit` has a store for the counters of `@fastify/rate-limit`. */

import { checkVersion } from '../platform/system/library-versions.ts'

export { rateLimitStore } from '../integration/fastify-rate-limit/rate-limit-store.ts'
export type { StoreOptions as ExactStoreOptions, TroupeWithMaps } from '../integration/store/store-map.ts'
export type { StoreOptions } from './loose/stores.ts'

checkVersion('@fastify/rate-limit')

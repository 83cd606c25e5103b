/** The entry `troupe/rate-limiter-flexible` has a limiter for rate-limiter-flexible. */

import { checkVersion } from '../platform/system/library-versions.ts'

export type { RateLimiterOptions } from '../integration/rate-limiter-flexible/rate-limiter.ts'
export { rateLimiter } from '../integration/rate-limiter-flexible/rate-limiter.ts'
export type { StoreOptions, TroupeWithMaps } from '../integration/store/store-map.ts'

checkVersion('rate-limiter-flexible')

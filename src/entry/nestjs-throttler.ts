/** The entry `troupe/nestjs-throttler` has a storage for the counters of `@nestjs/throttler`. */

import { checkVersion } from '../platform/system/library-versions.ts'

export { throttlerStorage } from '../integration/nestjs-throttler/throttler-storage.ts'
export type { StoreOptions, TroupeWithMaps } from '../integration/store/store-map.ts'

checkVersion('@nestjs/throttler')

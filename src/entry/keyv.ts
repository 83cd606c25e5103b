/** The entry `troupe/keyv` has a store for Keyv, and so for cache-manager. */

import { checkVersion } from '../platform/system/library-versions.ts'

export { keyvStore } from '../integration/keyv/keyv-store.ts'
export type { CacheStoreOptions, StoreOptions, TroupeWithMaps } from '../integration/store/store-map.ts'

checkVersion('keyv')

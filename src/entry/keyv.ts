/** The entry `troupe/keyv` has a store for Keyv, and so for cache-manager. */

import { checkVersion } from '../platform/system/library-versions.ts'

export { keyvStore } from '../integration/keyv/keyv-store.ts'
export type {
  CacheStoreOptions as ExactCacheStoreOptions,
  StoreOptions as ExactStoreOptions,
  TroupeWithMaps,
} from '../integration/store/store-map.ts'
export type { CacheStoreOptions, StoreOptions } from './loose/stores.ts'

checkVersion('keyv')

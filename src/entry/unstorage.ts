/** The entry `troupe/unstorage` has a driver for unstorage. */

import type { UnstorageOptions as ExactUnstorageOptions } from '../integration/unstorage/unstorage-driver.ts'
import { checkVersion } from '../platform/system/library-versions.ts'
import type { Loose } from './loose/loose.ts'

export type {
  CacheStoreOptions as ExactCacheStoreOptions,
  StoreOptions as ExactStoreOptions,
  TroupeWithMaps,
} from '../integration/store/store-map.ts'
export type { UnstorageOptions as ExactUnstorageOptions } from '../integration/unstorage/unstorage-driver.ts'
export { unstorageDriver } from '../integration/unstorage/unstorage-driver.ts'
export type { CacheStoreOptions, StoreOptions } from './loose/stores.ts'

export type UnstorageOptions = Loose<ExactUnstorageOptions, 'timeout'>

checkVersion('unstorage')

/** The entry `troupe/unstorage` has a driver for unstorage. */

import { checkVersion } from '../platform/system/library-versions.ts'

export type { CacheStoreOptions, StoreOptions, TroupeWithMaps } from '../integration/store/store-map.ts'
export type { UnstorageOptions } from '../integration/unstorage/unstorage-driver.ts'
export { unstorageDriver } from '../integration/unstorage/unstorage-driver.ts'

checkVersion('unstorage')

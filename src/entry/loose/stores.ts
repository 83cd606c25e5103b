/** The loose types of the options that the stores for other libraries share. */

import type { SessionStoreOptions as ExactSessionStoreOptions } from '../../integration/store/sessions.ts'
import type {
  CacheStoreOptions as ExactCacheStoreOptions,
  StoreOptions as ExactStoreOptions,
} from '../../integration/store/store-map.ts'
import type { Loose } from './loose.ts'

export type StoreOptions = Loose<ExactStoreOptions, 'timeout'>
export type SessionStoreOptions = Loose<ExactSessionStoreOptions, 'timeout' | 'ttl'>
export type CacheStoreOptions = Loose<ExactCacheStoreOptions, 'timeout'>

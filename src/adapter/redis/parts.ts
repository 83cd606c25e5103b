/** The parts of the driver that its facets share. */

import type { Receipt } from '../../contract/contract.ts'
import type { WatchStarts } from '../shared/watch-starts.ts'
import type { RedisBatches } from './batches.ts'
import type { RedisLink } from './link.ts'
import type { RedisKeys } from './names.ts'
import type { RedisNotifier } from './notifier.ts'
import type { Settings } from './settings.ts'
import type { RedisSweeper } from './sweeper.ts'

export interface RedisParts {
  readonly link: RedisLink
  readonly names: RedisKeys
  readonly batches: RedisBatches
  readonly notifier: RedisNotifier
  readonly sweeper: RedisSweeper
  readonly starts: WatchStarts
  readonly receipt: () => Receipt
  readonly settings: Pick<Settings, 'refuseLoss'>
}

/** Waits for the messages that are on their way from one shard to another. */

import { TroupeError } from '../../../base/error.ts'
import type { Millis } from '../../../base/time.ts'
import { pause } from '../../../call/pause.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import type { Router } from '../route/router.ts'
import { askProgress } from './marking.ts'
import { MigrationShards } from './shards.ts'

const POLL_MS: Millis = 10

/** Other programs may fill the outboxes for ever, so only the commands from before this call count. */
export async function catchUp(router: Router, options: CallOptions): Promise<void> {
  await router.whenReady(options)
  const shards = new MigrationShards(router)
  const deadline = router.clock.now() + (options.timeout ?? Number.POSITIVE_INFINITY)
  const emptied = async (shard: number, isFirst = true): Promise<void> => {
    const first = await askProgress(shards, shard, options)
    for (let { lanes } = first; lanes > 0; { lanes } = await askProgress(shards, shard, options, first.emitted)) {
      if (router.clock.now() > deadline)
        throw new TroupeError('TIMEOUT', 'messages are still on their way between shards: let full queues drain')
      await pause(router, POLL_MS, options.signal)
    }
    // The command that gathered a feed's records may have got a later sequence since. It is closed now.
    if (isFirst && first.lanes > 0) await emptied(shard, false)
  }
  await Promise.all(shards.all.map((shard) => emptied(shard)))
}

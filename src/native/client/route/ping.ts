/** Finds out whether the calls of this driver reach all shards, and the eventually consistent maps. */

import { TroupeError } from '../../../base/error.ts'
import type { Millis } from '../../../base/time.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { encodeLockQuery } from '../../format/command/lease.ts'
import { writeEventualRequest } from '../../format/wire/eventual.ts'
import { OPERATION } from '../../format/wire/request.ts'
import { ASK } from './body.ts'
import { askStatus } from './nodes.ts'
import { Operation, type Verb } from './operation.ts'
import type { Router } from './router.ts'

/** Long enough for an election, and shorter than the second for which Kubernetes waits by default. */
const READ_MS: Millis = 800
const COPYING =
  'this replica is ready when it has copied and loaded its data: `troupe plan` lists the moves that are left'

/** Waits for a node that serves eventually consistent maps. Resolves with the link over which it has answered a read. */
export const FIND_NODE: Verb<Operation<unknown>['link']> = {
  operation: OPERATION.eventual,
  isWrite: false,
  isForAnyNode: true,
  encode: (writer) =>
    writeEventualRequest(writer, { type: 'read', map: '', key: '', isNewest: true }, { after: [], waitMs: 0 }),
  decode: (_, { link }) => link,
}

type Ping = (options: CallOptions) => Promise<void>

/**
 * Believes a node that says that all is well, so that mere load fails no check. Otherwise a read of each shard decides,
 * because an election may be about to end, or another node may know a way.
 *
 * @param hasNode whether the program runs the node. Its first success then waits until the node has its data, because a
 * platform takes that success as the signal to discard older replicas. A spare that gets a copy later fails meanwhile.
 */
export function pingOf(router: Router, hasNode: boolean): Ping {
  let isStarting = hasNode
  return async (options) => {
    const wasAway = router.own?.isAway
    let status = await askStatus(router, options)
    const brief = { ...options, timeout: Math.min(READ_MS, options.timeout ?? READ_MS) }
    if (status.accepts?.strong !== 'all' || !status.accepts.eventual) {
      await readShards(router, status.accepts?.eventual === false, brief)
      if (isStarting) status = await askStatus(router, options)
    }
    // While the program uses other nodes, the status is theirs.
    const { own } = router
    if (own !== undefined && (own.isAway || wasAway === true))
      status = { ...status, awaitsCopy: !own.hasData, isCopying: false }
    else own?.checkDisk()
    if (isStarting ? status.awaitsCopy : hasNode && status.isCopying) throw new TroupeError('OVERLOADED', COPYING)
    isStarting = false
  }
}

async function readShards(router: Router, lacksEventual: boolean, call: CallOptions): Promise<void> {
  const shards = [...(await router.whenReady(call)), ...router.routes.rangeShards]
  const reads = shards.map((shard) => router.ask(ASK, shard, call, (writer) => encodeLockQuery(writer, 'ping')))
  await Promise.all([...reads, lacksEventual && router.submit(new Operation(FIND_NODE, {}), call)])
}

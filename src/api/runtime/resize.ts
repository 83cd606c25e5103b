/** Changes the number of shards of a map with `sharding: 'hash-range'`, by splits and merges. */

import { badArgument, checkInteger } from '../../base/argument.ts'
import { SLOTS, startOfSlot } from '../../base/key/hash-range.ts'
import { isHashRanged } from '../../base/key/ranged-name.ts'
import { pause } from '../../call/pause.ts'
import type { CallOptions } from '../../contract/contract.ts'
import { CALL_OPTIONS, checkCall } from '../data/call.ts'
import { retryOutages } from '../data/waiting.ts'
import { ASK_MS, deadlineOf, type MemberParts, moveKeys, type OrderedMap } from './members.ts'

export async function resizeMap(
  parts: MemberParts,
  { map, shards }: { readonly map: OrderedMap; readonly shards: number },
  options: CallOptions,
): Promise<void> {
  checkCall('troupe.cluster.resize', options, CALL_OPTIONS)
  const name = map?.name
  if (typeof name !== 'string' || !isHashRanged(name))
    throw badArgument('map', "a map that is defined with `sharding: 'hash-range'`", name ?? map)
  checkInteger('shards', shards, 1, SLOTS)
  const deadline = deadlineOf(parts, options)
  const wanted = middlesFirst(1, shards).map((shard) => startOfSlot(Math.floor((shard * SLOTS) / shards)))
  const present = await retryOutages(parts, options, async (call) => {
    for (;;) {
      const { isDone, borders = [] } = await parts.driver.nodes.change({ type: 'ranges', map: name }, call)
      if (isDone) return borders
      await pause(parts, ASK_MS, options.signal)
    }
  })
  for (const key of wanted) await moveKeys(parts, { type: 'split', map: name, key }, options, deadline)
  for (const key of present.filter((border) => !wanted.includes(border)))
    await moveKeys(parts, { type: 'merge', map: name, key }, options, deadline)
}

/** Returns the numbers in [from, until), each before those of its two halves. Splits in this order copy the least. */
function middlesFirst(from: number, until: number): readonly number[] {
  if (from >= until) return []
  const middle = (from + until - 1) >>> 1
  return [middle, ...middlesFirst(from, middle), ...middlesFirst(middle + 1, until)]
}

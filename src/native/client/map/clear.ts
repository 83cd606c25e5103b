/** Clears a map in its range shards, so that each key is deleted and counted once while ranges move. */

import {
  boundsOf,
  intervalOf,
  type KeyInterval,
  withoutInterval,
  writeInterval,
} from '../../../base/key/key-interval.ts'
import { allEnded, inSteps } from '../../../call/steps.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { COMMAND } from '../../format/command/command.ts'
import { partsOf } from '../../format/sharding/ranges.ts'
import { commandVerb, type Done, orderedVerb } from '../route/body.ts'
import { Moved, Operation, type Verb } from '../route/operation.ts'
import type { Router } from '../route/router.ts'

export const CLEAR: Verb<Done> = orderedVerb(commandVerb(COMMAND.clear))

/**
 * Resolves with the number of deleted keys.
 *
 * @param repeat calls a round again while it rejects with `Moved`
 */
export function clearRanges(
  router: Router,
  map: string,
  options: CallOptions,
  repeat: (round: () => Promise<void>) => Promise<void>,
): Promise<number> {
  let left: readonly KeyInterval[] = [intervalOf(map, '', '')]
  let count = 0
  return inSteps(async (step) => {
    const clear = async (shard: number, intervals: readonly KeyInterval[]): Promise<void> => {
      const value = router.bodies.write((writer) => {
        writer.text(map)
        for (const interval of intervals) writeInterval(writer, interval)
      })
      try {
        const { revision } = await step(router.submit(new Operation(CLEAR, { map, shard, value }), options))
        count += revision
        left = intervals.reduce(withoutInterval, left)
      } catch (error) {
        if (!(error instanceof Moved)) throw error
      }
    }
    await repeat(async () => {
      const parts = left.flatMap((rest) => partsOf(router.routes.ranges, { map, ...boundsOf(map, rest) }))
      const shards = [...new Set(parts.map(({ shard }) => shard))]
      await allEnded(
        shards.map((shard) =>
          clear(
            shard,
            parts.filter((part) => part.shard === shard),
          ),
        ),
      )
      if (left.length > 0) throw new Moved()
    })
    return count
  })
}

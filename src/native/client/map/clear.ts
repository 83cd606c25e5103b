import { allEnded, inSteps } from '../../../call/steps.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { COMMAND } from '../../format/command/command.ts'
import { type Bodies, commandVerb } from '../route/body.ts'
import { Operation } from '../route/operation.ts'
import type { Router } from '../route/router.ts'

const CLEAR = commandVerb(COMMAND.clear)

/** Deletes all keys of a map, and resolves with the number of deleted keys. */
export async function clearMap(router: Router, bodies: Bodies, map: string, options: CallOptions): Promise<number> {
  const shards = await router.whenReady(options)
  const value = bodies.write((writer) => writer.text(map))
  const cleared = await inSteps((step) =>
    allEnded(shards.map((_, shard) => step(router.submit(new Operation(CLEAR, { shard, value }), options)))),
  )
  router.meters?.deleted('map', map)
  return cleared.reduce((total, { revision }) => total + revision, 0)
}

/** Gives tools all calls of a map, whatever its kind. */

import type { TroupeMap } from '../../../api/data/map/map.ts'
import type { Troupe } from '../../../api/runtime/troupe.ts'
import { eventualNamed, mapOf, refuseShortName } from './dataset.ts'

/**
 * Returns the library's handle of the map that a request names. The handle refuses the calls and options that its kind
 * does not have, with a coded error.
 */
export async function requestedMap(
  troupe: Troupe,
  call: Parameters<typeof refuseShortName>[1],
): Promise<TroupeMap<unknown>> {
  await refuseShortName(troupe, call)
  const { query } = call
  const handle: object = query.kind === 'eventual' ? eventualNamed(troupe, query.map) : mapOf(troupe, query)
  return handle as TroupeMap<unknown>
}

/** Refuses a transaction whose keys lie in different shards. */

import { invalidArgument, shown } from '../../base/argument.ts'
import type { TroupeError } from '../../base/error.ts'
import type { Place } from '../contract.ts'

export function otherShard(map: string, key: string, queue: string): TroupeError {
  return invalidArgument(
    `key ${shown(key)} of '${map}' must lie in the shard of this message: define '${map}' and '${queue}' with the same \`placement\`, and send the message with this key`,
  )
}

/** The error for a transaction without a message, if its keys lie in different shards. */
export function otherPlace(map: string, key: string, place: Place): TroupeError {
  return invalidArgument(
    `key ${shown(key)} of '${map}' must lie in the shard of key ${shown(place.key)} of '${place.map}': give both definitions (\`defineMap\`, \`defineEntity\`) the same \`placement\`, and use equal keys`,
  )
}

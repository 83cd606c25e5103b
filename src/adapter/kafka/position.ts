/** Finds the offsets of a position in a topic. */

import type { Position } from '../../contract/contract.ts'
import { checkOffset } from '../../contract/convention/topic.ts'
import type { KafkaCluster } from './cluster.ts'
import { ownTopic } from './names.ts'
import { isSamePlace, type Place } from './protocol/call.ts'
import { EARLIEST, findOffsets, LATEST, type ReadPlace } from './protocol/record-calls.ts'
import { KafkaRefusal } from './protocol/refusal.ts'

/**
 * Returns the offsets at which a position is in the partitions.
 *
 * @throws TroupeError `INVALID_ARGUMENT` for an offset beyond the end
 */
export async function findPosition(
  cluster: KafkaCluster,
  places: readonly Place[],
  position: Position,
  signal: AbortSignal,
): Promise<readonly ReadPlace[]> {
  const at = async (time: bigint): Promise<readonly ReadPlace[]> => {
    const found = await cluster.askLeaders(places, (led) => findOffsets(led, time), signal)
    for (const { error } of found) if (error !== 0) throw new KafkaRefusal(error)
    return found
  }
  if (position === 'earliest') return at(EARLIEST)
  if (position === 'latest') return at(LATEST)
  if ('time' in position) {
    const [found, ends] = await Promise.all([at(BigInt(Math.ceil(Math.max(0, position.time)))), at(LATEST)])
    return found.map((place) => (place.offset < 0n ? { ...place, offset: offsetOf(ends, place) } : place))
  }
  const [firsts, ends] = await Promise.all([at(EARLIEST), at(LATEST)])
  return places.map(({ topic, partition }) => {
    const wanted = position.offsets.get(partition)
    if (wanted === undefined) return { topic, partition, offset: offsetOf(firsts, { topic, partition }) }
    const end = offsetOf(ends, { topic, partition })
    return { topic, partition, offset: checkOffset(wanted, { topic: ownTopic(topic), partition, end }) }
  })
}

export function offsetOf(places: readonly ReadPlace[], wanted: Place): bigint {
  return places.find((place) => isSamePlace(place, wanted))?.offset ?? 0n
}

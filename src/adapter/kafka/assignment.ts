/** Assigns the partitions of a group to its members. */

import type { Place } from './protocol/call.ts'
import type { Assignment, Joined } from './protocol/group-calls.ts'

/**
 * Gives the partitions of each topic to the members in turn, so that neighbouring partitions have different readers.
 */
export function assignInTurn(members: Joined['members'], places: readonly Place[]): Assignment {
  const assigned = new Map<string, Place[]>(members.map(({ member }) => [member, []]))
  for (const topic of new Set(places.map((place) => place.topic))) {
    const readers = members.filter(({ topics }) => topics.includes(topic)).map(({ member }) => member)
    readers.sort()
    const own = places.filter((place) => place.topic === topic)
    for (const [at, place] of own.entries()) assigned.get(readers[at % readers.length] ?? '')?.push(place)
  }
  return assigned
}

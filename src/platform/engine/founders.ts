/** Decides from its settings whether a node may take part in the founding of a cluster. */

/** The number in the address of a pod of a StatefulSet, such as the 4 in `shop-4.shop-peers:7400`. */
const ORDINAL = /(?<=^[^.]+-)\d+(?=\.)/

/**
 * Returns how many nodes at least found a cluster with this one: undefined for those in `join`, and 0 if it only joins.
 *
 * All pods of a StatefulSet have the same settings. So a pod only joins if `join` names enough other pods of its set for
 * a cluster, and not the pod itself. Otherwise an autoscaler's new pods would found a cluster while the members are down.
 */
export function foundersOf(address: string, join: readonly string[], founders: number | undefined): number | undefined {
  if (join.length === 0 || join.includes(address)) return founders
  if (founders === undefined) return 0
  const pods = join.filter((other) => other.replace(ORDINAL, '*') === address.replace(ORDINAL, '*'))
  return founders > 1 && pods.length >= founders ? 0 : founders
}

/** Checks whether a member can leave: the others must be able to take over its data. */

import { TroupeError } from '../../../../base/error.ts'
import type { NodeId } from '../../../../base/identity.ts'
import { type ClusterState, nextShardMap } from './plan.ts'

interface Departure {
  readonly present: readonly NodeId[]
  /** How many replicas each group should have. */
  readonly copies: number
  readonly fewerCopies: boolean
  readonly isAlive: (node: NodeId) => boolean
}

/** Throws if the cluster would stop or lose data without these nodes. */
export function checkDeparture(names: readonly string[], { present, copies, fewerCopies, isAlive }: Departure): void {
  const node = names.join(', ')
  const left = present.filter((other) => !names.includes(other))
  if (left.length === 0) {
    const what =
      names.length === 1
        ? 'is the last member, and has the only copy'
        : 'are the last members, and have the only copies'
    throw new TroupeError('CONFLICT', `${node} ${what} of all data: let another node join first`)
  }
  const lost = left.filter((other) => !isAlive(other))
  if (names.some((name) => isAlive(name as NodeId)) && left.length - lost.length < Math.min(left.length, 2)) {
    throw new TroupeError(
      'CONFLICT',
      `without ${node}, the cluster would stop, because ${lost.join(', ')} cannot be reached: start ${lost[0]} first, ` +
        `or run \`troupe replace ${lost[0]}\` if it is lost`,
    )
  }
  if (left.length >= copies || fewerCopies) return
  const fewer = left.length === 1 ? '1 copy' : `${left.length} copies`
  const risk = left.length < 3 ? ', and stops when another node fails' : ` instead of ${copies}`
  throw new TroupeError(
    'CONFLICT',
    `without ${node}, the cluster has only ${fewer} of its data${risk}: add a node first, ` +
      'or accept it with `troupe leave --fewer-copies`',
  )
}

/**
 * Throws if a node that is to leave has replicas which only a missing member can take over.
 *
 * @param state the plan as if the node was leaving
 */
export function checkHeirs(state: ClusterState, name: string): void {
  const node = name as NodeId
  const { groups } = nextShardMap(state) ?? state.shardMap
  const heirs = groups
    .filter(({ group }) => state.holders(group).includes(node))
    .flatMap(({ group, replicas }) =>
      replicas.filter((other) => state.isAway(other) && !state.holders(group).includes(other)),
    )
  const [heir] = heirs.toSorted()
  if (heir === undefined) return
  throw new TroupeError(
    'CONFLICT',
    `${node} cannot leave before ${heir} has taken over some of its data, and ${heir} cannot be reached: ` +
      `start ${heir}, or run \`troupe replace ${heir}\` if it is lost`,
  )
}

/** Places tenants on nodes, as an operator asks for it. */

import { TroupeError } from '../../../../base/error.ts'
import type { GroupId, NodeId } from '../../../../base/identity.ts'
import { comparePoints } from '../../../../base/key/key-interval.ts'
import { intervalOfTenant } from '../../../../base/key/tenant.ts'
import type { MemberProgress, PlaceChange } from '../../../../contract/model/member.ts'
import { type Room, shardOfTenant, withFirstRange, withPlace } from '../../../format/sharding/range-plan.ts'
import { NO_RANGES, type RangeShard } from '../../../format/sharding/ranges.ts'
import type { ShardMap } from '../../../format/sharding/shard-map.ts'

export interface PlacePorts {
  readonly isAlive: (node: NodeId) => boolean
  readonly leaderOf: (group: GroupId) => NodeId | undefined
}

interface PlaceStep extends MemberProgress {
  /** The shard map to propose; undefined if it stays. */
  readonly next: ShardMap | undefined
}

/** Plans the next step that brings a tenant to its new place. Throws if it cannot get there now. */
export function placeTenant(
  { tenant, node, isWaiting }: PlaceChange,
  { shardMap, room }: { readonly shardMap: ShardMap; readonly room: Room },
  { isAlive, leaderOf }: PlacePorts,
): PlaceStep {
  const home = node as NodeId | undefined
  const canLead = home === undefined || (isAlive(home) && room.nodes.some(({ node: one }) => one === home))
  if (!canLead)
    throw new TroupeError(
      'CONFLICT',
      `${home} cannot lead ${tenant}, because it cannot be reached or leaves the cluster: start it, or choose another node`,
    )
  const present = shardOfTenant(shardMap, tenant) ?? splitOf(shardMap, tenant)
  const isKnown = present?.home === home
  if (isWaiting && !isKnown)
    throw new TroupeError(
      'CONFLICT',
      `another request has placed ${tenant} on ${present?.home ?? 'any node'} meanwhile: see \`troupe placements\``,
    )
  const first = home === undefined ? undefined : withFirstRange(shardMap, room)
  const next = first ?? withPlace(shardMap, { tenant, home }, room)
  const isThere = home === undefined || (present !== undefined && leaderOf(present.group) === home)
  const isServing = present === undefined || splitOf(shardMap, tenant) === undefined
  return { next, isDone: next === undefined && isKnown && isThere && isServing, replicas: isKnown ? 1 : 0 }
}

/** The new shard that is to take the keys of a tenant. */
function splitOf({ ranges = NO_RANGES }: ShardMap, tenant: string): RangeShard | undefined {
  const { from } = intervalOfTenant(tenant)
  return ranges.moves.find((move) => move.home !== undefined && comparePoints(move.from, from) === 0)
}

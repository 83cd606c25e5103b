/** Knows which other nodes have the data of a group. */

import type { GroupId, NodeId } from '../../../../../base/identity.ts'
import { LEVEL_0_6 } from '../../../../format/command/level.ts'
import { isKeeper } from '../../../wire/member-state.ts'
import type { Groups } from '../../group/groups.ts'
import { inLine, isFit } from '../../member/roles.ts'
import type { NodeSettings } from '../shared/settings.ts'
import type { Readiness } from './readiness.ts'

interface Parts {
  readonly settings: NodeSettings
  readonly groups: Groups
  readonly readiness: Readiness
}

/** While the nodes change from manual roles, they cannot count on stand-bys. */
export function hasStandbys({ settings, readiness }: Parts): boolean {
  return settings.choosesRoles === true && !readiness.meetsManualRoles
}

/** Lists the members that are ready to take over with their copies, the newest first. Undefined without stand-bys. */
export function readyKeepers(parts: Parts): readonly NodeId[] | undefined {
  const { settings, groups, readiness } = parts
  if (!hasStandbys(parts)) return undefined
  const isReady = (node: NodeId): boolean => {
    const peer = node === settings.node ? undefined : node
    return readiness.isReady(peer) && readiness.hasCopy(peer)
  }
  const keepers = groups.memberList.members.filter((member) => isKeeper(member) && isFit(member, isReady))
  return inLine(keepers).map(({ node }) => node as NodeId)
}

/** Lists the members that are to keep their copies of the registers, also while they stall. */
export function lastingKeepers(parts: Parts): readonly NodeId[] {
  const { settings, groups, readiness } = parts
  if (!hasStandbys(parts) || groups.level < LEVEL_0_6) return []
  const hasRoom = (node: NodeId): boolean => !readiness.standsAside(node === settings.node ? undefined : node)
  const keepers = groups.memberList.members.filter((member) => isKeeper(member) && isFit(member, hasRoom))
  return keepers.map(({ node }) => node as NodeId)
}

/** Whether another node has the data of a group. A report of its replicas also names stand-bys that died as they copied. */
export function hasData(parts: Parts, node: NodeId, id: GroupId): boolean {
  const { groups, readiness } = parts
  if (groups.configurationOf(id)?.incoming.includes(node) === true || readiness.hasAllShards(node)) return true
  return groups.holders(id).includes(node) && !(hasStandbys(parts) && readiness.choosesRoles(node))
}

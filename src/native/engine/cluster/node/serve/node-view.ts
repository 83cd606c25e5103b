/** The present state of the cluster, as far as a node knows it. */

import type { NodeId } from '../../../../../base/identity.ts'
import type { MemberStatus } from '../../../../../contract/model/status.ts'
import type { Groups } from '../../group/groups.ts'
import type { Leaders } from '../contact/leaders.ts'
import type { Readiness } from '../contact/readiness.ts'
import type { Transport } from '../contact/transport.ts'
import type { Introductions } from '../join/introductions.ts'
import type { NodeSettings } from '../shared/settings.ts'
import type { DiskBudget } from '../store/disk-budget.ts'
import type { Leaderless } from '../store/leaderless.ts'

export interface NodeView {
  readonly settings: NodeSettings
  readonly transport: Transport
  readonly groups: Groups
  readonly introductions: Introductions
  readonly readiness: Readiness
  readonly leaders: Leaders
  readonly disk: DiskBudget
  readonly leaderless: Leaderless
}

/** The state of a member, as this node sees it. */
export function memberState(view: NodeView, node: NodeId): Exclude<MemberStatus['state'], 'starting'> {
  if (node !== view.settings.node && !view.transport.isUp(node)) return 'down'
  return view.introductions.isRecovering(node) ? 'recovering' : 'up'
}

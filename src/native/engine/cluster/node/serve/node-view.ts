/** The present state of the cluster, as far as a node knows it. */

import type { NodeId } from '../../../../../base/identity.ts'
import type { MemberStatus } from '../../../../../contract/model/status.ts'
import type { Acceptors } from '../../../protocol/paxos/acceptors.ts'
import type { Groups } from '../../group/groups.ts'
import type { Leaders } from '../contact/leaders.ts'
import type { NodeSettings } from '../shared/settings.ts'

export interface NodeView {
  readonly settings: Pick<NodeSettings, 'cluster' | 'node' | 'durability'>
  /** Tells clusters of the same name apart: see `Topology.identity`. */
  readonly identity: number
  /** The last known address of each member. */
  readonly addresses: ReadonlyMap<string, string>
  /** How many times each member has started, as far as this node knows. */
  readonly generations: ReadonlyMap<string, number>
  readonly mended: number
  readonly groups: Groups
  readonly leaders: Leaders
  /** The nodes that store Paxos registers; undefined before the first use. */
  readonly acceptors: Acceptors | undefined
  /** The state of a member, as this node sees it. */
  state(node: NodeId): Exclude<MemberStatus['state'], 'starting'>
  /** Whether a member refuses writes, because its disk is full. */
  isDiskFull(node: NodeId): boolean
  /** Whether each replica of a member has had all writes of its group at some time since the member started. */
  hasCaughtUp(node: NodeId): boolean
}

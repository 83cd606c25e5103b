/** Connects the exchange of snapshots to the replicas of its node. */

import type { Piece } from '../../machine/table/pieces.ts'
import type { Group } from '../group/group.ts'
import type { Groups } from '../group/groups.ts'
import type { SnapshotExchangePorts } from './exchange.ts'
import { snapshotPace } from './pace.ts'

type ReplicaPorts = Pick<SnapshotExchangePorts, 'machine' | 'mayLead' | 'paceOf' | 'submit' | 'mend'>

/** @param groups returns the replicas, which a node creates after its exchange */
export function replicaPorts(groups: () => Groups): ReplicaPorts {
  return {
    machine: (group, index) => groups().machineAt(group, index),
    mayLead: (group, node, term) => groups().get(group)?.core.mayLead(node, term) ?? false,
    paceOf: (group, to) => snapshotPace(groups().pace, groups().get(group), to),
    submit: (group, request) => groups().get(group)?.submit(request),
    mend: (group, piece, done) => mend(groups().get(group), piece, done),
  }
}

function mend(group: Group | undefined, piece: Piece, done: () => void): void {
  for (const shard of group?.machine.shards.keys() ?? []) if (group?.shard(shard)?.answers.mend(piece, done)) return
  // No shard has the piece, so an entry after the snapshot has deleted it.
  done()
}

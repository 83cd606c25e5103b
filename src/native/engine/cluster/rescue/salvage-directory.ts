/** Finds what a stopped node can save without other nodes: damaged bytes that it can restore, and the rest of its groups. */

import { isTroupeError } from '../../../../base/error.ts'
import type { GroupId, NodeId } from '../../../../base/identity.ts'
import { allRanges } from '../../../format/sharding/ranges.ts'
import { shardsByGroup } from '../../../format/sharding/shard-map.ts'
import type { Correction } from '../../host/correction.ts'
import { catchDiskError } from '../../host/disk-error.ts'
import type { LogDevice } from '../../host/log-device.ts'
import type { Disk } from '../../host/port.ts'
import { openSnapshot, type RepairOptions, type SnapshotFile } from '../../host/snapshot/file.ts'
import { BLOCK_BYTES, parseName } from '../../host/snapshot/format.ts'
import { ORIGIN } from '../../protocol/core.ts'
import { decodeConfiguration } from '../../protocol/raft/configuration.ts'
import type { Configuration } from '../../protocol/raft/message.ts'
import { changesAfter, EMPTY, reaches } from '../group/recovered-log.ts'
import type { Manifest } from '../node/join/manifest.ts'
import { SalvagedGroup, type ShardLoss } from './salvaged-group.ts'

export interface SalvagedDirectory {
  readonly disk: Disk
  readonly node: NodeId
  readonly manifest: Manifest
  readonly log: LogDevice
}

/** Reads the newest snapshots, and returns the corrections of their files. */
export function snapshotCorrections(disk: Disk): readonly Correction[] {
  const found = new Map<string, Correction>()
  for (const group of new Set(disk.list().flatMap((name) => parseName(name)?.group ?? []))) {
    let snapshot: SnapshotFile | undefined
    const restored = (correction: Correction): void => void found.set(`${group} ${correction.offset}`, correction)
    catchDiskError(() => {
      snapshot = openNewest(disk, group, { restored, correctsBits: true })
      for (let at = 0; at < (snapshot?.bytes ?? 0); at += BLOCK_BYTES) snapshot?.read(at, BLOCK_BYTES)
      snapshot?.readList()
    })
    snapshot?.close()
  }
  return [...found.values()]
}

/**
 * Returns the losses of each group that has no other voter, unless its snapshot cannot be read.
 *
 * @param mode `'save'` gives up these losses
 */
export async function salvageGroups(
  directory: SalvagedDirectory,
  mode: 'list' | 'save',
): Promise<ReadonlyMap<GroupId, readonly ShardLoss[]>> {
  const { shardMap, level } = directory.manifest
  const found = new Map<GroupId, readonly ShardLoss[]>()
  for (const [id, shards] of shardMap === undefined ? [] : shardsByGroup(shardMap)) {
    let snapshot: SnapshotFile | undefined
    let group: SalvagedGroup | undefined
    try {
      snapshot = openNewest(directory.disk, id)
      const configuration = ownConfiguration(directory, id, snapshot)
      if (configuration === undefined) continue
      const hasInterval = allRanges(shardMap?.ranges).some((range) => range.group === id)
      group = new SalvagedGroup({ ...directory, id, shards, hasInterval, level, configuration, snapshot })
      const losses = group.load()
      if (mode === 'save' && losses.length > 0) await group.save()
      found.set(id, losses)
    } catch (error) {
      if (!isTroupeError(error, 'DATA_DAMAGED')) throw error
    } finally {
      group?.close()
      snapshot?.close()
    }
  }
  return found
}

/** Returns the last members of a group, if this node is its only voter, and its log continues its snapshot. */
function ownConfiguration(
  { log, node, manifest }: SalvagedDirectory,
  id: GroupId,
  snapshot: SnapshotFile | undefined,
): Configuration | undefined {
  const recovered = log.recovered.get(id) ?? EMPTY
  const position = snapshot?.header.position ?? ORIGIN
  if (position.index < recovered.start.index) return undefined
  const everybody = {
    incoming: manifest.members.members.map((member) => member.node as NodeId),
    outgoing: [],
    learners: [],
  }
  const changes = reaches(recovered, position) ? changesAfter(log, id, position, recovered) : []
  const last =
    changes.at(-1)?.configuration ?? (snapshot ? decodeConfiguration(snapshot.header.configuration) : everybody)
  // A new replica that has only early entries may not know the other voters yet.
  const placed = manifest.shardMap?.groups.find(({ group }) => group === id)?.replicas ?? []
  const voters = [...last.incoming, ...last.outgoing, ...placed.filter((other) => !last.learners.includes(other))]
  return voters.every((voter) => voter === node) ? last : undefined
}

function openNewest(disk: Disk, group: GroupId, repair?: RepairOptions): SnapshotFile | undefined {
  const name =
    disk
      .list()
      .filter((file) => parseName(file)?.group === group)
      .sort()
      .at(-1) ?? ''
  const named = parseName(name)
  return named && openSnapshot(disk, { ...named, name }, repair)
}

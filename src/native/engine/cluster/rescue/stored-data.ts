/** Reads what the log and the snapshots of a stopped node really have, whatever the shard map plans. */

import { ByteReader } from '../../../../base/binary/bytes.ts'
import { FrameReader } from '../../../../base/binary/frame.ts'
import { TroupeError } from '../../../../base/error.ts'
import { type GroupId, META_GROUP, type NodeId } from '../../../../base/identity.ts'
import { BatchReader, type LeaderMicros, readNamed } from '../../../format/command/batch.ts'
import { allRanges } from '../../../format/sharding/ranges.ts'
import { firstPlacesOf, type ShardMap, shardsByGroup } from '../../../format/sharding/shard-map.ts'
import { nameFile } from '../../host/directory/data-directory.ts'
import { LOCAL_GROUP, LocalLog } from '../../host/local-log.ts'
import type { LogDevice, SnapshotHeader, SnapshotStore } from '../../host/log-device.ts'
import type { Disk } from '../../host/port.ts'
import { FRAME_LIMIT_BYTES, readSnapshotHeader, SNAPSHOT_FRAME } from '../../machine/shard/snapshot.ts'
import type { LogPosition } from '../../protocol/core.ts'
import { EMPTY, reaches } from '../group/recovered-log.ts'
import { hasForgotten } from '../node/join/manifest.ts'
import { type Audit, audit, examine } from '../recovery/audit.ts'
import type { GroupCopy } from '../recovery/replay.ts'
import { readOwner } from './repair-directory.ts'

export interface StoredData {
  readonly log: LogDevice
  readonly snapshots: SnapshotStore
}

export interface Copies {
  /** The groups of which the node has everything up to its last entry, and which it has caught up with at some time. */
  readonly whole: ReadonlySet<GroupId>
  /** The groups of which the node has only a beginning, because it was still copying them or its disk has damaged them. */
  readonly partial: ReadonlySet<GroupId>
}

const READ_BYTES = 64 * 1024

/**
 * Finds the groups of which a directory has data. Throws `NOT_FOUND` if the node does not even know the shards.
 *
 * @param damaged the groups that have lost entries, beside those that the manifest names
 */
export function copiesOf(disk: Disk, data: StoredData, damaged: readonly GroupId[] = []): Copies {
  const { manifest, identity } = readOwner(disk)
  const { shardMap, membership, members, left, caughtUp } = manifest
  const [whole, partial] = [new Set<GroupId>(), new Set<GroupId>()]
  if (shardMap === undefined) {
    const problem = hasForgotten(manifest)
      ? 'has lost its file `charter`, which names its shards: restore the file from a copy,'
      : 'has not got any data of its cluster yet:'
    throw new TroupeError('NOT_FOUND', `${identity.node} ${problem} recover from another node, or restore a backup`)
  }
  const founders = membership.founders.map(({ node }) => node as NodeId)
  const stored = nameFile(disk).read(false)
  const name = stored
    ? new TextDecoder().decode(stored)
    : members.members.find(({ node }) => node === identity.node)?.directory
  const isOwn = ({ directory }: { readonly directory: string }): boolean => directory === name
  const meta = { group: META_GROUP, replicas: founders }
  const founded = membership.founders.some(isOwn) ? [meta, ...firstPlacesOf(shardMap, founders)] : []
  const begun = [
    ...founded.filter(({ replicas }) => replicas.includes(identity.node)),
    ...allRanges(shardMap.ranges).filter(({ first }) => first.some(isOwn)),
  ].map(({ group }) => group)
  const broken = [...damaged, ...manifest.damaged.map(({ group }) => group)]
  for (const { group } of [meta, ...shardMap.groups]) {
    if (lastPositionOf(data, group).index === 0) continue
    const isWhole = (begun.includes(group) && !left.includes(group)) || caughtUp.includes(group)
    if (isWhole && !broken.includes(group)) whole.add(group)
    else partial.add(group)
  }
  return { whole, partial }
}

/** The last entry of a group that a node has, in its log or in a snapshot that replaces the log. */
export function lastPositionOf(data: StoredData, group: GroupId): LogPosition {
  const { start, log } = data.log.recovered.get(group) ?? EMPTY
  const end = { index: start.index + log.length, term: log.at(-1)?.term ?? start.term }
  return newerSnapshot(data, group)?.position ?? end
}

/** The header of a group's newest snapshot, if the log does not reach that snapshot. */
export function newerSnapshot({ log, snapshots }: StoredData, group: GroupId): SnapshotHeader | undefined {
  const snapshot = snapshots.newest(group)
  snapshot?.close()
  const isNewer = snapshot !== undefined && !reaches(log.recovered.get(group) ?? EMPTY, snapshot.header.position)
  return isNewer ? snapshot.header : undefined
}

/** The time that a leader has given the last write of a group that the node has; 0 if it has none. */
export function lastWriteOf(data: StoredData, group: GroupId): LeaderMicros {
  const { start, log } = (newerSnapshot(data, group) ? undefined : data.log.recovered.get(group)) ?? EMPTY
  for (let index = start.index + log.length; index > start.index; index--) {
    const [entry] = data.log.entries(group, { from: index, until: index + 1, bytes: 0 })
    if (entry?.kind === 'command') return new BatchReader(batchOf(entry.payload)).time
  }
  const snapshot = data.snapshots.newest(group)
  let time = 0
  new FrameReader(FRAME_LIMIT_BYTES).push(snapshot?.read(0, READ_BYTES) ?? new Uint8Array(0), (frame) => {
    if (frame[0] === SNAPSHOT_FRAME.header) time ||= readSnapshotHeader(new ByteReader(frame, 1)).time
  })
  snapshot?.close()
  return time
}

/** Checks the transactions of a node that goes on alone, so that each of its groups may lack entries. */
export function auditOf(data: StoredData, shardMap: ShardMap | undefined): Promise<Audit> {
  const shards: ReadonlyMap<GroupId, readonly number[]> = shardMap === undefined ? new Map() : shardsByGroup(shardMap)
  const groups = [...shards.keys()]
  return audit(groups, groups, async (group, inquiry) => {
    const limits = { hasInterval: allRanges(shardMap?.ranges).some((range) => range.group === group) }
    const steps = examine({ ...copyOf(data, group), shards: shards.get(group) ?? [], limits }, inquiry)
    for (;;) {
      const { done, value } = steps.next()
      if (done) return value
    }
  })
}

function copyOf(data: StoredData, group: GroupId): Omit<GroupCopy, 'shards' | 'limits'> {
  const { index: start } = newerSnapshot(data, group)?.position ?? (data.log.recovered.get(group) ?? EMPTY).start
  const snapshot = data.snapshots.newest(group)
  // A log is of no use if the snapshot before it is damaged.
  const end = (snapshot?.header.position.index ?? 0) < start ? 0 : lastPositionOf(data, group).index
  return { snapshot, start, end, entries: (range) => data.log.entries(group, range) }
}

/** The log of the node's Paxos registers. */
export function registersIn({ log, snapshots }: StoredData): LocalLog {
  const isIdle = (): never => {
    throw new TroupeError('INTERNAL', 'a stopped node has no timers: please report this bug')
  }
  const scheduler = { at: isIdle, defer: isIdle }
  // The caller commits the log.
  const ports = { log, snapshots, scheduler, whenCommitted: () => {}, guard: isIdle }
  return new LocalLog(ports, { group: LOCAL_GROUP.paxos, isVolatile: false })
}

function batchOf(payload: Uint8Array): Uint8Array {
  return readNamed(payload)?.batch ?? payload
}

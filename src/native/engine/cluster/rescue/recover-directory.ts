/**
 * Makes the data directory of one node the beginning of a new cluster, after a majority of the old one is lost for good.
 * The new cluster has another identity, so that nodes of the old one, and their clients, never mix with it.
 */

import { type GroupId, META_GROUP, type NodeId } from '../../../../base/identity.ts'
import type { FirstNode } from '../../../format/sharding/ranges.ts'
import { type ShardMap, shardsByGroup } from '../../../format/sharding/shard-map.ts'
import { ManifestFile, nameFile } from '../../host/directory/data-directory.ts'
import { LoggedStore } from '../../host/local-store.ts'
import type { LogDevice } from '../../host/log-device.ts'
import { type Disk, toPromise } from '../../host/port.ts'
import type { SnapshotFiles } from '../../host/snapshot/snapshot-files.ts'
import { encodeConfiguration } from '../../protocol/raft/configuration.ts'
import type { Entry } from '../../protocol/raft/message.ts'
import { listOf, type MemberList } from '../../wire/member.ts'
import { type RecoveryRecord, recoveryCommands } from '../group/meta.ts'
import { EMPTY } from '../group/recovered-log.ts'
import { encodeManifest, type Manifest } from '../node/join/manifest.ts'
import { keepRegisters } from '../paxos/registers.ts'
import { assignments } from '../recovery/intervals.ts'
import { entriesOf, LATER, resumingEntries, TERMS_LATER } from '../recovery/resumption.ts'
import { withoutLostMoves } from './recovery-plan.ts'
import { type IdleDirectory, openData, readOwner } from './repair-directory.ts'
import { auditOf, copiesOf, lastPositionOf, newerSnapshot, registersIn } from './stored-data.ts'

export interface RecoveryOrder extends Pick<RecoveryRecord, 'user' | 'host'> {
  /** A new random name of the data directory. */
  readonly directory: string
  readonly now: number
}

/**
 * Makes this directory a cluster of one node. The identity changes before the log, so that after a crash in between the
 * node has no majority. The other members stay in the manifest until the end, so that the recovery can be repeated.
 * Returns the record that it has written to the log. Throws `DATA_DAMAGED` if the directory is damaged.
 */
export async function recoverDirectory(directory: IdleDirectory, order: RecoveryOrder): Promise<RecoveryRecord> {
  const { directory: name, now, user, host } = order
  const { disk } = directory
  const { manifest, identity } = readOwner(disk)
  const { log, snapshots } = await openData(directory)
  const store = (next: Manifest): Promise<void> =>
    toPromise((done) => new ManifestFile(disk).replace(encodeManifest(next), done))
  const copies = copiesOf(disk, { log, snapshots })
  const { missed } = await auditOf({ log, snapshots }, manifest.shardMap)
  const settled = { ...manifest, shardMap: manifest.shardMap && withoutLostMoves(manifest.shardMap, copies.whole) }
  const changed = withoutOthers(settled, identity.node, name)
  const { membership } = changed
  const members = manifest.members.members.map((member) =>
    member.node === identity.node ? { ...member, directory: name } : member,
  )
  // A repeated recovery must find the same whole copies, although the directory has another name then.
  const found = { caughtUp: [...copies.whole], left: (manifest.shardMap?.groups ?? []).map(({ group }) => group) }
  await store({ ...manifest, ...found, membership, members: { ...manifest.members, members } })
  await renameDirectory(disk, name)
  const registers = registersIn({ log, snapshots })
  const acceptors = keepRegisters(new LoggedStore(registers), { node: identity.node, life: directory.salt }, now)
  registers.flush()
  const groups = [META_GROUP, ...(changed.shardMap?.groups ?? []).map((placed) => placed.group)]
  const lastIndexes = Object.fromEntries(
    groups.map((group) => [group, lastPositionOf({ log, snapshots }, group).index]),
  )
  const record = { at: now, user, host, members: members.map(({ node }) => node), lastIndexes }
  const { level, shardMap } = changed
  const shards = shardMap && shardsByGroup(shardMap)
  for (const group of groups) {
    const commands =
      group === META_GROUP ? recoveryCommands({ ...changed, acceptors }, record) : assignments(shardMap, group)
    const resuming = resumingEntries(shards?.get(group) ?? [], { now, level, missed, commands: [] })
    const payloads = [...resuming, ...entriesOf(commands, level, now * 1000)]
    becomeOnlyVoter(log, snapshots, { group, node: identity.node, payloads })
  }
  await toPromise((done) => log.commit(done))
  await new Promise<void>((resolve) => log.close(resolve))
  await store(changed)
  return record
}

function renameDirectory(disk: Disk, name: string): Promise<void> {
  return toPromise((done) => nameFile(disk).replace(new TextEncoder().encode(name), done))
}

/** The manifest of the new cluster, whose only member and founder is this node. */
function withoutOthers(
  manifest: Manifest,
  node: NodeId,
  directory: string,
): Manifest & { readonly members: MemberList } {
  const address = manifest.members.members.find((member) => member.node === node)?.address ?? ''
  const founders = [{ node, directory, address }]
  return {
    ...manifest,
    membership: { founders, founded: true },
    shardMap: manifest.shardMap && ownedBy(manifest.shardMap, { node, directory }),
    members: { ...listOf(founders), version: manifest.members.version + LATER },
    incarnations: [],
    isOutdated: false,
    left: [],
    caughtUp: [],
    damaged: [],
  }
}

function ownedBy(map: ShardMap, owner: FirstNode): ShardMap {
  const { node } = owner
  const { ranges } = map
  const first = [owner]
  return {
    ...map,
    ...(ranges === undefined
      ? {}
      : {
          ranges: {
            shards: ranges.shards.map((range) => ({ ...range, first })),
            moves: ranges.moves.map((move) => ({ ...move, first })),
            spares: ranges.spares.map((spare) => ({ ...spare, first })),
          },
        }),
    epoch: map.epoch + LATER,
    groups: map.groups.map(({ group }) => ({ group, replicas: [node], leader: node })),
  }
}

interface NewVoter {
  readonly group: GroupId
  readonly node: NodeId
  /** The entries that follow the change of members. */
  readonly payloads: readonly Uint8Array[]
}

/** Appends a change of members to the log of a group, in a later term than all others of the old cluster. */
function becomeOnlyVoter(log: LogDevice, snapshots: SnapshotFiles, { group, node, payloads }: NewVoter): void {
  const recovered = log.recovered.get(group) ?? EMPTY
  const snapshot = newerSnapshot({ log, snapshots }, group)
  if (snapshot !== undefined) log.stage(group, { type: 'snapshot', position: snapshot.position, chain: snapshot.chain })
  const last = lastPositionOf({ log, snapshots }, group)
  const term = Math.max(recovered.term, last.term) + TERMS_LATER
  log.stage(group, { type: 'hard-state', term, vote: node })
  const configuration = encodeConfiguration({ incoming: [node], outgoing: [], learners: [] })
  const entries: Entry[] = [{ index: last.index + 1, term, kind: 'configuration', payload: configuration }]
  for (const payload of payloads)
    entries.push({ index: last.index + 1 + entries.length, term, kind: 'command', payload })
  log.stage(group, { type: 'entries', entries })
}

/** Examines the data directory of a stopped node, and accepts the loss of damaged data that no other node has. */

import { TroupeError } from '../../../../base/error.ts'
import { type GroupId, META_GROUP, type NodeId } from '../../../../base/identity.ts'
import { type ShardMap, shardsByGroup } from '../../../format/sharding/shard-map.ts'
import { fileCorrections } from '../../host/atomic-file.ts'
import { applyCorrections, type Correction, corrected } from '../../host/correction.ts'
import { ManifestFile, readIdentity, saltsOf } from '../../host/directory/data-directory.ts'
import { isLocal } from '../../host/local-log.ts'
import { logCorrections } from '../../host/log/flipped-bits.ts'
import { readOnlyLog } from '../../host/log/read-only-log.ts'
import {
  type InspectedLog,
  inspectLog,
  type LogOptions,
  openLog,
  withLostStates,
} from '../../host/log/write-ahead-log.ts'
import type { LogDevice, Loss } from '../../host/log-device.ts'
import { type Disk, toPromise } from '../../host/port.ts'
import { SnapshotFiles } from '../../host/snapshot/snapshot-files.ts'
import { encodeManifest, type Manifest } from '../node/join/manifest.ts'
import { upgradedManifest } from '../node/join/upgrade-directory.ts'
import { salvageGroups, snapshotCorrections } from './salvage-directory.ts'

/** A shard that has lost writes. */
export interface LostWrites {
  /**
   * The number of the shard; `'meta'` for the data of the cluster itself; `'local'` for data that only this node has;
   * `'all'` if any shard may have lost writes.
   */
  readonly shard: number | 'meta' | 'local' | 'all'
  readonly file: string
  readonly offset: number
  /** The first and the last entry of the shard's log that are lost. Undefined if they are not known. */
  readonly entries: readonly [from: number, to: number] | undefined
  /** If the shard keeps all its entries: the keys and messages that it loses. Empty if `repair` can restore everything. */
  readonly names?: readonly string[]
}

export interface ExaminedDirectory {
  readonly node: NodeId
  readonly cluster: string
  /** The other members of the cluster, which may have the lost data. */
  readonly others: readonly string[]
  readonly lost: readonly LostWrites[]
}

/** A data directory that no node uses. */
export interface IdleDirectory {
  readonly disk: Disk
  /** A random number above 0. */
  readonly salt: number
  /** Whether the directory was taken over from a process that may only be suspended. Default: false. */
  readonly isSeized?: boolean
}

/** Reads everything in a data directory, and changes nothing. */
export async function examineDirectory(given: IdleDirectory): Promise<ExaminedDirectory> {
  const corrections = await findCorrections(given)
  const directory = { ...given, disk: corrected(given.disk, corrections) }
  const { manifest, identity } = readOwner(directory.disk)
  const inspected = await inspectLog(optionsOf(directory))
  const salvaged = await salvage(directory, inspected, 'list')
  const unsaved = [...inspected.recovered.content.groups.values()].filter(({ id }) => !salvaged.has(id))
  const loss = withLostStates(inspected.recovered, checkSnapshots(directory).check(unsaved))
  const others = manifest.members.members.map(({ node }) => node).filter((node) => node !== identity.node)
  const found = loss === undefined ? [] : lostWrites(loss, manifest.shardMap)
  const missing = missingWrites(manifest).filter(({ shard }) => found.every((other) => other.shard !== shard))
  const restorable = corrections.flatMap(({ group = META_GROUP, file, offset }) =>
    shardsOf(group, manifest.shardMap).map((shard) => ({ shard, file, offset, names: [] })),
  )
  const named = [...[...salvaged.values()].flat(), ...restorable].map((part) => ({ ...part, entries: undefined }))
  return { node: identity.node, cluster: identity.cluster, others, lost: [...found, ...missing, ...named] }
}

/** Finds the damaged bytes that checksums and parities can restore. Other members are a better source. */
async function findCorrections(directory: IdleDirectory): Promise<readonly Correction[]> {
  const ofManifest = fileCorrections(directory.disk, 'charter')
  const disk = corrected(directory.disk, ofManifest)
  const { manifest, identity } = readOwner(disk)
  if (manifest.shardMap?.groups.every(({ replicas }) => replicas.some((node) => node !== identity.node)))
    return ofManifest
  const { loss } = await inspectLog(optionsOf({ ...directory, disk }))
  const ofLog = loss === undefined || loss.groups?.length === 0 ? [] : logCorrections(disk)
  return [...ofManifest, ...snapshotCorrections(disk), ...ofLog]
}

/** See `salvageGroups`. A member that lacks entries cannot know whether it is still the only voter of a group. */
async function salvage(
  { disk }: IdleDirectory,
  inspected: InspectedLog,
  mode: 'list' | 'save',
): ReturnType<typeof salvageGroups> {
  const { manifest, identity } = readOwner(disk)
  const lacksEntries = inspected.loss !== undefined || missingWrites(manifest).length > 0
  if (lacksEntries && manifest.members.members.length > 1) return new Map()
  return salvageGroups({ disk, manifest, node: identity.node, log: readOnlyLog(disk, inspected) }, mode)
}

/** Reads the log and the snapshots of a directory, and changes nothing. */
export async function readData(
  directory: IdleDirectory,
): Promise<{ readonly snapshots: SnapshotFiles; readonly log: LogDevice; readonly loss: Loss | undefined }> {
  const snapshots = checkSnapshots(directory)
  const inspected = await inspectLog(optionsOf(directory, snapshots))
  return { snapshots, log: readOnlyLog(directory.disk, inspected), loss: inspected.loss }
}

/** Reads all snapshots with their cold blocks. A damaged one counts as missing. */
function checkSnapshots({ disk }: IdleDirectory): SnapshotFiles {
  const snapshots = new SnapshotFiles(disk)
  for (const [group, error] of snapshots.findDamaged()) snapshots.reject(group, error)
  return snapshots
}

/** Restores what it can, and gives up all other damage. The node then starts with what is left, and votes again. */
export async function giveUpDamage(directory: IdleDirectory): Promise<void> {
  const { disk } = directory
  await applyCorrections(disk, await findCorrections(directory))
  await salvage(directory, await inspectLog(optionsOf(directory)), 'save')
  const { manifest } = readOwner(disk)
  const { log, snapshots } = await openData(directory, async () => {})
  await toPromise((done) => log.commit(done))
  snapshots.discardDamaged()
  await new Promise<void>((resolve) => log.close(resolve))
  const whole = encodeManifest({ ...manifest, isOutdated: false, damaged: [] })
  await toPromise((done) => new ManifestFile(disk).replace(whole, done))
}

/** Opens the log and the snapshots of a directory. */
export async function openData(
  directory: IdleDirectory,
  accept?: (loss: Loss) => Promise<void>,
): Promise<{ readonly log: LogDevice; readonly snapshots: SnapshotFiles }> {
  const snapshots = checkSnapshots(directory)
  const log = await openLog({ ...optionsOf(directory, snapshots), ...(accept && { accept }) })
  snapshots.follow(log)
  return { log, snapshots }
}

/** Reads whose directory this is. Throws `NOT_FOUND` if it has no data. */
export function readOwner(disk: Disk): {
  readonly manifest: Manifest
  readonly identity: NonNullable<ReturnType<typeof readIdentity>>
} {
  const identity = readIdentity(disk)
  const stored = new ManifestFile(disk).read()
  if (identity !== undefined && stored !== undefined) return { identity, manifest: upgradedManifest(stored) }
  throw new TroupeError('NOT_FOUND', 'the directory has no data of a node. Name the `dataDir` of the stopped node.')
}

function optionsOf({ disk, salt, isSeized = false }: IdleDirectory, snapshots?: SnapshotFiles): LogOptions {
  const salts = saltsOf(readOwner(disk).identity)
  return { disk, durability: 'disk', salt, salts, isSeized, check: (groups) => snapshots?.check(groups) ?? [] }
}

/** The writes for which a node waits that was started with damage, or with an older copy of its directory. */
function missingWrites({ isOutdated, damaged, shardMap }: Manifest): readonly LostWrites[] {
  const place = { file: 'charter', offset: 0, entries: undefined }
  if (isOutdated) return [{ shard: 'all', ...place }]
  return damaged.flatMap(({ group }) => shardsOf(group, shardMap).map((shard) => ({ shard, ...place })))
}

function shardsOf(group: GroupId, shardMap: ShardMap | undefined): readonly LostWrites['shard'][] {
  if (group === META_GROUP) return ['meta']
  if (isLocal(group)) return ['local']
  // Without its shard map, the node cannot tell which shards the group has.
  return (shardMap && shardsByGroup(shardMap).get(group)) ?? ['all']
}

function lostWrites({ error, groups }: Loss, shardMap: ShardMap | undefined): readonly LostWrites[] {
  const { file, offset = 0 } = error.details
  if (groups === undefined) return [{ shard: 'all', file: String(file), offset: Number(offset), entries: undefined }]
  return groups.flatMap((group) => {
    const entries = [group.from, Math.max(group.from, group.confirmed.index)] as const
    return shardsOf(group.id, shardMap).map((shard) => ({ shard, file: group.file, offset: group.offset, entries }))
  })
}

/**
 * The manifest: a file with the facts that a node needs to restart without the others, such as the first members
 * (founders) of the cluster and the last shard map. On disk, its name is `charter`.
 */

import { ByteReader, ByteWriter, equalBytes } from '../../../../../base/binary/bytes.ts'
import { isTroupeError, TroupeError } from '../../../../../base/error.ts'
import type { GroupId } from '../../../../../base/identity.ts'
import { type Level, LOWEST_LEVEL } from '../../../../format/command/level.ts'
import {
  decodeShardMap,
  encodeShardMap,
  readFirstZones,
  type ShardMap,
  writeFirstZones,
} from '../../../../format/sharding/shard-map.ts'
import { REMEDY } from '../../../host/disk-error.ts'
import { isLocal, LOCAL_GROUP } from '../../../host/local-log.ts'
import { describeLoss, type LogDevice, type Loss } from '../../../host/log-device.ts'
import { toPromise } from '../../../host/port.ts'
import { type LogPosition, ORIGIN } from '../../../protocol/core.ts'
import {
  hasDetails,
  listOf,
  type Member,
  type MemberList,
  readDetails,
  readMember,
  readMemberList,
  writeDetails,
  writeMember,
  writeMemberList,
} from '../../../wire/member.ts'
import type { PartPorts } from '../shared/context.ts'
import type { ManifestStore } from '../shared/ports.ts'
import type { Membership } from './founding.ts'
import type { Incarnation } from './incarnation.ts'

export interface Manifest {
  readonly membership: Membership
  /** The newest known shard map of the meta group; undefined before the first. */
  readonly shardMap: ShardMap | undefined
  /** The highest known level that the members have agreed on. */
  readonly level: Level
  /** The highest level that all founders could execute when they met. */
  readonly foundingLevel: Level
  /** The last known start of each peer, by which older copies of data directories are recognised. */
  readonly incarnations: readonly Incarnation[]
  /** Whether the data directory is an older copy that was not brought up to date yet. */
  readonly isOutdated: boolean
  readonly members: MemberList
  /** The groups whose replicas were deleted on this node, because other nodes have them. */
  readonly left: readonly GroupId[]
  /** The groups that this node has joined later, and whose log it has caught up with. */
  readonly caughtUp: readonly GroupId[]
  /** The replicas of this node that lack entries which they had confirmed, because the disk has damaged them. */
  readonly damaged: readonly DamagedReplica[]
  /** Whether the replicas of this node may have made promises for leases, which a restart must not break. */
  readonly mayHavePromised: boolean
  /** Whether this node has met a cluster before it had one, so that it must not found another. */
  readonly hasMetCluster?: true | undefined
}

export interface DamagedReplica {
  readonly group: GroupId
  /** The last position that the replica had confirmed. */
  readonly confirmed: LogPosition
}

/** The manifest of a running node. */
export class StoredManifest {
  /** The present facts. The disk may not have the last change yet. */
  facts: Manifest
  readonly #ports: PartPorts

  constructor(ports: PartPorts) {
    this.#ports = ports
    this.facts = readManifest(ports.manifest, ports.log.recovered)
    this.#tellLevel()
    if (this.#needsCopy && ports.manifest.hasCopy === false) this.remember({}, () => {})
  }

  /** A single node has nobody to ask for its manifest. */
  get #needsCopy(): boolean {
    return this.facts.members.members.length === 1
  }

  /** Whether the disk has damaged the log of a group, and the other nodes have not repaired it yet. */
  isDamaged(group: GroupId): boolean {
    return this.facts.damaged.some((replica) => replica.group === group)
  }

  /** Changes the facts, and calls `then` once the change is on disk. */
  remember(change: Partial<Manifest>, then: () => void): void {
    this.facts = { ...this.facts, ...change }
    this.#tellLevel()
    const written = (error: Error | undefined): void => {
      if (error !== undefined) this.#ports.fatal(error)
      else this.#ports.guard(then)
    }
    this.#ports.manifest.replace(encodeManifest(this.facts), written, this.#needsCopy)
  }

  /** A new cluster is sure to get the level of its founders, before it has committed that. */
  #tellLevel(): void {
    this.#ports.sawLevel?.(Math.max(this.facts.level, this.facts.foundingLevel))
  }
}

/**
 * Replaces a damaged manifest by one without members: the node learns them from the others, and has no vote until they
 * have brought it up to date. Returns the error; undefined if the manifest is intact.
 *
 * @param hasOthers whether the settings name other members; if not, a damaged manifest is an error
 */
export async function replaceDamagedManifest(
  store: ManifestStore,
  hasOthers: boolean,
): Promise<TroupeError | undefined> {
  try {
    store.read()
    return
  } catch (error) {
    if (!isTroupeError(error, 'DATA_DAMAGED') || !hasOthers) throw error
    await toPromise((done) => store.replace(encodeManifest(LOST_MANIFEST), done))
    return error
  }
}

/** Reads a node's manifest. If that is missing or was damaged, the node is new, unless its log has a cluster's data. */
function readManifest(store: ManifestStore, logged: LogDevice['recovered']): Manifest {
  const stored = store.read()
  if (stored !== undefined && !equalBytes(stored, encodeManifest(LOST_MANIFEST))) return decodeManifest(stored)
  // A new node already opens its local stores, and notes its random number in the store of registers.
  const hasData = [...logged].some(
    ([group, { start, log }]) => !isLocal(group) || (group !== LOCAL_GROUP.paxos && start.index + log.length > 0),
  )
  return hasData ? LOST_MANIFEST : NO_MANIFEST
}

/** Whether a node has a manifest in the place of a damaged one, so that it must not found a cluster again. */
export function hasForgotten({ isOutdated, membership }: Manifest): boolean {
  return isOutdated && membership.founders.length === 0
}

/**
 * Accepts damaged data: the node notes which replicas have lost entries, so that they do not campaign until the other
 * members have sent these entries again. If any replica may also have forgotten votes, the node counts as outdated.
 * Rejects in a cluster of one node, because nobody else has the data.
 */
export function acceptLoss(store: ManifestStore, { error, groups }: Loss): Promise<void> {
  if (groups?.length === 0) return Promise.resolve()
  const stored = store.read()
  const manifest = stored === undefined ? NO_MANIFEST : decodeManifest(stored)
  if (manifest.members.members.length <= 1) {
    const what = describeLoss({ error, groups })
    const remedy = '`troupe repair DIRECTORY` lists what is lost, and can give it up.'
    const details = error.details
    return Promise.reject(new TroupeError('DATA_DAMAGED', `${what}. ${REMEDY} ${remedy}`, { details, cause: error }))
  }
  // Without its last changes, the store of the eventually consistent maps may have gaps, which look like deletions.
  const changed = { isOutdated: manifest.isOutdated || groups === undefined }
  const damaged = withDamaged(manifest.damaged, groups ?? [{ id: LOCAL_GROUP.eventual, confirmed: ORIGIN }])
  return toPromise((done) => store.replace(encodeManifest({ ...manifest, ...changed, damaged }), done))
}

/** Adds replicas to those that have lost entries. For each, the latest position counts. */
export function withDamaged(
  known: readonly DamagedReplica[],
  found: readonly { readonly id: GroupId; readonly confirmed: LogPosition }[],
): readonly DamagedReplica[] {
  const replicas = new Map(known.map((replica) => [replica.group, replica]))
  for (const { id, confirmed } of found) {
    const before = replicas.get(id)?.confirmed
    const isLater =
      before === undefined ||
      confirmed.term > before.term ||
      (confirmed.term === before.term && confirmed.index > before.index)
    if (isLater) replicas.set(id, { group: id, confirmed })
  }
  return [...replicas.values()]
}

/**
 * The error for a lost manifest. Without it, a node that names no others cannot learn them, and would take itself for
 * the whole cluster.
 */
function manifestMissing(): TroupeError {
  return new TroupeError(
    'DATA_DAMAGED',
    'the data directory has lost its file `charter`, which names the members of the cluster. Restore the file from a copy, ' +
      'or name the other members in `join`, which send its content.',
    { details: { file: 'charter', offset: 0 } },
  )
}

/**
 * Checks whether a node can start with its manifest and settings, and throws if it cannot.
 *
 * @param isForgotten whether the directory has a log, but no manifest
 * @param expected how many members the settings name
 */
export function checkManifest(isForgotten: boolean, expected: number): void {
  if (isForgotten && expected === 1) throw manifestMissing()
}

export const NO_MANIFEST: Manifest = {
  membership: { founders: [], founded: false },
  shardMap: undefined,
  level: LOWEST_LEVEL,
  foundingLevel: LOWEST_LEVEL,
  incarnations: [],
  isOutdated: false,
  members: listOf([]),
  left: [],
  caughtUp: [],
  damaged: [],
  mayHavePromised: false,
}

/**
 * Takes the place of a lost manifest. That may have said that the node was outdated, and that the store of the eventually
 * consistent maps lacks something.
 */
const LOST_MANIFEST: Manifest = {
  ...NO_MANIFEST,
  isOutdated: true,
  damaged: [{ group: LOCAL_GROUP.eventual, confirmed: ORIGIN }],
  mayHavePromised: true,
}

export function encodeManifest(manifest: Manifest): Uint8Array {
  const { membership, shardMap, level, incarnations, isOutdated, members } = manifest
  const writer = new ByteWriter()
  writer.u8(membership.founded ? 1 : 0)
  writer.u32(membership.founders.length)
  for (const founder of membership.founders) writeMember(writer, founder)
  writer.blob(shardMap === undefined ? new Uint8Array(0) : encodeShardMap({ ...shardMap, firstZones: undefined }))
  writer.u8(level)
  writer.u8(isOutdated ? 1 : 0)
  writer.u32(incarnations.length)
  for (const { node, generation, start } of incarnations) {
    writer.text(node)
    writer.u53(generation)
    writer.u53(start)
  }
  writeMemberList(writer, members)
  for (const groups of [manifest.left, manifest.caughtUp]) {
    writer.u32(groups.length)
    for (const group of groups) writer.u32(group)
  }
  writer.u32(manifest.damaged.length)
  for (const { group, confirmed } of manifest.damaged) {
    writer.u32(group)
    writer.u53(confirmed.index)
    writer.u53(confirmed.term)
  }
  writer.u8(manifest.mayHavePromised ? 1 : 0)
  writer.u8(manifest.foundingLevel)
  // Zones and roles end the file, so that an earlier version can read the level, and says that it is too old.
  const isDetailed = hasDetails(members) || shardMap?.firstZones !== undefined
  if (manifest.hasMetCluster || isDetailed) writer.u8(manifest.hasMetCluster ? 1 : 0)
  if (isDetailed) writeFirstZones(writer, shardMap?.firstZones ?? new Map<string, string>())
  writeDetails(writer, members)
  return writer.take()
}

export function decodeManifest(bytes: Uint8Array): Manifest {
  const reader = new ByteReader(bytes)
  const founded = reader.u8() === 1
  const founders: Member[] = []
  for (let left = reader.u32(); left > 0; left--) founders.push(readMember(reader))
  const encoded = reader.blob()
  const shardMap = encoded.length === 0 ? undefined : decodeShardMap(encoded)
  const level = reader.u8()
  const rest = readRest(reader)
  const members = readMemberList(reader)
  const readGroups = (): GroupId[] => reader.list(reader.u32(), () => reader.u32() as GroupId)
  const groups = { left: readGroups(), caughtUp: readGroups() }
  const damaged = readDamaged(reader)
  const mayHavePromised = reader.u8() === 1
  const levels = { level, foundingLevel: reader.u8() }
  const hasMetCluster = (reader.remaining > 0 && reader.u8() === 1) || undefined
  const firstZones = reader.remaining === 0 ? new Map<string, string>() : readFirstZones(reader)
  return {
    membership: { founders, founded },
    shardMap: shardMap && firstZones.size > 0 ? { ...shardMap, firstZones } : shardMap,
    ...levels,
    ...rest,
    members: readDetails(reader, members),
    ...groups,
    damaged,
    mayHavePromised,
    hasMetCluster,
  }
}

function readDamaged(reader: ByteReader): readonly DamagedReplica[] {
  return reader.list(reader.u32(), () => {
    const group = reader.u32() as GroupId
    return { group, confirmed: { index: reader.u53(), term: reader.u53() } }
  })
}

function readRest(reader: ByteReader): Pick<Manifest, 'incarnations' | 'isOutdated'> {
  const isOutdated = reader.u8() === 1
  const incarnations: Incarnation[] = []
  for (let left = reader.u32(); left > 0; left--) {
    incarnations.push({ node: reader.text(), generation: reader.u53(), start: reader.u53() })
  }
  return { incarnations, isOutdated }
}

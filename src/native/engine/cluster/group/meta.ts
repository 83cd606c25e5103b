/** Reads and writes the cluster's own data, which the meta group keeps in an ordinary map. */

import { required } from '../../../../base/assert.ts'
import { ByteReader, ByteWriter } from '../../../../base/binary/bytes.ts'
import type { GroupId, NodeId } from '../../../../base/identity.ts'
import type { FinishedMove } from '../../../../contract/model/moves.ts'
import { anonymousCommand, COMMAND, decodeGetReply, encodeGet, encodeSet } from '../../../format/command/command.ts'
import type { Level } from '../../../format/command/level.ts'
import { decodeShardMap, encodeShardMap, type ShardMap } from '../../../format/sharding/shard-map.ts'
import { NO_SHARD, OPERATION } from '../../../format/wire/request.ts'
import type { Acceptors } from '../../protocol/paxos/acceptors.ts'
import { type MemberList, readDetails, readMemberList, writeDetails, writeMemberList } from '../../wire/member.ts'
import { readAcceptors, writeAcceptors } from '../../wire/paxos.ts'
import { Source } from '../stream/source.ts'
import type { Group } from './group.ts'
import { type MoveRules, NO_MOVE_RULES } from './pace.ts'
import type { ShardReplica } from './shard-replica.ts'

/** The map of the cluster's own data. No map of an application can have this name. */
const MAP = '~cluster'
const SHARD_MAP_KEY = 'shard-map'
const LEVEL_KEY = 'level'
const MEMBERS_KEY = 'members'
/** The last recovery after the loss of a majority: a `RecoveryRecord` as JSON. */
const RECOVERY_KEY = 'recovery'
const ACCEPTORS_KEY = 'acceptors'
/** The rules for moves, and the last moves of keys, both as JSON. */
const [MOVE_RULES_KEY, FINISHED_KEY] = ['move-rules', 'finished-moves']
const MOST_FINISHED = 20

/** Returns the shard map as of the last entry of the meta group's log that this replica has executed. */
export function appliedShardMap(meta: Group): ShardMap | undefined {
  const { value } = get(meta, SHARD_MAP_KEY)
  return value === undefined ? undefined : decodeShardMap(value)
}

/** Proposes the first shard map. Has no effect if there is one. */
export function proposeFirstShardMap(meta: Group, shardMap: ShardMap): void {
  propose(meta, SHARD_MAP_KEY, { value: encodeShardMap(shardMap), ifRevision: 0 })
}

/** Returns the agreed level as of the last entry of the meta group's log that this replica has executed; 0 for none. */
export function appliedLevel(meta: Group): Level {
  return get(meta, LEVEL_KEY).value?.[0] ?? 0
}

/** Proposes a level. Has no effect unless it is above the present one. */
export function proposeLevel(meta: Group, level: Level): void {
  const { revision, value } = get(meta, LEVEL_KEY)
  if (level > (value?.[0] ?? 0)) propose(meta, LEVEL_KEY, { value: Uint8Array.of(level), ifRevision: revision })
}

/**
 * Returns the members as of the last entry of the meta group's log that this replica has executed; undefined while they
 * are the founders.
 */
export function appliedMembers(meta: Group): MemberList | undefined {
  const { value } = get(meta, MEMBERS_KEY)
  if (value === undefined) return
  const reader = new ByteReader(value)
  return readDetails(reader, readMemberList(reader))
}

/** Proposes a list of members. Has no effect unless it follows the present one. */
export function proposeMembers(meta: Group, list: MemberList): void {
  const { revision, value } = get(meta, MEMBERS_KEY)
  const present = value === undefined ? 0 : readMemberList(new ByteReader(value)).version
  if (list.version !== present + 1) return
  const writer = new ByteWriter()
  writeMemberList(writer, list)
  writeDetails(writer, list)
  propose(meta, MEMBERS_KEY, { value: writer.take(), ifRevision: revision })
}

/** Proposes a shard map. Has no effect unless it follows the present one. */
export function proposeShardMap(meta: Group, shardMap: ShardMap): void {
  const { revision, value } = get(meta, SHARD_MAP_KEY)
  if (value !== undefined && decodeShardMap(value).epoch + 1 === shardMap.epoch)
    propose(meta, SHARD_MAP_KEY, { value: encodeShardMap(shardMap), ifRevision: revision })
}

/**
 * Returns the acceptors of registers as of the last entry of the meta group's log that this replica has executed;
 * undefined before the first.
 */
export function appliedAcceptors(meta: Group): Acceptors | undefined {
  const { value } = get(meta, ACCEPTORS_KEY)
  return value && readAcceptors(new ByteReader(value))
}

/** Proposes the acceptors of the next epoch. Has no effect unless they follow the present ones. */
export function proposeAcceptors(meta: Group, acceptors: Acceptors): void {
  const { revision, value } = get(meta, ACCEPTORS_KEY)
  const present = value === undefined ? 0 : readAcceptors(new ByteReader(value)).epoch
  if (acceptors.epoch !== present + 1) return
  propose(meta, ACCEPTORS_KEY, { value: encodeAcceptors(acceptors), ifRevision: revision })
}

function encodeAcceptors(acceptors: Acceptors): Uint8Array {
  const writer = new ByteWriter()
  writeAcceptors(writer, acceptors)
  return writer.take()
}

/** The nodes that have a group's replicas, since the group has followed the shard map of an epoch. */
export interface SettledReplicas {
  readonly epoch: number
  readonly nodes: readonly NodeId[]
}

/** The replicas that the leader of a group has reported last; undefined before its first report. */
export function appliedReplicas(meta: Group, group: GroupId): SettledReplicas | undefined {
  const { value } = get(meta, replicasKey(group))
  if (value === undefined) return
  const reader = new ByteReader(value)
  const epoch = reader.u53()
  return { epoch, nodes: Array.from({ length: reader.u8() }, () => reader.text() as NodeId) }
}

/** Proposes the report of a group's leader. Has no effect if there is a later one. */
export function proposeReplicas(meta: Group, group: GroupId, { epoch, nodes }: SettledReplicas): void {
  if ((appliedReplicas(meta, group)?.epoch ?? 0) >= epoch) return
  const writer = new ByteWriter()
  writer.u53(epoch)
  writer.u8(nodes.length)
  for (const node of nodes) writer.text(node)
  const key = replicasKey(group)
  propose(meta, key, { value: writer.take(), ifRevision: get(meta, key).revision })
}

function replicasKey(group: GroupId): string {
  return `replicas-${group}`
}

export function appliedMoveRules(meta: Group): MoveRules {
  return getJson<MoveRules>(meta, MOVE_RULES_KEY) ?? NO_MOVE_RULES
}

/** Proposes rules for moves. Has no effect if others come first. */
export function proposeMoveRules(meta: Group, rules: MoveRules): void {
  proposeJson(meta, MOVE_RULES_KEY, rules)
}

/** Returns the last moves of keys that have ended, the newest first. */
export function appliedFinishedMoves(meta: Group): readonly FinishedMove[] {
  return getJson<readonly FinishedMove[]>(meta, FINISHED_KEY) ?? []
}

/** Proposes to note a move that has ended. Has no effect if it is noted, or if another one comes first. */
export function proposeFinishedMove(meta: Group, move: FinishedMove): void {
  const known = appliedFinishedMoves(meta)
  if (known.every(({ number }) => number !== move.number))
    proposeJson(meta, FINISHED_KEY, [move, ...known].slice(0, MOST_FINISHED))
}

function getJson<Value>(meta: Group, key: string): Value | undefined {
  const { value } = get(meta, key)
  return value && JSON.parse(new TextDecoder().decode(value))
}

function proposeJson(meta: Group, key: string, value: unknown): void {
  propose(meta, key, { value: new TextEncoder().encode(JSON.stringify(value)), ifRevision: get(meta, key).revision })
}

export interface RecoveredFacts {
  readonly shardMap: ShardMap | undefined
  readonly members: MemberList
  /** The acceptors of registers; undefined if no register was ever used. */
  readonly acceptors: Acceptors | undefined
}

/** The audit record that `troupe recover` writes after the loss of a majority. */
export interface RecoveryRecord {
  /** The time, in milliseconds since 1970. */
  readonly at: number
  /** The user of the operating system who ran the command. */
  readonly user: string
  /** The name of the machine on which the command ran. */
  readonly host: string
  /** The members before. */
  readonly members: readonly string[]
  /** The members that a running cluster has given up; undefined if one stopped node became a new cluster. */
  readonly lost?: readonly string[]
  /** The index of the last entry that the node had of each group, by group. Later entries are lost. */
  readonly lastIndexes: Readonly<Record<number, number>>
}

/** Returns the record of the last recovery that this replica has executed; undefined if there was none. */
export function appliedRecovery(meta: Group): RecoveryRecord | undefined {
  const record = getJson<Pick<RecoveryRecord, 'at' | 'members'>>(meta, RECOVERY_KEY)
  // The first records had only the time and the members.
  return record && { user: 'unknown', host: 'unknown', lastIndexes: {}, ...record }
}

/** Returns the commands that give the cluster its members after a recovery, and record what happened. */
export function recoveryCommands(
  { shardMap, members, acceptors }: RecoveredFacts,
  record: RecoveryRecord,
): readonly Uint8Array[] {
  const list = new ByteWriter()
  writeMemberList(list, members)
  writeDetails(list, members)
  const values: [key: string, value: Uint8Array][] = [
    [MEMBERS_KEY, list.take()],
    [RECOVERY_KEY, new TextEncoder().encode(JSON.stringify(record))],
  ]
  if (shardMap !== undefined) values.push([SHARD_MAP_KEY, encodeShardMap(shardMap)])
  if (acceptors !== undefined) values.push([ACCEPTORS_KEY, encodeAcceptors(acceptors)])
  return values.map(([key, value]) =>
    anonymousCommand(COMMAND.set, (writer) => encodeSet(writer, { map: MAP, key, value })),
  )
}

/** The meta group has one state, which is no shard. */
function stateOf(meta: Group): ShardReplica {
  return required(meta.shard(NO_SHARD), 'the state of the meta group')
}

interface Present {
  /** The revision of the key; 0 if the key is absent. */
  readonly revision: number
  readonly value: Uint8Array | undefined
}

function get(meta: Group, key: string): Present {
  const writer = new ByteWriter()
  encodeGet(writer, { map: MAP, key })
  const { status, revision, value } = decodeGetReply(stateOf(meta).machine.query(writer.take()))
  return status === 'ok' ? { revision, value } : { revision: 0, value: undefined }
}

/** Proposes a change of a key. Has no effect if the key's revision is not `ifRevision` any more. */
function propose(meta: Group, key: string, change: { readonly value: Uint8Array; readonly ifRevision: number }): void {
  const bytes = anonymousCommand(COMMAND.set, (writer) => encodeSet(writer, { map: MAP, key, ...change }))
  const nobody = new Source(false, () => true, [])
  meta.command(stateOf(meta), nobody, { id: 0, operation: OPERATION.command, shard: NO_SHARD, bytes })
}

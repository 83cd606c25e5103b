/** The shard map: which group owns each shard, and which nodes have the group's replicas. Each version has an epoch. */

import { ByteReader, ByteWriter, malformed } from '../../../base/binary/bytes.ts'
import { type GroupId, isNodeId, META_GROUP, type NodeId, type ShardId } from '../../../base/identity.ts'
import { readInterval, readPoint, writeInterval, writePoint } from '../../../base/key/key-interval.ts'
import { type Placed, place } from './placement.ts'
import { allRanges, type RangeShard, type Ranges } from './ranges.ts'
import type { Zones } from './zones.ts'

/**
 * Invariant: every shard's group is in `groups`.
 * Invariant: groups are in ascending order without duplicates. Each has a replica, and its leader is one of its
 * replicas.
 */
export interface ShardMap {
  /**
   * The version of the shard map, which grows with every change. A node with a newer map redirects requests that were
   * routed by an older one.
   */
  readonly epoch: number
  /** The group that owns each shard, by the shard's number. */
  readonly shards: readonly GroupId[]
  readonly groups: readonly Placed[]
  /** The shards with intervals of keys; undefined until the cluster has a range-sharded map. */
  readonly ranges?: Ranges | undefined
  /** The zones of the founders, by which the first shard map has placed its groups; undefined if they had none. */
  readonly firstZones?: Zones | undefined
}

/** The first byte of a shard map is its version, with a bit for each optional part that it has. */
const [VERSION, HAS_RANGES, HAS_ZONES] = [1, 2, 4]
const MOST_SHARDS = 65_536
const MOST_REPLICAS = 16
/** The bit in the position of a group's leader that stands for `isChosen`. */
const CHOSEN = 0x80
const NODE_ID_BYTES = 64

/** How many shards a new cluster has, and how many groups own them. By default, each shard has a group of its own. */
export interface ShardLayout {
  readonly shards: number
  readonly groups?: number | undefined
}

/** Creates the shard map of a new cluster. Its groups are numbered from 1. */
export function createShardMap(
  layout: ShardLayout,
  nodes: readonly NodeId[],
  zones: Zones = new Map<string, string>(),
): ShardMap {
  const { shards, groups: count = shards } = layout
  const groups = Array.from({ length: Math.min(shards, count) }, (_, at) => (META_GROUP + 1 + at) as GroupId)
  const owners = Array.from({ length: shards }, (_, shard) => (META_GROUP + 1 + (shard % groups.length)) as GroupId)
  const map = { epoch: 1, shards: owners, groups: place(groups, nodes, { zones }) }
  return zones.size === 0 ? map : { ...map, firstZones: zones }
}

/** Returns the places at which the groups of hashed shards began. */
export function firstPlacesOf({ shards, firstZones }: ShardMap, founders: readonly NodeId[]): readonly Placed[] {
  return createShardMap({ shards: shards.length, groups: new Set(shards).size }, founders, firstZones).groups
}

/** The group that owns a shard; undefined for an unknown shard. */
export function ownerOf(map: ShardMap, shard: number): GroupId | undefined {
  return map.shards[shard] ?? allRanges(map.ranges).find((range) => range.shard === shard)?.group
}

/** The group of each shard that has keys. Spares, and new shards that wait for their keys, have none. */
export function servingGroups(map: ShardMap | undefined): readonly GroupId[] {
  return [...(map?.shards ?? []), ...new Set(map?.ranges?.shards.map(({ group }) => group))]
}

/** The shards that each group owns, in ascending order. */
export function shardsByGroup(map: ShardMap): ReadonlyMap<GroupId, readonly ShardId[]> {
  const { shards } = map
  const found = new Map<GroupId, ShardId[]>(allRanges(map.ranges).map(({ group, shard }) => [group, [shard]]))
  for (const [shard, group] of shards.entries()) found.getOrInsert(group, []).push(shard as ShardId)
  return found
}

export function encodeShardMap(map: ShardMap): Uint8Array {
  const writer = new ByteWriter()
  writer.u8(VERSION | (map.ranges === undefined ? 0 : HAS_RANGES) | (map.firstZones === undefined ? 0 : HAS_ZONES))
  writer.u53(map.epoch)
  writer.u32(map.groups.length)
  for (const { group, replicas, leader, isChosen } of map.groups) {
    writer.u32(group)
    writer.u8(replicas.length)
    for (const node of replicas) writer.text(node)
    writer.u8(replicas.indexOf(leader) | (isChosen === true ? CHOSEN : 0))
  }
  writer.u32(map.shards.length)
  for (const group of map.shards) writer.u32(group)
  if (map.ranges !== undefined) writeRanges(writer, map.ranges)
  if (map.firstZones !== undefined) writeFirstZones(writer, map.firstZones)
  return writer.copy()
}

export function writeFirstZones(writer: ByteWriter, zones: Zones): void {
  writer.u32(zones.size)
  for (const [node, zone] of zones) {
    writer.text(node)
    writer.text(zone)
  }
}

function writeRanges(writer: ByteWriter, { shards, moves, spares }: Ranges): void {
  writer.u32(shards.length)
  for (const range of shards) writeRange(writer, range)
  writer.u32(moves.length)
  for (const move of moves) {
    writeRange(writer, move)
    writeInterval(writer, move)
    writer.u32(move.source)
    writer.u53(move.number)
  }
  writer.u32(spares.length)
  for (const spare of spares) writeRange(writer, spare)
}

function writeRange(writer: ByteWriter, { from, shard, group, first, home, isAutomatic }: RangeShard): void {
  writePoint(writer, from)
  writer.u32(shard)
  writer.u32(group)
  writer.text(home ?? '')
  writer.u8(isAutomatic === true ? 1 : 0)
  writer.u8(first.length)
  for (const { node, directory } of first) {
    writer.text(node)
    writer.text(directory)
  }
}

/** Decodes a shard map. Throws `DATA_DAMAGED` for other bytes. */
export function decodeShardMap(bytes: Uint8Array): ShardMap {
  const reader = new ByteReader(bytes)
  const version = reader.u8()
  if ((version & ~(HAS_RANGES | HAS_ZONES)) !== VERSION)
    throw malformed(`a shard map must have the version 1, 3, 5 or 7, got ${version}`)
  const epoch = reader.u53()
  const groups: Placed[] = []
  for (let left = boundedCount(reader, 'groups'); left > 0; left--) {
    const placed = decodePlaced(reader)
    if (placed.group <= (groups.at(-1)?.group ?? -1))
      throw malformed('the groups of a shard map must be in the order of their numbers')
    groups.push(placed)
  }
  const known = new Set(groups.map(({ group }) => group))
  const shards: GroupId[] = []
  for (let left = boundedCount(reader, 'shards'); left > 0; left--) {
    const group = reader.u32() as GroupId
    if (!known.has(group)) throw malformed('a shard map must have the group of each shard')
    shards.push(group)
  }
  const ranges = (version & HAS_RANGES) === 0 ? {} : { ranges: readRanges(reader) }
  const zones = (version & HAS_ZONES) === 0 ? {} : { firstZones: readFirstZones(reader) }
  if (reader.remaining > 0) throw malformed('a shard map has bytes after its last field')
  return { epoch, shards, groups, ...ranges, ...zones }
}

export function readFirstZones(reader: ByteReader): Zones {
  const length = boundedCount(reader, 'zones')
  return new Map(Array.from({ length }, () => [reader.text(NODE_ID_BYTES), reader.text(NODE_ID_BYTES)]))
}

function readRanges(reader: ByteReader): Ranges {
  const shards = Array.from({ length: boundedCount(reader, 'ranges') }, () => readRange(reader))
  const moves = Array.from({ length: boundedCount(reader, 'moves') }, () => ({
    ...readRange(reader),
    ...readInterval(reader),
    source: reader.u32() as ShardId,
    number: reader.u53(),
  }))
  const spares = Array.from({ length: boundedCount(reader, 'spare shards') }, () => readRange(reader))
  return { shards, moves, spares }
}

function readRange(reader: ByteReader): RangeShard {
  const from = readPoint(reader)
  const shard = reader.u32() as ShardId
  const group = reader.u32() as GroupId
  const home = reader.text(NODE_ID_BYTES) as NodeId
  const automatic = reader.u8() === 1 ? { isAutomatic: true } : {}
  const first = Array.from({ length: reader.u8() }, () => ({
    node: reader.text(NODE_ID_BYTES) as NodeId,
    directory: reader.text(NODE_ID_BYTES),
  }))
  return { from, shard, group, first, ...automatic, ...(home === '' ? {} : { home }) }
}

function decodePlaced(reader: ByteReader): Placed {
  const group = reader.u32() as GroupId
  const replicas: NodeId[] = []
  for (let left = reader.u8(); left > 0; left--) {
    const node = reader.text(NODE_ID_BYTES)
    if (!isNodeId(node) || replicas.includes(node) || replicas.length >= MOST_REPLICAS)
      throw malformed('a group has an invalid replica, a duplicate one or too many')
    replicas.push(node)
  }
  const position = reader.u8()
  const leader = replicas[position & ~CHOSEN]
  if (leader === undefined) throw malformed('the leader of a group is not one of its replicas')
  return { group, replicas, leader, ...(position >= CHOSEN && { isChosen: true }) }
}

function boundedCount(reader: ByteReader, things: string): number {
  const count = reader.u32()
  if (count > MOST_SHARDS) throw malformed(`a shard map must have at most ${MOST_SHARDS} ${things}, got ${count}`)
  return count
}

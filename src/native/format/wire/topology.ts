/** Encodes the topology, by which a driver finds the leader of each shard. */

import type { ByteReader, ByteWriter } from '../../../base/binary/bytes.ts'
import { malformed } from '../../../base/binary/bytes.ts'
import { type KeyPoint, readPoint, writePoint } from '../../../base/key/key-interval.ts'
import { LOWEST_LEVEL } from '../command/level.ts'

export interface TopologyNode {
  readonly node: string
  /** The address of a node as `host:port`; `''` for a node that accepts no connections. */
  readonly address: string
}

export interface ShardOwner {
  readonly group: number
  readonly replicas: readonly string[]
  /** The node that leads the group, as far as the sender knows; `''` for none. */
  readonly leader: string
  /** The Raft term of the group. Terms of different groups cannot be compared. */
  readonly term: number
  /** How many nodes have an acknowledged write, at least. */
  readonly copies: number
}

export interface Topology {
  readonly cluster: string
  /**
   * A number that grows when a shard changes its group, but not when only a leader changes. 0 before the cluster is
   * founded.
   */
  readonly epoch: number
  /** The node that sends this topology. */
  readonly self: string
  readonly nodes: readonly TopologyNode[]
  /** Indexed by the number of the shard. */
  readonly shards: readonly ShardOwner[]
  readonly durability: 'disk' | 'os' | 'memory'
  /** The level that the members have agreed on (`native/format/command/level.ts`). */
  readonly level: number
  /** Whether programs should report spans to this node. */
  readonly collectsSpans: boolean
  /**
   * A number that follows from the founders of the cluster: another cluster of the same name has another one. 0 before
   * the cluster is founded.
   */
  readonly identity: number
  /** The shards with intervals of keys, in order. Default: none. */
  readonly ranges?: readonly RangeOwner[]
  /** The shards that had intervals, and still know the outcomes of their writes. Default: none. */
  readonly spares?: readonly RangeOwner[]
  /** The time of a majority of the nodes' clocks, in milliseconds since 1970. */
  readonly time?: number
  /** The hash shards of which the sender reaches no majority. It is sent only with `time`. Default: none. */
  readonly down?: readonly number[]
  /** Why the sender serves calls badly; see {@link TROUBLE}. It is sent only with `time`. Default: 0. */
  readonly trouble?: number
}

/** The bits of `Topology.trouble`. */
export const TROUBLE = {
  /** The node has not got all its data since its start. */
  starts: 1,
  /** The node's disk does not answer. */
  hangs: 2,
  /** The node has restarted, and still loads its data or catches up. */
  catchesUp: 4,
  /** The node is much slower than the others, and not because of one link. */
  slow: 8,
} as const

/** The group that owns a range shard, with the first point of the shard's interval. */
export interface RangeOwner extends ShardOwner {
  readonly shard: number
  readonly from: KeyPoint
}

export const DURABILITIES = ['disk', 'os', 'memory'] as const
const COUNT_LIMIT = 65_536

/** Whether two topologies are of different clusters. */
export function isOtherCluster(known: Topology | undefined, found: Topology): boolean {
  if (known === undefined) return false
  const isOther = known.identity !== found.identity && known.identity > 0 && found.identity > 0
  return isOther || known.cluster !== found.cluster
}

export function writeTopology(writer: ByteWriter, topology: Topology): void {
  writer.text(topology.cluster)
  writer.u53(topology.epoch)
  writer.text(topology.self)
  writer.u8(DURABILITIES.indexOf(topology.durability))
  writer.u32(topology.nodes.length)
  for (const node of topology.nodes) {
    writer.text(node.node)
    writer.text(node.address)
  }
  writer.u32(topology.shards.length)
  for (const [shard, owner] of topology.shards.entries()) writeOwner(writer, { ...owner, group: shard + 1 })
  writer.u32(topology.shards.length)
  for (const shard of topology.shards.keys()) writer.u32(shard + 1)
  writer.u8(topology.level)
  for (const { group } of topology.shards) writer.u32(group)
  writer.u8(topology.collectsSpans ? 1 : 0)
  writer.u32(topology.identity)
  for (const { copies } of topology.shards) writer.u32(copies)
  writeRanges(writer, topology.ranges)
  writeRanges(writer, topology.spares)
  if (topology.time === undefined) return
  writer.f64(topology.time)
  const { down = [], trouble = 0 } = topology
  if (down.length + trouble > 0) for (const number of [down.length, ...down]) writer.u32(number)
  if (trouble > 0) writer.u8(trouble)
}

function writeRanges(writer: ByteWriter, ranges: readonly RangeOwner[] = []): void {
  writer.u32(ranges.length)
  for (const { shard, from, ...owner } of ranges) {
    writer.u32(shard)
    writePoint(writer, from)
    writeOwner(writer, owner)
    writer.u32(owner.copies)
  }
}

function writeOwner(writer: ByteWriter, { group, leader, term, replicas }: ShardOwner): void {
  writer.u32(group)
  writer.text(leader)
  writer.u53(term)
  writer.u32(replicas.length)
  for (const replica of replicas) writer.text(replica)
}

/**
 * Reads a topology. It first lists each shard as a group of its own, and has the true groups after the level. A node
 * below the lowest level counts as one without shards, so that a client waits until the level has risen.
 */
export function readTopology(reader: ByteReader): Topology {
  const cluster = reader.text()
  const epoch = reader.u53()
  const self = reader.text()
  const code = reader.u8()
  const durability = DURABILITIES[code]
  if (durability === undefined) throw malformed(`a topology has the unknown durability ${code}`)
  const nodes = list(reader, () => ({ node: reader.text(), address: reader.text() }))
  const owners = new Map(list(reader, () => readOwner(reader)).map((owner) => [owner.group, owner]))
  const listed = list(reader, () => reader.u32())
  const level = reader.u8()
  const head = { cluster, epoch, self, durability, nodes, level }
  if (level < LOWEST_LEVEL) return { ...head, shards: [], collectsSpans: false, identity: 0 }
  const shards = listed.map((number) => {
    const owner = owners.get(number)
    if (owner === undefined) throw malformed('a topology must have the group of each shard')
    return { ...owner, group: reader.u32() }
  })
  const collectsSpans = reader.u8() === 1
  const identity = reader.u32()
  const counted = shards.map((owner) => ({ ...owner, copies: reader.u32() }))
  const readRange = (): RangeOwner => ({
    shard: reader.u32(),
    from: readPoint(reader),
    ...readOwner(reader),
    copies: reader.u32(),
  })
  const ranges = list(reader, readRange)
  const spares = list(reader, readRange)
  const known = { ...head, shards: counted, collectsSpans, identity, ranges, spares }
  const timed = reader.remaining > 0 ? { ...known, time: reader.f64() } : known
  const told = reader.remaining > 0 ? { ...timed, down: list(reader, () => reader.u32()) } : timed
  return reader.remaining > 0 ? { ...told, trouble: reader.u8() } : told
}

function readOwner(reader: ByteReader): ShardOwner {
  return {
    group: reader.u32(),
    leader: reader.text(),
    term: reader.u53(),
    replicas: list(reader, () => reader.text()),
    copies: 0,
  }
}

function list<Item>(reader: ByteReader, read: () => Item): Item[] {
  const count = reader.u32()
  if (count > COUNT_LIMIT || count > reader.remaining)
    throw malformed(
      `a list in a topology must have at most ${Math.min(COUNT_LIMIT, reader.remaining)} items, got ${count}`,
    )
  const items: Item[] = []
  for (let at = 0; at < count; at++) items.push(read())
  return items
}

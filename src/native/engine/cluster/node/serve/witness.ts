/**
 * A follower that forwards a read is its witness: it says in which term it followed the leader when it had the read.
 * With three voters, these two are a majority, and the leader asks nobody else (decision 126).
 */

import { ByteReader, type ByteWriter, malformed } from '../../../../../base/binary/bytes.ts'
import type { GroupId, NodeId } from '../../../../../base/identity.ts'
import { OPERATION, type Request } from '../../../../format/wire/request.ts'
import type { Term } from '../../../protocol/core.ts'
import type { Group } from '../../group/group.ts'

/** The copy for a backup takes the usual round, because all its shards must have one moment. */
const WITNESSED: ReadonlySet<number> = new Set([
  OPERATION.query,
  OPERATION.markedQuery,
  OPERATION.gets,
  OPERATION.keepAlive,
])

export interface WitnessedRead extends Request {
  readonly witness: NodeId
  /** The two nodes may have different shard maps, and a term says nothing about another group. */
  readonly group: GroupId
  readonly term: Term
}

/**
 * Returns the request that this replica forwards to a node: with its term if it is a read, and the node is its leader.
 * The bytes are valid until the next use of the writer.
 */
export function witnessed(request: Request, group: Group, to: NodeId, writer: ByteWriter): Request {
  const { id, operation, shard, bytes } = request
  const { core } = group
  if (!WITNESSED.has(operation) || group.isStopped || !core.follows(to, core.term)) return request
  writer.u32(group.id)
  writer.u53(core.term)
  writer.u8(operation)
  writer.raw(bytes)
  return { id, operation: OPERATION.witnessedRead, shard, bytes: writer.lend() }
}

export function readWitnessed({ id, shard, bytes }: Request, witness: NodeId): WitnessedRead {
  const reader = new ByteReader(bytes)
  const group = reader.u32() as GroupId
  const term = reader.u53()
  const operation = reader.u8()
  if (!WITNESSED.has(operation)) throw malformed(`only a read can have a witness, got operation ${operation}`)
  return { id, operation, shard, bytes: reader.raw(reader.remaining), witness, group, term }
}

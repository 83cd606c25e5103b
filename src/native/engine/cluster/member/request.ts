/** Requests to the leader of the meta group, which decides about the members of the cluster. */

import { shown } from '../../../../base/argument.ts'
import { malformed } from '../../../../base/binary/bytes.ts'
import type { GroupId, NodeId } from '../../../../base/identity.ts'
import { isTenant } from '../../../../base/key/tenant.ts'
import { MEMBERS_LIMIT } from '../../../../base/limit.ts'
import type { MemberChange } from '../../../../contract/model/member.ts'
import { LEAST_BYTES_PER_SECOND, MOVE_ACTIONS } from '../../../../contract/model/moves.ts'
import type { Tally } from '../../../format/command/interval.ts'

/** The state of a node's Paxos registers, from which the leader of the meta group chooses the acceptors. */
export interface AcceptorReport {
  readonly node: NodeId
  readonly life: number
  /** The epoch whose acceptors the node follows; 0 before the first. */
  readonly epoch: number
  /** The epoch for which the node has read all its registers; 0 if there is none. */
  readonly scanned: number
  /** The highest round of the registers that the node has erased. */
  readonly floor: number
  /** Whether an application of the node has used a register. */
  readonly isUsed: boolean
}

/** The leader of a range shard sends this report to the leader of the meta group. */
export type RangeReport =
  /** The shard has taken the interval of the move with this number. */
  | { readonly type: 'taken'; readonly move: number; readonly tally?: Tally | undefined }
  /** The shard keeps the interval of the move with this number, which the other shard can never take any more. */
  | { readonly type: 'kept'; readonly move: number }
  /** Several copies for the move with this number did not fit into the memory of the other shard's leader. */
  | { readonly type: 'unfit'; readonly move: number }
  /** The shard is busy or large, and should be split at this key. */
  | { readonly type: 'divide'; readonly shard: number; readonly map: string; readonly key: string }
  /** The shard has had few calls for minutes. */
  | { readonly type: 'idle'; readonly shard: number; readonly size: number }

/** Says that `node` has no link to the leader of the meta group, and asks that `to`, which relays this, lead it. */
export interface BridgeRequest {
  readonly type: 'bridge'
  readonly node: NodeId
  readonly to: NodeId
  /** A digest of the ranges that `node` knows. */
  readonly digest: number
}

/** Other members take over the copies of those that are missing or stop, or at once their votes. */
export type StopNeed = 'copies' | 'votes'

/** Says that a node is about to stop. Only nodes send it. */
export interface StopRequest {
  readonly type: 'stop'
  readonly node: NodeId
  readonly generation: number
  /** Undefined while the stop costs no majority. */
  readonly need: StopNeed | undefined
}

export type MemberRequest =
  | StopRequest
  | MemberChange
  /** Asks for more replicas of each group. Only nodes send it. */
  | { readonly type: 'copies'; readonly copies: number }
  /** Reports that a group has the replicas that the shard map of an epoch wants. Only nodes send it. */
  | { readonly type: 'settled'; readonly group: GroupId; readonly epoch: number; readonly nodes: readonly NodeId[] }
  | RangeReport
  | BridgeRequest
  /** Reports the state of a node's Paxos registers. Only nodes send it. */
  | ({ readonly type: 'acceptor' } & AcceptorReport)

const MOST_COPIES = 5

/** Reads a request. Throws `DATA_DAMAGED` if it is invalid, or if only a node may send it. */
export function readMemberRequest(bytes: Uint8Array, isFromNode: boolean): MemberRequest {
  const { type, node, group, epoch, nodes, fewerCopies, directory, copies, shard, to, ...rest } = parse(bytes)
  const { life, scanned, floor, isUsed, map, key, tenant, isWaiting, others, without, cancelled, digest } = rest
  const ofNode = readRangeReport({ type, shard, ...rest }) ?? readStop({ type, node, ...rest })
  const known = (isFromNode ? ofNode : undefined) ?? readMoves({ type, ...rest })
  if (known !== undefined) return known
  if ((type === 'remove' || type === 'replace') && typeof node === 'string') {
    const leaving = { node, ...(typeof directory === 'string' ? { directory } : {}) }
    if (type === 'replace') return { type, ...leaving }
    const areNames = Array.isArray(others) && others.every((other) => typeof other === 'string')
    const together = areNames ? { others: others.slice(0, MEMBERS_LIMIT) } : {}
    return { type, ...leaving, ...together, fewerCopies: fewerCopies === true }
  }
  if (type === 'activate') return { type, ...(typeof without === 'string' ? { without } : {}) }
  if (type === 'lead' && typeof node === 'string') return { type, node, ...(typeof to === 'string' ? { to } : {}) }
  if (type === 'lead' && isNumber(shard) && typeof to === 'string') return { type, shard, to }
  if (type === 'bridge' && isFromNode && typeof node === 'string' && typeof to === 'string' && isNumber(digest))
    return { type, node: node as NodeId, to: to as NodeId, digest }
  if (type === 'copies' && isFromNode && isNumber(copies)) return { type, copies: Math.min(copies, MOST_COPIES) }
  if (type === 'settled' && isFromNode && isNumber(group) && isNumber(epoch) && Array.isArray(nodes))
    return { type, group: group as GroupId, epoch, nodes: nodes.map((name) => String(name) as NodeId) }
  if ((type === 'split' || type === 'merge') && typeof map === 'string' && typeof key === 'string')
    return { type, map, key, cancelled: isNumber(cancelled) ? cancelled : undefined }
  if (type === 'place' && typeof tenant === 'string' && isTenant(tenant))
    return { type, tenant, ...(typeof node === 'string' ? { node } : {}), isWaiting: isWaiting === true }
  const isReport = type === 'acceptor' && isFromNode && typeof node === 'string'
  if (isReport && isNumber(life) && isNumber(epoch) && isNumber(scanned) && isNumber(floor))
    return { type, node: node as NodeId, life, epoch, scanned, floor, isUsed: isUsed === true }
  throw malformed(
    `a request to change the members of the cluster must have a known type and all its fields, got the type ${shown(type)}`,
  )
}

function readRangeReport({
  type,
  shard,
  move,
  map,
  key,
  size,
  tally,
}: Readonly<Record<string, unknown>>): RangeReport | undefined {
  const { keys, digest }: Partial<Record<keyof Tally, unknown>> = Object(tally)
  if (type === 'taken' && isNumber(move))
    return { type, move, tally: isNumber(keys) && isNumber(digest) ? { keys, digest } : undefined }
  if ((type === 'kept' || type === 'unfit') && isNumber(move)) return { type, move }
  if (type === 'idle' && isNumber(shard) && isNumber(size)) return { type, shard, size }
  const isDivision = type === 'divide' && isNumber(shard) && typeof map === 'string' && typeof key === 'string'
  return isDivision ? { type, shard, map, key } : undefined
}

function readStop({ type, node, generation, need }: Readonly<Record<string, unknown>>): StopRequest | undefined {
  if (type !== 'stop' || typeof node !== 'string' || !isNumber(generation)) return undefined
  return { type, node: node as NodeId, generation, need: need === 'copies' || need === 'votes' ? need : undefined }
}

function readMoves({ type, ...fields }: Readonly<Record<string, unknown>>): MemberChange | undefined {
  const names = (list: unknown): readonly string[] =>
    Array.isArray(list) ? list.slice(0, MEMBERS_LIMIT).map(String) : []
  if (type === 'plan') {
    const given = Object.entries(Object(fields.zones)).slice(0, MEMBERS_LIMIT)
    const zones =
      given.length === 0 ? {} : { zones: Object.fromEntries(given.map(([node, zone]) => [node, String(zone)])) }
    return { type, adding: names(fields.adding), removing: names(fields.removing), ...zones }
  }
  if (type === 'ranges') return { type, ...(typeof fields.map === 'string' ? { map: fields.map } : {}) }
  if (type !== 'moves') return undefined
  const limit = (name: string, least: number): Record<string, number> => {
    const given = fields[name]
    if (given === null) return { [name]: Number.POSITIVE_INFINITY }
    return isNumber(given) ? { [name]: Math.max(least, given) } : {}
  }
  const action = MOVE_ACTIONS.find((known) => known === fields.action)
  return {
    type,
    ...(action && { action }),
    ...limit('bytesPerSecond', LEAST_BYTES_PER_SECOND),
    ...limit('concurrency', 1),
  }
}

/** Whether a request is the report of a range shard's leader. */
export function isRangeReport(request: MemberRequest): request is RangeReport {
  return ['taken', 'kept', 'unfit', 'divide', 'idle'].includes(request.type)
}

/** Whether a request asks to remove a node. Only the node itself can answer its own application once that is done. */
export function isRemovalOf(node: NodeId, bytes: Uint8Array): boolean {
  const request = parse(bytes)
  return request.type === 'remove' && request.node === node
}

function parse(bytes: Uint8Array): Readonly<Record<string, unknown>> {
  try {
    const value: unknown = JSON.parse(new TextDecoder().decode(bytes))
    return typeof value === 'object' && value !== null ? { ...value } : {}
  } catch {
    return {}
  }
}

function isNumber(value: unknown): value is number {
  return Number.isSafeInteger(value)
}

/** Sends requests to the leader of the meta group. The sender repeats each until it has taken effect. */
export interface MemberRequests {
  /** @param missed called if the leader may not have handled the request */
  tell(leader: NodeId, request: MemberRequest, missed?: () => void): void
}

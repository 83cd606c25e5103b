/** A refusal tells a requester that its request was certainly not executed, and why. */

import { ByteReader, ByteWriter, NO_BYTES } from '../../../../base/binary/bytes.ts'
import type { ErrorCode, TroupeError } from '../../../../base/error.ts'
import type { NodeId } from '../../../../base/identity.ts'
import type { Millis } from '../../../../base/time.ts'
import { INTERVAL_COMMAND } from '../../../format/command/interval.ts'
import { type Bar, barError, MIGRATION_PAUSE } from '../../../format/command/migration.ts'

/** Encodes a refusal, the reply with the status `REPLY.refused`. */
export function refusal(code: ErrorCode, message: string): Uint8Array {
  const writer = new ByteWriter()
  writer.text(code)
  writer.text(message)
  return writer.take()
}

export function refusalOf({ code, message }: TroupeError): Uint8Array {
  return refusal(code, message)
}

/** The refusal of a replica that still loads its snapshot. Clients ask again by themselves. */
export const LOADING: Uint8Array = refusal(
  'UNREACHABLE',
  'the node is still loading the data of this shard: try again in a moment',
)

/** Clients ask again by themselves, so the write waits within its timeout. */
const MAKING_ROOM = refusal('UNREACHABLE', 'the node is making room in its memory: try again, or allow more time')

/** A write without a leader must not be sent again: the node may have executed a later write of its pipeline. */
export const NODE_OUT_OF_MEMORY: Uint8Array = refusal(
  'OVERLOADED',
  'the node that received this write is near its memory limit, and refuses writes that need more memory: ' +
    'delete data, or give all nodes more memory',
)

const LEADER_OUT_OF_MEMORY = refusal(
  'OVERLOADED',
  'the node that leads this shard is near its memory limit, and refuses writes that need more memory: ' +
    'delete data, or give all nodes more memory',
)
const NO_ROOM_FOR_MOVE = refusal('FULL', 'the node that leads this shard has no memory for the keys of a move')

/** The refusal of a command by a leader near its memory limit. A move must tell it from a passing overload. */
export function memoryRefusal(command: Uint8Array, isFull: boolean): Uint8Array {
  if (command[0] === INTERVAL_COMMAND.load) return NO_ROOM_FOR_MOVE
  return isFull ? LEADER_OUT_OF_MEMORY : MAKING_ROOM
}

/** The refusal of a write for which too few nodes have room. */
export function diskRefusal(
  { full, down }: Readonly<Record<'full' | 'down', readonly NodeId[]>>,
  command: Uint8Array = NO_BYTES,
): Uint8Array {
  const causes = [
    ...full.map((node) => `the disk of node ${node} is full`),
    ...down.map((node) => `node ${node} is down`),
  ]
  const remedy = down.length === 0 ? 'delete data' : `start ${down.join(' and ')}`
  return refusal(
    command[0] === INTERVAL_COMMAND.load ? 'FULL' : 'OVERLOADED',
    `${causes.join(' and ')}, so writes that add data are refused: ${remedy}, or make room on a full disk`,
  )
}

/** Whether a refusal of the keys of a move says that they do not fit into the memory or on the disk. */
export function lacksMemory(refused: Uint8Array): boolean {
  return new ByteReader(refused).text() === 'FULL'
}

/** The refusal of a node that is no member any more. */
export const LEFT: Uint8Array = refusal(
  'CLOSED',
  'this node was removed from the cluster, and has no data any more: connect to a member, or stop this program',
)

/** The refusal of a shard that is being restored. Clients ask again by themselves. */
export const CLOSED_SHARD: Uint8Array = refusal(
  'UNREACHABLE',
  "the cluster is being restored from a backup. If 'troupe restore' is not running any more, run it again: it continues",
)

/** The refusal of a stream or a renewal that a migration bars. Clients ask again by themselves until the data has moved. */
export function barRefusal(bar: Bar): Uint8Array {
  return bar.state === 'moved' ? refusalOf(barError(bar)) : refusal('UNREACHABLE', MIGRATION_PAUSE)
}

/**
 * The refusal of a read that allows only a limited age. An infinite age means that the replica has not caught up yet.
 */
export function staleMessage(ageMs: Millis, limitMs: Millis): string {
  const state = Number.isFinite(ageMs) ? `may be ${Math.round(ageMs)} ms out of date` : 'has not caught up yet'
  return `this replica ${state}, and \`maxStaleness\` is ${limitMs} ms: try again, or allow more`
}

/** Encodes the reply `REPLY.notLeader`, which names the leader. */
export function leaderHint(leader: NodeId | undefined): Uint8Array {
  const writer = new ByteWriter(64)
  writer.text(leader ?? '')
  return writer.take()
}

/** Encodes the reply `REPLY.ended`, which says why a stream has ended. */
export function streamEnd(reason: string): Uint8Array {
  const writer = new ByteWriter(16)
  writer.text(reason)
  return writer.take()
}

export function unknownOperation(operation: number): Uint8Array {
  const message = `a node runs an older version, which does not know operation ${operation}: upgrade all nodes`
  return refusal('UNSUPPORTED', message)
}

export const STALE_TOKEN: Uint8Array = refusal(
  'FENCED',
  'another run has taken over, or has ended: let that one finish',
)

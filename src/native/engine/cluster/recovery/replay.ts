/** Reads and executes a copy of a group apart from its replica. The generators yield after each short step. */

import { ByteReader, unlessMalformed } from '../../../../base/binary/bytes.ts'
import { crc32 } from '../../../../base/binary/crc.ts'
import { BatchReader, type LeaderMicros, readNamed } from '../../../format/command/batch.ts'
import { COMMAND_HEAD_BYTES } from '../../../format/command/command.ts'
import type { StoredSnapshot } from '../../host/log-device.ts'
import type { Machine } from '../../machine/machine.ts'
import { SHARD_LIMITS, Shard, type ShardLimits } from '../../machine/shard/shard.ts'
import { ShardSet } from '../../machine/shard/shard-set.ts'
import type { PieceStore } from '../../machine/table/pieces.ts'
import type { LogIndex } from '../../protocol/core.ts'
import type { Entry } from '../../protocol/raft/message.ts'
import type { ColdStore } from '../../records/cold-store.ts'

/** The snapshot and the log that one node has of a group. */
export interface GroupCopy {
  readonly shards: readonly number[]
  readonly limits: Partial<ShardLimits>
  readonly snapshot: StoredSnapshot | undefined
  /** The log has the entries after `start`, up to `end`. The snapshot may cover the first of them. */
  readonly start: LogIndex
  readonly end: LogIndex
  entries(range: { readonly from: LogIndex; readonly until: LogIndex; readonly bytes: number }): readonly Entry[]
  /** Takes the data while the memory is full. Default: everything stays in memory. */
  readonly cold?: ColdStore | undefined
  readonly memory?: { readonly lacksRoom: boolean } | undefined
}

export interface Command {
  readonly kind: number
  readonly body: ByteReader
}

export interface LoggedCommand extends Command {
  readonly shard: number
  readonly time: LeaderMicros
  /** Whether the snapshot covers the command, so that no replay tells whether it has succeeded. */
  readonly isCovered: boolean
}

export type Steps<Result> = Generator<void, Result>

const READ_BYTES = 64 * 1024
/** No command reads the pieces of large payloads. */
const NO_PIECES: PieceStore = {
  put: (_upload, _offset, bytes) => crc32(bytes),
  get: () => undefined,
  delete() {},
  retain() {},
}

/**
 * Executes the whole copy. The caller must discard the shards.
 *
 * @param changed gets each shard after the snapshot, after each command, and after each entry
 */
export function* replay(
  copy: GroupCopy,
  changed: (shard: number, machine: Machine, command?: Command) => void = () => {},
): Steps<ShardSet> {
  const limits = { ...SHARD_LIMITS, ...copy.limits }
  const set = new ShardSet(copy.shards, NO_PIECES, (pieces) => new Shard(limits, undefined, pieces, copy.cold))
  try {
    yield* load(copy, set)
    for (const [shard, machine] of set.shards) changed(shard, machine)
    for (const { shard, batch } of batchesOf(copy, coveredOf(copy))) {
      const machine = set.shards.get(shard)
      if (machine === undefined) continue
      const commands = commandsOf(batch)
      machine.apply(batch, (position) => changed(shard, machine, commands[position]))
      changed(shard, machine)
      yield
    }
    return set
  } catch (error) {
    set.discard()
    throw error
  }
}

function* load({ snapshot, memory }: GroupCopy, set: ShardSet): Steps<void> {
  if (snapshot === undefined) return
  const restoration = set.beginRestore()
  for (let at = 0; at < snapshot.bytes; at += READ_BYTES) {
    restoration.push(snapshot.read(at, Math.min(READ_BYTES, snapshot.bytes - at)))
    if (memory?.lacksRoom === true) set.evict(2 * READ_BYTES, true)
    yield
  }
  restoration.finish()
}

/** Visits all commands of the log, without executing them. */
export function* scan(copy: GroupCopy, visit: (command: LoggedCommand) => void): Steps<void> {
  for (const { shard, batch, index } of batchesOf(copy, copy.start)) {
    const entry = { shard, time: new BatchReader(batch).time, isCovered: index <= coveredOf(copy) }
    for (const command of commandsOf(batch)) unlessMalformed(() => visit({ ...entry, ...command }))
    yield
  }
}

function commandsOf(batch: Uint8Array): readonly Command[] {
  const commands: Command[] = []
  for (const each = new BatchReader(batch); each.next();) {
    const { at } = each.reader
    commands.push({ kind: batch[at] ?? 0, body: new ByteReader(batch.subarray(at + COMMAND_HEAD_BYTES, each.end)) })
  }
  return commands
}

function coveredOf({ snapshot }: GroupCopy): LogIndex {
  return snapshot?.header.position.index ?? 0
}

function* batchesOf(
  copy: GroupCopy,
  after: LogIndex,
): Generator<{ shard: number; batch: Uint8Array; index: LogIndex }> {
  const [first = 0] = copy.shards
  for (let from = after + 1; from <= copy.end;) {
    const entries = copy.entries({ from, until: copy.end + 1, bytes: READ_BYTES })
    from += entries.length
    // The log may reuse its buffers before the next step.
    yield* entries
      .filter(({ kind }) => kind === 'command')
      .map(({ index, payload }) => ({ index, batch: new Uint8Array(payload) }))
      .map(({ index, batch }) => ({ index, shard: first, batch, ...readNamed(batch) }))
  }
}

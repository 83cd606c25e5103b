/** Commands, batches and queries for tests of the machine. All of them use one map. */

import { ByteWriter } from '../../../../../src/base/binary/bytes.ts'
import type { SessionId } from '../../../../../src/base/identity.ts'
import type { Machine } from '../../../../../src/native/engine/machine/machine.ts'
import type { Shard } from '../../../../../src/native/engine/machine/shard/shard.ts'
import { SnapshotReader } from '../../../../../src/native/engine/machine/shard/snapshot.ts'
import type { ShardServices } from '../../../../../src/native/engine/machine/table/table.ts'
import { BatchWriter } from '../../../../../src/native/format/command/batch.ts'
import {
  COMMAND,
  type CommandReply,
  decodeCommandReply,
  decodeGetReply,
  decodePage,
  encodeDelete,
  encodeGet,
  encodeHead,
  encodeResolve,
  encodeScan,
  encodeSet,
  NO_SESSION,
  type Page,
  RESOLUTIONS,
  type Resolution,
  type ScanQuery,
} from '../../../../../src/native/format/command/command.ts'
import { FIRST_LEVEL, type Level } from '../../../../../src/native/format/command/level.ts'

export const anyone = { session: NO_SESSION, sequence: 1, acknowledged: 1 }
export const from = (session: number, sequence: number, acknowledged = 1) => ({
  session: session as SessionId,
  sequence,
  acknowledged,
})

export function bytes(encode: (writer: ByteWriter) => void): Uint8Array {
  const writer = new ByteWriter()
  encode(writer)
  return writer.copy()
}

export function command(kind: number, encode: (writer: ByteWriter) => void, envelope = anyone): Uint8Array {
  return bytes((writer) => {
    encodeHead(writer, kind, envelope)
    encode(writer)
  })
}

export const setting = (key: string, value: number, envelope = anyone, ifRevision?: number) =>
  command(
    COMMAND.set,
    (writer) => encodeSet(writer, { map: 'm', key, value: Uint8Array.of(value), ifRevision }),
    envelope,
  )
export const deleting = (key: string, envelope = anyone, ifRevision?: number) =>
  command(COMMAND.delete, (writer) => encodeDelete(writer, { map: 'm', key, ifRevision }), envelope)
/** Deletes all keys of a map. Known from level 3 on. */
export const clearing = (map = 'm') => command(COMMAND.clear, (writer) => writer.text(map))
export const resolving = (session: number, sequence: number, envelope = anyone) =>
  command(COMMAND.resolve, (writer) => encodeResolve(writer, { session: session as SessionId, sequence }), envelope)

export function batchOf(time: number, commands: readonly Uint8Array[], level: Level = FIRST_LEVEL): Uint8Array {
  const batch = new BatchWriter()
  for (const command of commands) batch.add(command)
  return batch.finish(time, level)
}

export function apply(shard: Shard, time: number, ...commands: Uint8Array[]): CommandReply[] {
  return applyEntry(shard, batchOf(time, commands))
}

export function applyEntry(shard: Shard, entry: Uint8Array): CommandReply[] {
  const replies: CommandReply[] = []
  shard.apply(entry, (position, reply) => {
    replies[position] = decodeCommandReply(reply)
  })
  return replies
}

export function resolve(shard: Shard, time: number, session: number, sequence: number): Resolution | undefined {
  let resolution: Resolution | undefined
  shard.apply(batchOf(time, [resolving(session, sequence)]), (_, reply) => {
    const { status, revision } = decodeCommandReply(reply)
    resolution = status === 'ok' ? RESOLUTIONS[revision] : undefined
  })
  return resolution
}

export const get = (shard: Shard, key: string) =>
  decodeGetReply(shard.query(bytes((writer) => encodeGet(writer, { map: 'm', key }))))

export function scan(shard: Shard, query: Partial<ScanQuery> = {}): Page {
  const whole = { map: 'm', from: '', until: '', reverse: false, limit: 1000, byteLimit: 1_000_000 }
  return decodePage(shard.query(bytes((writer) => encodeScan(writer, { ...whole, ...query }))))
}

export const contents = (shard: Shard) => scan(shard).entries.map(({ key, value }) => [key, value[0]])

/** The services of a shard that has nothing but the table under test. */
export function services(): ShardServices {
  let revision = 0
  return {
    revise: () => ++revision,
    announce: () => undefined,
    enqueue: () => 0,
    emit: () => undefined,
    deleteKey: () => undefined,
    reportNextChange: () => undefined,
    calendar: { lead: 0, doubt: 0 },
    isLive: () => false,
    isOrdered: () => false,
    leaseEnded: () => undefined,
    hasLease: () => false,
    isMigrating: () => false,
  }
}

/** The number of sessions that the shard remembers. */
export function sessionsIn(machine: Pick<Machine, 'freeze'>): number {
  let count = 0
  const nothing = () => {}
  const session = () => {
    count++
  }
  const section = (_: number, content: { raw(length: number): void; remaining: number }) =>
    content.raw(content.remaining)
  const reader = new SnapshotReader({
    header: nothing,
    session,
    expired: session,
    records: nothing,
    section: section as never,
    piece: nothing,
  })
  for (const chunk of machine.freeze().chunks()) reader.push(chunk)
  return count
}

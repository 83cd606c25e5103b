import { expect, test } from 'vitest'
import { ByteWriter } from '../../../../../../src/base/binary/bytes.ts'
import type { Machine } from '../../../../../../src/native/engine/machine/machine.ts'
import { Shard } from '../../../../../../src/native/engine/machine/shard/shard.ts'
import { ShardSet } from '../../../../../../src/native/engine/machine/shard/shard-set.ts'
import { checkSnapshot } from '../../../../../../src/native/engine/machine/shard/snapshot.ts'
import { MemoryPieces } from '../../../../../../src/native/engine/machine/table/pieces.ts'
import { BatchWriter, nameShard, readNamed } from '../../../../../../src/native/format/command/batch.ts'
import {
  anonymousCommand,
  COMMAND,
  decodeGetReply,
  encodeGet,
  encodeSet,
} from '../../../../../../src/native/format/command/command.ts'
import { LEVEL } from '../../../../../../src/native/format/command/level.ts'

const newSet = (...shards: number[]): ShardSet => new ShardSet(shards, new MemoryPieces(), () => new Shard())

function set(machine: Machine | undefined, value: number): void {
  const change = { map: 'm', key: 'k', value: Uint8Array.of(value), ifRevision: undefined }
  const batch = new BatchWriter()
  batch.add(anonymousCommand(COMMAND.set, (writer) => encodeSet(writer, change)))
  machine?.apply(batch.finish(value, LEVEL), () => {})
}

function get(machine: Machine | undefined): number | undefined {
  const query = new ByteWriter()
  encodeGet(query, { map: 'm', key: 'k' })
  return decodeGetReply(machine?.query(query.take()) ?? new Uint8Array(0)).value?.[0]
}

test('the snapshot of a Raft group has the state of each of its shards, and can be read in chunks of any length', () => {
  const group = newSet(2, 5, 9)
  for (const [shard, machine] of group.shards) set(machine, shard)
  const chunks = [...group.freeze().chunks()]
  const bytes = Buffer.concat(chunks)
  const copy = newSet(2, 5, 9)
  for (const restoration of [copy.beginRestore(), checkSnapshot()]) {
    for (let at = 0; at < bytes.length; at += 7) restoration.push(bytes.subarray(at, at + 7))
    restoration.finish()
  }
  expect(Array.from(copy.shards.values(), get)).toEqual([2, 5, 9])
  expect(copy.digest()).toBe(group.digest())
  const stranger = newSet(2, 5, 8).beginRestore()
  expect(() => stranger.push(bytes)).toThrow(/a shard that its group does not own/)
})

test('the snapshot of a Raft group with a single shard equals the snapshot of that shard', () => {
  const group = newSet(3)
  set(group.shards.get(3), 7)
  const alone = new Shard()
  set(alone, 7)
  expect(Buffer.concat([...group.freeze().chunks()])).toEqual(Buffer.concat([...alone.freeze().chunks()]))
})

test('a log entry that names its shard is refused by a version that expects entries without a name', () => {
  const batch = new BatchWriter().finish(1, LEVEL)
  const entry = nameShard(batch, 70_000)
  expect(readNamed(batch)).toBeUndefined()
  expect(readNamed(entry)).toEqual({ shard: 70_000, batch })
  expect(() => new Shard().apply(entry, () => {})).toThrow(expect.objectContaining({ code: 'VERSION_SKEW' }))
})

import { expect, test } from 'vitest'
import { Shard } from '../../../../../../src/native/engine/machine/shard/shard.ts'
import { COMMAND } from '../../../../../../src/native/format/command/command.ts'
import { LEVEL } from '../../../../../../src/native/format/command/level.ts'
import { encodeRestore, type RestoreStep } from '../../../../../../src/native/format/command/restore.ts'
import { command } from '../operations.ts'
import { sending, TestShard } from '../queue/operations.ts'

const restoring = (step: RestoreStep) => command(COMMAND.restore, (writer) => encodeRestore(writer, step))

/** Copies a shard as a backup does, so many days later. */
function restored(shard: Shard, days: number): Shard {
  const copy = new TestShard(LEVEL)
  copy.shard = new Shard()
  copy.ms += days * 86_400_000
  const frozen = shard.freeze()
  const chunks = Array.from(frozen.chunks(), (chunk) => chunk.slice())
  copy.ok(restoring({ type: 'begin', backup: 1, pausesQueues: false }))
  for (const [part, frames] of chunks.entries()) copy.ok(restoring({ type: 'load', backup: 1, part, frames }))
  copy.ok(restoring({ type: 'open', backup: 1, parts: chunks.length }))
  frozen.release()
  return copy.shard
}

test('a shard that was restored from a backup can be stored and loaded, even if its messages expire in the far future', () => {
  const before = new TestShard(LEVEL)
  const far = { expires: Number.MAX_SAFE_INTEGER, windowMs: 2 ** 43, deduplication: 'a' }
  before.ok(sending('endless', far))
  before.do(sending('next', { ...far, mode: 'requeue' }))
  const copy = restored(before.shard, 100)
  const again = new Shard()
  again.restore(Array.from(copy.freeze().chunks(), (chunk) => chunk.slice()))
  expect(again.digest()).toBe(copy.digest())
})

test('a snapshot keeps which backup has claimed the cluster, so the shard still refuses other backups', () => {
  const shard = new TestShard(LEVEL)
  shard.shard = new Shard()
  shard.ok(restoring({ type: 'begin', backup: 1, pausesQueues: false }))
  shard.ok(restoring({ type: 'claim', backup: 1 }))
  shard.ok(restoring({ type: 'cancel', backup: 0 }))
  const chunks = Array.from(shard.shard.freeze().chunks(), (chunk) => chunk.slice())
  shard.shard = new Shard()
  shard.shard.restore(chunks)
  expect(shard.do(restoring({ type: 'begin', backup: 2, pausesQueues: false }))[0]?.status).toBe('fenced')
})

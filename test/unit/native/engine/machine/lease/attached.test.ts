import { expect, test } from 'vitest'
import { readLeases } from '../../../../../../src/native/engine/machine/lease/snapshot.ts'
import { Shard } from '../../../../../../src/native/engine/machine/shard/shard.ts'
import { SnapshotReader } from '../../../../../../src/native/engine/machine/shard/snapshot.ts'
import { TABLE } from '../../../../../../src/native/engine/machine/table/table.ts'
import { attachPart } from '../../../../../../src/native/format/command/lease.ts'
import { batchOf, clearing, deleting, get, setting } from '../operations.ts'
import { attaching, granting, part, revoking, together } from './operations.ts'

const LEASE = 7

function apply(shard: Shard, time: number, ...commands: Uint8Array[]): void {
  shard.apply(batchOf(time, commands, 3), () => {})
}

/** The keys that are attached to leases. */
function attached(shard: Shard): string[] {
  const keys: string[] = []
  const nothing = () => {}
  const sink = { lease: nothing, remaining: nothing, lock: nothing, claim: nothing, fence: nothing, forgotten: nothing }
  const reader = new SnapshotReader({
    header: nothing,
    session: nothing,
    expired: nothing,
    records: nothing,
    piece: nothing,
    section: (type, section) => {
      if (type === TABLE.lease)
        readLeases(section, {
          ...sink,
          followUp: nothing,
          ephemeral: nothing,
          attached: (_, { key }) => keys.push(key),
        })
      else section.raw(section.remaining)
    },
  })
  for (const chunk of shard.freeze().chunks()) reader.push(chunk)
  return keys
}

const online = (key: string) => together([part(setting(key, 1)), attaching(key, LEASE)])

test('a key of a lease that is deleted or overwritten is not deleted again when the lease ends', () => {
  const shard = new Shard()
  apply(shard, 1, granting(LEASE), online('a'), online('b'), online('c'), online('d'))
  const restored = new Shard()
  restored.restore([...shard.freeze().chunks()])
  for (const replica of [shard, restored]) {
    expect(attached(replica)).toEqual(['a', 'b', 'c', 'd'])
    apply(replica, 2, deleting('a'), setting('b', 2), online('c'))
    expect(attached(replica)).toEqual(['d', 'c'])
    apply(replica, 3, revoking(LEASE))
    expect(['a', 'b', 'c', 'd'].map((key) => get(replica, key).status)).toEqual(['absent', 'ok', 'absent', 'absent'])
  }
  expect(restored.digest()).toBe(shard.digest())
})

test('after a map was cleared, its keys are not deleted again when their lease ends, and the keys of other maps are', () => {
  const shard = new Shard()
  const other = together([part(setting('a', 1)), attachPart('mm', 'a', LEASE)])
  apply(shard, 1, granting(LEASE), online('a'), online('b'), other, clearing())
  expect(attached(shard)).toEqual(['a'])
  apply(shard, 2, setting('b', 2), revoking(LEASE))
  expect(get(shard, 'b').status).toBe('ok')
})

test('a key with a byte order mark differs from the same key without it', () => {
  const shard = new Shard()
  const marked = '\ufeffa'
  apply(shard, 1, granting(LEASE), online('a'), online(marked), setting(marked, 2))
  expect(attached(shard)).toEqual(['a'])
})

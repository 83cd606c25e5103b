import { expect, test } from 'vitest'
import { COMMAND, encodeSet } from '../../../../src/command/command.ts'
import { SHARD_LIMITS, Shard } from '../../../../src/machine/shard/shard.ts'
import { MemoryCold } from '../../records/cold.ts'
import { apply, command } from '../operations.ts'

test('when a shard with many maps is asked to move a number of bytes to the disk, it moves no more', () => {
  const shard = new Shard(SHARD_LIMITS, undefined, undefined, new MemoryCold())
  const value = new Uint8Array(3000)
  const setIn = (at: number): Uint8Array =>
    command(COMMAND.set, (writer) => encodeSet(writer, { map: `m${at}`, key: 'k', value }))
  apply(shard, 1, ...Array.from({ length: 200 }, (_, at) => setIn(at)))
  const moved = Array.from({ length: 10 }, () => shard.chill(10_000)).reduce((sum, bytes) => sum + bytes)
  expect(moved).toBeGreaterThan(90_000)
  expect(moved).toBeLessThan(110_000)
})

import { expect, test } from 'vitest'
import { newRelief } from '../../../../src/cluster/group/relief.ts'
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

test('the keys of a shard stay in memory while another shard has values that can move to the disk', () => {
  const cold = new MemoryCold()
  const [idle, busy] = [
    new Shard(SHARD_LIMITS, undefined, undefined, cold),
    new Shard(SHARD_LIMITS, undefined, undefined, cold),
  ]
  const value = new Uint8Array(256)
  const fill = (shard: Shard, length: number): unknown =>
    apply(
      shard,
      1,
      ...Array.from({ length }, (_, at) =>
        command(COMMAND.set, (writer) => encodeSet(writer, { map: 'm', key: `k${at}`, value })),
      ),
    )
  fill(idle, 1000)
  idle.chill(Number.POSITIVE_INFINITY)
  fill(busy, 5000)
  const relieve = newRelief(() => [idle, busy])
  for (let round = 0; round < 5; round++) expect(relieve(100_000)).toBeGreaterThanOrEqual(100_000)
  // Keys stay if only values are asked for.
  expect(relieve(10_000_000, 0)).toBeGreaterThan(0)
  const keyBytes = (shard: Shard): number => shard.chill(Number.POSITIVE_INFINITY, true)
  expect(keyBytes(idle)).toBeGreaterThan(2000)
  relieve(10_000_000)
  expect(keyBytes(busy)).toBe(0)
})

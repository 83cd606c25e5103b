import { expect, test, vi } from 'vitest'
import { SHARD_LIMITS, Shard } from '../../../../../../src/native/engine/machine/shard/shard.ts'
import { SLAB_BYTES } from '../../../../../../src/native/engine/records/cold-store.ts'
import { MemoryCold } from '../../records/cold.ts'
import { retrying, sending, TestShard } from './operations.ts'

const COUNT = 10_000
const ALL = Number.POSITIVE_INFINITY

/** A queue with enough messages for several pages of rows. */
function filled(cold?: MemoryCold): TestShard {
  const machine = new TestShard()
  machine.shard = new Shard(SHARD_LIMITS, undefined, undefined, cold)
  const content = (at: number) => ({ priority: at % 3, key: at % 2 === 0 ? '' : `k${at % 7}` })
  for (let at = 0; at < COUNT; at += 100)
    machine.do(...Array.from({ length: 100 }, (_, more) => sending(`${at + more}`, content(at + more))))
  return machine
}

test('a queue whose messages leave the memory again and again delivers like one in memory, and leaves nothing on the disk', {
  tags: 'long',
}, () => {
  const cold = new MemoryCold()
  const [evicted, plain] = [filled(cold), filled()]
  evicted.shard.evict(ALL)
  expect(evicted.shard.evict(ALL, true)).toBeGreaterThanOrEqual(COUNT * 48)
  const step = (machine: TestShard): string[] => {
    const held = machine.hold()
    if (held !== undefined) machine.ok(retrying(held.id))
    return machine.work(700)
  }
  for (let worked = 0; worked < COUNT; worked += 700) {
    expect(step(evicted)).toEqual(step(plain))
    expect(evicted.shard.digest()).toBe(plain.shard.digest())
    evicted.shard.evict(ALL, true)
  }
  expect(evicted.stats().waiting).toBe(0)
  expect(cold.blocks.size).toBe(0)
  evicted.send('again')
  expect(evicted.work()).toEqual(['again'])
})

test('a snapshot has the messages of its moment, although they were on the disk and the queue is empty by now', {
  tags: 'long',
}, () => {
  const cold = new MemoryCold()
  const { shard } = filled()
  const machine = filled(cold)
  machine.shard.evict(ALL, true)
  const frozen = machine.shard.freeze()
  expect(machine.work(COUNT)).toHaveLength(COUNT)
  machine.send('later')
  const copy = new Shard()
  copy.restore(frozen.chunks())
  frozen.release()
  expect(copy.digest()).toBe(shard.digest())
  expect([...cold.blocks.values()].filter(({ length }) => length === SLAB_BYTES)).toEqual([])
})

test.each([
  ['delayed', 0, 3_600_000_000],
  ['waiting', 3_600_000_000, 0],
] as const)(
  'a queue finds its only %s message without loading all others from the disk',
  { tags: 'long' },
  (what, others, own) => {
    const cold = new MemoryCold()
    const machine = new TestShard()
    machine.shard = new Shard(SHARD_LIMITS, undefined, undefined, cold)
    for (let at = 0; at < 5 * COUNT; at += 100)
      machine.do(...Array.from({ length: 100 }, () => sending('other', { due: others })))
    machine.do(sending('last', { due: own }))
    machine.shard.evict(ALL, true)
    const get = vi.spyOn(cold, 'get')
    expect(machine.peek(what)).toHaveLength(1)
    expect(get.mock.calls.length).toBeLessThan(5)
  },
)

test('a shard that is discarded deletes its messages from the disk', () => {
  const cold = new MemoryCold()
  const { shard } = filled(cold)
  shard.evict(ALL, true)
  shard.discard()
  expect(cold.blocks.size).toBe(0)
})

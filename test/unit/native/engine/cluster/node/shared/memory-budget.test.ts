import { expect, test } from 'vitest'
import { MemoryBudget } from '../../../../../../../src/native/engine/cluster/node/shared/memory-budget.ts'
import { TestCluster } from '../../cluster.ts'

const MB = 2 ** 20
const use = (resident: number, buffers: number) => ({ resident: resident * MB, buffers: buffers * MB })

test('a node near its memory limit refuses writes that add data, but not reads and deletions', async () => {
  const memory = new MemoryBudget(1000 * MB)
  const cluster = new TestCluster(['n1', 'n2', 'n3'], 2, { memory })
  await cluster.run(5000)
  const { maps } = cluster.application(true)
  const outcomeOf = async (call: Promise<unknown>) => {
    const outcome = call.then(
      () => 'done',
      (error: { code: string }) => error.code,
    )
    await cluster.run(100)
    return outcome
  }
  expect(await outcomeOf(maps.set('m', 'k', Uint8Array.of(1), {}))).toBe('done')
  memory.look(use(900, 700))
  expect(await outcomeOf(maps.set('m', 'other', Uint8Array.of(1), {}))).toBe('OVERLOADED')
  expect(await outcomeOf(maps.get('m', 'k', {}))).toBe('done')
  expect(await outcomeOf(maps.delete('m', 'k', {}))).toBe('done')
  memory.look(use(900, 600))
  expect(await outcomeOf(maps.set('m', 'other', Uint8Array.of(1), {}))).toBe('done')
})

test('a node does not count freed buffers as used, although its process keeps their memory', () => {
  const memory = new MemoryBudget(1000 * MB)
  const full = [use(870, 600), use(880, 600), use(880, 595), use(880, 500), use(880, 601)].map((now) => {
    memory.look(now)
    return memory.isFull
  })
  expect(full).toEqual([false, true, true, false, true])
})

test('a node counts the growth of its heap once, because the heap does not take the memory of freed buffers', () => {
  const memory = new MemoryBudget(1000 * MB)
  memory.look({ ...use(850, 700), heap: 50 * MB })
  memory.look({ ...use(900, 620), heap: 100 * MB })
  expect(memory.keyExcess / MB).toBe(7.5)
})

test('a node refuses writes while its heap keeps it above its limit, although its values have left the memory', () => {
  const memory = new MemoryBudget(1000 * MB)
  const full = [30, 270, 290, 270, 200].map((heap, at) => {
    memory.look({ ...use(720 + heap, at === 0 ? 680 : 100), heap: heap * MB })
    return memory.isFull
  })
  expect(full).toEqual([false, false, true, false, false])
})

test('a measurement without the sizes of heap and buffers does not make a node count its heap twice', () => {
  const memory = new MemoryBudget(1000 * MB)
  memory.glance(490 * MB)
  memory.look({ ...use(600, 100), heap: 450 * MB })
  memory.look({ ...use(900, 250), heap: 600 * MB })
  expect(memory.isFull).toBe(true)
  memory.look({ ...use(900, 50), heap: 600 * MB })
  expect(memory.isFull).toBe(false)
})

test('a node does not expect new buffers to reuse the memory that the system has got back', () => {
  const memory = new MemoryBudget(1000 * MB)
  memory.look(use(740, 700))
  memory.glance(50 * MB)
  // Values that expire have filled 450 MB of mapped pages, which do not count among the buffers.
  memory.glance(499 * MB)
  memory.look(use(900, 400))
  expect(memory.isFull).toBe(true)
})

test('spare slabs count as used only once new data has taken them, and then only once', () => {
  const memory = new MemoryBudget(1000 * MB)
  memory.spare = { ...memory.spare, size: 30 * MB }
  memory.look(use(850, 700))
  memory.look(use(850, 670))
  expect(memory.keyExcess).toBe(0)
  memory.spare = { ...memory.spare, size: 0 }
  memory.look(use(850, 670))
  expect(memory.keyExcess / MB).toBe(7.5)
})

test('memory that the application uses in the process of its node counts towards the memory limit of the node', () => {
  const memory = new MemoryBudget(1000 * MB)
  memory.look(use(500, 400))
  memory.look(use(890, 100))
  expect(memory.isFull).toBe(true)
})

test('a node whose values have left the memory accepts writes although a few large buffers have raised its peak', () => {
  const memory = new MemoryBudget(1000 * MB)
  memory.look(use(900, 830))
  memory.look(use(900, 670))
  memory.look(use(950, 720))
  expect(memory.isFull).toBe(false)
  // Growth that goes on must have another cause.
  memory.look(use(990, 720))
  expect(memory.isFull).toBe(true)
})

test('a node moves values and then keys from its memory to the disk before it is so full that it refuses writes', () => {
  const memory = new MemoryBudget(1000 * MB)
  const excess = [740, 800, 850].map((resident) => {
    memory.look(use(resident, 600))
    return `${memory.excess / MB} with ${memory.keyExcess / MB} of keys`
  })
  expect([excess, memory.isFull]).toEqual([['0 with 0 of keys', '50 with 0 of keys', '100 with 37.5 of keys'], false])
})

test('a node whose data has just moved to the disk accepts writes, although V8 has not freed the buffers yet', () => {
  const memory = new MemoryBudget(1000 * MB)
  memory.look(use(900, 700))
  memory.evicted(10 * MB)
  expect(memory.isFull).toBe(true)
  memory.evicted(memory.excess)
  expect([memory.isFull, memory.excess]).toEqual([false, 0])
})

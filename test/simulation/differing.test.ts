import { describe, expect, test } from 'vitest'
import { defineQueue } from '../../src/entry/index.ts'
import { compare, type Difference, describeDifference, drawProgram, shrink } from '../workload/runner/differing.ts'
import { Scene } from './scene.ts'

const describeResult = (found: Difference | undefined): string =>
  found === undefined ? 'no difference' : describeDifference(found)

describe('the memory driver and the engine', () => {
  test.each([1, 2, 3, 4, 5, 6])(
    'a random program of calls gets the same answers from the memory driver and from the engine (seed %i)',
    async (seed) => {
      const found = await compare(drawProgram(seed, 25))
      expect(describeResult(found && (await shrink(found)))).toBe('no difference')
    },
  )
})

test('if all attempts of a message time out, there are as many of them with the memory driver as with the engine', async () => {
  const found = await compare({ seed: 530, calls: [1247113272, 702307432] })
  expect(describeResult(found)).toBe('no difference')
})

test('if two messages of a queue expire together, neither the memory driver nor the engine delivers one of them', async () => {
  const found = await compare({ seed: 1538, calls: [3048278261, 3892036528, 964749115] })
  expect(describeResult(found)).toBe('no difference')
})

test('after its limit was lowered, a queue drops as many old messages with the memory driver as with the engine', async () => {
  const found = await compare({ seed: 40269, calls: [362286293, 1397986389, 1353411428, 148867771] })
  expect(describeResult(found)).toBe('no difference')
})

test('messages that become due together come in the order of their sending with the memory driver and with the engine', async () => {
  const calls = [
    2698827275, 1574147938, 1593033099, 2269030543, 653557793, 1227926424, 2190910741, 3747769377, 791705254, 302811815,
    3609858946, 2300431041, 1518861546, 1350673201, 2138426234, 1816040285, 1692294315, 1656754401, 2372216505,
    2638004817, 1907317879, 2621660938, 2625381848, 3885042364, 1954843480, 1692795023, 3756116708,
  ]
  const found = await compare({ seed: 40179, calls })
  expect(describeResult(found)).toBe('no difference')
})

test('if two keys take their turns in another order after a crash, the drivers agree without the crash, and without that call', async () => {
  const calls = [
    1952958233, 675736263, 540915518, 2771295352, 2840416589, 2919866999, 1581952838, 561967130, 1886119620,
  ]
  expect(describeResult(await compare({ seed: 178, calls }))).toBe('no difference')
})

test('a race between a retry and the end of its worker is no difference between the drivers', async () => {
  const calls = [1637647440, 2737847981, 438550070, 755300636, 3358161596, 530771584]
  expect(describeResult(await compare({ seed: 197, calls }))).toBe('no difference')
})

test('a race between a worker and the duplicate of its message is no difference between the drivers', async () => {
  const found = await compare({ seed: 524, calls: [3169948339, 2634792685, 2273365668] })
  expect(describeResult(found)).toBe('no difference')
})

test('if prefetched messages of two keys come again in another order after a crash, the drivers agree without the crash', async () => {
  const calls = [
    180628773, 425902545, 3899447283, 838963351, 534589569, 2790933372, 1404478666, 3728999368, 2477832641, 302556969,
    4261315798, 2527354082,
  ]
  expect(describeResult(await compare({ seed: 1022, calls }))).toBe('no difference')
})

test('a subscription that is refused for its offsets does not change the retention of its group', async () => {
  const calls = [3764434160, 1656336227, 4020764934, 1041730313, 1860278118, 1083538104]
  expect(describeResult(await compare({ seed: 1806, calls }))).toBe('no difference')
})

test('messages of a key keep their order when a process uses two definitions of the queue', async () => {
  const scene = await Scene.begin({ nodes: 1 })
  const { troupe } = scene.application()
  const [small, large] = [5, 6].map((limit) => troupe.queue(defineQueue('jobs', { limit })))
  if (small === undefined || large === undefined) throw new RangeError('there are two definitions')
  for (const queue of [small, large]) await scene.settled(queue.send('before'))
  await scene.settled(small.sendAll(['first', 'second'], { key: 'k' }))
  const values: unknown[] = []
  const reading = (async () => {
    for await (const { value } of large.peek()) values.push(value)
  })()
  await scene.settled(reading)
  scene.close()
  expect(values).toEqual(['before', 'before', 'first', 'second'])
})

test('a worker with a concurrency of 2^32 gets messages', async () => {
  const scene = await Scene.begin({ nodes: 1 })
  const { troupe } = scene.application()
  const jobs = troupe.queue(defineQueue('jobs'))
  const done: unknown[] = []
  jobs.work(({ value }) => void done.push(value), { concurrency: 2 ** 32 })
  await scene.settled(jobs.send('job'))
  await scene.pass(1000)
  scene.close()
  expect(done).toEqual(['job'])
})

test('the age of the oldest waiting message does not include messages that workers are handling', async () => {
  const scene = await Scene.begin({ nodes: 1 })
  const { troupe } = scene.application()
  const jobs = troupe.queue(defineQueue('jobs'))
  jobs.work(() => new Promise(() => {}))
  await scene.settled(jobs.send('held'))
  await scene.pass(5000)
  const idle = await scene.settled(jobs.stats())
  await scene.settled(jobs.send('waits'))
  await scene.pass(1000)
  const busy = await scene.settled(jobs.stats())
  scene.close()
  expect([idle.leased, idle.oldestWaitingMs]).toEqual([1, 0])
  expect([busy.waiting, Math.round(busy.oldestWaitingMs / 1000)]).toEqual([1, 1])
})

test('a queue definition without options keeps the `overflow` that another definition of the same queue in the process has set', async () => {
  const scene = await Scene.begin({ nodes: 1 })
  const { troupe } = scene.application()
  const plain = troupe.queue(defineQueue('jobs'))
  await scene.settled(plain.send('first'))
  await scene.settled(troupe.queue(defineQueue('jobs', { limit: 2, overflow: 'block' })).send('second'))
  const refused = plain.send('third', { timeout: 1000 }).catch((error: unknown) => error)
  const error = await scene.settled(refused)
  scene.close()
  expect(error).toMatchObject({ code: 'TIMEOUT' })
})

test('both drivers tell a flow only after a new flow was sent that the new one has pushed its child out of a full queue', async () => {
  const found = await compare({ seed: 1710, calls: [1222313201, 677454662] })
  expect(describeResult(found)).toBe('no difference')
})

test('with both drivers, a message that a handler emits has its turn before the next message of the handled key', async () => {
  const found = await compare({ seed: 5172, calls: [577894672, 3459412289] })
  expect(describeResult(found)).toBe('no difference')
})

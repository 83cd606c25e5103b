import { expect, test } from 'vitest'
import type { GroupId } from '../../../../../../src/base/identity.ts'
import type { Group } from '../../../../../../src/native/engine/cluster/group/group.ts'
import { type Read, Reads, WAITING_READ_BYTES } from '../../../../../../src/native/engine/cluster/group/reads.ts'
import { Source } from '../../../../../../src/native/engine/cluster/stream/source.ts'
import { MemoryCold } from '../../records/cold.ts'
import { TestCluster } from '../cluster.ts'

const source = new Source(true, () => true, [])
const read = (id: number, bytes: number): Read => ({ source, id, operation: 0, shard: 0, bytes: new Uint8Array(bytes) })
const MEBIBYTE = 2 ** 20

test('the reads that wait on a node may take a limited number of bytes together, and make room when they are answered or refused', () => {
  const reads = new Reads()
  let taken = 0
  while (reads.add(read(taken, MEBIBYTE))) taken++
  expect(taken).toBe(WAITING_READ_BYTES / MEBIBYTE)
  reads.take(1, 0, () => 1)
  expect(reads.add(read(100, 0))).toBe(false)
  reads.indexed(1, 7)
  const answered: number[] = []
  reads.release(7, ({ id }) => answered.push(id))
  expect(answered).toHaveLength(taken)
  expect(reads.add(read(101, WAITING_READ_BYTES))).toBe(true)
  expect(reads.add(read(102, 0))).toBe(false)
  reads.take(2, 0, () => 1)
  expect(reads.refused(2)?.map(({ id }) => id)).toEqual([101])
  expect(reads.add(read(103, 0))).toBe(true)
})

/** A store whose preloads end when the test says so. */
class SlowCold extends MemoryCold {
  override isSlow = true
  readonly waiting: (() => void)[] = []

  override preload(...[, , , done]: Parameters<MemoryCold['preload']>): boolean {
    this.waiting.push(done)
    return true
  }
}

/** A node with a value on its disk and one in memory, and a read of the first that waits for the disk. */
async function waitingRead(read: 'linearizable' | 'local') {
  const cold = new SlowCold()
  const cluster = new TestCluster(['n1'], 1, { cold })
  const { maps } = cluster.application(true)
  const answers: string[] = []
  const set = (key: string, byte: number): void => void maps.set('map', key, new Uint8Array(1000).fill(byte), {})
  const get = (key: string): void =>
    void maps.get('map', key, { read, timeout: 5000 }).then(
      ({ value }) => answers.push(`${key} ${value?.[0]}`),
      () => answers.push(`${key} fails`),
    )
  for (let at = 0; at < 100; at++) set(`cold${at}`, 1)
  await cluster.run(3000)
  const group = cluster.nodes[0]?.groups.get(1 as GroupId) as Group
  group.machine.evict(Number.POSITIVE_INFINITY)
  set('hot', 2)
  await cluster.run(100)
  get('cold0')
  await cluster.run(100)
  expect(cold.waiting).toHaveLength(1)
  const endWait = async (): Promise<void> => {
    for (const done of cold.waiting.splice(0)) done()
    await cluster.run(10)
  }
  return { cluster, group, answers, set, get, endWait }
}

test.for(['linearizable', 'local'] as const)(
  'a node serves other keys while a %s read waits for the disk',
  async (read) => {
    const { cluster, answers, get, endWait } = await waitingRead(read)
    get('hot')
    await cluster.run(100)
    expect(answers).toEqual(['hot 2'])
    await endWait()
    expect(answers).toEqual(['hot 2', 'cold0 1'])
  },
)

test('a read that has waited for the disk returns a value that was written meanwhile', async () => {
  const { cluster, answers, set, endWait } = await waitingRead('linearizable')
  set('cold0', 3)
  await cluster.run(100)
  await endWait()
  expect(answers).toEqual(['cold0 3'])
})

test.for(['linearizable', 'local'] as const)(
  'a replica whose state proves wrong while a %s read waits for the disk does not answer from it',
  async (read) => {
    const { cluster, group, answers, endWait } = await waitingRead(read)
    group.differs(1)
    await endWait()
    await cluster.run(6000)
    expect(answers).toEqual(['cold0 fails'])
  },
)

test('a replica that is stopped refuses the local reads that wait for the disk, so that the program asks again', async () => {
  const { cluster, group, answers } = await waitingRead('local')
  group.stop()
  await cluster.run(1000)
  expect(answers).toEqual(['cold0 1'])
})

import { expect, test } from 'vitest'
import { createTroupe } from '../../../../../src/api/runtime/open-troupe.ts'
import { defineMap } from '../../../../../src/entry/index.ts'
import { TestCluster } from './cluster.ts'

const values = defineMap<number>('values')

test('a watch whose connection is cut 100 times during writes gets exactly the changes of the log, in their order', {
  tags: 'long',
}, async () => {
  const cluster = new TestCluster(['n1', 'n2', 'n3'], 1)
  const { queue, random } = cluster
  const mapOf = (driver: ReturnType<TestCluster['application']>) => {
    const computer = cluster.computerOf(driver)
    return createTroupe({ driver, clock: computer, scheduler: computer, random: random.fork() }).map(values)
  }
  const watcher = cluster.application(true)
  const writer = mapOf(cluster.application(true))
  const seen: unknown[] = []
  const watch = async (): Promise<void> => {
    for await (const change of mapOf(watcher).watch())
      seen.push([change.revision, change.key, change.type === 'set' && change.value])
  }
  watch().catch((error: unknown) => cluster.failures.push(error))
  await cluster.run(3000)

  const log: [revision: bigint, key: string, value: number][] = []
  let writes = 0
  const write = (): void => {
    const value = writes++
    const key = `key-${value % 7}`
    void writer.set(key, value).then(({ revision }) => log.push([revision, key, value]))
  }
  for (let cuts = 0; cuts < 100; cuts++) {
    for (let count = 0; count < 6; count++) queue.at(queue.now() + random.next() * 4, write)
    await cluster.run(random.next() * 5)
    cluster.disconnect(watcher)
    write()
    // Wait until the watch has resumed, so that the next cut hits a connection that it uses.
    for (let waits = 0; waits < 100 && seen.length < writes; waits++) await cluster.run(50)
    expect(seen).toHaveLength(writes)
  }
  await cluster.run(1000)
  expect(log).toHaveLength(700)
  expect(seen).toEqual(log.sort(([one], [other]) => Number(one - other)))
})

import { expect, test, vi } from 'vitest'
import type { Hold } from '../../../../../src/contract/contract.ts'
import type { CompleteDriver } from '../../../../../src/contract/middleware/complete.ts'
import { TestCluster } from './cluster.ts'

const OPTIONS = {
  permits: 1,
  of: 1,
  wait: true,
  value: new Uint8Array(0),
  ttl: 600_000,
  lockDelay: 0,
  timeout: 600_000,
}

test('a client that waits for a lock is notified once, when its own turn has come', { tags: 'long' }, async () => {
  const cluster = new TestCluster(['n1'], 1)
  await cluster.run(5000)
  const [others, last] = [cluster.application(true), cluster.application(true)]
  const passed: string[] = []
  const pass = (driver: CompleteDriver, name: string) => {
    void driver.locks.acquire('door', OPTIONS).then((hold: Hold) => {
      passed.push(name)
      void hold.release({})
    })
  }
  let first: Hold | undefined
  void others.locks.acquire('door', OPTIONS).then((hold) => {
    first = hold
  })
  await cluster.run(100)
  const names = Array.from({ length: 100 }, (_, at) => `waiter ${at}`)
  for (const name of names) pass(others, name)
  await cluster.run(100)
  pass(last, 'the last')
  await cluster.run(100)
  const before = cluster.receivedBytes(last)
  void first?.release({})
  await cluster.run(2000)
  expect(passed).toEqual([...names, 'the last'])
  expect(cluster.receivedBytes(last) - before).toBeLessThan(500)
})

test('a client that has lost its place in line while it was cut off gets the free lock at once', async () => {
  const cluster = new TestCluster(['n1', 'n2', 'n3'], 1)
  await cluster.run(4000)
  const [holder, waiter] = [cluster.application(true), cluster.application(true)]
  const [first] = await Promise.all([holder.locks.acquire('door', OPTIONS), cluster.run(100)])
  const got = vi.fn<() => void>()
  void waiter.locks.acquire('door', OPTIONS).then(got)
  await cluster.run(100)
  cluster.disconnect(waiter)
  cluster.silence(waiter, 2000)
  await cluster.run(4000)
  void first.release({})
  await cluster.run(1000)
  expect(got).toHaveBeenCalled()
})

test('a dead candidate loses its place in line, although another process observes the election', async () => {
  const cluster = new TestCluster(['n1', 'n2', 'n3'], 1)
  await cluster.run(4000)
  const [holder, dead, next] = [cluster.application(true), cluster.application(true), cluster.application(true)]
  void holder.elections.observe('office', {})[Symbol.asyncIterator]().next()
  const [first] = await Promise.all([holder.elections.acquire('office', OPTIONS), cluster.run(100)])
  void dead.elections.acquire('office', OPTIONS)
  await cluster.run(100)
  const got = vi.fn<() => void>()
  void next.elections.acquire('office', OPTIONS).then(got)
  cluster.kill(dead)
  await cluster.run(2500)
  void first.release({})
  await cluster.run(1000)
  expect(got).toHaveBeenCalled()
})

import { expect, test } from 'vitest'
import { TroupeError } from '../../../../../src/base/error.ts'
import { TestCluster } from './cluster.ts'
import { RULES } from './rules.ts'

const LIMIT = 65_536

test('a driver refuses further calls when 65,536 of them wait for the options of their queue', {
  tags: 'long',
}, async () => {
  const cluster = new TestCluster(['n1'], 1)
  const { queues, queueAdmin } = cluster.application(true)
  const jobs = { name: 'jobs', rules: RULES }
  const message = { key: '', payload: new Uint8Array(1), headers: {}, delay: 0, priority: 0, deduplication: undefined }
  // Once the shards are known, only the unknown rules of the queue delay these calls.
  const ready = queueAdmin.stats('jobs', {})
  await cluster.run(2000)
  await ready
  const ends: string[] = []
  const send = (): void =>
    void queues.send(jobs, { ...message, ttl: Number.POSITIVE_INFINITY }, {}).then(
      () => ends.push('sent'),
      (error: unknown) => ends.push(error instanceof TroupeError ? error.code : String(error)),
    )
  for (let at = 0; at < LIMIT + 10; at++) send()
  await Promise.resolve()
  for (let turn = 0; turn < 20; turn++) await Promise.resolve()
  expect(ends).toEqual(Array(10).fill('OVERLOADED'))
  await cluster.run(5000)
  send()
  await cluster.run(1000)
  expect(ends.filter((end) => end === 'sent').length).toBeGreaterThan(LIMIT / 2)
  expect(ends.at(-1)).toBe('sent')
})

import { expect, test } from 'vitest'
import { TestCluster } from './cluster.ts'

test('with 1,024 idle groups, two nodes exchange fewer than 50 small packets a second, and the next write takes less than 50 ms', {
  tags: 'long',
}, async () => {
  const cluster = new TestCluster(['n1', 'n2', 'n3'], 1024)
  const { maps } = cluster.application(true)
  await cluster.run(20_000)
  const packets = new Map<string, number>()
  let bytes = 0
  cluster.network.onSend((from, to, frame) => {
    const pair = [from, to].sort().join(' ')
    packets.set(pair, (packets.get(pair) ?? 0) + 1)
    bytes += frame.length
  })
  const seconds = 30
  await cluster.run(seconds * 1000)
  expect(packets.size).toBe(3)
  for (const count of packets.values()) expect(count / seconds).toBeLessThan(50)
  // Few packets could still carry a heartbeat of each group, which needs at least a byte.
  expect(bytes / seconds).toBeLessThan(3 * 1024)
  let written = 0
  for (let key = 0; key < 20; key++) void maps.set('m', `${key}`, new Uint8Array(1), {}).then(() => written++)
  await cluster.run(49)
  expect(written).toBe(20)
})

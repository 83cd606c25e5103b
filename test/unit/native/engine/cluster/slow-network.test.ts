import { expect, test } from 'vitest'
import { nativeDriver } from '../../../../../src/native/client/native.ts'
import type { Channel } from '../../../../../src/native/format/wire/channel.ts'
import { connectChannels } from '../../../../../src/testing/simulation/world/client-channel.ts'
import { Computer } from '../../../../../src/testing/simulation/world/computer.ts'
import { TestCluster } from './cluster.ts'

const TIMEOUT = { timeout: 60_000 }
const QUALITY = { mode: 'stream', loss: 0, duplicate: 0, delayMs: [20, 21], tail: 0, tailMs: 0 } as const

/** A node with a nearby writer, and a client whose connection carries so many kilobytes a second in each direction. */
async function begin(kilobytesPerSecond: number) {
  const cluster = new TestCluster(['n1'], 4)
  const computer = new Computer(cluster.queue, 'distant')
  const counts = { connections: 0 }
  const connect = async (): Promise<Channel> => {
    counts.connections++
    const [near, far] = connectChannels([computer, cluster.computers[0] ?? computer], () => QUALITY, cluster)
    cluster.nodes[0]?.accept(far)
    let isOpen = true
    const slowly = (pass: (frame: Uint8Array) => void): ((frame: Uint8Array) => boolean) => {
      let freeAt = 0
      return (frame) => {
        const copy = frame.slice()
        freeAt = Math.max(freeAt, computer.now()) + frame.length / kilobytesPerSecond
        computer.at(freeAt, () => isOpen && pass(copy))
        return true
      }
    }
    return {
      send: slowly((frame) => near.send(frame)),
      onFrame: (receive) => near.onFrame(slowly(receive)),
      onClose: (closed) => near.onClose(closed),
      close() {
        isOpen = false
        near.close()
      },
    }
  }
  const ports = { clock: computer, scheduler: computer, random: cluster.random.fork() }
  const driver = nativeDriver({ ...ports, direct: true, seeds: ['n1:7400'], connect })
  await cluster.run(1000)
  return { cluster, driver, writer: cluster.application(true), counts }
}

test('a client on a slow network keeps its connection while its answers wait behind the events of a watch', {
  tags: 'long',
}, async () => {
  const { cluster, driver, writer, counts } = await begin(30)
  let changes = 0
  const read = async (): Promise<void> => {
    for await (const _ of driver.watches.watch('m', { from: '', until: '' }, {})) changes++
  }
  void read()
  await cluster.run(1000)
  for (let key = 0; key < 1000; key++) {
    void writer.maps.set('m', `${key}`, new Uint8Array(1000), TIMEOUT)
    await cluster.run(4)
  }
  const answer = driver.maps.get('m', '0', TIMEOUT)
  await cluster.run(45_000)
  expect([changes, counts.connections, (await answer)?.value?.length]).toEqual([1000, 1, 1000])
})

test.each(['read', 'write'])(
  'a client on a slow network can %s a value that is under way for five seconds',
  async (call) => {
    const { cluster, driver, writer } = await begin(100)
    const value = new Uint8Array(500_000)
    void writer.maps.set('m', 'large', value, TIMEOUT)
    await cluster.run(1000)
    const answer =
      call === 'read' ? driver.maps.get('m', 'large', TIMEOUT) : driver.maps.set('m', 'large', value, TIMEOUT)
    const [outcome] = await Promise.all([answer.catch(String), cluster.run(61_000)])
    expect(outcome).toHaveProperty('revision')
  },
)

import { expect, onTestFinished, test } from 'vitest'
import { defineQueue, type ReceivedMessage, type TroupeError } from '../../src/index.ts'
import { Scene } from './scene.ts'

/** Sends so many messages to a cluster of three nodes, and receives all of them. */
async function receiveAll(count: number) {
  const scene = await Scene.begin()
  onTestFinished(() => scene.close())
  const definition = defineQueue<number>('jobs')
  const queue = scene.application().troupe.queue(definition)
  await scene.settled(queue.sendAll(Array.from({ length: count }, (_, at) => at)))
  const receiver = queue.receive({ prefetch: count })[Symbol.asyncIterator]()
  const messages: ReceivedMessage<number>[] = []
  while (messages.length < count) messages.push((await scene.settled(receiver.next())).value)
  const acknowledge = () =>
    Promise.all(messages.map((message) => message.acknowledge().catch(({ code }: TroupeError) => `${code}`)))
  const counts = async () => {
    const { waiting, leased } = await scene.settled(scene.application().troupe.queue(definition).stats())
    return { waiting, leased }
  }
  return { scene, queue, receiver, messages, acknowledge, counts }
}

test('a message that was removed does not keep the others of its bundle from being acknowledged', async () => {
  const { scene, queue, messages, acknowledge, counts } = await receiveAll(3)
  const removed = queue.remove(messages[1]?.id ?? '')
  // The removal must reach the driver first.
  for (let step = 0; step < 20; step++) await Promise.resolve()
  expect(await scene.settled(acknowledge())).toEqual([undefined, 'FENCED', undefined])
  await scene.settled(removed)
  expect(await counts()).toEqual({ waiting: 0, leased: 0 })
})

test('acknowledgements reach the leader before the end of their consumer', async () => {
  const { scene, receiver, acknowledge, counts } = await receiveAll(3)
  const acknowledged = acknowledge()
  await scene.settled(Promise.resolve(receiver.return?.()))
  expect(await scene.settled(acknowledged)).toEqual([undefined, undefined, undefined])
  expect(await counts()).toEqual({ waiting: 0, leased: 0 })
})

test('a new leader takes a bundle of acknowledgements for the deliveries of the old one', async () => {
  const { scene, acknowledge, counts } = await receiveAll(40)
  await scene.pass(100)
  scene.cluster.crash(scene.leader)
  expect(new Set(await scene.settled(acknowledge()))).toEqual(new Set([undefined]))
  expect(await counts()).toEqual({ waiting: 0, leased: 0 })
})

import { expect, onTestFinished, test, vi } from 'vitest'
import { defineQueue, type ReceivedMessage, type TroupeError } from '../../src/index.ts'
import { StartReports } from '../../src/native/client/queue/start-reports.ts'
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

test.each([
  { ends: false, what: 'goes on' },
  { ends: true, what: 'ends at once' },
])(
  'a message that was removed does not keep the others of its bundle from being acknowledged if their consumer $what',
  async ({ ends }) => {
    const { scene, queue, receiver, messages, acknowledge, counts } = await receiveAll(3)
    const removed = queue.remove(messages[1]?.id ?? '')
    // The removal must reach the driver first.
    for (let step = 0; step < 20; step++) await Promise.resolve()
    const acknowledged = acknowledge()
    if (ends) void receiver.return?.()
    expect(await scene.settled(acknowledged)).toEqual([undefined, 'FENCED', undefined])
    await scene.settled(removed)
    expect(await counts()).toEqual({ waiting: 0, leased: 0 })
  },
)

test('a consumer that ends during a bundle gives its other messages back as soon as that is answered', async () => {
  const { scene, queue, receiver, messages, counts } = await receiveAll(4)
  await scene.settled(queue.sendAll([4, 5]))
  const acknowledged = Promise.all(messages.slice(0, 2).map((message) => message.acknowledge()))
  void receiver.return?.()
  await scene.settled(acknowledged)
  await scene.pass(50)
  expect(await counts()).toEqual({ waiting: 4, leased: 0 })
})

test.each([1, 3])(
  'a handler that ends its process does not take the acknowledgement of an earlier handler with it: %i shards',
  async (shards) => {
    const scene = await Scene.begin({ shards })
    onTestFinished(() => scene.close())
    const definition = defineQueue<string>('jobs', { maxAttempts: 1 })
    const sender = scene.application().troupe.queue(definition)
    const { troupe, computer } = scene.application()
    let finish = (): void => {}
    const handle = ({ value }: { value: string }): Promise<void> => {
      if (value === 'fatal') computer.powerOff()
      return new Promise((resolve) => {
        if (value === 'good') finish = resolve
      })
    }
    troupe.queue(definition).work(handle, { concurrency: 12 })
    await scene.settled(sender.send('good', { key: 'a' }))
    await scene.pass(200)
    // The first handler ends in the turn in which the second message arrives.
    const { add } = StartReports.prototype as {
      add: (this: StartReports, ...call: Parameters<StartReports['add']>) => void
    }
    const spy = vi.spyOn(StartReports.prototype, 'add').mockImplementation(function (this: StartReports, ...call) {
      finish()
      add.apply(this, call)
    })
    onTestFinished(() => spy.mockRestore())
    await scene.settled(sender.send('fatal', { key: 'b1' }))
    await scene.pass(60_000)
    expect(await scene.settled(sender.stats())).toMatchObject({ waiting: 0, leased: 0, dead: 1 })
  },
)

test('the end of a consumer does not wait for the bundles of others', async () => {
  const scene = await Scene.begin({ syncMs: [5, 5] })
  onTestFinished(() => scene.close())
  const { troupe } = scene.application()
  const [queue, other] = [troupe.queue(defineQueue('jobs')), troupe.queue(defineQueue('other'))]
  const worker = queue.work(() => {})
  await scene.settled(Promise.all([queue.send(0), other.send(0)]))
  await scene.pass(500)
  const bundled = Promise.all([other.send(1), other.send(2)])
  await expect(scene.settled(worker.drain().then(() => queue.delete()))).resolves.toBe(0)
  await scene.settled(bundled)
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

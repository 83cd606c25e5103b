import { expect, onTestFinished, test, vi } from 'vitest'
import { defineMap, defineQueue, type ReceivedMessage, type TroupeError } from '../../src/entry/index.ts'
import { StartReports } from '../../src/native/client/queue/start-reports.ts'
import { Link } from '../../src/native/client/route/link.ts'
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
    // The first crash costs no attempt, so only the fatal message waits.
    expect(await scene.settled(sender.stats())).toMatchObject({ waiting: 1, leased: 0, dead: 0 })
    const waiting = async (): Promise<unknown[]> => {
      const values = []
      for await (const { value } of sender.peek()) values.push(value)
      return values
    }
    expect(await scene.settled(waiting())).toEqual(['fatal'])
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

test('a set of a bundle that waits for a transaction takes effect once, and in the order of the calls', async () => {
  const scene = await Scene.begin({ shards: 3, delayMs: 2 })
  onTestFinished(() => scene.close())
  const definition = defineMap<number>('m')
  const [map, other] = [scene.application().troupe.map(definition), scene.application().troupe]
  const keys = ['a', 'b', 'c', 'd', 'e', 'f']
  await scene.settled(map.set('a', -1))
  const seen: number[] = []
  const watched = (async (): Promise<void> => {
    for await (const change of map.watch()) {
      if (change.type === 'set' && change.value >= 0) seen.push(change.value)
      if (change.key === 'end') return
    }
  })()
  await scene.pass(100)
  const send = vi.spyOn(Link.prototype, 'send')
  onTestFinished(() => send.mockRestore())
  const transaction = other.transaction((t) => {
    for (const key of keys) t.set(definition, key, -1)
  })
  const calls: Promise<{ readonly revision: bigint }>[] = []
  for (let round = 0; round < 40; round++) {
    for (const key of [...keys, ...keys]) calls.push(map.set(key, calls.length))
    await scene.pass(1)
  }
  const [written] = await scene.settled(Promise.all([Promise.all(calls), transaction]))
  await scene.pass(100)
  await scene.settled(Promise.all([map.set('end', -1), watched]))
  // The driver sends each held part again.
  expect(send.mock.calls.some(([{ verb, isExposed }]) => verb.measured?.operation === 'set' && isExposed)).toBe(true)
  expect(seen.sort((a, b) => a - b)).toEqual([...calls.keys()])
  for (const [at, { revision }] of written.entries())
    expect(revision).toBeGreaterThan(written[at - keys.length]?.revision ?? 0n)
})

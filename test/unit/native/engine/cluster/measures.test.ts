import { expect, test } from 'vitest'
import { defineQueue } from '../../../../../src/api/message/queue.ts'
import { defineTopic } from '../../../../../src/api/message/topic.ts'
import type { Troupe } from '../../../../../src/api/runtime/troupe.ts'
import { takeTurns } from '../../../../../src/native/engine/cluster/node/serve/measures.ts'
import { openRemoteWorld, type RemoteWorld } from '../../../api/actor/remote-world.ts'

/** The value of a series at each node; undefined where it is missing. */
async function valuesOf(
  { settled }: RemoteWorld,
  troupes: readonly Troupe[],
  series: string,
): Promise<readonly (number | undefined)[]> {
  const values: (number | undefined)[] = []
  for (const troupe of troupes) {
    const { body } = await settled(troupe.metrics())
    const line = body.split('\n').find((each) => each.startsWith(`${series} `))
    values.push(line === undefined ? undefined : Number(line.slice(series.length)))
  }
  return values
}

const sum = (values: readonly (number | undefined)[]): number => values.reduce<number>((all, one = 0) => all + one, 0)

test('all nodes together count each message of a queue once, even after a node was lost', async () => {
  const world = await openRemoteWorld(['n1', 'n2', 'n3'])
  const troupes = ['n1', 'n2', 'n3'].map((node) => world.open(node).troupe)
  const queue = troupes[1]?.queue(defineQueue('mails'))
  await world.settled(Promise.all(Array.from({ length: 40 }, (_, at) => queue?.send(at, { key: `${at}` }))))
  const waiting = 'troupe_queue_messages{queue="mails",state="waiting"}'
  const before = await valuesOf(world, troupes, waiting)
  expect(sum(before)).toBe(40)
  expect(before.filter((value) => value !== undefined).length).toBeGreaterThan(1)
  world.cluster.crash('n1')
  await world.cluster.run(5_000)
  const after = await valuesOf(world, troupes.slice(1), waiting)
  expect(sum(after)).toBe(40)
  expect(await valuesOf(world, troupes.slice(1), 'troupe_leaderless_shards')).toEqual([0, 0])
})

test('a node keeps its count of sent messages when another node takes over the shards', async () => {
  const world = await openRemoteWorld(['n1', 'n2', 'n3'])
  const troupes = ['n1', 'n2', 'n3'].map((node) => world.open(node).troupe)
  const [troupe] = troupes
  const queue = troupe?.queue(defineQueue('mails'))
  const counts = (): Promise<readonly (number | undefined)[]> =>
    valuesOf(world, troupes, 'troupe_queue_sent_total{queue="mails"}')
  const send = (): Promise<unknown> =>
    world.settled(Promise.all(Array.from({ length: 40 }, (_, at) => queue?.send(at, { key: `${at}` }))))
  await send()
  const before = await counts()
  expect(sum(before)).toBe(40)
  for (const node of ['n1', 'n2']) {
    await world.settled(troupe?.cluster.transferLeadership({ node, to: 'n3' }) ?? Promise.reject())
  }
  expect(await counts()).toEqual(before)
  await send()
  expect(await counts()).toEqual([before[0], before[1], (before[2] ?? 0) + 40])
})

test('the lag of a consumer group is the number of records that it can still read, and 0 once it has read all', async () => {
  const world = await openRemoteWorld(['n1'])
  const { troupe } = world.open('n1')
  const topic = troupe.topic(defineTopic<number>('orders', { partitions: 1, maxRecords: 30 }))
  const lag = async (): Promise<readonly (number | undefined)[]> => {
    const labels = '{topic="orders",group="mails"}'
    return [
      ...(await valuesOf(world, [troupe], `troupe_group_lag_records${labels}`)),
      ...(await valuesOf(world, [troupe], `troupe_group_lag_seconds${labels}`)),
    ]
  }
  const publish = (count: number): Promise<unknown> =>
    world.settled(Promise.all(Array.from({ length: count }, (_, at) => topic.publish(at))))
  await publish(10)
  const batches = topic.subscribe({ group: 'mails' })[Symbol.asyncIterator]()
  const { value: batch } = await world.settled(batches.next())
  await world.settled(batch.commit())
  expect(await lag()).toEqual([0, 0])
  await world.settled(Promise.resolve(batches.return?.()))
  await publish(100)
  await world.cluster.run(60_000)
  const [records, seconds = 0] = await lag()
  // The topic keeps only the last 30 records.
  expect(records).toBe(30)
  expect(seconds).toBeGreaterThanOrEqual(60)
  expect(seconds).toBeLessThan(62)
})

test('while a node computes long statistics, it does other work after every two milliseconds', () => {
  let now = 0
  const clock = { now: () => now, wallTime: () => now }
  function* steps(): Generator<void, string> {
    for (; now < 10; now++) yield
    return 'measured'
  }
  const pauses: number[] = []
  const tasks: (() => void)[] = []
  const results: string[] = []
  takeTurns(steps(), { clock, later: (task) => void tasks.push(task) }, (result) => void results.push(result))
  for (let task = tasks.shift(); task !== undefined; task = tasks.shift()) {
    pauses.push(now)
    task()
  }
  expect(pauses).toEqual([2, 4, 6, 8])
  expect(results).toEqual(['measured'])
})

test('a node reports its thousand fullest queues by name, and all others as one sum', { tags: 'long' }, async () => {
  const world = await openRemoteWorld(['n1'])
  const { troupe } = world.open('n1')
  const sends = Array.from({ length: 1_010 }, (_, at) => troupe.queue(defineQueue(`q${at}`)).send(at))
  await world.settled(
    Promise.all([...sends, troupe.queue(defineQueue('full')).send(1), troupe.queue(defineQueue('full')).send(2)]),
  )
  const { queues, otherQueues } = await world.settled(
    world.cluster.applicationAt('n1').measures?.({}) ?? Promise.reject(),
  )
  expect(queues).toHaveLength(1_000)
  expect(queues[0]).toMatchObject({ queue: 'full', waiting: 2, sent: 2 })
  expect(otherQueues).toEqual({ waiting: 11, delayed: 0, leased: 0, dead: 0 })
})

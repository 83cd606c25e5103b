import { expect, test } from 'vitest'
import { defineQueue, type QueueOptions } from '../../../../../src/api/message/queue.ts'
import type { TroupeError } from '../../../../../src/base/error.ts'
import { defineMap } from '../../../../../src/entry/index.ts'
import { Activity } from '../../../../../src/native/engine/cluster/node/serve/activity.ts'
import { COMMAND } from '../../../../../src/native/format/command/command.ts'
import { marksCommand } from '../../../../../src/native/format/command/map-mark.ts'
import { OPERATION, type Request } from '../../../../../src/native/format/wire/request.ts'
import { allocateMeters, readMeters } from '../../../../../src/telemetry/metric/memory.ts'
import { Meters } from '../../../../../src/telemetry/metric/meters.ts'
import { openWith } from '../../../api/message/open-with.ts'
import { type Conduct, World, type WorldOptions } from '../world.ts'

const { bundle } = COMMAND
const upTo = (count: number): number[] => Array.from({ length: count }, (_, at) => at)

/** Opens an empty map and an empty queue. `kinds` lists the commands that the engine gets from then on. */
async function prepare(options: QueueOptions = {}, given: WorldOptions = {}) {
  const world = new World({ shards: 1, direct: true, ...given })
  const memory = allocateMeters()
  const driver = world.driver(undefined, new Meters(memory))
  const troupe = openWith(driver)
  const map = troupe.map(defineMap<number>('m'))
  const queue = troupe.queue(defineQueue<number>('q', options))
  await world.time.until(queue.send(0).then(({ id }) => queue.remove(id)))
  await world.time.until(map.set('first', 0))
  const kinds: number[] = []
  const engine: { conduct: (request: Request) => Conduct } = { conduct: () => 'answer' }
  world.conduct = (_, request) => {
    if (request.operation !== OPERATION.command) return 'answer'
    kinds.push(request.bytes[0] ?? 0)
    return engine.conduct(request)
  }
  const read = async () => {
    const found: { id: string; key: unknown; value: unknown; headers: unknown }[] = []
    for await (const { id, key, value, headers } of queue.peek()) found.push({ id, key, value, headers })
    return found
  }
  const waiting = () => world.time.until(read())
  const values = async () => (await waiting()).map(({ value }) => value)
  const ended = async (calls: readonly Promise<unknown>[]) =>
    (await world.time.until(Promise.allSettled(calls))).map((end) =>
      end.status === 'fulfilled' ? undefined : (end.reason as TroupeError),
    )
  return { world, driver, memory, troupe, map, queue, kinds, engine, waiting, values, ended }
}

test('the sets of one turn take one command for each shard, and each call gets its own revision and receipt', async () => {
  const { world, map, kinds } = await prepare({}, { shards: 4 })
  const written = await world.time.until(Promise.all(upTo(40).map((at) => map.set(`k${at}`, at))))
  expect(kinds).toEqual([bundle, bundle, bundle, bundle])
  const found = await world.time.until(map.getMany(upTo(40).map((at) => `k${at}`)))
  expect(found).toEqual(written.map((result, value) => ({ value, ...result })))
})

test('the messages with keys of one turn share a few commands, and each call gets the id of its own message', async () => {
  const { world, queue, kinds, waiting } = await prepare()
  const optionsOf = (at: number) => ({ key: `ké${at % 11}`, headers: { at: `${at}` } })
  const sent = await world.time.until(Promise.all(upTo(40).map((at) => queue.send(at, optionsOf(at)))))
  expect(kinds).toEqual([bundle, bundle])
  expect(await waiting()).toEqual(sent.map(({ id }, at) => ({ id, value: at, ...optionsOf(at) })))
})

test('no call overtakes the writes of an open bundle', async () => {
  const { world, troupe, map, queue } = await prepare()
  const { signal } = new AbortController()
  const other = troupe.map(defineMap<number>('other'))
  const numberOf = ({ id }: { id: string }) => ({ revision: BigInt(id.split('.')[1] ?? '') })
  const others = [
    () => map.set('a', 1, { signal }),
    () => map.set('a', 1, { timeout: 500 }),
    () => map.set('a', 1, { ttl: 9e6 }),
    () => map.delete('a'),
    () => other.set('a', 1),
    () => queue.send(1).then(numberOf),
    () => queue.send(1, { key: 'a' }).then(numberOf),
  ]
  await world.time.until(other.set('first', 0))
  const calls = others.flatMap((call) => [map.set('a', 0), map.set('a', 0), call()])
  const revisions = (await world.time.until(Promise.all(calls))).map(({ revision }) => Number(revision))
  expect(revisions).toEqual([...new Set(revisions)].sort((a, b) => a - b))
})

test('a queue with room for a part of a bundle takes the first messages, and the metrics count each call once', async () => {
  const { queue, memory, kinds, values, ended } = await prepare({ limit: 3 })
  const errors = await ended(upTo(5).map((at) => queue.send(at, { key: 'a' })))
  expect(errors.map((error) => error?.code)).toEqual([undefined, undefined, undefined, 'FULL', 'FULL'])
  expect(kinds).toEqual([bundle])
  expect(await values()).toEqual([0, 1, 2])
  const sends = [...readMeters(memory)].filter(({ labels }) => labels.includes('send'))
  expect(sends.map(({ value, buckets = [value] }) => buckets.reduce((a, b) => a + b))).toEqual([6, 2])
})

test('a map that a conversion fills keeps the order of its sets, and other maps go on with bundles', async () => {
  const { world, troupe, map, kinds, ended } = await prepare()
  const filled = troupe.map(defineMap<number>('filled'))
  world.execute(0, marksCommand([['filled', { state: 'filling', step: 1 }]]))
  const calls = [filled.set('a', 0), filled.set('a', 1)]
  await world.time.advance(50)
  world.execute(0, marksCommand([['filled', { state: 'open', step: 2 }]]))
  await world.time.until(Promise.all([...calls, filled.set('a', 2), filled.set('a', 3)]))
  expect(await world.time.until(filled.get('a'))).toMatchObject({ value: 3 })
  kinds.length = 0
  await ended([map.set('a', 0), map.set('a', 1)])
  expect(kinds).toEqual([bundle])
})

test('a bundle with keys that is sent again after a lost connection takes effect once', async () => {
  const { world, queue, engine, waiting } = await prepare()
  engine.conduct = () => 'execute-silently'
  const calls = upTo(3).map((at) => queue.send(at, { key: 'a' }))
  await world.time.settle()
  engine.conduct = () => 'answer'
  world.engines[0]?.cut()
  const sent = await world.time.until(Promise.all(calls))
  expect(await waiting()).toMatchObject(sent.map(({ id }, value) => ({ id, value })))
})

test('the parts of an executed bundle take effect once if the next leader does not know bundles yet', async () => {
  const { world, queue, kinds, engine, values, ended } = await prepare()
  engine.conduct = ({ bytes }) => {
    if (kinds.length === 2) bytes[0] = bundle + 1
    return kinds.length === 1 ? 'execute-silently' : 'answer'
  }
  const calls = upTo(2).map((at) => queue.send(at, { key: 'a' }))
  await world.time.settle()
  world.engines[0]?.cut()
  expect(await ended(calls)).toEqual([undefined, undefined])
  expect(kinds).toHaveLength(4)
  expect(await values()).toEqual([0, 1])
})

test('each caller of an unanswered bundle learns the outcome of its own call, also after later writes', async () => {
  const { world, troupe, map, queue, engine, ended } = await prepare({ limit: 2 })
  engine.conduct = () => 'execute-silently'
  const errors = await ended(upTo(3).map((at) => queue.send(at, { key: 'a', timeout: 50 })))
  expect(errors.map((error) => error?.code)).toEqual(upTo(3).map(() => 'OUTCOME_UNKNOWN'))
  engine.conduct = () => 'answer'
  await ended([map.set('a', 0), map.set('a', 1)])
  const outcomes = errors.map((error) => troupe.outcome(String(error?.details.operationId)))
  expect(await world.time.until(Promise.all(outcomes))).toEqual(['committed', 'committed', 'not-committed'])
})

test('asking for the outcome of one call cancels only that part of a late bundle', async () => {
  const { world, troupe, queue, engine, values, ended } = await prepare()
  let late: Uint8Array = new Uint8Array(0)
  engine.conduct = ({ bytes }) => {
    if (late.length === 0) late = bytes.slice()
    return 'ignore'
  }
  const [, error] = await ended(upTo(3).map((at) => queue.send(at, { key: 'a', timeout: 50 })))
  engine.conduct = () => 'answer'
  expect(await world.time.until(troupe.outcome(String(error?.details.operationId)))).toBe('not-committed')
  world.execute(0, late)
  expect(await values()).toEqual([0, 2])
})

test('a session goes on after many bundles, because the driver acknowledges each of their parts', {
  tags: 'long',
}, async () => {
  const { map, engine, ended } = await prepare()
  const sessions = new Set<string>()
  engine.conduct = ({ bytes }) => {
    sessions.add(bytes.subarray(1, 9).join())
    return 'answer'
  }
  for (const _ of upTo(20)) await ended(upTo(128).map((at) => map.set('a', at)))
  expect(sessions.size).toBe(1)
})

test('a Troupe that drains waits for the writes of an open bundle', async () => {
  const { troupe, map, ended } = await prepare()
  const errors = await ended([map.set('a', 0), map.set('b', 1), troupe.drain().then(() => troupe.close())])
  expect(errors).toEqual([undefined, undefined, undefined])
})

test('a node counts each key of a bundle when it looks for busy keys', async () => {
  const { world, map, engine, ended } = await prepare()
  const activity = new Activity(world.time)
  const sampled = activity.sample()
  engine.conduct = (request) => {
    activity.note(request)
    return 'answer'
  }
  await ended(['a', 'b', 'a'].map((key) => map.set(key, 0)))
  expect(sampled().busyKeys).toMatchObject([
    { kind: 'map', name: 'm', key: 'a', calls: 2 },
    { kind: 'map', name: 'm', key: 'b', calls: 1 },
  ])
})

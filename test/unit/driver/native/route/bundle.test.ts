import { expect, test } from 'vitest'
import type { TroupeError } from '../../../../../src/base/error.ts'
import { Activity } from '../../../../../src/cluster/node/activity.ts'
import { COMMAND_HEAD_BYTES } from '../../../../../src/command/command.ts'
import { QUEUE_COMMAND } from '../../../../../src/command/queue.ts'
import { defineQueue, type QueueOptions } from '../../../../../src/message/queue.ts'
import { allocateMeters, readMeters } from '../../../../../src/telemetry/metric/memory.ts'
import { Meters } from '../../../../../src/telemetry/metric/meters.ts'
import { OPERATION, type Request } from '../../../../../src/wire/request.ts'
import { openWith } from '../../../message/open-with.ts'
import { type Conduct, World, type WorldOptions } from '../world.ts'

const { send, sendAll } = QUEUE_COMMAND

/** Opens an empty queue in one shard. `kinds` lists the commands that the engine gets from then on. */
async function prepare(options: QueueOptions = {}, { level }: WorldOptions = {}) {
  const world = new World({ shards: 1, ...(level === undefined ? {} : { level }) })
  const memory = allocateMeters()
  const troupe = openWith(world.driver(undefined, new Meters(memory)))
  const queue = troupe.queue(defineQueue<unknown>('q', options))
  await world.time.until(queue.send('first').then(({ id }) => queue.remove(id)))
  const kinds: number[] = []
  const engine = { conduct: (_: Request): Conduct => 'answer' }
  world.conduct = (_, request) => {
    if (request.operation !== OPERATION.command) return 'answer'
    kinds.push(request.bytes[0] ?? 0)
    return engine.conduct(request)
  }
  const read = async () => {
    const found: { id: string; value: unknown; headers: unknown }[] = []
    for await (const { id, value, headers } of queue.peek({ limit: 5000 })) found.push({ id, value, headers })
    return found
  }
  const waiting = () => world.time.until(read())
  const values = async () => (await waiting()).map(({ value }) => value)
  const ended = async (calls: readonly Promise<unknown>[]) =>
    (await world.time.until(Promise.allSettled(calls))).map((end) =>
      end.status === 'fulfilled' ? undefined : (end.reason as TroupeError),
    )
  return { world, memory, troupe, queue, kinds, engine, waiting, values, ended }
}

const upTo = (count: number): number[] => Array.from({ length: count }, (_, at) => at)

test('the messages of one turn share a few commands, and each call gets the id of its own message', async () => {
  const { world, queue, kinds, waiting } = await prepare()
  const sent = await world.time.until(Promise.all(upTo(65).map((at) => queue.send(at, { headers: { at: `${at}` } }))))
  expect(kinds).toEqual([sendAll, sendAll, send])
  expect(await waiting()).toEqual(sent.map(({ id }, at) => ({ id, value: at, headers: { at: `${at}` } })))
})

test('messages of all sizes arrive whole, also where a buffer ends', async () => {
  const { world, queue, values } = await prepare()
  const texts = upTo(200).map((at) => `${at}`.padEnd((at * 397) % 5000, '.'))
  const headers = { long: 'h'.repeat(3000) }
  await world.time.until(Promise.all(texts.map((text, at) => queue.send(text, at % 7 === 0 ? { headers } : {}))))
  expect(await values()).toEqual(texts)
})

test('a call that cannot be a part of a bundle does not overtake earlier ones', async () => {
  const { queue, kinds, values, ended } = await prepare()
  const { signal } = new AbortController()
  const others = [{ key: 'a' }, { signal }, { timeout: 500 }, { ttl: 9e6 }, { deduplicate: 'a' }]
  await ended(
    others.flatMap((options, at) => [queue.send(3 * at), queue.send(3 * at + 1), queue.send(3 * at + 2, options)]),
  )
  expect(kinds).toEqual(others.flatMap(() => [sendAll, send]))
  expect(await values()).toEqual(upTo(15))
})

test('a queue with room for a part of a bundle takes exactly that part, and the metrics count each call once', async () => {
  const { queue, memory, values, ended } = await prepare({ limit: 4100 })
  const errors = await ended(upTo(4110).map((at) => queue.send(at)))
  expect(errors.map((error) => error?.code)).toEqual(upTo(4110).map((at) => (at < 4100 ? undefined : 'FULL')))
  expect(await values()).toEqual(upTo(4100))
  const sends = [...readMeters(memory)].filter(({ labels }) => labels.includes('send'))
  const counts = sends.map(({ metric, value, buckets = [value] }) => [metric.name, buckets.reduce((a, b) => a + b)])
  expect(counts).toEqual([
    ['troupe_operation_duration_seconds', 4111],
    ['troupe_operation_errors_total', 10],
  ])
})

test('a driver sends no bundles to a queue with a low limit, or to a cluster with nodes of version 0.1.0', async () => {
  for (const { queue, kinds, ended } of [await prepare({ limit: 100 }), await prepare({}, { level: 2 })]) {
    expect(await ended([queue.send(0), queue.send(1)])).toEqual([undefined, undefined])
    expect(kinds).toEqual([send, send])
  }
})

test('a bundle that is sent again after a lost connection takes effect once', async () => {
  const { world, queue, engine, values, ended } = await prepare()
  engine.conduct = () => 'execute-silently'
  const calls = upTo(3).map((at) => queue.send(at))
  await world.time.settle()
  engine.conduct = () => 'answer'
  world.engines[0]?.cut()
  expect(await ended(calls)).toEqual([undefined, undefined, undefined])
  expect(await values()).toEqual([0, 1, 2])
})

test.each([
  ['execute-silently', 'committed', [0, 1]],
  ['ignore', 'not-committed', []],
] as const)('each caller of an unanswered bundle can ask for its outcome: %s', async (conduct, outcome, stored) => {
  const { world, troupe, queue, engine, values, ended } = await prepare()
  engine.conduct = () => conduct
  const errors = await ended(upTo(2).map((at) => queue.send(at, { timeout: 50 })))
  engine.conduct = () => 'answer'
  for (const error of errors) {
    expect(error?.code).toBe('OUTCOME_UNKNOWN')
    expect(await world.time.until(troupe.outcome(String(error?.details.operationId)))).toBe(outcome)
  }
  expect(await values()).toEqual(stored)
})

test('a driver keeps a bundle together while an earlier copy of it may still take effect', async () => {
  const { world, queue, kinds, engine, values, ended } = await prepare()
  let early: Uint8Array = new Uint8Array(COMMAND_HEAD_BYTES)
  engine.conduct = ({ bytes }) => {
    if (kinds.length === 1) early = bytes.slice()
    // A leader that does not know the cluster's level yet treats the command as unknown.
    if (kinds.length === 2) bytes[0] = sendAll + 2
    return kinds.length === 1 ? 'leader-lost' : 'answer'
  }
  expect(await ended([queue.send(0), queue.send(1)])).toEqual([undefined, undefined])
  world.execute(0, early)
  expect(await values()).toEqual([0, 1])
})

test('the limit of calls under way counts each call of a bundle', async () => {
  const { queue, engine, ended } = await prepare()
  engine.conduct = () => 'ignore'
  const first = queue.send('alone', { key: 'a', timeout: 5 })
  const errors = await ended([first, ...upTo(65_540).map((at) => queue.send(at, { timeout: 5 }))])
  expect(errors.flatMap((error, at) => (error?.code === 'OVERLOADED' ? [at - 65_536] : []))).toEqual(upTo(5))
})

test('a Troupe that drains waits for the messages of an open bundle', async () => {
  const { troupe, queue, ended } = await prepare()
  expect(await ended([queue.send(0), queue.send(1), troupe.drain()])).toEqual([undefined, undefined, undefined])
})

test('a node counts each message of a bundle when it looks for busy queues', async () => {
  const { world, queue, engine, ended } = await prepare()
  const activity = new Activity(world.time)
  const sampled = activity.sample()
  engine.conduct = (request) => {
    activity.note(request)
    return 'answer'
  }
  await ended(upTo(33).map((at) => queue.send(at)))
  expect(sampled().busyKeys).toEqual([{ kind: 'queue', name: 'q', key: '', calls: 33, allCalls: 33 }])
})

import { assert, expect, test } from 'vitest'
import { defineQueue, type QueueOptions } from '../../../../../src/api/message/queue.ts'
import type { TroupeError } from '../../../../../src/base/error.ts'
import { commandVerb, type Done } from '../../../../../src/native/client/route/body.ts'
import { Bundler } from '../../../../../src/native/client/route/bundle.ts'
import { Caller } from '../../../../../src/native/client/route/operation.ts'
import { Activity } from '../../../../../src/native/engine/cluster/node/serve/activity.ts'
import { QUEUE_COMMAND } from '../../../../../src/native/format/command/queue.ts'
import { OPERATION, type Request } from '../../../../../src/native/format/wire/request.ts'
import { allocateMeters, readMeters } from '../../../../../src/telemetry/metric/memory.ts'
import { Meters } from '../../../../../src/telemetry/metric/meters.ts'
import { openWith } from '../../../api/message/open-with.ts'
import { type Conduct, World } from '../world.ts'

const { send, sendAll } = QUEUE_COMMAND

/** Opens an empty queue in one shard. `kinds` lists the commands that the engine gets from then on. */
async function prepare(options: QueueOptions = {}) {
  const world = new World({ shards: 1 })
  const memory = allocateMeters()
  const driver = world.driver(undefined, new Meters(memory))
  const troupe = openWith(driver)
  const queue = troupe.queue(defineQueue<unknown>('q', options))
  await world.time.until(queue.send('first').then(({ id }) => queue.remove(id)))
  const kinds: number[] = []
  const engine: { conduct: (request: Request) => Conduct } = { conduct: () => 'answer' }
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
  return { world, driver, memory, troupe, queue, kinds, engine, waiting, values, ended }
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

test('a queue with room for a part of a bundle takes exactly that part, and the metrics count each call once', {
  tags: 'long',
}, async () => {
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

test('a driver sends no bundles to a queue with a low limit', async () => {
  const { queue, kinds, ended } = await prepare({ limit: 100 })
  expect(await ended([queue.send(0), queue.send(1)])).toEqual([undefined, undefined])
  expect(kinds).toEqual([send, send])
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

test.each([
  {
    first: 'leader-lost',
    after: [sendAll],
    what: 'keeps a bundle together while an earlier copy of it may still take effect',
  },
  {
    first: 'not-leader',
    after: [send, send],
    what: 'sends the calls of a bundle one by one if the shard refuses the bundle',
  },
] as const)('a driver $what', async ({ first, after }) => {
  const { queue, kinds, engine, values, ended } = await prepare()
  engine.conduct = ({ bytes }) => {
    // The shard refuses the whole bundle.
    if (kinds.length === 2) bytes[0] = sendAll + 2
    return kinds.length === 1 ? first : 'answer'
  }
  expect(await ended([queue.send(0), queue.send(1)])).toEqual([undefined, undefined])
  expect(kinds.slice(2)).toEqual(after)
  expect(await values()).toEqual([0, 1])
})

test('the calls of a refused bundle have only the rest of their timeout, and their errors name all of it', async () => {
  const { world, queue, engine, ended } = await prepare({ limit: 4096 })
  await ended(upTo(4095).map((at) => queue.send(at)))
  const begun = world.time.now()
  engine.conduct = ({ bytes }) =>
    world.time.now() < begun + 200 ? 'not-leader' : bytes[0] === send ? 'ignore' : 'answer'
  const errors = await ended(upTo(2).map((at) => queue.send(at, { timeout: 1000 })))
  expect(errors.map((error) => error?.code)).toEqual(['OUTCOME_UNKNOWN', 'OUTCOME_UNKNOWN'])
  expect(world.time.now() - begun).toBeLessThan(1100)
  expect(errors[0]?.message).toContain('within 1000 ms')
})

test('a bundle that begins without a connection ends with its timeout', async () => {
  const { world, queue, ended } = await prepare()
  const [engine] = world.engines
  engine?.crash()
  await world.time.settle()
  const calls = upTo(2).map((at) => queue.send(at, { timeout: 100 }))
  expect((await ended(calls)).map((error) => error?.code)).toEqual(['UNREACHABLE', 'UNREACHABLE'])
})

test('a message that cannot be encoded does not damage the others of its bundle', async () => {
  const { queue, values, ended } = await prepare()
  const failing = (): { headers: Record<string, string> } => {
    let reads = 0
    const get = (): string => (++reads === 3 ? assert.fail('the third read is that of the encoder') : 'x')
    return { headers: Object.defineProperty({}, 'name', { get, enumerable: true }) }
  }
  const errors = await ended([queue.send(0), queue.send(1, failing()), queue.send(2), queue.send(3, failing())])
  expect(errors.map((error) => error !== undefined)).toEqual([false, true, false, true])
  expect(await values()).toEqual([0, 2])
})

test('the limit of calls under way counts each call of a bundle', { tags: 'long' }, async () => {
  const { queue, engine, ended } = await prepare()
  engine.conduct = () => 'ignore'
  const first = queue.send('alone', { key: 'a', timeout: 5 })
  const errors = await ended([first, ...upTo(65_540).map((at) => queue.send(at, { timeout: 5 }))])
  expect(errors.flatMap((error, at) => (error?.code === 'OVERLOADED' ? [at - 65_536] : []))).toEqual(upTo(5))
})

test('a Troupe that drains waits for the messages of an open bundle, also if the queue refuses that', async () => {
  const { troupe, queue, ended } = await prepare({ limit: 4096 })
  await ended(upTo(4095).map((at) => queue.send(at)))
  const errors = await ended([queue.send(0), queue.send(1), troupe.drain().then(() => troupe.close())])
  expect(errors.map((error) => error?.code)).toEqual([undefined, 'FULL', undefined])
})

test('a driver that closes treats the calls of its open bundle like other writes that are under way', async () => {
  const { queue, driver, ended } = await prepare()
  const errors = await ended([queue.send(0), queue.send(1), driver.close()])
  expect(errors.map((error) => error?.code)).toEqual(['OUTCOME_UNKNOWN', 'OUTCOME_UNKNOWN', undefined])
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

test('the metrics count a redirect for each call of a bundle', async () => {
  const { queue, memory, kinds, engine, ended } = await prepare()
  engine.conduct = () => (kinds.length === 1 ? 'not-leader' : 'answer')
  await ended(upTo(5).map((at) => queue.send(at)))
  expect(kinds).toEqual([sendAll, sendAll])
  const redirects = [...readMeters(memory)].filter(({ metric }) => metric.name === 'troupe_shard_redirects_total')
  expect(redirects.map(({ value }) => value)).toEqual([5])
})

test('the bundler does not lose a call that a refused caller makes at once', () => {
  const { time } = new World({ shards: 1 })
  const admitted: string[] = []
  const bundler = new Bundler({
    clock: time,
    scheduler: time,
    isOn: () => true,
    operations: () => [],
    linkTo: () => undefined,
    admit(operation) {
      admitted.push(operation.map)
      operation.reject(new Error('refused'))
    },
  })
  const verb = commandVerb(send)
  const bundling = { one: verb, all: verb, encodeHead: () => {}, answerOf: (done: Done) => done }
  const call = (queue: string, refused = () => {}): void => {
    bundler.begin(bundling, { queue, shard: 0, timeout: undefined }, 1).u8(0)
    bundler.add(new Caller(0, () => {}, refused))
  }
  call('first', () => call('re-entrant'))
  call('next')
  bundler.send()
  expect(admitted).toEqual(['first', 're-entrant', 'next'])
})

import { describe, expect, onTestFinished, test } from 'vitest'
import { forCaller } from '../../../src/call/caller-stack.ts'
import {
  crdt,
  defineActor,
  defineEntity,
  defineMap,
  defineQueue,
  defineSupervisor,
  defineTopic,
  defineWorkflow,
  isTroupeError,
  memoryDriver,
  open,
  type Troupe,
  TroupeError,
} from '../../../src/entry/index.ts'

const [stock, jobs, news] = [defineMap('stock'), defineQueue('jobs'), defineTopic('news')]
const never = (): Promise<never> => new Promise(() => {})
const own = new TroupeError('CONFLICT', 'made by the application')
const throwOwn = (): never => {
  throw own
}
const cart = defineEntity('cart', { state: () => ({}), handlers: { hang: never } })
const clerk = defineActor('clerk', { state: () => 0, handlers: { hang: never, refuse: (self) => self.reject(own) } })
const order = defineWorkflow('order', async function awaitPayment(run, timeout: number) {
  await run.signal('paid', { timeout })
})

async function opened(engine = 'memory', more = {}): Promise<Troupe> {
  const troupe = await (engine === 'memory'
    ? open({ driver: memoryDriver(), ...more })
    : open({ engine: 'inline', ...more }))
  onTestFinished(() => troupe.close())
  return troupe
}

async function application(call: () => unknown): Promise<Error | undefined> {
  try {
    const result = await call()
    if (Symbol.asyncIterator in Object(result)) for await (const _ of result as AsyncIterable<unknown>) break
    return undefined
  } catch (error) {
    return error as Error
  }
}

function methodsOf(handle: object | null): string[] {
  if (handle === null || handle === Object.prototype || handle === Function.prototype) return []
  const names = Object.getOwnPropertyNames(handle).filter((name) => name !== 'constructor')
  return [...names, ...methodsOf(Object.getPrototypeOf(handle))]
}

async function first<Item extends object>(items: AsyncIterable<Item>): Promise<Item> {
  return (await items[Symbol.asyncIterator]().next()).value
}

async function contextOf(troupe: Troupe): Promise<object> {
  const queue = troupe.queue(defineQueue('handled'))
  await queue.send(1)
  return new Promise((resolve) =>
    queue.work((_, { commit, children, childOutcomes, progress, extend, emit, set, result }) =>
      resolve({ commit, children, childOutcomes, progress, extend, emit, set, result }),
    ),
  )
}

async function handlesOf(troupe: Troupe): Promise<Record<string, object>> {
  const [queue, topic, actor] = [troupe.queue(jobs), troupe.topic(news), await troupe.spawn(clerk)]
  await Promise.all([queue.send(1), topic.publish(1)])
  const { cluster, actors, schedules, workflows } = troupe
  return {
    troupe,
    cluster,
    actors,
    schedules,
    workflows,
    queue,
    topic,
    actor,
    map: troupe.map(stock),
    cached: troupe.map(defineMap('cached', { cache: true })),
    ranged: troupe.map(defineMap('ranged', { sharding: 'range' })),
    transaction: await troupe.transaction(({ get, scan, set, emit, publish }) => ({ get, scan, set, emit, publish })),
    context: await contextOf(troupe),
    paxos: troupe.map(defineMap('paxos', { consensus: 'paxos' })),
    eventual: troupe.map(defineMap('eventual', { consistency: 'eventual', merge: 'last-writer-wins' })),
    both: troupe.map(defineMap('both', { consistency: 'eventual', merge: 'keep-both' })),
    counter: troupe.map(defineMap('counter', { consistency: 'eventual', merge: crdt.counter() })),
    limiter: troupe.rateLimit('logins', { limit: 1, per: 1000 }),
    message: await first(queue.receive()),
    batch: await first(topic.subscribe({ group: 'readers', from: 'earliest' })),
    lock: await troupe.lock('lock'),
    office: await troupe.campaign('office'),
    lease: await troupe.lease(),
    latch: troupe.latch('latch', 2),
    barrier: troupe.barrier('barrier', 2),
    calls: actor.call,
    group: actors.group('room'),
    entity: troupe.entity(cart, 'a'),
    entities: troupe.entities(cart),
    workflow: troupe.workflow(order),
    run: troupe.workflow(order).run('a'),
  }
}

/** Each method gets all of these, so that it fails both in its checks and in its driver. */
const ARGUMENTS = [
  [],
  [1],
  ['a'],
  ['a', 1],
  ['a', 'earliest'],
  ['a', () => 1],
  [() => 1],
  [['a']],
  [[['a', 1]]],
  ['a', { at: 1 }],
  [jobs, 'a'],
  [stock, 'a', 1],
  [clerk],
]
/** These methods are not public, or only wait. */
const LEFT_OUT = /^troupe\.retire$|^(eventual|both|counter)\.(read|write|writeMany|\w+Of)$|^workflow\.signalOf$/

describe.each(['memory', 'native'])('on the %s driver', { tags: 'long' }, (engine) => {
  test('every method of every handle names its caller after the Troupe has closed', async () => {
    const troupe = await opened(engine)
    const handles = await handlesOf(troupe)
    await troupe.close()
    const [named, nameless] = [new Set<string>(), new Set<string>()]
    const methods = Object.entries(handles).flatMap(([kind, handle]) =>
      methodsOf(handle).map((name) => ({ handle, name, title: `${kind}.${name}` })),
    )
    for (const { handle, name, title } of methods.filter((each) => !LEFT_OUT.test(each.title)))
      for (const given of ARGUMENTS) {
        const error = await application(() => Reflect.apply(Reflect.get(handle, name), handle, given))
        if (isTroupeError(error)) (/at (async )?application /.test(String(error.stack)) ? named : nameless).add(title)
      }
    expect([...nameless]).toEqual([])
    expect(named.size).toBeGreaterThan(250)
  })

  test('refusals and timeouts name their caller', async () => {
    const troupe = await opened(engine, { entities: [cart], workflows: [order] })
    const [map, actor, brief] = [troupe.map(stock), await troupe.spawn(clerk), { timeout: 20 }]
    const full = troupe.queue(defineQueue('full', { limit: 1, overflow: 'reject', single: true }))
    const supervisor = await troupe.spawn(defineSupervisor('boss', { children: [] }))
    const run = await troupe.workflow(order).start(60_000)
    await Promise.all([map.set('tea', 'many'), troupe.lock('taken'), full.send(1)])
    const calls = [
      () => map.increment('tea'),
      () => map.set('tea', 1, { ifRevision: 0n }),
      async () => map.set('tea', [[[[[[[[[[never]]]]]]]]]]),
      () => map.update('milk', never, brief),
      ...[{ sharding: 'range' } as const, { cache: true }].flatMap((options, at) => {
        const call = () => troupe.map(defineMap(`map-${at}`, options)).set('tea', 1, { ifRevision: 1n })
        return [call, call]
      }),
      () => full.send(2),
      () => troupe.queue(jobs).request(1, brief),
      () => troupe.lock('taken', brief),
      () => troupe.latch('latch', 1).wait(brief),
      () => troupe.transaction(never, brief),
      () => troupe.transaction(({ set }) => set(stock, 'a', never)),
      () => troupe.withLock('free', () => map.increment('tea')),
      () => actor.with(brief).call.hang(),
      () => supervisor.call.restart('nobody'),
      () => troupe.entity(cart, 'a').with(brief).hang(),
      () => run.result(brief),
      () => open({ dataDir: '' }),
    ]
    for (const call of calls)
      expect.soft((await application(call))?.stack, String(call)).toMatch(/at (async )?application /)
  })

  test('calls that end together name only their own callers', async () => {
    const troupe = await opened(engine)
    const map = troupe.map(stock)
    const calls = [
      () => map.remember('a', never, { ttl: 1000 }),
      () => troupe.queue(jobs).request(1),
      () => troupe.campaign('taken'),
    ]
    await troupe.campaign('taken')
    const ann = async (call: () => unknown) => {
      await call()
    }
    const bob = async (call: () => unknown) => {
      await call()
    }
    const namesIn = (error: Error) => error.stack?.match(/\b(ann|bob|closer)\b/g)?.join()
    const names = calls.flatMap((call) => [ann(call).catch(namesIn), bob(call).catch(namesIn)])
    const closer = () => troupe.close()
    await closer()
    expect(await Promise.all(names)).toEqual(calls.flatMap(() => ['ann', 'bob']))
  })

  test("the application's errors and abort reasons keep their identity and stack", async () => {
    const troupe = await opened(engine)
    const [map, actor, { stack }] = [troupe.map(stock), await troupe.spawn(clerk), own]
    const aborting = (call: (signal: AbortSignal) => unknown) => () => {
      const controller = new AbortController()
      const result = call(controller.signal)
      controller.abort(own)
      return result
    }
    const calls = [
      () => map.update('a', throwOwn),
      () => map.remember('a', throwOwn, { ttl: 1000 }),
      () => troupe.transaction(async () => throwOwn()),
      () => troupe.withLock('a', throwOwn),
      () => troupe.singleton('b', throwOwn),
      () => actor.call.refuse(),
      () => map.get('a', { signal: AbortSignal.abort(own) }),
      aborting((signal) => map.watch({ signal })),
      aborting((signal) => troupe.latch('a', 1).wait({ signal })),
      aborting((signal) => actor.with({ signal }).call.hang()),
    ]
    for (const call of calls) expect.soft(await application(call), String(call)).toBe(own)
    expect(own.stack).toBe(stack)
  })
})

test('the timeout of a signal names the code of the workflow, and the function that awaits its result', async () => {
  const troupe = await opened('memory', { workflows: [order] })
  const run = await troupe.workflow(order).start(1)
  expect((await application(() => run.result()))?.stack).toMatch(/awaitPayment.*application /s)
})

test('a wrong call that nobody awaits names the function that has made it', async () => {
  const map = (await opened()).map(stock)
  const error = await new Promise<Error>(function careless(failed) {
    map.get('').catch(failed)
  })
  expect(error.stack).toContain('careless')
})

test("a driver's own class of errors names the caller, and keeps its facts", async () => {
  class Refusal extends TroupeError {
    readonly status = 403
  }
  const error = await application(() =>
    forCaller(Promise.reject(new Refusal('FORBIDDEN', 'no', { outcome: 'unknown', cause: own }))),
  )
  expect(error).toBeInstanceOf(Refusal)
  expect(error).toMatchObject({ status: 403, outcome: 'unknown', cause: own })
  expect(error?.stack?.split('\n')[1]).toContain('application')
})

test('a failed commit that its handler does not await fails the attempt, and not the process', async () => {
  const queue = (await opened()).queue(defineQueue('once', { maxAttempts: 1 }))
  const validate = async () => ({ issues: [{ message: 'no' }] })
  const strict = defineQueue('strict', { schema: { '~standard': { version: 1, vendor: 'test', validate } } })
  queue.work((_, { emit, commit }) => {
    emit(strict, 1)
    void commit()
  })
  await expect(queue.request(1)).rejects.toMatchObject({ code: 'DEAD_LETTER' })
})

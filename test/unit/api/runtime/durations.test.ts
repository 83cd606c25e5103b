/** Each place that takes a duration. */

import { expect, test } from 'vitest'
import { parseOptions } from '../../../../src/api/runtime/options.ts'
import { ignoring } from '../../../../src/base/error.ts'
import { SeededRandom } from '../../../../src/base/random.ts'
import {
  type ActorSelf,
  type CallOptions,
  type Duration,
  defineActor,
  defineDynamicSupervisor,
  defineEntity,
  defineMachine,
  defineMap,
  defineQueue,
  defineSupervisor,
  defineTask,
  defineTopic,
  defineWorkflow,
  exponentialDelay,
  fixedDelay,
  linearDelay,
  type MachineSelf,
  memoryDriver,
  type ProcessSelf,
  type QueueOptions,
  type ReceivedMessage,
  type RedriveOptions,
  type StepOptions,
  type SupervisorOptions,
  type TopicSubscribeOptions,
  type Troupe,
  type WorkflowOptions,
  type WorkflowRun,
} from '../../../../src/entry/index.ts'
import { settingsOf } from '../../../../src/integration/socket.io/options.ts'
import { checkStream, timesOf } from '../../../../src/integration/sse/options.ts'
import { storeMap } from '../../../../src/integration/store/store-map.ts'
import { drawScenario } from '../../../../src/testing/simulation/world/scenario.ts'
import { type EntityWorld, openWorld } from '../entity/world.ts'
import { all, failing, never, Stage } from '../workflow/stage.ts'

type Scene = EntityWorld & { readonly troupe: Troupe }
type Place<Given> = (given: Given, scene: Scene) => unknown

const USERS = defineMap<number>('users')
const JOBS = defineQueue('jobs')
const map = ({ troupe }: Scene) => troupe.map(USERS)
const eventual = ({ troupe }: Scene) =>
  troupe.map(defineMap('likes', { consistency: 'eventual', merge: 'last-writer-wins' }))
const queue = ({ troupe }: Scene) => troupe.queue(JOBS)
const topic = ({ troupe }: Scene) => troupe.topic(defineTopic('news', { partitions: 1 }))
/** Leaves out bytes, because stored errors have the stack of the test. */
const textOf = (value: unknown) =>
  JSON.stringify(value, (_, part) => (typeof part === 'bigint' ? `${part}` : ArrayBuffer.isView(part) ? 'bytes' : part))
const first = async <Item>(items: AsyncIterable<Item>): Promise<Item> =>
  (await items[Symbol.asyncIterator]().next()).value
const late = (call: Promise<unknown>) => call.catch(ignoring('TIMEOUT', 'OUTCOME_UNKNOWN'))

/** Returns the result of a use, its length in virtual time, and all that the driver has seen of it. */
async function effectOf<Given>(place: Place<Given>, given: Given): Promise<unknown> {
  const calls: string[] = []
  const watched = (facet: object) =>
    new Proxy(facet, {
      get: (_, name) => {
        const member = Reflect.get(facet, name)
        if (typeof member !== 'function') return member
        return (...args: unknown[]) => {
          calls.push(textOf([name, args]))
          return member.apply(facet, args)
        }
      },
    })
  const world = openWorld((driver) =>
    Object.fromEntries(
      Object.entries(driver)
        .filter(([name, facet]) => name !== 'peers' && typeof facet === 'object' && !Array.isArray(facet))
        .map(([name, facet]) => [name, watched(facet as object)]),
    ),
  )
  const result = await world.until(Promise.resolve(place(given, { ...world, troupe: world.open() })))
  return { result: textOf(result), time: world.time.now(), calls }
}

/** Waits for the second delivery of a message. */
async function redelivered(
  scene: Scene,
  use: (message: ReceivedMessage<unknown>) => unknown,
  options: QueueOptions = {},
) {
  const jobs = scene.troupe.queue(defineQueue('jobs', options))
  await jobs.send(1)
  for await (const message of jobs.receive({ prefetch: 2 })) {
    if (message.attempt > 1) break
    await use(message)
  }
}

/** Returns the result of a message after 2.5 seconds. */
async function kept(scene: Scene, options: object) {
  const { id } = await queue(scene).send(1)
  const message = await first(queue(scene).receive())
  await message.acknowledge({ effects: (context) => context.result(7, options) })
  await scene.sleep(2500)
  return queue(scene)
    .result(id)
    .catch(() => 'gone')
}

async function redriven(scene: Scene, options: RedriveOptions) {
  await queue(scene).sendAll([1, 2])
  for await (const message of queue(scene).receive()) {
    await message.reject('no')
    if ((await queue(scene).stats()).dead === 2) break
  }
  return queue(scene).redrive(options)
}

async function subscribed(scene: Scene, options: TopicSubscribeOptions) {
  await topic(scene).publish(1)
  await first(topic(scene).subscribe({ group: 'g', from: 'earliest', ...options }))
}

async function ran({ open }: Scene, code: (run: WorkflowRun) => Promise<unknown>, options?: WorkflowOptions<void>) {
  const workflow = defineWorkflow('w', code, options)
  return (await open(workflow).workflow(workflow).start(undefined, { id: 'a' })).result()
}

const stepped = (scene: Scene, options: StepOptions<never>) =>
  late(ran(scene, (run) => run.step('s', never, { maxAttempts: 1, ...options })))

async function acted({ troupe }: Scene, use: (self: ActorSelf) => unknown) {
  const stop = (self: ActorSelf) => self.stop()
  const actor = await troupe.spawn(
    defineActor('a', {
      state: (): unknown => 0,
      handlers: { use: (self) => void use(self) },
      idle: stop,
      message: stop,
    }),
  )
  actor.cast.use()
  return actor.ended()
}

async function switched({ troupe }: Scene, enter: (self: MachineSelf<number>) => void) {
  const machine = defineMachine('m', {
    data: () => 0,
    initial: 'on',
    states: { on: { enter, off: (self) => self.stop() } },
  })
  return (await troupe.spawn(machine)).ended()
}

/** Returns the starts of a child that crashes every 2.5 seconds. */
async function supervised({ troupe, sleep, time }: Scene, options: SupervisorOptions) {
  const starts: number[] = []
  const child = async (self: ProcessSelf) => {
    starts.push(time.now())
    await sleep(2500)
    self.exit('crash')
  }
  await troupe.spawn(defineSupervisor('s', { children: [{ id: 'c', run: child }], ...options }))
  await sleep(9000)
  return starts
}

const backup = (options: object) =>
  parseOptions({
    backup: `/b?every=1s&${Object.entries(options)
      .map(([name, value]) => `${name}=${value}`)
      .join('&')}`,
  }).backup
const variables = (given: object) =>
  parseOptions({}, Object.fromEntries(Object.entries(given).map(([name, value]) => [name, `${value}`])))

const CALLS: Record<string, Place<CallOptions<Duration>>> = {
  'map.get': (call, scene) => map(scene).get('a', call),
  'map.set': (call, scene) => map(scene).set('a', 1, call),
  'map.update': (call, scene) => map(scene).update('a', () => 1, call),
  'map.scan': (call, scene) => all(map(scene).scan(call)),
  'a cached get': (call, { troupe }) => troupe.map(defineMap('c', { cache: true })).get('a', call),
  'a Paxos set': (call, { troupe }) => troupe.map(defineMap('p', { consensus: 'paxos' })).set('a', 1, call),
  'an eventual get': (call, scene) => eventual(scene).get('a', call),
  'queue.send': (call, scene) => queue(scene).send(1, call),
  'queue.request': (call, scene) => late(queue(scene).request(1, call)),
  'topic.publish': (call, scene) => topic(scene).publish(1, call),
  'a transaction': (call, { troupe }) => troupe.transaction((it) => it.set(USERS, 'a', 1), call),
  'a lock': (call, { troupe }) => troupe.lock('a', call),
  'a latch': (call, { troupe }) => late(troupe.latch('a', 1).wait(call)),
  'cluster.queues': (call, { troupe }) => troupe.cluster.queues(call),
  'schedules.list': (call, { troupe }) => troupe.schedules.list(call),
  'an actor': async (call, { troupe }) => late((await troupe.spawn(defineTask('t', never))).with(call).call.result()),
  'self.receive': async (call, { troupe }) =>
    (await troupe.spawn((self: ProcessSelf) => late(self.receive(undefined, call)))).ended(),
  'an entity': (call, { troupe }) =>
    late(
      troupe
        .entity(defineEntity('e', { state: () => 0, handlers: { get: () => 1 } }), 'a')
        .with(call)
        .get(),
    ),
  'run.signal': (call, scene) => late(ran(scene, (run) => run.signal('go', call))),
  'run.until': (call, scene) => ran(scene, (run) => run.until(() => false, call)),
  'a workflow': (call, scene) => late(ran(scene, (run) => run.signal('go'), call)),
  'troupe.drain': async (call, scene) => {
    await queue(scene).send(1)
    queue(scene).work(never)
    await scene.sleep(1)
    await scene.troupe.drain(call)
  },
  'a store': (call, { troupe }) => storeMap(troupe, call, { maker: 'store', name: 's' }).call,
}

const PLACES: Record<string, Place<Duration>> = {
  ...Object.fromEntries(
    Object.entries(CALLS).map(([name, use]) => [
      `the timeout of ${name}`,
      (timeout: Duration, scene: Scene) => use({ timeout }, scene),
    ]),
  ),
  'the ttl of a map': (ttl) => defineMap('a', { ttl }),
  'the ttl of set': (ttl, scene) => map(scene).set('a', 1, { ttl }),
  'the ttl of setMany': (ttl, scene) => map(scene).setMany([['a', 1]], { ttl }),
  'the ttl of increment': (ttl, scene) => map(scene).increment('a', 1, { ttl }),
  'the ttl of update': (ttl, scene) => map(scene).update('a', () => 1, { ttl }),
  'the ttl of remember': (ttl, scene) => map(scene).remember('a', () => 1, { ttl }),
  'the ttl of touch': (ttl, scene) => map(scene).touch('a', ttl),
  'the ttl of an eventual set': (ttl, scene) => eventual(scene).set('a', 1, { ttl }),
  'the ttl of an eventual touch': (ttl, scene) => eventual(scene).touch('a', ttl),
  'the ttl in a transaction': (ttl, { troupe }) => troupe.transaction((it) => it.set(USERS, 'a', 1, { ttl })),
  'the times of a lock': (ttl, { troupe }) => troupe.lock('a', { ttl, lockDelay: ttl }),
  'the ttl of an office': (ttl, { troupe }) => troupe.campaign('a', { ttl }),
  'the ttl of a lease': (ttl, { troupe }) => troupe.lease({ ttl }),
  'the period of a rate limit': (per, { troupe }) => troupe.rateLimit('a', { limit: 1, per }).take('a'),
  'the rules of a queue': (per) =>
    defineQueue('a', { lease: per, attemptTimeout: per, rate: { limit: 1, per }, perKey: { rate: { limit: 1, per } } }),
  'the delays of a message': (delay, scene) =>
    queue(scene).send(1, {
      delay,
      retry: delay,
      deduplicate: { id: 'a', mode: 'debounce', window: delay, maxDelay: delay },
    }),
  'the ttl and backoff of a message': (ttl, scene) => queue(scene).send(1, { ttl, retry: { first: ttl, most: ttl } }),
  'the times of a flow': (ttl, scene) =>
    queue(scene).sendFlow(1, (children) => children.send(JOBS, 1, { ttl }), { ttl }),
  'the retry policies': (most) =>
    [
      fixedDelay(most),
      linearDelay(most, { most }),
      exponentialDelay({ first: most, most }),
      defineQueue('a', { retry: () => most }).retry,
    ].map((policy) => policy('no', 2, new SeededRandom(1))),
  'the result of a retry policy': (delay, scene) => redelivered(scene, (it) => it.retry('no'), { retry: () => delay }),
  'the delay of message.retry': (delay, scene) => redelivered(scene, (it) => it.retry('no', { delay })),
  'the lease of message.extend': (lease, scene) => redelivered(scene, (it) => it.extend(lease)),
  'the attemptTimeout of a worker': async (attemptTimeout, scene) => {
    await queue(scene).send(1)
    await new Promise((onFailure) => queue(scene).work(never, { attemptTimeout, onFailure }))
  },
  'the linger of a batch': async (linger, scene) => {
    await queue(scene).send(1)
    await new Promise((handle) => queue(scene).workBatches(handle, { size: 2, linger }))
  },
  'the rate of a redrive': (per, scene) => redriven(scene, { rate: { limit: 1, per } }),
  'the interval of a schedule': (every, { troupe }) => troupe.schedule(JOBS, 'a', { every }, { value: 1 }),
  'the retention of a topic': (retention) => defineTopic('a', { retention }),
  'run.sleep': (time, scene) => ran(scene, (run) => run.sleep(time)),
  'the heartbeatTimeout of a step': (heartbeatTimeout, scene) => stepped(scene, { heartbeatTimeout }),
  'the retry policy of a step': (delay, scene) =>
    ran(scene, (run) => run.step('s', failing('no'), { maxAttempts: 2, retry: () => delay }).catch(String)),
  'the rates of a workflow': (per) =>
    defineWorkflow('w', never, {
      key: () => '',
      runs: { rate: { limit: 1, per } },
      steps: { perKey: { rate: { limit: 1, per } } },
    }),
  'self.after': (delay, scene) => acted(scene, (self) => self.after(delay, () => self.stop())),
  'self.idleAfter': (delay, scene) => acted(scene, (self) => self.idleAfter(delay)),
  'self.sendAfter': (delay, scene) => acted(scene, (self) => self.sendAfter(delay, self.ref, 1)),
  'the timeout of a state': (delay, scene) => switched(scene, (self) => self.stateTimeout(delay, 'off')),
  'the result of backOff': (delay, scene) => supervised(scene, { backOff: () => delay }),
  'the idle time of an entity': (idle) => defineEntity('e', { state: () => 0, handlers: {}, idle }).idle,
  'the timer of an entity': (delay, { open }) => {
    const clock = defineEntity('e', {
      state: () => 0,
      handlers: { tick: (self): void => self.setTimer('tick', { delay }) },
    })
    return open(clock).entity(clock, 'a').tick()
  },
  'the notice of retire': (notice, { troupe }) => troupe.health().then(() => troupe.retire({ notice })),
  'the retry of server-sent events': (retry) => timesOf({ retry }),
  'the times of Socket.IO': async (time, { troupe }) => {
    const { topic, heartbeatInterval, heartbeatTimeout } = settingsOf(troupe, {
      retention: time,
      heartbeatInterval: time,
    })
    return [heartbeatInterval, heartbeatTimeout, await topic.publish([] as never)]
  },
}

test.each(Object.entries(PLACES))('in %s, a text has the effect of its milliseconds', async (_, place) => {
  const effect = await effectOf(place, '2s')
  expect(effect).toEqual(await effectOf(place, 2000))
  expect(effect).not.toEqual(await effectOf(place, '3s'))
})

/** Names that users may expect, and their places. An ignored one would keep less data, or change a cluster. */
const UNKNOWN: [string, Place<never>][] = [
  ['waitForClusterMs takeOverAfterMs electionTimeoutMs heartbeatMs memoryMb', (it) => parseOptions(it)],
  ['waitForClusterMs', (it: object) => parseOptions({ ...it, driver: memoryDriver() })],
  ['TROUPE_WAIT_FOR_CLUSTER_MS TROUPE_TAKE_OVER_AFTER_MS TROUPE_ELECTION_TIMEOUT_MS', variables],
  ['TROUPE_HEARTBEAT_MS TROUPE_MEMORY_MB', variables],
  ['keep', backup],
  ['maxStalenessMs', (it: object, scene) => map(scene).get('a', { read: { ...it, maxStaleness: 1 } })],
  ['maxStalenessMs', (read, scene) => map(scene).get('a', { read })],
  ['maxStalenessMs', (cache) => defineMap('a', { cache })],
  ['sampleMs', (it, { troupe }) => troupe.cluster.nodes(it)],
  ['keep', (deadLetter) => defineQueue('a', { deadLetter })],
  ['age count bytes', (history) => defineQueue('a', { history })],
  ['messages', (it: { limit: number }) => defineQueue('a', { rate: { ...it, per: 1 } })],
  ['messages', (it: { limit: number }, scene) => queue(scene).redrive({ rate: { ...it, per: 9 } })],
  ['keep', (it, scene) => kept(scene, it)],
  ['age count bytes', (retention) => defineTopic('a', { retention })],
  ['age count bytes', (retention, { troupe }) => settingsOf(troupe, { retention })],
  ['expires', (it, scene) => subscribed(scene, it)],
  ['keep', (it) => defineWorkflow('w', never, it)],
  ['timeout', (it, scene) => stepped(scene, it)],
  ['keepMs', (it) => defineTask('a', never, it)],
  ['periodMs', (it) => defineSupervisor('a', it)],
  ['periodMs', (it) => defineDynamicSupervisor('a', it)],
  ['heartbeat', (it, scene) => checkStream(topic(scene), it)],
  ['heartbeat', (it, scene) => checkStream(map(scene), it)],
  ['virtualSeconds', (it) => drawScenario(1, it, new SeededRandom(1))],
]

test.each(UNKNOWN.flatMap(([names, place]) => names.split(' ').map((name) => ({ name, place }))))(
  'the unknown name $name is refused (%#)',
  async ({ name, place }) => {
    const message = expect.stringMatching(`has no .*'${name}'|\`(read|retention)\` must be`)
    await expect(effectOf(place, { [name]: 2000 } as never)).rejects.toMatchObject({
      code: 'INVALID_ARGUMENT',
      message,
    })
  },
)

test('a run goes on after its code has changed from milliseconds to texts', async () => {
  const stage = new Stage()
  const version = (minute: Duration, options: StepOptions<string>) =>
    defineWorkflow('w', async (run) => {
      const begun = run.now()
      await run.step('a', stage.effect('a'), options)
      await run.sleep(minute)
      await run.signal('go', { timeout: minute, otherwise: 0 })
      return Math.round((run.now() - begun) / 1000)
    })
  const [former, current] = [version(60_000, { attemptTimeout: 60_000 }), version('1m', { attemptTimeout: '1m' })]
  const troupe = stage.open(former)
  await stage.start(troupe, former)
  await stage.world.pass(90_000)
  const next = await stage.replace(troupe, current)
  expect(await stage.result(next.workflow(current).run('a'))).toBe(120)
  expect(stage.done).toEqual(['a'])
})

/** Options as a class with private fields has them: each is a getter of the prototype, and works on no other object. */
function inherited<const Options extends object>(options: Options): Options {
  const prototype = {}
  const instance = Object.create(prototype)
  for (const [name, value] of Object.entries(options)) {
    Object.defineProperty(prototype, name, {
      get() {
        return this === instance ? value : undefined
      },
    })
  }
  return instance
}

const INHERITING: Record<string, Place<typeof inherited>> = {
  open: (as) => parseOptions(as({ dataDir: 'data', heartbeatInterval: 20, electionTimeout: 500 })),
  'a write': (as, scene) =>
    map(scene)
      .set('a', 1, as({ timeout: '2s', ifRevision: 7n }))
      .catch(String),
  'an increment': (as, scene) =>
    map(scene)
      .increment('a', 5, as({ ttl: '1m', max: 3 }))
      .catch(String),
  'a read': (as, scene) => map(scene).get('a', as({ read: { maxStaleness: '2s' }, receipt: true })),
  'the rate of a queue': (as) => defineQueue('a', { rate: as({ limit: 1, per: 1000 }) }),
  'the rate of a workflow': (as) => defineWorkflow('w', never, { runs: { rate: as({ limit: 1, per: 9, burst: 2 }) } }),
  'a schedule': async (as, { troupe }) => {
    await troupe.schedule(JOBS, 'a', as({ every: 1000, from: 4e12 }), { value: 1 })
    return troupe.schedules.nextFirings(JOBS, 'a')
  },
  'an entity': (as, { open }) => {
    const slow = defineEntity('e', { state: () => 0, handlers: { wait: never } })
    return open(slow)
      .entity(slow, 'a')
      .with(as({ timeout: 2000 }))
      .wait()
      .catch(String)
  },
  'Socket.IO': (as, { troupe }) => settingsOf(Object.assign(troupe, { topic: textOf }), as({ retention: 5000 })).topic,
}

test.each(Object.entries(INHERITING))('the options of %s can be getters of a class', async (_, place) => {
  const resultOf = (as: typeof inherited) => {
    const world = openWorld()
    return world.until(Promise.resolve(place(as, { ...world, troupe: world.open() })))
  }
  expect(textOf(await resultOf(inherited))).toBe(textOf(await resultOf((options) => options)))
})

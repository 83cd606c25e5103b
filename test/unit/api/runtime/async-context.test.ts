import { AsyncLocalStorage } from 'node:async_hooks'
import { expect, onTestFinished, test, vi } from 'vitest'
import {
  defineActor,
  defineAgent,
  defineDynamicSupervisor,
  defineMachine,
  defineMap,
  defineQueue,
  defineTask,
  defineTopic,
  open,
  type Troupe,
} from '../../../../src/entry/index.ts'

/** Notes the async context in which the application's code runs for this user. */
type See = (user: unknown) => void
/** Prepares a place, and returns the call that a user makes. The call resolves after its callback has run. */
type Place = (
  troupe: Troupe,
  see: See,
  seen: (user: string) => Promise<void>,
) => Promise<(user: string) => Promise<unknown>>

const USERS = ['ann', 'bob']
const storage = new AsyncLocalStorage<unknown>()
const map = defineMap<number>('counts', { placement: 'shop' })
const idle = { state: () => 0, handlers: {} }

/** Lets each user have a queue and a worker of their own. */
const ownWorker =
  (start: (queue: ReturnType<Troupe['queue']>, run: () => void) => unknown, name: string): Place =>
  async (troupe, see, seen) =>
  async (user) => {
    const queue = troupe.queue(defineQueue(`${name}-${user}`))
    start(queue, () => see(user))
    await Promise.all([queue.send(1), seen(user)])
  }

const PLACES: Readonly<Record<string, Place>> = {
  async actor(troupe, see) {
    const actor = await troupe.spawn(defineActor('a', { ...idle, handlers: { run: (_, user: string) => see(user) } }))
    return (user) => actor.call.run(user)
  },
  'timer and terminate of an actor': async (troupe, see) => async (user) => {
    const actor = await troupe.spawn(
      defineActor('a', { ...idle, state: (_, self) => self.after(1, () => self.stop()), terminate: () => see(user) }),
    )
    await actor.ended()
  },
  'signal of an actor': async (troupe, see) => async (user) => {
    const listen = defineActor('a', {
      ...idle,
      state: (_, self) => self.signal.addEventListener('abort', () => see(user)),
    })
    const actor = await troupe.spawn(listen)
    storage.run('somebody else', () => actor.exit('kill'))
  },
  process: async (troupe, see) => async (user) => (await troupe.spawn(async () => see(user))).ended(),
  async supervisor(troupe, see) {
    const top = await troupe.spawn(defineDynamicSupervisor('top'))
    return (user) => top.call.start(defineActor('child', { ...idle, state: () => see(user) }))
  },
  task: async (troupe, see) => async (user) => (await troupe.spawn(defineTask('t', () => see(user)))).call.result(),
  async agent(troupe, see) {
    const agent = await troupe.spawn(defineAgent('a', (): unknown => 0))
    return (user) => agent.call.update(() => see(user))
  },
  async 'state machine'(troupe, see) {
    const states = { on: { run: (_: unknown, user: string) => see(user) } }
    const machine = await troupe.spawn(defineMachine('m', { data: () => 0, initial: 'on', states }))
    return (user) => machine.call.run(user)
  },
  worker: ownWorker((queue, run) => queue.work(run), 'single'),
  batch: ownWorker((queue, run) => queue.workBatches(run, { size: 2, linger: 1 }), 'batch'),
  onFailure: ownWorker((queue, onFailure) => queue.work(() => Promise.reject(new Error('no')), { onFailure }), 'fail'),
  schedule: async (troupe, see, seen) => async (user) => {
    const queue = defineQueue<number>(`due-${user}`)
    troupe.queue(queue).work(() => see(user))
    await Promise.all([troupe.schedule(queue, 'once', { at: Date.now() + 20 }, { value: 1 }), seen(user)])
  },
  'topic group': async (troupe, see) => async (user) => {
    const topic = troupe.topic(defineTopic<number>('news'))
    await topic.publish(1)
    for await (const _ of topic.subscribe({ group: user, from: 'earliest' })) return see(user)
  },
  watch: async (troupe, see) => async (user) => {
    const onStanding = (): unknown => {
      see(user)
      return troupe.map(map).set(user, 1)
    }
    for await (const _ of troupe.map(map).watch({ prefix: user, onStanding })) return see(user)
  },
  update: async (troupe, see) => (user) =>
    troupe.map(map).update('shared', (count = 0) => {
      see(user)
      return count + 1
    }),
  transaction: async (troupe, see) => (user) => troupe.transaction('shop', 'shared', () => see(user)),
  'schema and merge of an eventual map': async (troupe, see) => async (user) => {
    const validate = (value: unknown) => {
      see(user)
      return { value }
    }
    const schema = { '~standard': { version: 1, vendor: 'test', validate } } as const
    const merge = ([first]: readonly unknown[]): unknown => validate(first).value
    const eventual = troupe.map(defineMap('likes', { consistency: 'eventual', merge, schema }))
    await eventual.set('shared', 1)
    await eventual.get('shared')
  },
  lock: async (troupe, see) => (user) => troupe.withLock('door', () => see(user)),
  singleton: async (troupe, see) => (user) => troupe.singleton('boss', () => see(user)),
  once: async (troupe, see) => (user) => troupe.once(user, () => see(user)),
  'log sink': async (troupe, _, seen) => async (user) => {
    const actor = await troupe.spawn(defineActor(user, idle))
    actor.send('lost')
    await seen(user)
  },
  // These come last, because tasks share a scope only until the first `enterWith`.
  async 'casts and steps that call enterWith'(troupe, see) {
    const enter = (user: string): void => {
      see(user)
      storage.enterWith(user)
    }
    const actor = await troupe.spawn(
      defineActor('a', {
        ...idle,
        handlers: {
          run(self, user: string) {
            enter(user)
            self.next(() => enter(user))
          },
        },
      }),
    )
    return async (user) => actor.cast.run(user)
  },
  async 'actor that calls enterWith'(troupe, see) {
    const run = (_: unknown, user: string): void => {
      see(user)
      storage.enterWith(user)
    }
    const actor = await troupe.spawn(defineActor('a', { ...idle, handlers: { run } }))
    return (user) => actor.call.run(user)
  },
}

test('callbacks run in the async context of their own caller or in none, also if another caller has opened the Troupe', async () => {
  const sights: { readonly user: unknown; readonly context: unknown }[] = []
  const see: See = (user) => void sights.push({ user, context: storage.getStore() })
  const seen = (user: string): Promise<void> =>
    vi.waitFor(() => expect(sights.map((sight) => sight.user)).toContain(user), { interval: 2, timeout: 30_000 })
  const warn = (_: object, text: string): void => {
    for (const user of USERS) if (text.includes(`for ${user} `)) see(user)
  }
  const logger = { debug() {}, info() {}, warn, error() {} }
  const troupe = await storage.run('opener', () => open({ shards: 1, logger }))
  onTestFinished(async () => {
    await troupe.close()
    storage.disable()
  })
  const wrong: string[] = []
  for (const [name, prepare] of Object.entries(PLACES)) {
    const call = await storage.run('preparer', () => prepare(troupe, see, seen))
    sights.length = 0
    await Promise.all(USERS.map((user) => storage.run(user, () => call(user))))
    for (const user of USERS) await seen(user)
    for (const { user, context = user } of sights) if (context !== user) wrong.push(`${name}: ${String(context)}`)
  }
  expect(wrong).toEqual([])
})

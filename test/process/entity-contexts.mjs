// Prints the async context in which each function of an entity runs, and what follows from forgotten promises.
import { AsyncLocalStorage } from 'node:async_hooks'
import { defineActor, defineEntity, memoryDriver, open } from 'troupe'

const user = new AsyncLocalStorage()
/** @type {string[]} */
const seen = []
const see = (/** @type {string} */ what) => void seen.push(`${what}: ${user.getStore() ?? 'none'}`)
const [rung, logged, hanging] = [deferred(), deferred(), deferred()]

function deferred() {
  /** @type {(value?: unknown) => void} */
  let resolve = () => {}
  const promise = new Promise((done) => {
    resolve = done
  })
  return { promise, resolve }
}

const room = defineEntity('room', {
  state: () => ({ n: 0 }),
  timerAttempts: 1,
  handlers: {
    post: (self, /** @type {string} */ by) => {
      see(by)
      user.enterWith('a handler')
      self.state.n++
    },
    plan: (self) => self.setTimer('ring', { delay: 0 }),
    ring: () => {
      see('timer')
      throw new Error('no bell')
    },
    hang: ({ signal }) => {
      hanging.resolve()
      return new Promise((resolve) => signal.addEventListener('abort', () => resolve(see('listener'))))
    },
    forgetAndWait: (self) => {
      self.state.n = -1
      void Promise.reject(new Error('during the run'))
      return new Promise(() => {})
    },
    forget: () => void new Promise((resolve) => setImmediate(resolve)).then(() => Promise.reject(new Error('later'))),
  },
  onTimerFailed: () => rung.resolve(see('hook')),
  queries: { get: (self, /** @type {string} */ by) => see(by) ?? self.state.n },
})

const driver = memoryDriver()
const logger = {
  debug() {},
  info() {},
  warn() {},
  error: (/** @type {{ code?: string }} */ { code }) => logged.resolve(code),
}
const runner = await user.run('opener', () => open({ driver, entities: [room], logger }))
const other = await open({ driver })
const near = runner.entity(room, 'lobby').with({ timeout: 60_000 })
const far = other.entity(room, 'lobby').with({ timeout: 60_000 })
const as = (/** @type {string} */ name, /** @type {(name: string) => unknown} */ call) =>
  user.run(name, async () => call(name))

await Promise.all([as('ann', (by) => near.post(by)), as('bob', (by) => near.post(by)), as('eve', (by) => near.get(by))])
await Promise.all([as('far 1', (by) => far.post(by)), as('far 2', (by) => far.post(by))])
await as('planner', () => near.plan())
await rung.promise
const stop = new AbortController()
const stopped = as('waiter', () =>
  runner.entity(room, 'lobby').with({ timeout: 60_000, signal: stop.signal }).hang(),
).catch(() => {})
await hanging.promise
await as('stopper', () => stop.abort())
await stopped

const failure = await near.forgetAndWait().catch(({ message }) => message)
const relay = await runner.spawn(
  defineActor('relay', { state: () => ({}), handlers: { forget: () => near.forget(), ping: () => 'alive' } }),
)
await relay.call.forget()
const after = [failure, await logged.promise, await relay.call.ping(), await near.get('last')]
console.log(JSON.stringify({ seen: seen.sort(), after }))
process.exit(0)

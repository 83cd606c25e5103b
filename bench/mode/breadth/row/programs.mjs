/** Entities, workflows and actors, through the API of a node in the same process. */

import { CALLERS, calling, check, order, PATIENT, times } from '../load.mjs'
import { api } from '../stage.mjs'

/** Keeps its number of items, and counts its changes. */
export const CART = api.defineEntity('cart', {
  state: () => ({ items: /** @type {object[]} */ ([]), changes: 0 }),
  handlers: {
    fill: (self, /** @type {number} */ count) => self.state.items.push(...times(count, order)),
    replace: (self, /** @type {number} */ id) => replace(self.state, id),
  },
})

/** Counts its steps. */
export const STEPS = api.defineWorkflow('steps', async (run, /** @type {number} */ steps) => {
  let done = 0
  while (done < steps) done = await run.step('count', () => done + 1)
  return done
})

const COUNTER = api.defineActor('counter', {
  state: () => ({ count: 0 }),
  handlers: { add: (self) => ++self.state.count },
})

/** @type {import('../row.d.ts').Row[]} */
export const PROGRAMS = [
  {
    name: 'api.entity',
    unit: 'call',
    size: [20, 'items of state'],
    beside: 'map.update',
    async ours(stage, n) {
      const troupe = await stage.embedded({ entities: [CART] })
      const cartOf = (/** @type {number} */ caller) => troupe.entity(CART, `${n}-${caller}`)
      await Promise.all(times(CALLERS, (caller) => cartOf(caller).fill(n)))
      return counting(CALLERS, (at, caller) => cartOf(caller).replace(at))
    },
    async plain(stage, n) {
      const carts = (await stage.embedded()).map(api.defineMap(`carts${n}`))
      await carts.setMany(times(CALLERS, (caller) => [`${caller}`, { items: times(n, order), changes: 0 }]))
      return counting(CALLERS, async (at, caller) => {
        let changes = 0
        await carts.update(`${caller}`, (/** @type {any} */ cart) => {
          changes = replace(cart, at)
          return cart
        })
        return changes
      })
    },
  },
  {
    name: 'api.workflow',
    unit: 'step',
    size: [3, 'steps'],
    beside: 'a job that stores each step in a map',
    async ours(stage, n) {
      const runs = (await stage.embedded({ workflows: [STEPS] })).workflow(STEPS)
      return calling(CALLERS, async () => check(await (await runs.start(n)).result(PATIENT), n), n)
    },
    async plain(stage, n) {
      const troupe = await stage.embedded()
      const [queue, steps] = [troupe.queue(api.defineQueue(`runs${n}`)), troupe.map(api.defineMap('steps'))]
      const execute = async (/** @type {{ id: string }} */ { id }) => {
        let done = 0
        while (done < n) await steps.set(`${id}/${done}`, ++done)
        return done
      }
      queue.work(execute, { concurrency: CALLERS })
      return calling(CALLERS, async () => check(await queue.request(n, PATIENT), n), n)
    },
  },
  {
    name: 'api.actor',
    unit: 'call',
    size: [100, 'actors'],
    beside: 'objects with a chain of promises',
    async ours(stage, n) {
      const troupe = await stage.embedded()
      const actors = await Promise.all(times(n, () => troupe.spawn(COUNTER)))
      return counting(n, async (_, caller) => actors[caller]?.call.add())
    },
    plain(_, n) {
      const objects = times(n, () => {
        let last = Promise.resolve(0)
        return { add: () => (last = last.then((count) => count + 1)) }
      })
      return counting(n, async (_, caller) => objects[caller]?.add())
    },
  },
]

/**
 * @param {{ items: object[], changes: number }} cart
 * @param {number} id
 */
function replace(cart, id) {
  cart.items[0] = order(id)
  return ++cart.changes
}

/**
 * A turn of calls that return how many calls their caller has made.
 * @param {number} callers
 * @param {(number: number, caller: number) => Promise<unknown>} call
 */
export function counting(callers, call) {
  const counts = times(callers, () => 0)
  return calling(callers, async (at, caller) => {
    counts[caller] = (counts[caller] ?? 0) + 1
    check(await call(at, caller), counts[caller])
  })
}

/**
 * An application with actors, entities and workflows. Tests import its definitions, and also start it as a program:
 * `postgres-application.mjs ADDRESS SCHEMA`.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { defineActor, defineEntity, defineMap, defineWorkflow, open } from 'troupe'
import { postgres } from 'troupe/postgres'

export const counter = defineActor('counter', {
  state: () => ({ sum: 0 }),
  handlers: { add: (self, /** @type {number} */ by) => (self.state.sum += by) },
})

export const account = defineEntity('account', {
  state: () => ({ sum: 0, rings: 0 }),
  handlers: {
    add: (self, /** @type {number} */ by) => (self.state.sum += by),
    remind: (self, /** @type {number} */ delay) => self.setTimer('ring', { delay }),
    ring: (self) => {
      self.state.rings++
    },
    compute(self, /** @type {number} */ ms) {
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)
      self.state.sum++
      return process.pid
    },
  },
  queries: { read: (self) => ({ ...self.state }), process: () => process.pid },
})

/** @type {import('troupe').MapDefinition<number>} */
export const tallies = defineMap('tallies')

/** Counts how often a step of the run has committed. */
export const item = defineWorkflow(
  'item',
  (run, /** @type {number} */ price) =>
    run.step('tally', async ({ get, set }) => {
      set(tallies, run.id, ((await get(tallies, run.id)) ?? 0) + 1)
      return price
    }),
  { runs: { concurrency: 2 } },
)

export const order = defineWorkflow('order', async (run, /** @type {number[]} */ prices) => {
  const paid = await Promise.all(prices.map((price) => run.child(item, price)))
  const tip = Number(await run.signal('tip'))
  await run.sleep(10)
  return paid.reduce((sum, price) => sum + price, tip)
})

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const [address = '', schema = ''] = process.argv.slice(2)
  const driver = postgres(address, { schema, password: () => 'unused' })
  const troupe = await open({ driver, entities: [account], workflows: [order, item] })
  console.log('ready')
  // On a busy machine, the program may lose the name.
  for (; ; await sleep(200)) {
    const name = `counter of ${process.pid}`
    const register = async () =>
      (await troupe.actors.lookup(name)) ?? troupe.actors.register(name, await troupe.spawn(counter))
    await register().catch(() => {})
  }
}

/**
 * Creates entities on the nodes of `entity-node.mjs`, kills a node, and calls all entities:
 * `entity-caller.mjs ADDRESS,ADDRESS,… COUNT PID`. Prints as JSON how many answers were wrong, and how soon they came.
 */

import { setImmediate, setTimeout as sleep } from 'node:timers/promises'
import { defineEntity, open } from 'troupe'

const [addresses = '', count = '', victim = ''] = process.argv.slice(2)
const COUNT = Number(count)
/** Calls under way at a time while the entities are created. */
const INFLIGHT = 2000
/** How many reads begin in one turn of the event loop, so that the first ones leave before the last ones are made. */
const PORTION = 5000
const LONG_TIMEOUT = { timeout: 120_000 + 10 * COUNT }

/** A caller needs only the name and the types of the entity. */
const counter = defineEntity('counter', {
  state: () => ({ n: 0 }),
  handlers: { add: (self, /** @type {number} */ by) => (self.state.n += by) },
  queries: { get: (self) => ({ n: self.state.n, node: '' }) },
})
const troupe = await open({ connect: addresses.split(',') })
const entity = (/** @type {number} */ at) => troupe.entity(counter, `id-${at}`).with(LONG_TIMEOUT)

async function countOwners() {
  const answers = await Promise.all(Array.from({ length: 100 }, (_, at) => entity(at).get()))
  return new Set(answers.map(({ node }) => node)).size
}

/** Adds its number to each entity. */
async function createAll() {
  let next = 0
  const work = async () => {
    for (let at = next++; at < COUNT; at = next++)
      if ((await entity(at).add(at)) !== at) throw new Error(`entity ${at} has given a wrong sum`)
  }
  await Promise.all(Array.from({ length: INFLIGHT }, work))
}

/** Reads each entity. No call waits for another. */
async function readAll() {
  const began = performance.now()
  /** @type {number[]} in the order of the answers */
  const times = []
  let wrong = 0
  for (let at = 0; at < COUNT; at++) {
    const answered = (/** @type {{ n: number }} */ { n }) => {
      times.push(performance.now() - began)
      if (n !== at) wrong++
    }
    // A call that fails ends this program.
    void entity(at).get().then(answered)
    if (at % PORTION === PORTION - 1) await setImmediate()
  }
  while (times.length < COUNT) await sleep(20)
  const [p50, p90, max] = [0.5, 0.9, 1].map((part) => Math.round(times[Math.ceil(part * COUNT) - 1] ?? 0))
  return { wrong, answeredMs: { p50, p90, max } }
}

while ((await countOwners()) < 3) await sleep(100)
await createAll()
// This also lets V8 optimize the code of queries, as it has in a cluster that is in use.
const before = await readAll()
process.kill(Number(victim), 'SIGKILL')
console.log(JSON.stringify({ entities: COUNT, before, afterKill: await readAll() }))
await troupe.close()

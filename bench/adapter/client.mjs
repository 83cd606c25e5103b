/**
 * Compares a driver with the bare client of its engine, in turns on one server, and prints a line of JSON for each
 * workload.
 *
 *   node bench/adapter/client.mjs ENGINE ADDRESS SECONDS ROUNDS
 */

import { built, VALUE_BYTES } from '../harness/built.mjs'

/**
 * @typedef {object} Works
 * @property {(number: number) => Promise<unknown>} [set] writes a key of a map
 * @property {(number: number) => Promise<unknown>} [publish] publishes a record
 * @property {(queue: string) => Promise<unknown>} [send] sends a message
 * @property {(queue: string, count: number) => Promise<void>} [consume] resolves when so many messages were received and
 *   acknowledged
 * @property {() => Promise<void>} close
 */

const IN_FLIGHT = 256
/** How many messages are consumed for each second of a measurement: enough that the start of a worker hardly counts. */
const DRAINED_A_SECOND = 10_000
export const VALUE = 'x'.repeat(VALUE_BYTES)

const [engine = '', address = '', seconds = '2', rounds = '5'] = process.argv.slice(2)
/** @type {{ driver: (address: string) => Promise<import('../../src/contract/contract.ts').FacetDriver>, bare: (address: string, value: string) => Promise<Works> }} */
const { driver, bare } = await import(`./${engine}.mjs`)
const sides = [await troupe(await driver(address)), await bare(address, VALUE)]

for (const work of /** @type {const} */ (['set', 'publish', 'send', 'consume'])) {
  if (sides.some((side) => side[work] === undefined)) continue
  /** @type {number[][]} */
  const rates = [[], []]
  // The first round lets V8 optimize the code, and does not count.
  for (const side of sides) await measure(side, work)
  for (let round = 0; round < Number(rounds); round++) {
    const order = [...sides.entries()]
    for (const [at, side] of round % 2 === 0 ? order : order.toReversed()) rates[at]?.push(await measure(side, work))
  }
  // The speed of a shared machine changes within seconds, so each round gives a ratio of its own.
  const [ours = [], theirs = []] = rates
  const ratio = Number(median(ours.map((own, round) => own / (theirs[round] ?? 0))).toFixed(2))
  console.log(
    JSON.stringify({ engine, work, troupe: Math.round(median(ours)), bare: Math.round(median(theirs)), ratio }),
  )
}
await Promise.all(sides.map((side) => side.close()))
process.exit()

/**
 * @param {Works} side
 * @param {'set' | 'publish' | 'send' | 'consume'} work
 */
function measure(side, work) {
  if (work === 'consume') return drain(side)
  return rate(work === 'send' ? async () => side.send?.('sent') : side[work])
}

/**
 * Calls each second.
 * @param {((number: number) => Promise<unknown>) | undefined} call
 */
async function rate(call) {
  const began = performance.now()
  const end = began + Number(seconds) * 1000
  let calls = 0
  const caller = async () => {
    while (performance.now() < end) await call?.(calls++)
  }
  await Promise.all(Array.from({ length: IN_FLIGHT }, caller))
  return (calls * 1000) / (performance.now() - began)
}

/**
 * Messages that are received and acknowledged each second.
 * @param {Works} side
 */
async function drain(side) {
  const count = DRAINED_A_SECOND * Number(seconds)
  let left = count
  const sender = async () => {
    while (left-- > 0) await side.send?.('drained')
  }
  await Promise.all(Array.from({ length: IN_FLIGHT }, sender))
  const began = performance.now()
  await side.consume?.('drained', count)
  return (count * 1000) / (performance.now() - began)
}

/** @param {number[]} numbers */
function median(numbers) {
  return numbers.toSorted((a, b) => a - b)[Math.floor(numbers.length / 2)] ?? 0
}

/**
 * @param {import('../../src/contract/contract.ts').FacetDriver} driver
 * @returns {Promise<Works>}
 */
async function troupe(driver) {
  /** @type {typeof import('../../src/entry/index.ts')} */
  const { defineMap, defineQueue, defineTopic, open } = await built('index')
  const app = await open({ driver })
  const [map, topic] = [defineMap('bench'), defineTopic('bench')]
  /** @type {Record<string, import('../../src/entry/index.ts').QueueDefinition<string>>} */
  const queues = {}
  for (const name of ['sent', 'drained']) queues[name] = defineQueue(`bench-${name}`, { order: 'none' })
  /** @param {string} name */
  const queueOf = (name) => app.queue(queues[name] ?? defineQueue(name))
  return {
    ...(driver.maps && { set: (number) => app.map(map).set(`key-${number % 1000}`, VALUE) }),
    ...(driver.topics && { publish: (number) => app.topic(topic).publish(VALUE, { key: `${number}` }) }),
    ...(driver.queues && {
      send: (queue) => queueOf(queue).send(VALUE),
      consume: async (queue, count) => {
        await new Promise((resolve) => {
          let done = 0
          const worker = queueOf(queue).work(
            () => {
              done += 1
              if (done === count) resolve(worker.drain())
            },
            { concurrency: IN_FLIGHT },
          )
        })
      },
    }),
    close: () => app.close(),
  }
}

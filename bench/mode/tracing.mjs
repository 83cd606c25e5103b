/**
 * Compares the processor time of calls without tracing, with 1 % of the requests traced, and in an earlier version.
 * Unlike throughput, processor time hardly depends on other load. Each variant runs in a process of its own, with an
 * engine in memory, and all take short turns. New processes in each round even out the luck of V8's compiler.
 */

import { fork } from 'node:child_process'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { PACKAGE, packageIn } from '../harness/built.mjs'
import { Conversation } from '../harness/conversation.mjs'

const CLIENT = fileURLToPath(new URL('./tracing-client.mjs', import.meta.url))
const WORKLOADS = ['map.set', 'map.get linearizable', 'queue.send', 'queue.receive+ack']
const TURNS_PER_SECOND = 8

/**
 * `plain`: calls outside of any request. `followed`: the application follows its requests with an `AsyncLocalStorage`,
 * as every tracing library does. `traced`: Troupe traces them, too.
 * The programs of both serve the console, whose thread takes processor time whether or not anything is traced.
 * `base` is the variant to compare with.
 * @typedef {{ name: string, dist: string, mode: 'plain' | 'followed' | 'traced', base?: string }} Variant
 */

/**
 * Prints how much a variant does in the processor time of its base.
 * @param {{ against: string | undefined, rounds: number, seconds: number, json: boolean }} options
 */
export async function benchTracing({ against, rounds, seconds, json }) {
  const turns = Math.max(2, Math.round(seconds * TURNS_PER_SECOND))
  const variants = variantsFor(against)
  /** @type {Map<string, number[]>} */
  const costs = new Map()
  for (let round = 0; round < rounds; round++) {
    for (const [key, cost] of await measureRound(variants, turns)) costs.set(key, [...(costs.get(key) ?? []), cost])
  }
  for (const workload of WORKLOADS) {
    for (const { name, base } of variants) {
      const own = costs.get(`${name} ${workload}`) ?? []
      if (base === undefined) {
        if (!json) console.log(`${workload}, ${name}: ${median(own).toFixed(2)} µs`)
        continue
      }
      const ratios = own.map((cost, round) => (costs.get(`${base} ${workload}`)?.[round] ?? Number.NaN) / cost)
      const [ratio, least, most] = [median(ratios), Math.min(...ratios), Math.max(...ratios)]
      const range = `${least.toFixed(3)} to ${most.toFixed(3)}`
      if (json) console.log(JSON.stringify({ workload, name, base, ratio, least, most }))
      else console.log(`${workload}, ${name}: ${ratio.toFixed(3)} of the throughput of '${base}' (${range})`)
    }
  }
}

/**
 * @param {string | undefined} against
 * @returns {Variant[]}
 */
function variantsFor(against) {
  const dist = PACKAGE.href
  /** @type {Variant[]} */
  const requests = [
    { name: 'requests followed', dist, mode: 'followed' },
    { name: '1 % traced', dist, mode: 'traced', base: 'requests followed' },
  ]
  if (against === undefined) return requests
  const before = packageIn(new URL(`${pathToFileURL(against).href}/`)).href
  return [
    { name: 'before', dist: before, mode: 'plain' },
    { name: 'tracing off', dist, mode: 'plain', base: 'before' },
    ...requests,
  ]
}

/**
 * Returns the median cost of a call in microseconds for each variant and workload.
 * @param {Variant[]} variants
 * @param {number} turns
 */
async function measureRound(variants, turns) {
  const processes = variants.map((variant) => fork(CLIENT, [JSON.stringify(variant)]))
  try {
    const clients = processes.map((child, at) => new Conversation(variants[at]?.name ?? '', child))
    for (const client of clients) await client.heard()
    /** @type {Map<string, number>} */
    const costs = new Map()
    for (const workload of WORKLOADS) {
      /** @type {number[][]} */
      const measured = variants.map(() => [])
      for (let turn = 0; turn < turns; turn++) {
        const order = [...clients.entries()]
        for (const [at, client] of turn % 2 === 0 ? order : order.toReversed()) {
          client.say({ workload })
          measured[at]?.push((await client.heard()).micros)
        }
      }
      // The first half warms up.
      for (const [at, { name }] of variants.entries()) {
        costs.set(`${name} ${workload}`, median(measured[at]?.slice(turns / 2) ?? []))
      }
    }
    return costs
  } finally {
    for (const child of processes) child.kill()
  }
}

/** @param {number[]} numbers */
function median(numbers) {
  return numbers.toSorted((a, b) => a - b)[Math.floor(numbers.length / 2)] ?? Number.NaN
}

/**
 * Measures data that is larger than memory. One cluster has many keys and another one has few, and both take turns in
 * random writes and reads. Also prints how long a node takes to start after it was killed, the rate of writes that go on
 * without a pause, and the memory of each node.
 */

import { PACKAGE, VALUE_BYTES } from '../harness/built.mjs'
import { idle } from '../harness/cpu.mjs'
import { repeat } from '../harness/inbox.mjs'
import { CALLERS, rate } from '../harness/rate.mjs'
import { eventually } from '../harness/site.mjs'
import { serveFrom } from '../system/troupe.mjs'
import { mb, residentBytes, showProgress } from './waiting.mjs'

const FEW = 10_000
const FILLERS = 4096
const ROUNDS = 5
/** A node optimizes its code during about so many calls. */
const WARMING_CALLS = 200_000
/** The bench first makes this many reads per key, so that the operating system caches the files of cold values. */
const CACHING_READS = 1 / 4
/** Nodes begin snapshots after five idle seconds. These must not slow down the turns of the other cluster. */
const IDLE_SECONDS = 12
const TIMEOUT_MS = 600_000

/** @type {typeof import('../../src/entry/index.ts')} */
const { defineMap, open } = await import(new URL('index.js', PACKAGE).href)
const KEYS = defineMap('keys')
const value = new Uint8Array(VALUE_BYTES).fill(1)

/**
 * @param {import('../harness/site.mjs').Site} site
 * @param {{ keys: number, seconds: number, json: boolean }} options
 */
export async function printKeys(site, { keys, seconds, json }) {
  process.env.TROUPE_MEMORY ??= '1000 MB'
  const many = await filled(site, 'many', keys)
  const few = await filled(site, 'few', FEW)
  await idle(site.pids, IDLE_SECONDS)
  const rows = []
  let firstReads = 0
  for (const call of /** @type {const} */ (['write', 'read'])) {
    if (call === 'read') firstReads = await rateOf(Math.ceil(keys * CACHING_READS), many.read)
    for (const cluster of [few, many]) await repeat(Math.min(keys, WARMING_CALLS), cluster[call], CALLERS)
    const [ofFew, ofMany] = await ratesInTurns(site, [few[call], many[call]], seconds)
    rows.push({ call, 'few keys/s': ofFew, 'many keys/s': ofMany, ratio: Number((ofMany / ofFew).toFixed(2)) })
  }
  const nodes = memoryOf(many.pids)
  if (!json) for (const table of [rows, nodes]) console.table(table)
  if (!json) console.log(`The first reads, before those of the table: ${firstReads} a second.`)
  const restartSeconds = await restartOfLast(site, many)
  if (!json) console.log(`After a lull, ${describeStart(restartSeconds)}.`)
  const sustained = { ...(await overwrite(many, keys)), restartSeconds: await restartOfLast(site, many) }
  await Promise.all([few.troupe.close(), many.troupe.close()])
  if (json) console.log(JSON.stringify({ keys, rows, firstReads, nodes, restartSeconds, sustained }))
  else {
    console.log(`${keys} more writes without a pause: ${sustained.rate} a second, ${sustained.failed} failed attempts.`)
    console.table(sustained.nodes)
    console.log(`Right after these writes, ${describeStart(sustained.restartSeconds)}.`)
  }
}

/** @param {{ answers: number, current: number }} seconds */
function describeStart({ answers, current }) {
  return `a killed node answered after ${answers} s, and was current after ${current} s`
}

/** @param {number[]} pids */
function memoryOf(pids) {
  return pids.map(residentBytes).map(({ now, highest }) => ({ rssMb: mb(now), highestMb: mb(highest) }))
}

/**
 * Writes as many random keys as there are. This leaves holes in the data on the disk, and gives snapshots no pause.
 * @param {Awaited<ReturnType<typeof filled>>} cluster
 * @param {number} keys
 */
async function overwrite({ pids, write, attempts }, keys) {
  const before = attempts()
  const stop = showProgress(pids, () => `${attempts() - before} writes`)
  const rate = await rateOf(keys, write).finally(stop)
  return { rate, failed: attempts() - before - keys, nodes: memoryOf(pids) }
}

/**
 * Makes so many calls, and returns how many it has made in a second.
 * @param {number} count
 * @param {() => Promise<unknown>} call
 */
async function rateOf(count, call) {
  const from = performance.now()
  await repeat(count, call, CALLERS)
  return Math.round((1000 * count) / (performance.now() - from))
}

/**
 * Starts three nodes, and writes so many keys.
 * @param {import('../harness/site.mjs').Site} site
 * @param {string} name
 * @param {number} keys
 */
async function filled(site, name, keys) {
  const addresses = await serveFrom(PACKAGE, name, site, { profileDirectory: undefined })
  const pids = site.pids.slice(-addresses.length)
  const troupe = await eventually(() => open({ connect: addresses }), TIMEOUT_MS)
  const map = troupe.map(KEYS)
  let attempts = 0
  const set = (/** @type {number} */ at) =>
    eventually(() => {
      attempts++
      return map.set(keyOf(at), value)
    }, TIMEOUT_MS)
  let written = 0
  const stop = showProgress(pids, () => `${written} keys`)
  await repeat(keys, () => set(written++), FILLERS).finally(stop)
  const any = () => Math.floor(Math.random() * keys)
  return {
    addresses,
    pids,
    troupe,
    attempts: () => attempts,
    set,
    write: () => set(any()),
    read: () => map.get(keyOf(any())),
  }
}

/**
 * Returns the calls a second of both functions.
 * @param {import('../harness/site.mjs').Site} site
 * @param {[() => Promise<unknown>, () => Promise<unknown>]} calls
 * @param {number} seconds
 * @returns {Promise<[number, number]>}
 */
async function ratesInTurns(site, [first, second], seconds) {
  let [ofFirst, ofSecond] = [0, 0]
  for (let round = 0; round < ROUNDS; round++) {
    await idle(site.pids)
    ofFirst += await rate(seconds, first)
    await idle(site.pids)
    ofSecond += await rate(seconds, second)
  }
  return [Math.round(ofFirst / ROUNDS), Math.round(ofSecond / ROUNDS)]
}

/**
 * Kills the last node of a cluster and starts it again. Updates `pids`. Returns the seconds until the node answers local
 * reads, for which it needs its snapshots, and until these return the last writes, for which it needs its log.
 * @param {import('../harness/site.mjs').Site} site
 * @param {Awaited<ReturnType<typeof filled>>} cluster
 */
async function restartOfLast(site, { addresses, pids, set }) {
  // Neighbouring keys are in all shards.
  const last = await Promise.all(Array.from({ length: 100 }, (_, at) => set(at)))
  const { pid } = await site.restart(Number(pids.at(-1)))
  pids[pids.length - 1] = Number(pid)
  const from = performance.now()
  const stop = showProgress([Number(pid)], () => 'the node starts')
  const troupe = await eventually(() => open({ connect: addresses.slice(-1) }), TIMEOUT_MS)
  const secondsUntil = async (/** @type {readonly bigint[]} */ revisions) => {
    for (const [at, revision] of revisions.entries()) {
      await eventually(async () => {
        const found = await troupe.map(KEYS).get(keyOf(at), { read: 'local' })
        if ((found?.revision ?? 0n) < revision) throw new Error('the node lacks the last writes')
      }, TIMEOUT_MS)
    }
    return Math.round((performance.now() - from) / 100) / 10
  }
  const answers = await secondsUntil(last.map(() => 0n))
  const current = await secondsUntil(last.map(({ revision }) => revision))
  stop()
  await troupe.close()
  return { answers, current }
}

/** @param {number} at */
function keyOf(at) {
  return `key-${String(at).padStart(10, '0')}`
}

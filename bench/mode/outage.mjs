/** Kills the node that leads a key, and measures for how long each kind of map answers no write. */

import { setTimeout as sleep } from 'node:timers/promises'
import { built } from '../harness/built.mjs'
import { eventually, Site } from '../harness/site.mjs'
import { serve } from '../system/troupe.mjs'

const KEY = 'key'
const WARM_UP_MS = 3_000
/** Longer than an election takes on a busy machine. */
const WATCHED_MS = 8_000

/** @param {{ rounds: number, json: boolean }} options */
export async function benchOutage({ rounds, json }) {
  /** @type {Map<string, { usualMs: number, outageMs: number }[]>} */
  const found = new Map()
  for (let round = 0; round < rounds; round++) {
    for (const [kind, row] of await killLeader()) found.set(kind, [...(found.get(kind) ?? []), row])
  }
  if (!json) console.log('map           longest pause before ms    outage ms: median       highest')
  for (const [kind, rows] of found) {
    const outages = rows.map(({ outageMs }) => outageMs).sort((one, other) => one - other)
    const usualMs = Math.max(...rows.map((row) => row.usualMs))
    const row = {
      kind,
      usualMs,
      outageMs: outages[Math.floor(outages.length / 2)] ?? 0,
      highestMs: outages.at(-1) ?? 0,
    }
    const cells = [row.usualMs, row.outageMs, row.highestMs].map((ms) => ms.toFixed(0).padStart(14))
    console.log(json ? JSON.stringify(row) : `${kind.padEnd(22)}${cells.join('')}`)
  }
}

/** Writes to each kind of map all the time, on three new nodes of which one is killed. */
async function killLeader() {
  /** @type {typeof import('../../src/entry/index.ts')} */
  const { defineMap, open } = await built('index')
  const site = new Site()
  try {
    const addresses = await serve(site, undefined)
    const troupe = await eventually(() => open({ connect: addresses }), 20_000)
    const maps = {
      strong: troupe.map(defineMap('outage')),
      eventual: troupe.map(defineMap('outage-eventual', { consistency: 'eventual', merge: 'last-writer-wins' })),
      paxos: troupe.map(defineMap('outage-paxos', { consensus: 'paxos' })),
    }
    for (const map of Object.values(maps))
      await eventually(async () => {
        await map.set(KEY, 0)
      }, 20_000)
    const writers = Object.entries(maps).map(([kind, map]) => ({ kind, pauses: new Pauses(), map }))
    let isOver = false
    const writing = writers.map(async ({ map, pauses }) => {
      for (let count = 1; !isOver; count++) {
        const isDone = await map.set(KEY, count).then(
          () => true,
          () => false,
        )
        if (isDone) pauses.answered()
      }
    })
    await sleep(WARM_UP_MS)
    const { shard } = (await maps.strong.set(KEY, -1)).receipt
    const leader = (await troupe.cluster.status()).groups.find((group) => group.shard === shard)?.leader
    const pid = (await troupe.cluster.nodes()).find(({ node }) => node === leader)?.facts?.pid
    if (pid === undefined) throw new Error(`the leader '${leader}' of shard ${shard} did not tell its process id`)
    const usual = writers.map(({ pauses }) => pauses.take())
    process.kill(pid, 'SIGKILL')
    await sleep(WATCHED_MS)
    isOver = true
    await Promise.all(writing)
    const rows = writers.map(({ kind, pauses }, at) => [kind, { usualMs: usual[at] ?? 0, outageMs: pauses.take() }])
    await troupe.close()
    return /** @type {[string, { usualMs: number, outageMs: number }][]} */ (rows)
  } finally {
    await site.close()
  }
}

/** The longest time between two answers. */
class Pauses {
  #last = performance.now()
  #longest = 0

  answered() {
    const now = performance.now()
    this.#longest = Math.max(this.#longest, now - this.#last)
    this.#last = now
  }

  /** Returns the longest pause since the last call. */
  take() {
    const longest = Math.max(this.#longest, performance.now() - this.#last)
    this.#longest = 0
    return longest
  }
}

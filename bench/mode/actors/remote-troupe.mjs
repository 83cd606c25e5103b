/**
 * Measures calls between actors of two processes: for each line that it reads, prints the median of single calls in
 * microseconds, and the calls per second with 100 in flight.
 */

import { fork } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { defineActor, open } from '../../../dist/entry/index.js'

const counter = defineActor('counter', {
  state: () => ({ n: 0 }),
  handlers: {
    add: (self, /** @type {number} */ by) => {
      self.state.n += by
      return self.state.n
    },
  },
})

/** @param {import('../../../dist/entry/index.js').Troupe} troupe */
const start = (troupe) => troupe.spawn(counter)

async function serve() {
  const troupe = await open({ listen: '127.0.0.1:0', engine: 'inline' })
  await troupe.actors.register('counter', await start(troupe))
  const { members } = await troupe.cluster.status()
  process.send?.(members[0]?.address)
  process.once('disconnect', () => process.exit())
}

async function measure() {
  const server = fork(fileURLToPath(import.meta.url), ['serve'])
  const [address] = await once(server, 'message')
  const troupe = await open({ connect: [address] })
  const one = /** @type {Awaited<ReturnType<typeof start>> | undefined} */ (await troupe.actors.lookup('counter'))
  if (one === undefined) throw new Error('the counter has no name')
  for await (const _ of createInterface({ input: process.stdin })) {
    const times = []
    for (let left = 10_000; left > 0; left--) {
      const began = performance.now()
      await one.call.add(1)
      times.push(performance.now() - began)
    }
    const began = performance.now()
    const callers = Array.from({ length: 100 }, async () => {
      for (let left = 1000; left > 0; left--) await one.call.add(1)
    })
    await Promise.all(callers)
    const median = times.toSorted((a, b) => a - b)[5000] ?? 0
    console.log(`${median * 1000} ${1e8 / (performance.now() - began)}`)
  }
  await troupe.close()
  server.disconnect()
}

await (process.argv[2] === 'serve' ? serve() : measure())

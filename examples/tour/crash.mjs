/**
 * Kills nodes of `npm start` with SIGKILL, as `kill -9` does (docs/guide/start/tour.md).
 *
 *   node crash.mjs n2           one node
 *   node crash.mjs users ann    the node that leads the key `ann` of the map `users`
 *   node crash.mjs all          all nodes at once; ends when they are back
 */

import { setTimeout as sleep } from 'node:timers/promises'
import { open } from 'troupe'
import { kill, leaderOf, runningNodes } from './nodes.mjs'

const [name = '', key] = process.argv.slice(2)
const troupe = await open({ logLevel: 'error' })
const nodes = await runningNodes(troupe)

const wanted = key === undefined ? name : await leaderOf(name, key)
const victims = nodes.filter(({ node }) => wanted === 'all' || node === wanted)
if (victims.length === 0) throw new Error(`name a node, a map and its key, or 'all'; got '${wanted}'`)
for (const victim of victims) kill(victim)

// With one node lost, the next command works at once. With all lost, it would find nobody to connect to.
if (wanted === 'all') {
  const isOld = (/** @type {{ pid: number }} */ { pid }) => victims.some((victim) => victim.pid === pid)
  while ((await runningNodes(troupe)).some(isOld)) await sleep(100)
  console.log('all nodes are back')
}
await troupe.close()

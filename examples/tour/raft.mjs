/** Increments a key 200 times, and kills its leader while an increment is under way (docs/guide/start/tour.md). */

import { defineMap, open } from 'troupe'
import { kill, leaderOf, runningNodes } from './nodes.mjs'

const troupe = await open()
const counts = troupe.map(defineMap('counts'))
await counts.set('total', 0)

const nodes = await runningNodes(troupe)
const leader = await leaderOf('counts', 'total')

for (let step = 1; step <= 200; step++) {
  const increment = counts.update('total', (total) => Number(total) + 1, { timeout: '1m' })
  if (step === 100) nodes.filter(({ node }) => node === leader).forEach(kill)
  await increment
}
console.log('200 increments, and the total is', (await counts.get('total'))?.value)
await troupe.close()

/**
 * A node that also executes workflows that sleep: `sleeper-node.mjs DIRECTORY ADDRESS COUNT`. It starts COUNT runs, and
 * says when all of them sleep.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import { defineWorkflow, open } from 'troupe'

const [dataDir = '', listen = '', count = ''] = process.argv.slice(2)
const MONTH = 30 * 86_400_000
const LONG_TIMEOUT = { timeout: 180_000 }
const trial = defineWorkflow('trial', async (run, /** @type {number} */ customer) => {
  const account = await run.step('open', () => `account ${customer}`)
  await Promise.race([run.sleep(MONTH), run.signal('paid')])
  return await run.step('close', () => `${account} is closed`)
})
const troupe = await open({ dataDir, listen, workflows: [trial] })

let next = 0
const work = async () => {
  for (let customer = next++; customer < Number(count); customer = next++)
    await troupe.workflow(trial).start(customer, { id: `customer-${customer}`, ...LONG_TIMEOUT })
}
await Promise.all(Array.from({ length: 256 }, work))
for (let isBusy = true; isBusy;) {
  await sleep(500)
  isBusy = false
  for await (const _ of troupe.workflows.list({ state: ['queued', 'running'], limit: 1, ...LONG_TIMEOUT }))
    isBusy = true
}
console.log('all runs sleep')

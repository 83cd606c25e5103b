/** A node whose orders call a provider: `outage-node.mjs NAME DIRECTORY ADDRESS,ADDRESS,… FOLDER`. The provider notes its calls in FOLDER. */

import { appendFileSync, existsSync } from 'node:fs'
import { join } from 'node:path'
import { defineWorkflow, open } from 'troupe'
import { placeOf } from './place.mjs'

const [name = '', dataDir = '', addresses = '', folder = ''] = process.argv.slice(2)

const order = defineWorkflow('order', async (run, /** @type {boolean} */ isSaga) => {
  /** @type {(step: string) => (context: import('troupe').StepContext) => void} */
  const call =
    (step) =>
    ({ idempotencyKey }) => {
      appendFileSync(join(folder, 'calls'), `${run.id} ${step} ${idempotencyKey}\n`)
      if (step === 'charge' && !existsSync(join(folder, 'is-up')))
        throw Object.assign(new Error('the provider is down'), { status: 503 })
    }
  await run.step('reserve', call('reserve'), isSaga ? { undo: (_, context) => call('release')(context) } : {})
  await run.step('confirm', call('confirm'))
  await run.step('charge', call('charge'), { maxAttempts: 1 })
  await run.step('ship', call('ship'))
})
await open({ ...(await placeOf(name, dataDir, addresses)), workflows: [order] })
console.log('executes orders')

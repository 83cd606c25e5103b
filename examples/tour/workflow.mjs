/** Starts an order and dies. With `cancel`, cancels that order instead (docs/guide/start/tour.md). */

import { setTimeout as sleep } from 'node:timers/promises'
import { defineWorkflow, open } from 'troupe'

const order = defineWorkflow('order', async (run) => {
  await run.step('reserve', () => console.log('reserved'), { undo: () => console.log('released') })
  await run.step('charge', () => console.log('charged'), { undo: () => console.log('refunded') })
  await run.signal('confirmed')
})

const troupe = await open({ workflows: [order] })
const options = { timeout: 60_000 }
const started = await troupe.workflow(order).start(undefined, { id: 'order-7', ...options })

if (process.argv[2] === 'cancel') await started.cancel(options)
else {
  const busy = ['queued', 'running']
  while (busy.includes((await started.status(options))?.state ?? '')) await sleep(100)
  process.kill(process.pid, 'SIGKILL')
}

await started.result().catch((error) => console.log(error.message))
await troupe.close()

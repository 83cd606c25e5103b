/** Runs a job queue in one process: order by key, retries, dead letters (docs/guide/messages/queues.md). */

import { setTimeout as sleep } from 'node:timers/promises'
import { defineQueue, fixedDelay, open } from 'troupe'

interface Email {
  readonly to: string
  readonly text: string
}

const emails = defineQueue<Email>('emails', { maxAttempts: 3, retry: fixedDelay('20ms') })

const troupe = await open()
const queue = troupe.queue(emails)

// The cluster has stored a message once `send` resolves. Messages of one key are handled one at a time, in their order.
await queue.send({ to: 'ann', text: 'welcome' }, { key: 'ann' })
await queue.send({ to: 'ann', text: 'your invoice' }, { key: 'ann' })
await queue.send({ to: 'nobody', text: 'hello?' })

// Sends with the same `deduplicate` id within five minutes create one message.
const again = await queue.send({ to: 'ann', text: 'good bye' }, { key: 'ann', deduplicate: 'bye-ann' })
const { id, isDuplicate } = await queue.send({ to: 'ann', text: 'good bye' }, { key: 'ann', deduplicate: 'bye-ann' })
console.log('sent twice, kept once:', isDuplicate && id === again.id)

const delivered: string[] = []

// A message is done when its handler returns. When the handler throws, the queue's `retry` policy applies.
const worker = queue.work(
  ({ value, attempt }) => {
    if (value.to === 'nobody') throw new Error('no such mailbox')
    // Fail once. Later messages to Ann wait until this one succeeds.
    if (value.text === 'welcome' && attempt === 1) throw new Error('the mail server is busy')
    delivered.push(value.text)
  },
  { concurrency: 4 },
)
for (let rest = 1; rest > 0; await sleep(20)) {
  const { waiting, delayed, leased } = await queue.stats()
  rest = waiting + delayed + leased
}
await worker.drain()
console.log('ann got', delivered.join(', '))

// After its last attempt, a message is a dead letter until you remove it or send it back. It keeps its error.
for await (const { value, attempts, death, lastError } of queue.deadLetters()) {
  console.log(value, 'died of', death, 'after', attempts, 'deliveries:', lastError?.message)
}
console.log('sent back:', await queue.redrive({ reason: 'attempts' }))
console.log('waiting:', (await queue.stats()).waiting)

await troupe.close()

/** Sends a message to a queue in Redis. Without a text, receives one (docs/guide/start/tour.md). */

import { setTimeout as sleep } from 'node:timers/promises'
import { defineQueue, open } from 'troupe'
import { redis } from 'troupe/redis'

const [address = '', text] = process.argv.slice(2)
const troupe = await connect(60)
const emails = troupe.queue(defineQueue('emails'))

if (text === undefined) {
  const value = await new Promise((received) => emails.work((message) => received(message.value)))
  console.log('received', value)
} else {
  await emails.send(text)
  console.log('sent', text)
}
await troupe.drain()

/**
 * Tries again while the server starts.
 *
 * @param {number} attempts
 */
async function connect(attempts) {
  for (let attempt = 1; ; attempt++) {
    try {
      return await open({ driver: redis(address) })
    } catch (error) {
      if (attempt === attempts) throw error
      await sleep(500)
    }
  }
}

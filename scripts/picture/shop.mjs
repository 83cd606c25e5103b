/** The load for the README's picture: sends orders in waves, to workers that fall behind at the peaks. Runs until it is killed. */

import { setTimeout as sleep } from 'node:timers/promises'
import { defineMap, defineQueue, open } from 'troupe'

/** The queues of the shop: messages for each order, and the time that a handler takes. */
const QUEUES = [
  { name: 'orders', share: 1, workMs: 100 },
  { name: 'emails', share: 0.8, workMs: 140 },
  { name: 'thumbnails', share: 0.5, workMs: 240 },
  { name: 'invoices', share: 0.3, workMs: 380 },
  { name: 'webhooks', share: 0.2, workMs: 560 },
]

const [secondsToPicture, ...connect] = process.argv.slice(2)
const troupe = await open({ connect })
const carts = troupe.map(defineMap('carts'))
const queues = QUEUES.map(({ name, share, workMs }) => {
  const queue = troupe.queue(defineQueue(name))
  queue.work(() => sleep(workMs), { concurrency: 4 })
  return { queue, share }
})

for (;;) {
  // The waves have a peak just after the picture, so that it shows waiting messages.
  const left = Number(secondsToPicture) - performance.now() / 1000
  const count = Math.round(14 + 7 * Math.cos((left + 20) / 45) + 3 * Math.cos((left + 5) / 13))
  const orders = Array.from({ length: count }, () => ({ customer: `c${Math.floor(Math.random() * 5000)}` }))
  await Promise.all([
    ...orders.map((order) => carts.set(order.customer, { ...order, note: 'tea '.repeat(100) })),
    ...queues.map(({ queue, share }) => queue.sendAll(orders.filter(() => Math.random() < share))),
    sleep(500),
  ])
}

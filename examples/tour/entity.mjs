/** Adds an item to a cart and dies. Without an item, waits for the cart's timer (docs/guide/start/tour.md). */

import { setTimeout as sleep } from 'node:timers/promises'
import { defineEntity, open } from 'troupe'

const cart = defineEntity('cart', {
  state: () => ({ items: /** @type {string[]} */ ([]), isReminded: false }),
  handlers: {
    add: (self, /** @type {string} */ item) => {
      self.state.items.push(item)
      self.state.isReminded = false
      self.setTimer('remind', { delay: '3s' })
    },
    remind: (self) => {
      self.state.isReminded = true
    },
  },
  queries: { read: (self) => self.state },
})

const [item] = process.argv.slice(2)
const troupe = await open({ entities: [cart] })
const anns = troupe.entity(cart, 'ann').with({ timeout: '1m' })

if (item !== undefined) {
  await anns.add(item)
  console.log('added', item)
  process.kill(process.pid, 'SIGKILL')
}

let state = await anns.read()
while (state.items.length > 0 && !state.isReminded) state = await sleep(100).then(() => anns.read())
console.log(state)
await troupe.close()

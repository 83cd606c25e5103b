/** An auction whose state survives restarts, and which ends by itself (docs/guide/actors/entities.md). */

import { defineEntity, open } from 'troupe'

interface Bid {
  readonly by: string
  readonly amount: number
}

const auction = defineEntity('auction', {
  state: () => ({ bids: [] as Bid[], isOpen: false }),
  handlers: {
    open: (self, duration: number) => {
      self.state.isOpen = true
      // The timer is stored with the state, so the auction also ends if this process does not live until then.
      self.setTimer('close', { delay: duration })
    },
    bid: (self, bid: Bid) => {
      // All bids of one auction come one after the other, whichever processes they come from.
      const highest = self.state.bids.at(-1)?.amount ?? 0
      if (!self.state.isOpen) throw new Error('the auction is over')
      if (bid.amount <= highest) throw new Error(`bid more than ${highest}`)
      self.state.bids.push(bid)
    },
    close: (self) => {
      self.state.isOpen = false
    },
  },
  queries: { status: ({ state }) => ({ isOpen: state.isOpen, highest: state.bids.at(-1) }) },
})

const troupe = await open({ entities: [auction] })
const painting = troupe.entity(auction, 'painting-7')
await painting.open(500)

// Twenty people bid at the same time. Exactly those bids count that were higher than all before.
const bids = Array.from({ length: 20 }, (_, at) => ({ by: `person-${at}`, amount: 100 + ((at * 7) % 20) }))
const results = await Promise.allSettled(bids.map((bid) => painting.bid(bid)))
console.log('accepted', results.filter(({ status }) => status === 'fulfilled').length, 'of 20 bids')

while ((await painting.status()).isOpen) await new Promise((again) => setTimeout(again, 50))
console.log('sold to', (await painting.status()).highest)
await painting.bid({ by: 'late', amount: 1000 }).catch((error: Error) => console.log('refused:', error.message))

await troupe.close()

/** An actor that adds up prices, and crashes on a price that is no number. */

import { defineActor } from 'troupe'

export const till = defineActor('till', {
  state: () => ({ sum: 0 }),
  handlers: {
    add: (self, /** @type {number} */ price) => {
      if (Number.isNaN(price)) throw new Error('the price is no number')
      self.state.sum += price
      return self.state.sum
    },
  },
})

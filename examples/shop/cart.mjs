/** Each customer has a cart. It is an entity: its calls run one after the other, whichever replicas get the requests. */

/** @import * as z from 'zod' */
/** @import { Product } from './catalogue.mjs' */
/** @import { Line } from './order.mjs' */

import { defineEntity } from 'troupe'
import { fulfilment, orders } from './order.mjs'

export const cart = defineEntity('cart', {
  state: () => ({ lines: /** @type {Record<string, z.infer<typeof Line>>} */ ({}) }),
  handlers: {
    /** @param {z.infer<typeof Product>} product @param {number} quantity */
    put: (self, product, quantity) => {
      if (quantity === 0) delete self.state.lines[product.sku]
      else self.state.lines[product.sku] = { ...product, quantity }
      self.setTimer('abandon', { delay: '7d' })
    },

    /** One commit stores the order, starts its workflow and empties the cart. So a second click orders nothing. */
    checkOut: (self) => {
      const lines = Object.values(self.state.lines)
      if (lines.length === 0) return
      const placedAt = new Date().toISOString()
      const order = { id: `${self.id}/${placedAt}`, placedAt, lines, cents: total(lines), status: 'Placed' }
      self.set(orders, order.id, order)
      self.emit(fulfilment.queue, order, { key: order.id })
      self.destroy()
    },

    abandon: (self) => self.destroy(),
  },
  queries: {
    contents: (self) => {
      const lines = Object.values(self.state.lines)
      return { lines, cents: total(lines) }
    },
  },
})

/** @param {{ cents: number, quantity: number }[]} lines */
function total(lines) {
  return lines.reduce((sum, { cents, quantity }) => sum + cents * quantity, 0)
}

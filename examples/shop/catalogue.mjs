/** The products, which come from a slow supplier and are cached, and their stock. */

/** @import { Troupe } from 'troupe' */

import { defineMap } from 'troupe'
import * as z from 'zod'
import { fetchProducts } from './partners.mjs'

export const Product = z.object({ sku: z.string(), name: z.string(), note: z.string(), cents: z.int() })

/** The stock of a product that nobody has bought yet. */
export const FULL_SHELF = 20
export const stock = defineMap('stock', { schema: z.int() })
const catalogue = defineMap('catalogue', { schema: z.array(Product), ttl: '1m', cache: true })

/**
 * One replica asks the supplier, at most once a minute. All replicas then answer from their own memory.
 * @param {Troupe} troupe
 */
export function products(troupe) {
  return troupe.map(catalogue).remember('products', fetchProducts)
}

/** @param {Troupe} troupe */
export async function shelves(troupe) {
  const all = await products(troupe)
  const counts = await troupe.map(stock).getMany(all.map(({ sku }) => sku))
  return all.map((product, at) => ({ ...product, left: counts[at]?.value ?? FULL_SHELF }))
}

/** Compares the data of the shop with the ledger of its customers. */

import { expect } from 'vitest'
import { defineMap } from '../../../src/api/data/map/map.ts'
import type { Troupe } from '../../../src/api/runtime/troupe.ts'
import { PRICES, type Purchase } from './customers.ts'
import type { Replica } from './platform.ts'

const SHELF = 1_000_000
const CARD_LIMIT_CENTS = 10_000
const SKUS = Object.keys(PRICES)

export async function fillShelves(troupe: Troupe): Promise<void> {
  for (const sku of SKUS) await troupe.map(defineMap('stock')).set(sku, SHELF)
}

/**
 * Waits until all orders have ended. Each must have left the stock once, and be booked once. Returns how many are missing.
 *
 * @param keptUntil only orders that were acknowledged after this time may be missing
 */
export async function audit(troupe: Troupe, ledger: readonly Purchase[], keptUntil = Infinity): Promise<number> {
  const read = async <Value>(map: string): Promise<ReadonlyMap<string, Value>> => {
    const found = new Map<string, Value>()
    for await (const { key, value } of troupe.map(defineMap<Value>(map)).scan()) found.set(key, value)
    return found
  }
  const orders = await read('orders')
  const kept = ledger.filter(({ id, acknowledgedAt }) => acknowledgedAt <= keptUntil || orders.has(id))
  expect([...orders.keys()].sort()).toEqual(kept.map(({ id }) => id).sort())

  const isPaid = ({ cents }: Purchase): boolean => cents <= CARD_LIMIT_CENTS
  const paid = kept.filter(isPaid)
  const unfinished = async (): Promise<readonly unknown[]> => {
    const now = await read<{ status: string }>('orders')
    const hasEnded = (one: Purchase): boolean => now.get(one.id)?.status === (isPaid(one) ? 'Shipped' : 'Card declined')
    return kept.filter((one) => !hasEnded(one)).map(({ id }) => now.get(id))
  }
  await expect.poll(unfinished, { interval: 1000 }).toEqual([])
  const left = (sku: string): number => paid.reduce((sum, one) => sum - (one.sku === sku ? one.quantity : 0), SHELF)
  // A declined order returns its items after it has told its status.
  await expect.poll(() => read('stock')).toEqual(new Map(SKUS.map((sku) => [sku, left(sku)])))
  const sales = Array.from(await read<number>('sales'), ([key, cents]) => `${key.split(' ')[1]} ${cents}`)
  expect(sales.sort()).toEqual(paid.map(({ id, cents }) => `${id} ${cents}`).sort())
  return ledger.length - kept.length
}

/** The payment provider books each idempotency key once. So each order must have used exactly one. */
export function auditPayments(replicas: readonly Replica[], ledger: readonly Purchase[]): void {
  const charges = replicas.flatMap(({ process }) => [...process.stdout.matchAll(/charges (\d+) cents as (.+)/g)])
  const booked = new Map(charges.map(([, cents, key]) => [key, Number(cents)]))
  const rising = (one: number, other: number): number => one - other
  expect([...booked.values()].sort(rising)).toEqual(ledger.map(({ cents }) => cents).sort(rising))
}

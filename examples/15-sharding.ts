/**
 * Keeps events in the order of their dates, and a large customer in a shard of its own (docs/guide/data/sharding.md).
 */

import { defineMap, open } from 'troupe'

const events = defineMap<string>('events', { sharding: 'range' })
const carts = defineMap<number>('carts', { sharding: 'directory' })
const invoices = defineMap<number>('invoices', { sharding: 'directory' })

const troupe = await open({ node: 'n1' })

// Ranges: neighbouring keys share a shard, so a scan of one month asks only the shards of that month.
const log = troupe.map(events)
await log.set('2026-06-30', 'signed up')
await log.set('2026-07-01', 'ordered')
await log.set('2026-07-02', 'paid')

// The cluster splits large and busy shards by itself. You can also choose the place.
await troupe.cluster.split(events, '2026-07')
const [june, july] = [await log.get('2026-06-30'), await log.get('2026-07-01')]
console.log('June and July share a shard:', june?.receipt.shard === july?.receipt.shard)
for await (const { key, value } of log.scan({ prefix: '2026-07' })) console.log(key, value)

// Directory: each key begins with its tenant. A tenant moves with its keys of all maps, while programs use them.
await troupe.map(carts).set('acme/cart-1', 120)
await troupe.map(carts).set('bolt/cart-1', 7)
await troupe.cluster.placeTenant('acme', { on: 'n1' })
for (const { tenant, node } of await troupe.cluster.placements())
  console.log(`${tenant} has a shard of its own on ${node}`)

// The keys of a tenant stay together, so a transaction over them takes one log entry.
await troupe.transaction(async ({ get, set, delete: remove }) => {
  set(invoices, 'acme/2026-07', (await get(carts, 'acme/cart-1')) ?? 0)
  remove(carts, 'acme/cart-1')
})
console.log('acme owes', (await troupe.map(invoices).get('acme/2026-07'))?.value)
for await (const { key } of troupe.map(carts).scan()) console.log('still open:', key)

await troupe.close()

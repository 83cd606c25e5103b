/** Crashes an actor, which its supervisor starts again (docs/guide/start/tour.md). */

import { defineSupervisor, open } from 'troupe'
import { till } from './till.mjs'

/** @typedef {import('troupe').ActorRef<{ add: (self: never, price: number) => number }>} Till */

const troupe = await open()
const shop = await troupe.spawn(defineSupervisor('shop', { children: [{ run: till, name: 'till' }] }))
// Find the till by its name each time: a reference would lead to the crashed actor.
const find = () => /** @type {Till | undefined} */ (troupe.whereis('till'))
console.log('the till has', await find()?.call.add(5))

const crashing = find()?.call.add(Number.NaN)
await crashing?.catch(({ message }) => console.log('the till crashes:', message))
// A supervisor answers after it has restarted its child.
await shop.call.children()
console.log('a new till has', await find()?.call.add(1))
await troupe.close()

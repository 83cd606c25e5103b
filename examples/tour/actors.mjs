/** Crashes one of two actors. The other one and the program go on (docs/guide/start/tour.md). */

import { open } from 'troupe'
import { till } from './till.mjs'

const troupe = await open()
const [left, right] = [await troupe.spawn(till), await troupe.spawn(till)]
console.log('left has', await left.call.add(5), 'and right has', await right.call.add(7))

await left.call.add(Number.NaN).catch(({ message }) => console.log('left crashes:', message))
await left.call.add(1).catch(({ code }) => console.log('left answers', code))
console.log('right has', await right.call.add(1))
await troupe.close()

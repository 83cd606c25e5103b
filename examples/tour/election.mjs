/** Runs for an office, and writes with it again after it is lost (docs/guide/start/tour.md). */

import { once } from 'node:events'
import { defineMap, open } from 'troupe'

const [name = 'ann'] = process.argv.slice(2)
const troupe = await open()
const plans = troupe.map(defineMap('plans'))

const office = await troupe.campaign('scheduler', { candidate: name })
await plans.set('today', `the plan of ${name}`, { fence: office })
console.log(name, 'leads')

await once(office.signal, 'abort')
// A real leader would stop here. This one writes on, like a process that has not noticed its loss yet.
await plans.set('today', `a late plan of ${name}`, { fence: office }).catch(({ code }) => console.log(name, 'is', code))
await troupe.close()

/**
 * A replica of the application in test/deploy-work.mjs: `deploy-replica.mjs OPTIONS KIND …`, with the options of `open`
 * as JSON. It prints its notes. SIGHUP lets it start work, and a second one ends that.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import * as library from 'troupe'
import { defineWork, drive, serve } from '../deploy-work.mjs'

const kinds = process.argv.slice(3)
const work = defineWork(library, { kinds, now: Date.now, sleep, note: (note) => console.log(JSON.stringify(note)) })
/** @type {library.OpenOptions} */
const options = JSON.parse(process.argv[2] ?? '')
const troupe = await library.open({ ...options, entities: [work.entity], workflows: [work.workflow] })
library.handleSignals(troupe)
await serve(troupe, work)
let isDriving = false
process.on('SIGHUP', () => {
  isDriving = !isDriving
  if (isDriving) void drive(troupe, work, () => !isDriving)
})
console.log('serves')

/** Stores feature flags without a leader, so that no dead node can block them (docs/guide/data/registers.md). */

import { defineMap, isTroupeError, open } from 'troupe'

const flags = defineMap<boolean>('flags', { consensus: 'paxos' })
const visits = defineMap<number>('visits', { consensus: 'paxos' })

const troupe = await open()
const map = troupe.map(flags)

// `ifRevision: 0n` creates the flag only if nobody else has.
const created = await map.set('dark-mode', true, { ifRevision: 0n })
console.log('dark mode is', (await map.get('dark-mode'))?.value ? 'on' : 'off')

// A change that relies on the revision fails if somebody was faster.
await map.set('dark-mode', false, { ifRevision: created.revision })
try {
  await map.set('dark-mode', true, { ifRevision: created.revision })
} catch (error) {
  if (!isTroupeError(error, 'CONFLICT')) throw error
  console.log('a late change: refused')
}

// No update of concurrent callers is lost.
await Promise.all(Array.from({ length: 20 }, () => troupe.map(visits).update('home', (count = 0) => count + 1)))
console.log('visits:', (await troupe.map(visits).get('home'))?.value)

await troupe.close()

/** Uses a map: conditional writes, atomic updates, scans and watches (docs/guide/data/maps.md). */

import { defineMap, isTroupeError, open } from 'troupe'

interface Account {
  readonly owner: string
  readonly cents: number
}

const accounts = defineMap<Account>('accounts')

const troupe = await open()
const map = troupe.map(accounts)

// With `ifRevision: 0n` the key must not exist yet: of two processes that create it, one succeeds.
const { revision } = await map.set('de/ann', { owner: 'Ann', cents: 100 }, { ifRevision: 0n })
await map.set('de/bob', { owner: 'Bob', cents: 0 })
await map.set('fr/zoe', { owner: 'Zoe', cents: 7 })

try {
  await map.set('de/ann', { owner: 'Mallory', cents: 0 }, { ifRevision: 0n })
} catch (error) {
  if (!isTroupeError(error, 'CONFLICT')) throw error
  console.log('de/ann is taken')
}

// `update` calls the function again if another process changed the key meanwhile, so no deposit is lost.
const deposit = (cents: number) =>
  map.update('de/ann', (account) => ({ owner: 'Ann', cents: (account?.cents ?? 0) + cents }))
await Promise.all([deposit(1), deposit(20), deposit(300)])
console.log('de/ann has', (await map.get('de/ann'))?.value.cents)

for await (const { key, value } of map.scan({ prefix: 'de/' })) console.log(key, 'belongs to', value.owner)

// Reads all changes of Ann's account since its creation. Leaving the loop ends the watch.
await map.delete('de/ann')
let deposits = 0
for await (const change of map.watch({ prefix: 'de/ann', from: revision })) {
  if (change.type === 'delete') break
  deposits += 1
}
console.log('de/ann was closed after', deposits, 'deposits')

await troupe.close()

import { expect, test } from 'vitest'
import type { FaultKind } from '../../src/entry/simulation.ts'
import type { AccountEvent } from '../workload/check/accounts.ts'
import { transactionsOf } from '../workload/check/accounts.ts'
import type { AtomicCall } from '../workload/check/atomics.ts'
import type { Life, Watched } from '../workload/check/expiry.ts'
import { simulateWorkload } from '../workload/runner/simulate-workload.ts'

const SIZE = { seed: 12, nodes: 3, shards: 2, duration: '15s' } as const

test.each<[string, readonly FaultKind[]]>([
  ['programs are killed and suspended while they commit', ['kill', 'stall']],
  ['nodes crash and are cut off', ['crash', 'partition', 'kill']],
])('transfers between shards stay strictly serializable and block no key for long while %s', async (_, faults) => {
  const { failure, history, coverage } = await simulateWorkload({
    workload: 'accounts',
    faults,
    ...SIZE,
    duration: '20s',
  })
  expect(failure).toBeUndefined()
  const events = history as readonly AccountEvent[]
  const transfers = transactionsOf(events).filter(({ writes }) => Object.keys(writes).length > 1)
  expect(transfers.filter(({ outcome }) => outcome === 'ok').length).toBeGreaterThan(20)
  expect(transfers.some(({ outcome }) => outcome === 'unknown')).toBe(true)
  expect(events.filter(({ type }) => type === 'total').length).toBeGreaterThan(10)
  expect(coverage['range-split'] + coverage['tenant-placed']).toBeGreaterThan(0)
})

test('keys end on time, counters count once, and caches keep their bound while keys move and nodes restart', async () => {
  const faults = ['restart', 'partition', 'stall'] as const
  const { failure, history, coverage } = await simulateWorkload({ workload: 'expiry', faults, ...SIZE })
  expect(failure).toBeUndefined()
  const events = history as readonly (Life | Watched | AtomicCall)[]
  const sightings = events.flatMap((event) => (event.type === 'life' ? event.sightings : []))
  const kinds = new Set(sightings.map(({ by, isPresent }) => `${by} ${isPresent}`))
  for (const by of ['get', 'local', 'cached', 'scan', 'condition', 'transaction'])
    expect([...kinds]).toEqual(expect.arrayContaining([`${by} true`, `${by} false`]))
  const changes = events.flatMap((event) => (event.type === 'watch' ? event.changes : []))
  expect(changes.some(({ type }) => type === 'expired')).toBe(true)
  expect(events.some((event) => event.type === 'read' && event.staleMs > 0)).toBe(true)
  expect(coverage['range-split'] + coverage['tenant-placed']).toBeGreaterThan(0)
})

test('a full stop counts for keys whose shard elects a leader before most members are back', async () => {
  expect((await simulateWorkload({ workload: 'expiry', seed: 361 })).failure).toBeUndefined()
})

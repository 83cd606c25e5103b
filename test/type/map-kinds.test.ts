import { expectTypeOf, test } from 'vitest'
import type { CounterDraft } from '../../src/api/data/crdt/crdt.ts'
import type { CrdtMap, EventualMap, KeepBothMap } from '../../src/api/data/map/eventual-map.ts'
import { defineMap, type TroupeMap } from '../../src/api/data/map/map.ts'
import type { PaxosMap } from '../../src/api/data/map/paxos-map.ts'

type Counters = CrdtMap<number, CounterDraft>
type Lacks<Handle> = Exclude<keyof TroupeMap<number>, keyof Handle>
type Atomic = 'increment' | 'getAndSet' | 'getAndDelete' | 'remember'
type ChangeOf<Handle extends { watch(): unknown }> =
  ReturnType<Handle['watch']> extends AsyncIterable<infer Change> ? Change : never

const fence = { name: 'lock', token: 1n }

/** Only compiled, never called. */
function eventualAttempts(map: EventualMap<number>, both: KeepBothMap<number>, counters: Counters): unknown {
  return [
    defineMap('a', { consistency: 'eventual', merge: 'keep-both', ttl: 1000 }),
    map.set('a', 1, { ttl: 1000, keepTtl: true }),
    both.setMany([['a', 1]], { ttl: 1000 }),
    counters.change('a', (count) => count.add(), { ttl: 1000 }),
    // @ts-expect-error only a strong map can be a cache with a limit
    defineMap('a', { consistency: 'eventual', merge: 'keep-both', limit: { keys: 1 } }),
    // @ts-expect-error each read is local
    map.get('a', { read: 'linearizable' }),
    // @ts-expect-error each read is local
    map.getMany(['a'], { read: 'linearizable' }),
    // @ts-expect-error no write has a condition
    both.set('a', 1, { ifRevision: 0n }),
    // @ts-expect-error no write has a condition
    map.touch('a', 1000, { ifRevision: 0n }),
    // @ts-expect-error no write has a fence
    map.setMany([], { fence }),
    // @ts-expect-error no write has a fence
    counters.deleteMany([], { fence }),
    // @ts-expect-error no write waits for other nodes
    map.delete('a', { ack: 'all' }),
    // @ts-expect-error a deletion has no time to live
    map.delete('a', { ttl: 1000 }),
    // @ts-expect-error scans go forward
    map.scan({ reverse: true }),
    // @ts-expect-error there are no shards
    map.scan({ onMissing: () => {} }),
    // @ts-expect-error a watch cannot resume
    map.watch({ from: 0n }),
  ]
}

/** Only compiled, never called. */
function paxosAttempts(map: PaxosMap<number>): unknown {
  return [
    // @ts-expect-error registers do not expire
    defineMap('a', { consensus: 'paxos', ttl: 1000 }),
    // @ts-expect-error registers do not expire
    map.set('a', 1, { ttl: 1000 }),
    // @ts-expect-error registers do not expire
    map.setMany([], { ttl: 1000 }),
    // @ts-expect-error registers do not expire
    map.update('a', () => 1, { ttl: 1000 }),
    // @ts-expect-error registers have no local reads
    map.getMany([], { read: 'local' }),
    // @ts-expect-error registers have no fences
    map.deleteMany([], { fence }),
    // @ts-expect-error each write waits for a majority
    map.delete('a', { ack: 'leader' }),
    // @ts-expect-error scans go forward
    map.scan({ reverse: true }),
  ]
}

test('the types of eventually consistent and Paxos maps lack exactly the calls that these maps refuse', () => {
  expectTypeOf<Lacks<EventualMap<number>>>().toEqualTypeOf<Atomic | 'update'>()
  expectTypeOf<Lacks<KeepBothMap<number>>>().toEqualTypeOf<Atomic | 'update'>()
  expectTypeOf<Lacks<Counters>>().toEqualTypeOf<Atomic | 'update' | 'set' | 'setMany'>()
  expectTypeOf<Lacks<PaxosMap<number>>>().toEqualTypeOf<Atomic | 'touch' | 'watch' | 'clear'>()
})

test('the options of strong maps do not compile on the kinds that lack them', () => {
  expectTypeOf(eventualAttempts).toBeFunction()
  expectTypeOf(paxosAttempts).toBeFunction()
})

test('the type of a change of an eventually consistent map tells whether it has a value, or several', () => {
  expectTypeOf<Extract<ChangeOf<Counters>, { type: 'set' }>['value']>().toEqualTypeOf<number>()
  expectTypeOf<Extract<ChangeOf<KeepBothMap<number>>, { type: 'set' }>['values']>().toEqualTypeOf<readonly number[]>()
  expectTypeOf<Exclude<ChangeOf<Counters>, { type: 'set' }>>().not.toHaveProperty('value')
})

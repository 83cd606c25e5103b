import type { StandardSchemaV1 } from '@standard-schema/spec'
import { describe, expectTypeOf, test } from 'vitest'
import { z } from 'zod'
import { crdt } from '../../src/api/data/crdt/catalogue.ts'
import type { CounterDraft } from '../../src/api/data/crdt/crdt.ts'
import type { CrdtMap, EventualMap, KeepBothMap } from '../../src/api/data/map/eventual-map.ts'
import type { MapDefinition, TroupeMap } from '../../src/api/data/map/map.ts'
import { defineMap } from '../../src/api/data/map/map.ts'
import type { InputOf, OutputOf, StandardSchema } from '../../src/api/data/schema.ts'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import type { ScanOptions } from '../../src/contract/contract.ts'

const User = z.object({ name: z.string(), visits: z.number().default(0) })
type User = z.output<typeof User>
type NewUser = z.input<typeof User>

type Users = TroupeMap<User, NewUser>
type ItemOf<Stream> = Stream extends AsyncIterable<infer Item> ? Item : never

/** Only compiled, never called. */
function attempts(users: Users): unknown {
  return [
    users.set('ann', { name: 'Ann' }),
    users.set('ann', { name: 'Ann' }, { ifRevision: 0n, timeout: 1 }),
    users.update('ann', (user) => ({ name: user?.name ?? 'Ann', visits: (user?.visits ?? 0) + 1 })),
    users.update('ann', async () => ({ name: 'Ann' })),
    // @ts-expect-error a value lacks a name
    users.set('ann', { visits: 1 }),
    // @ts-expect-error a revision is a bigint
    users.set('ann', { name: 'Ann' }, { ifRevision: 0 }),
    // @ts-expect-error no such option
    users.get('ann', { retries: 3 }),
    // @ts-expect-error no such read level
    users.get('ann', { read: 'eventual' }),
    // @ts-expect-error the function forgets to return a value
    users.update('ann', () => {}),
    // @ts-expect-error a key is a string
    users.get(7),
    // @ts-expect-error the schema does not accept its own result
    defineMap('lengths', { schema: z.string().transform((text) => text.length) }),
    // @ts-expect-error no such consistency
    defineMap('online', { consistency: 'weak' }),
    // @ts-expect-error an eventually consistent map needs `merge`
    defineMap('online', { consistency: 'eventual' }),
    // @ts-expect-error no such way to merge
    defineMap('online', { consistency: 'eventual', merge: 'first-writer-wins' }),
    // @ts-expect-error only strongly consistent maps have a placement
    defineMap('online', { consistency: 'eventual', merge: 'keep-both', placement: 'one' }),
    // @ts-expect-error a strongly consistent map has no conflicts
    defineMap('online', { merge: 'keep-both' }),
  ]
}

/** Only compiled, never called. */
function openEventual(troupe: Troupe): unknown {
  const newest = troupe.map(defineMap<string>('a', { consistency: 'eventual', merge: 'last-writer-wins' }))
  const both = troupe.map(defineMap('b', { consistency: 'eventual', merge: 'keep-both', schema: User }))
  const merged = troupe.map(defineMap<number>('c', { consistency: 'eventual', merge: (values) => Math.max(...values) }))
  const counter = troupe.map(defineMap('d', { consistency: 'eventual', merge: crdt.counter() }))
  expectTypeOf(newest).toEqualTypeOf<EventualMap<string>>()
  expectTypeOf(both).toEqualTypeOf<KeepBothMap<User, NewUser>>()
  expectTypeOf(merged).toEqualTypeOf<EventualMap<number>>()
  expectTypeOf(counter).toEqualTypeOf<CrdtMap<number, CounterDraft>>()
  return [
    // @ts-expect-error an eventually consistent map has no conditional writes
    newest.set('a', 'b', { ifRevision: 0n }),
    // @ts-expect-error a counter is changed, and not set
    counter.set('a', 1),
  ]
}

describe('types', () => {
  test('the types of a map definition follow from its schema', () => {
    expectTypeOf(defineMap('users', { schema: User })).toEqualTypeOf<MapDefinition<User, NewUser>>()
    expectTypeOf(defineMap<number>('counts')).toEqualTypeOf<MapDefinition<number>>()
    expectTypeOf(defineMap('any')).toEqualTypeOf<MapDefinition<unknown>>()
    expectTypeOf(defineMap('sum', { schema: z.coerce.number() })).toEqualTypeOf<MapDefinition<number, unknown>>()
  })

  test("the type of a read value is the schema's output, with defaults filled in", () => {
    type Found = NonNullable<Awaited<ReturnType<Users['get']>>>
    expectTypeOf<Found['value']>().toEqualTypeOf<User>()
    expectTypeOf(attempts).toBeFunction()
  })

  test('the type of a handle on an eventually consistent map follows from `merge`', () => {
    expectTypeOf(openEventual).toBeFunction()
  })

  test('the type of a change tells whether it has a value', () => {
    type Change = ItemOf<ReturnType<Users['watch']>>
    expectTypeOf<Extract<Change, { type: 'set' }>['value']>().toEqualTypeOf<User>()
    expectTypeOf<Extract<Change, { type: 'delete' }>>().not.toHaveProperty('value')
  })

  test("Troupe's type of a schema accepts every Standard Schema", () => {
    expectTypeOf<typeof User>().toExtend<StandardSchema<NewUser, User>>()
    expectTypeOf<StandardSchemaV1<NewUser, User>>().toExtend<StandardSchema<NewUser, User>>()
    expectTypeOf<InputOf<typeof User>>().toEqualTypeOf<StandardSchemaV1.InferInput<typeof User>>()
    expectTypeOf<OutputOf<typeof User>>().toEqualTypeOf<StandardSchemaV1.InferOutput<typeof User>>()
  })

  test('drivers always get the options for which the API has defaults', () => {
    expectTypeOf<ScanOptions>().toHaveProperty('limit').toEqualTypeOf<number>()
  })
})

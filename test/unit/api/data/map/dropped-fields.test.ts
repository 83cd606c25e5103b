/** An older program changes a value that a newer one has stored. */

import { describe, expect, test } from 'vitest'
import { z } from 'zod'
import { defineMap, type MapDefinition, type Troupe } from '../../../../../src/entry/index.ts'
import { openWorld } from '../../entity/world.ts'

const item = z.object({ id: z.number().optional(), n: z.number() })
const older = z.object({
  name: z.string().trim().default('none'),
  note: z.string().optional(),
  main: item.optional(),
  spare: item.optional(),
  items: z.array(item).default([]),
  byName: z.map(z.string(), item).optional(),
  pay: z.union([z.object({ card: z.number() }), z.object({ iban: z.number() })]).optional(),
})
type Older = z.output<typeof older>
type Change = (value: Older) => unknown
type Way = (troupe: Troupe, map: MapDefinition<Older, unknown>, change: Change) => Promise<unknown>

const update: Way = (troupe, map, change) => troupe.map(map).update('k', (value) => change(value as Older))
const transact: Way = (troupe, map, change) =>
  troupe.transaction(async (t) => t.set(map, 'k', change((await t.get(map, 'k')) as Older)))
const [A, B] = [
  { n: 1, x: 'a' },
  { n: 2, x: 'b' },
]
const raise = <Item extends { n: number }>(one: Item): Item => ({ ...one, n: one.n + 1 })

async function changed(way: Way, stored: object, change: Change, options: object = {}): Promise<unknown> {
  const world = openWorld()
  const troupe = world.open()
  const whole = troupe.map(defineMap('m', { ...options, schema: z.unknown() }))
  await whole.set('k', stored)
  const map = defineMap('m', { schema: older, ...options }) as MapDefinition<Older, unknown>
  const failure = await world.until(
    way(troupe, map, change).then(
      () => undefined,
      (error: { code: string }) => error,
    ),
  )
  const value = (await whole.get('k'))?.value
  // A refused update changes nothing.
  expect(failure === undefined ? stored : value).toEqual(stored)
  return failure?.code ?? value
}

describe.each([
  ['`update`', update, {}],
  ['`update` with an asynchronous schema', update, { schema: older.refine(async () => true) }],
  ['`update` of a Paxos map', update, { consensus: 'paxos' }],
])('%s', (_, way, options) => {
  test.each<[string, object, Change, object]>([
    ['at any depth', { x: 1, main: A }, (v) => ({ ...v, main: { n: 5 } }), { x: 1, main: { ...A, n: 5 } }],
    ['beside a deleted field', { x: 1, note: 'n' }, ({ note: _note, ...rest }) => rest, { x: 1 }],
    ['unless their object is deleted', { main: A }, ({ main: _main, ...rest }) => rest, {}],
    ['in swapped objects', { main: A, spare: B }, (v) => ({ main: v.spare, spare: v.main }), { main: B, spare: A }],
    ['in a filtered list', { items: [A, B] }, (v) => ({ items: v.items.slice(1) }), { items: [B] }],
    ['in a longer list', { items: [A] }, (v) => ({ items: [{ n: 9 }, ...v.items] }), { items: [{ n: 9 }, A] }],
    ['in a copy of all', { items: [A, B] }, (v) => structuredClone(v), { items: [A, B] }],
    [
      'in items that are changed in place',
      { items: [A, B] },
      (v) => ({ items: v.items.reverse().map((one) => Object.assign(one, { n: 0 })) }),
      { items: [B, A].map((one) => ({ ...one, n: 0 })) },
    ],
    [
      'in copied items with an `id`',
      { items: [A, B].map((one, id) => ({ ...one, id })) },
      (v) => ({ items: v.items.map(raise).reverse() }),
      { items: [A, B].map((one, id) => raise({ ...one, id })).reverse() },
    ],
    ['in a `Map`', { byName: new Map([['a', A]]) }, (v) => v, { byName: new Map([['a', A]]) }],
  ])('keeps unknown fields %s', async (_, stored, change, next) => {
    expect(await changed(way, stored, change, options)).toEqual({ name: 'none', items: [], ...next })
  })

  test.each<[string, object, Change]>([
    ['items without an `id` are copied and changed', { items: [A, B] }, (v) => ({ items: v.items.map(raise) })],
    ['an object becomes another member of a union', { pay: { card: 1, x: 1 } }, () => ({ pay: { iban: 2 } })],
    ['an object moves, and another takes its place', { main: A }, (v) => ({ main: { n: 7 }, spare: v.main })],
  ])('changes nothing if %s', async (_, stored, change) => {
    expect(await changed(way, stored, change, options)).toBe('VERSION_SKEW')
  })
})

test('a schema that sorts a list does not give fields to other items', async () => {
  const schema = z.object({ items: z.array(item).transform((all) => all.toSorted((a, b) => a.n - b.n)) })
  expect(await changed(update, { items: [B, A] }, (v) => v, { schema })).toBe('VERSION_SKEW')
  expect(await changed(update, { items: [A, B] }, (v) => ({ items: v.items.reverse() }), { schema })).toBe(
    'VERSION_SKEW',
  )
})

test('a field that the schema renames does not come back', async () => {
  const renamed = z.object({ title: z.string() }).transform(({ title }) => ({ name: title }))
  const schema = z.union([renamed, z.object({ name: z.string() })])
  expect(await changed(update, { title: 'a', x: 1 }, () => ({ name: 'b' }), { schema })).toEqual({ name: 'b', x: 1 })
})

test('fields that the schema would refuse in the next value stop the change', async () => {
  const schema = z.union([z.object({ name: z.literal('a') }), z.strictObject({ name: z.literal('b') })])
  expect(await changed(update, { name: 'a', x: 1 }, () => ({ name: 'b' }), { schema })).toBe('VERSION_SKEW')
})

test.each<[string, Way]>([
  ['`set`', (troupe, map) => troupe.map(map).set('k', {})],
  ['`set` in a transaction that has read the key', transact],
])('%s replaces all', async (_, way) => {
  expect(await changed(way, { x: 1 }, () => ({}))).toEqual({ name: 'none', items: [] })
})

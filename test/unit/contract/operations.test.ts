import { readdirSync, readFileSync } from 'node:fs'
import { describe, expect, test } from 'vitest'
import type { FacetDriver } from '../../../src/contract/contract.ts'
import { completeDriver } from '../../../src/contract/middleware/complete.ts'
import { namespacedDriver } from '../../../src/contract/middleware/namespaced.ts'
import { type Arguments, FACET_NAMES, operationsOf } from '../../../src/contract/operations.ts'

const FOLDER = 'src/contract/facet'
const SOURCE = readdirSync(FOLDER)
  .map((file) => readFileSync(`${FOLDER}/${file}`, 'utf8'))
  .join('\n')
  .replaceAll(/\/\*\*.*?\*\//gs, '')

function bodyOf(type: string): string {
  return new RegExp(`^export interface ${type} \\{$(.*?)^\\}`, 'ms').exec(SOURCE)?.[1] ?? ''
}

/** The methods of all facets as their interfaces declare them, each with the name of its first parameter. */
const DECLARED = [...bodyOf('Facets').matchAll(/readonly (\w+): (\w+)/g)].flatMap(([, facet, type = '']) =>
  Array.from(bodyOf(type).matchAll(/^ {2}(\w+)\??(?:<.*>)?\(\s*(\w+)/gm), ([, method, first]) => ({
    name: `${facet}.${method}`,
    first,
  })),
)
const ROWS = FACET_NAMES.flatMap((facet) =>
  operationsOf(facet).map((operation) => ({ ...operation, facet, name: `${facet}.${operation.method}` })),
)

const queue = { name: 'own' }
/** An argument for each role. Each name in them is `own`. */
const SAMPLES: Record<keyof Arguments, unknown> = {
  plain: 'other',
  rule: {},
  message: {},
  record: {},
  convert: String,
  name: 'own',
  lock: 'own',
  queue,
  topic: { name: 'own' },
  place: { map: 'own', key: 'other' },
  places: [{ map: 'own', key: 'other' }],
  schedule: { queue: 'own', id: 'other' },
  flow: { name: 'other', queue, children: [{ queue }] },
  effects: [{ map: 'own' }, { queue }, { topic: { name: 'own' } }],
  change: { map: 'own' },
  feed: { to: queue },
  options: { fence: { name: 'own' } },
  target: { to: queue },
  subscription: {},
}

/** Calls an operation in a namespace. Returns the arguments that the driver gets, and the result that the caller gets. */
async function callIn(namespace: string, { facet, method, args }: (typeof ROWS)[number], answer: unknown) {
  let received: unknown
  const record = (...given: unknown[]): unknown => {
    received = given
    return answer
  }
  const driver: FacetDriver = { name: 'recorder', close: async () => {}, [facet]: { [method]: record } }
  const wrapped = namespacedDriver(completeDriver(driver), namespace)[facet]
  const result: unknown = await Reflect.get(wrapped, method)(...args.map((role) => SAMPLES[role]))
  return { received, result }
}

describe('the table of operations', () => {
  test('every method of every facet has a row', () => {
    expect(ROWS.map(({ name }) => name).sort()).toEqual(DECLARED.map(({ name }) => name).sort())
  })

  test('no operation has more than the four arguments that a namespace passes on', () => {
    expect(ROWS.filter(({ args }) => args.length > 4)).toEqual([])
  })

  test('the first argument of an operation has a role with a name, unless it is a node or a warrant', () => {
    const plain = ROWS.filter(({ args }) => args[0] === 'plain').map(({ name }) => name)
    expect(plain).toEqual(
      DECLARED.filter(({ first }) => first === 'node' || first === 'warrant').map(({ name }) => name),
    )
  })

  test.each(ROWS)('in a namespace, `$name` passes only full names to the driver', async (row) => {
    const { received } = await callIn('shop', row, [])
    const given = JSON.stringify(row.args.map((role) => SAMPLES[role]))
    expect(JSON.stringify(received)).not.toContain('"own"')
    expect(JSON.stringify(received).replaceAll(/~?shop~/g, '')).toBe(given)
  })

  // An operation that takes no name lists what exists. Only a lease is made without a name.
  const lists = ROWS.filter(({ args, name }) => args.length === 1 && name !== 'leases.lease')
  test.each(lists)('`$name` lists only the items of the namespace, also for a program without one', async (row) => {
    const names = row.facet === 'locks' ? ['a', '~shop~b', '~blog~c'] : ['a', 'shop~b', 'blog~c']
    const field = row.facet === 'schedules' ? 'queue' : 'name'
    const itemOf = (name: string) => ({ [field]: name, ...(row.name === 'maps.feeds' && { target: name }) })
    const items = names.map(itemOf)
    expect((await callIn('shop', row, items)).result).toEqual([itemOf('b')])
    expect((await callIn('', row, items)).result).toEqual([itemOf('a')])
    expect((await callIn('*', row, items)).result).toEqual(items)
  })
})

/** Sends requests that follow the OpenAPI document, but have odd values, to a node of Troupe's own engine. */

import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { TroupeError } from '../../src/base/error.ts'
import { pick, type Random } from '../../src/base/random.ts'
import { sizeOf } from '../campaign.ts'
import { openApiWorld } from '../unit/tool/server/cluster-api.ts'
import { randomFor } from './fuzzer.ts'

interface Schema {
  readonly $ref?: string
  readonly type?: string | readonly string[]
  readonly enum?: readonly unknown[]
  readonly anyOf?: readonly Schema[]
  readonly items?: Schema
  readonly properties?: Readonly<Record<string, Schema>>
  readonly required?: readonly string[]
}

interface Operation {
  readonly parameters?: readonly { readonly name: string; readonly required?: boolean; readonly schema: Schema }[]
  readonly requestBody?: { readonly content: Readonly<Record<string, { readonly schema: Schema }>> }
}

const DOCUMENT: {
  readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>
  readonly components: { readonly schemas: Readonly<Record<string, Schema>> }
} = JSON.parse(readFileSync(new URL('../../docs/reference/openapi.json', import.meta.url), 'utf8'))

const NUMBERS = [
  0,
  -1,
  0.5,
  255,
  256,
  65_536,
  2 ** 31,
  2 ** 32,
  1e12 + 1,
  2 ** 42,
  2 ** 43,
  2 ** 53 - 1,
  -(2 ** 43),
  1e300,
]
const TEXTS = [
  ['', '\0', '\ud800', '__proto__', 'toString', '*', '/', 'troupe/a', '0.0', '1-1', '9'.repeat(19), '99999d'],
  [255, 256, 1024, 4090, 4096, 4097, 70_000].flatMap((length) => ['x'.repeat(length), 'ü'.repeat(length >> 1)]),
  [`${'1,'.repeat(2100)}1 * * * *`, '99999999999 weeks', '0000-01-01', '9999-12-31'],
].flat()
const ODD: readonly unknown[] = [...NUMBERS, ...TEXTS, null, true, [], [null], {}, { toString: 1 }, { a: '\0' }]
const USUAL: Readonly<Record<string, readonly unknown[]>> = {
  time: [{ cron: '* * * * *' }, { every: 1000 }, { every: 'week', on: 'friday', at: '09:00' }, { at: 4e12 }],
  revision: ['0'],
  ifRevision: ['0'],
  headers: [{ a: 'b' }],
}

function usual(random: Random, name: string, schema: Schema): unknown {
  const { $ref, anyOf, properties, required = [], type, items = {} } = schema
  if (USUAL[name] !== undefined) return structuredClone(pick(random, USUAL[name]))
  if ($ref?.endsWith('/JsonValue') === true) return 1
  if ($ref !== undefined) return usual(random, name, DOCUMENT.components.schemas[$ref.split('/').at(-1) ?? ''] ?? {})
  if (schema.enum !== undefined) return pick(random, schema.enum)
  if (anyOf !== undefined) return usual(random, name, pick(random, anyOf))
  if (type === 'array') return [usual(random, '', items)]
  if (type === 'string') return 'a'
  if (properties === undefined) return type === 'boolean' ? random.below(2) === 0 : 5
  const some = Object.entries(properties).filter(([member]) => required.includes(member) || random.below(4) === 0)
  return Object.fromEntries(some.map(([member, part]) => [member, usual(random, member, part)]))
}

/** Replaces one part of a value, mostly by an odd one of its type. */
function spoiled(random: Random, value: unknown): unknown {
  const names = typeof value === 'object' && value !== null ? Object.keys(value) : []
  if (names.length === 0 || random.below(12) === 0)
    return pick<unknown>(random, random.below(4) === 0 ? ODD : typeof value === 'number' ? NUMBERS : TEXTS)
  const name = pick(random, names)
  return Object.assign(structuredClone(value as object), { [name]: spoiled(random, Reflect.get(Object(value), name)) })
}

function requestFor(random: Random, { parameters = [], requestBody }: Operation): { query: string; body: unknown } {
  const given = parameters.filter(({ required }) => required === true || random.below(4) === 0)
  const query = Object.fromEntries(given.map(({ name, schema }) => [name, usual(random, name, schema)]))
  const schema = requestBody?.content['application/json']?.schema
  const body = schema && usual(random, '', schema)
  const isInBody = body !== undefined && random.below(3) > 0
  const pairs = Object.entries(Object(isInBody || random.below(4) === 0 ? query : spoiled(random, query))).slice(0, 20)
  const search = new URLSearchParams(
    pairs.map(([name, part]): [string, string] => [name, typeof part === 'string' ? part : JSON.stringify(part)]),
  )
  return { query: String(search), body: JSON.stringify(isInBody ? spoiled(random, body) : body) }
}

test('no request with an odd value gives INTERNAL', async () => {
  const random = randomFor('requests')
  const { cluster, serve } = await openApiWorld()
  const api = await serve('n1')
  const operations = Object.entries(DOCUMENT.paths).flatMap(([path, methods]) =>
    Object.entries(methods).map(([method, operation]) => ({ place: `${method.toUpperCase()} ${path}`, operation })),
  )
  const withBodies = operations.filter(({ operation }) => operation.requestBody !== undefined)
  const findings = new Map<string, string>()
  let accepted = 0
  for (let left = 300 * sizeOf('fuzz', 1); left > 0; left--) {
    const { place, operation } = pick(random, left % 2 === 0 ? operations : withBodies)
    const { query, body } = requestFor(random, operation)
    const client = new AbortController()
    const answered = api.send(`${place}?${query}`, { body, signal: client.signal }).then((answer) => {
      if (answer.status === 200) accepted++
      const text = typeof answer.body === 'string' ? answer.body : ''
      if (!client.signal.aborted && /"(INTERNAL|DATA_DAMAGED)"/.test(text)) {
        const request = `${query} ${String(body)}`.replaceAll(
          /(.{1,6}?)\1{20,}/g,
          (all, one) => `${one}×${all.length / one.length}`,
        )
        findings.set(place, `${place}?${request}: ${text} ${String(Object(api.failures.pop()).stack).slice(0, 300)}`)
      }
      client.abort()
    })
    for (let ms = 0; ms < 100 && !client.signal.aborted; ms += 5) await cluster.run(5)
    // The HTTP server gives this reason. The list of actions would note any other as `INTERNAL`.
    client.abort(new TroupeError('CLOSED', 'the client has closed the connection'))
    answered.catch(() => undefined)
  }
  expect([...findings.values()]).toEqual([])
  expect(accepted).toBeGreaterThan(30)
})

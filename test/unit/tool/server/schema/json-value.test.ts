import { describe, expect, test } from 'vitest'
import { ValueCodec } from '../../../../../src/base/value/codec.ts'
import { fromExport, fromJson, parseJson, toJson } from '../../../../../src/tool/server/schema/json-value.ts'

const codec = new ValueCodec()

/** Encodes and decodes a value as the cluster does, and then as an answer and a request of the HTTP API do. */
function roundTrip(value: unknown): unknown {
  return fromJson(parseJson(JSON.stringify(toJson(codec.decode(codec.encode(value))))))
}

describe('a value as JSON', () => {
  test.each<[string, unknown]>([
    ['plain JSON', { a: [1, 'two', null, true], b: { c: -1.5e300 } }],
    ['an integer of 16 digits that a number can hold', 9_007_199_254_740_992],
    ['a bigint', 9_007_199_254_740_993n],
    ['bigints around the limit of decimal digits', [10n ** 10_000n - 1n, 10n ** 10_000n, -(10n ** 10_000n)]],
    ['numbers that JSON lacks', [Number.NaN, Number.POSITIVE_INFINITY, Number.NEGATIVE_INFINITY, -0]],
    ['a date', new Date('2026-01-31T12:00:00.123Z')],
    ['an invalid date', [new Date(Number.NaN)]],
    ['bytes', Uint8Array.from({ length: 20_000 }, (_, at) => at % 256)],
    [
      'a map and a set',
      new Map<unknown, unknown>([
        [{ id: 1 }, new Set([1n])],
        ['b', new Map()],
      ]),
    ],
    ['undefined in an object', { a: undefined }],
    ['a typed array', new Float64Array([1.5, Number.NaN])],
    ['objects that look like a form', [{ $bigint: '1' }, { $set: { a: 1 } }, { $a: 1, $b: 2 }, { $object: 1 }]],
    ['text that is markup, and half a character', ['<script>alert(1)</script>', '\ud800']],
  ])('%s: it comes back unchanged', (_, value) => {
    expect(roundTrip(value)).toStrictEqual(value)
  })

  test('a plain value is its own JSON, and is not copied', () => {
    const value = { a: [1, 'two', null, { b: true }] }
    expect(toJson(value)).toBe(value)
    expect(fromJson(value)).toBe(value)
  })

  test('a form is found at every depth, and after many plain parts', () => {
    const nested = (depth: number): unknown => (depth === 0 ? 1n : [nested(depth - 1)])
    for (const value of [nested(1), nested(32), nested(100), ['x'.repeat(9_000_000), 1n]])
      expect(fromJson(JSON.parse(JSON.stringify(toJson(value))))).toStrictEqual(value)
  })

  test('an error that is sent as JSON keeps its name, its message and its cause', () => {
    const found = roundTrip(new RangeError('too far', { cause: 7n })) as Error
    expect([found.name, found.message, found.cause]).toEqual(['RangeError', 'too far', 7n])
  })

  test('an object that contains itself can be sent as JSON and read back', () => {
    const node: { name: string; next?: unknown } = { name: 'a' }
    node.next = [node]
    const found = roundTrip(node) as { readonly next: readonly unknown[] }
    expect(found.next[0]).toBe(found)
  })

  test('maps and errors can be sent as JSON inside the object that they contain', () => {
    const node: { all?: unknown; failure?: unknown } = {}
    node.all = new Map([['self', node]])
    node.failure = new Error('it failed', { cause: node })
    const found = fromJson(toJson(node)) as { all: Map<string, unknown>; failure: Error }
    expect(found.all.get('self')).toBe(found)
    expect(found.failure.cause).toBe(found)
  })

  test('if a JSON number in a request is too large to be exact, the request is refused, and the error names the right form', () => {
    expect(() => parseJson('{"id":9007199254740993}')).toThrow('{"$bigint":"9007199254740993"}')
    expect(() => parseJson('[1e999]')).toThrow('a JSON number cannot hold 1e999 exactly: send a string')
    expect(parseJson('"9007199254740993 and \\"12345678901234567\\""')).toBe('9007199254740993 and "12345678901234567"')
  })

  test('a JSON member called __proto__ does not change the prototype of the object', () => {
    const found = fromJson(parseJson('{"__proto__":{"isAdmin":true}}')) as { readonly isAdmin?: boolean }
    expect([found.isAdmin, Object.getPrototypeOf(found)]).toEqual([undefined, Object.prototype])
  })

  test.each([
    ['{"$sum":1}', '{"$object":{"$sum":…}}'],
    ['{"$date":"yesterday"}', '$date must be a time'],
    ['{"$bytes":"*"}', '$bytes must be bytes in base64'],
    ['{"$map":{}}', '$map must be an array'],
    ['{"$map":[1]}', '$map must be a list of pairs'],
    ['{"$buffer":["Int32Array","aGVsbG8="]}', '$buffer must be a type and bytes'],
    ['{"$bytes":1}', '$bytes must be bytes in base64'],
    ['{"a":{"$set":[{"$regexp":["a",""]}]}}', 'a request cannot have a $regexp'],
    ['{"$error":{"name":1}}', '$error must be'],
    ['{"$circular":3}', '$circular must be'],
    ['[1,', 'not JSON'],
    [`${'['.repeat(129)}${']'.repeat(129)}`, 'levels'],
  ])('%s is refused with the rule', (text, rule) => {
    expect(() => fromJson(parseJson(text))).toThrow(rule)
  })
})

test('a small value whose parts all refer to each other is refused, because its JSON would fill the memory', {
  tags: 'long',
}, () => {
  const people = Array.from({ length: 10 }, () => ({ friends: [] as unknown[] }))
  for (const person of people) person.friends = people.filter((other) => other !== person)
  expect(() => toJson(people[0])).toThrow(expect.objectContaining({ code: 'TOO_LARGE' }))
  const text = { text: 'x'.repeat(500_000) }
  expect(() => toJson(Array.from({ length: 5_000 }, () => text))).toThrow(
    expect.objectContaining({ code: 'TOO_LARGE' }),
  )
  expect(toJson([text, text])).toEqual([text, text])
})

describe('a part that takes long to convert', () => {
  const tooLarge = (message: RegExp) =>
    expect.objectContaining({ code: 'TOO_LARGE', message: expect.stringMatching(message) })

  test('a bigint with more than 10,000 decimal digits is refused, and is written as hexadecimal digits', () => {
    expect(fromJson({ $bigint: `-${'9'.repeat(10_000)}` })).toBe(1n - 10n ** 10_000n)
    expect(() => fromJson({ $bigint: '9'.repeat(10_001) })).toThrow(tooLarge(/10000 decimal digits, got 10001/))
    expect(toJson(-(16n ** 9000n))).toEqual({ $bigint: `-0x1${'0'.repeat(9000)}` })
  })

  test('a pattern comes back from an export, and a request can have only an object that looks like one', () => {
    expect(fromExport(toJson([new Set([/a"b/gi])]))).toEqual([new Set([/a"b/gi])])
    expect(() => fromExport({ $regexp: ['(', ''] })).toThrow('$regexp must be a pattern')
    expect(roundTrip({ $regexp: ['a', ''] })).toEqual({ $regexp: ['a', ''] })
  })

  test('an array with millions of holes is not written as JSON', { tags: 'long' }, () => {
    expect(() => toJson(Object.assign([], { 2000000: 1 }))).toThrow(tooLarge(/holes/))
  })

  test('a SuppressedError keeps both of its errors, also if it is stored again', () => {
    const found = roundTrip(roundTrip(new SuppressedError(new Error('closing'), 7n, 'both')))
    expect(found).toMatchObject({ name: 'SuppressedError', error: { message: 'closing' }, suppressed: 7n })
  })

  test('the refusal of a long number shows only its beginning', () => {
    expect(() => parseJson('9'.repeat(100_000))).toThrow(/^.{0,300}$/)
  })
})

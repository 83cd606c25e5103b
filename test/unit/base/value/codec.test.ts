import { runInNewContext } from 'node:vm'
import * as fc from 'fast-check'
import { Packr } from 'msgpackr'
import { describe, expect, test } from 'vitest'
import { isTroupeError, TroupeError } from '../../../../src/base/error.ts'
import { ValueCodec } from '../../../../src/base/value/codec.ts'
import { ShortDecoder, ShortEncoder } from '../../../../src/base/value/short-value.ts'
import { testRuns } from '../../../seeds.ts'
import { isSame } from '../same.ts'

const codec = new ValueCodec()
const roundTrip = (value: unknown) => codec.decode(codec.encode(value))
const refusal = (code: string, path: string) => expect.objectContaining({ code, details: { path } })

describe('ValueCodec', () => {
  testRuns('a value that was encoded and decoded is what `structuredClone` would give', 1000, async (numRuns) => {
    await fc.assert(
      fc.property(graphs, (value) => {
        expect(isSame(roundTrip(value), cloneOf(value))).toBe(true)
      }),
      { numRuns },
    )
  })

  test.each([
    ['a date', new Date(5)],
    ['a pattern', /a+/g],
    ['nothing', undefined],
    ['a large integer', -(10n ** 40n)],
    ['a text beyond ASCII', 'ä日🎉'],
    ['an error with its cause', new RangeError('too far', { cause: { at: 7 } })],
    ['bytes', Uint8Array.of(1, 2)],
    ['no bytes', new Uint8Array(0)],
    ['a map with objects as keys', new Map([[{ a: 1 }, new Set([1])]])],
    ['a string with a lone surrogate', ['Thanks 👋'.slice(0, 8), { '\udc00': 1 }]],
    ['an array with holes', Object.assign([], { 0: 1, 2: 3 })],
    ['an array with a named property', Object.assign([1, 2], { index: 3 })],
    ["an object with msgpackr's own property `__keys__`", [{ a: 1 }, { a: 1, __keys__: 2 }, { a: 1 }]],
    ['errors within an error', new AggregateError([new TypeError('a'), 'b'], 'several', { cause: new Error('c') })],
    ['an error whose name is that of a method', Object.assign(new Error('m'), { name: 'toString' })],
    ['the number that replaces -0 during encoding, beside a -0', [2.134e-310, -0]],
  ])('encodes and decodes %s without a change', (_, value) => {
    expect(roundTrip(value)).toEqual(value)
  })

  test('a SuppressedError comes back with both of its errors', () => {
    const found = roundTrip(new SuppressedError(new TypeError('closing'), new RangeError('working'), 'both'))
    expect(found).toBeInstanceOf(SuppressedError)
    const { message, error, suppressed } = found as SuppressedError
    expect([message, error, suppressed]).toEqual(['both', new TypeError('closing'), new RangeError('working')])
  })

  test.each([
    ['is of type Temporal.Instant', Temporal.Instant.fromEpochMilliseconds(0)],
    ['is of type Float16Array', Float16Array.of(1.5)],
    ['is of type DisposableStack', new DisposableStack()],
    ['is no plain data', sessionStorage],
  ])('a built-in value that %s is refused', (why, value) => {
    const refusal = { code: 'UNSERIALIZABLE', message: expect.stringContaining(why) }
    expect(() => roundTrip({ value })).toThrow(expect.objectContaining(refusal))
  })

  test('encoding a value with the property `__keys__` does not affect the next encoded value', () => {
    // Flat objects are encoded without msgpackr.
    for (const value of [{ seldom: [1], __keys__: 2 }, { seldom: [1] }]) expect(roundTrip(value)).toEqual(value)
  })

  test('decoding restores cycles and shared objects', () => {
    const shared = { n: 1 }
    const value: Record<string, unknown> = { a: shared, b: shared }
    value.self = value
    const copy = roundTrip(value) as typeof value
    expect(copy.self).toBe(copy)
    expect(copy.a).toBe(copy.b)
  })

  test('encoding visits a shared object once, however often it occurs', () => {
    let value: unknown = {}
    for (let level = 0; level < 100; level++) value = [value, value]
    expect(() => codec.encode(value)).not.toThrow()
  })

  test.each([
    [() => 1, 'value'],
    [{ items: [0, { run: () => 1 }] }, 'value.items[1].run'],
    [{ s: Symbol('s') }, 'value.s'],
    [new AggregateError([new Error('a'), () => 1], 'several'), 'value.errors[1]'],
    [new Error('m', { cause: () => 1 }), 'value.cause'],
    [new Map([['k', Promise.resolve()]]), "value.get('k')"],
    [new Set([new WeakMap()]), 'value.values()'],
    [[Object(3)], 'value[0]'],
    [JSON.parse('{"__proto__":1}'), '__proto__'],
  ])('refuses to encode %s and gives its path in the error', (value, path) => {
    expect(() => codec.encode(value)).toThrow(refusal('UNSERIALIZABLE', path))
  })

  test('an instance of a subclass is stored as its built-in type, another class instance as a plain object, and an object of another realm as if it were of this one', () => {
    class Vector extends Float64Array {}
    class Table extends Map<unknown, unknown> {}
    class Account {
      name = 'ann'
      hash = 'b5a2'
      toJSON(): object {
        return { name: this.name }
      }
    }
    const foreign = runInNewContext(
      '({ at: new Date(5), all: new Map([[1, new Set([/a/g])]]), bytes: new Uint8Array(2) })',
    )
    const values = [Vector.of(1, 2), new Table([[1, { a: -0 }]]), new Account(), foreign]
    const plain = [
      Float64Array.of(1, 2),
      new Map([[1, { a: -0 }]]),
      { name: 'ann', hash: 'b5a2' },
      { at: new Date(5), all: new Map([[1, new Set([/a/g])]]), bytes: new Uint8Array(2) },
    ]
    expect(isSame(roundTrip(values), plain)).toBe(true)
    // A -0 in the value makes the codec encode it differently.
    expect(roundTrip(new Account())).toEqual({ name: 'ann', hash: 'b5a2' })
    // The first version of Troupe can read this format.
    expect(codec.encode(values)[0]).toBe(1)
  })

  test('a value that is far too large is refused before all of it is visited', () => {
    const sparse: string[] = []
    sparse[2 ** 32 - 2] = 'ann'
    const tooLarge = expect.objectContaining({ code: 'TOO_LARGE' })
    for (const value of [sparse, { byId: sparse }, [-0, sparse]]) expect(() => codec.encode(value)).toThrow(tooLarge)
  })

  test('values that the first version of Troupe wrote can be decoded', () => {
    const written = 'AdZpAAAAAdRyQJOkbGlzdKVlcnJvcqRzZWxmk8DUAAAB1GUAk6lUeXBlRXJyb3KhbdQAANZwAAAAAQ=='
    const cyclic = codec.decode(bytesOf(written)) as Record<string, unknown>
    expect(cyclic).toMatchObject({ list: [null, undefined, 1], error: new TypeError('m') })
    expect(cyclic.self).toBe(cyclic)
    const others =
      'AZjUckCSomF0pG5hbWXX/wExLQA7msoAosOkQMcM/ztOfsD//////////6Twn46JgaFr1HMAkthCAAAAAAAAAEAAAAAAAAAAAMu/4AAAAAAAANR4AJKhYaFnxwV0BwAAwD/HA3QQAQLEAmFi1GUAk6VFcnJvcqFjoXg='
    const values = [
      { at: new Date(1e12 + 5), name: 'ä' },
      { at: new Date(-5), name: '🎉' },
      new Map([['k', new Set([1n << 70n, -0.5])]]),
      /a/g,
      Float32Array.of(1.5),
      Uint8Array.of(1, 2).buffer,
      Uint8Array.of(97, 98),
      new Error('c', { cause: 'x' }),
    ]
    expect(isSame(codec.decode(bytesOf(others)), values)).toBe(true)
  })

  test('a value that is nested too deeply is refused', () => {
    let value: unknown = 1
    for (let level = 0; level < 5000; level++) value = [value]
    expect(() => codec.encode(value)).toThrow(expect.objectContaining({ code: 'UNSERIALIZABLE' }))
  })

  test('an encoded value may have exactly 1 MiB and no more', () => {
    expect(() => codec.encode(new Uint8Array(1024 * 1024))).toThrow(expect.objectContaining({ code: 'TOO_LARGE' }))
    expect(codec.encode(new Uint8Array(1024 * 1024 - 1))).toHaveLength(1024 * 1024)
  })

  test('each encoded value has a buffer of its own, so later calls do not change it', () => {
    const first = codec.encode({ a: 1 })
    const copy = first.slice()
    codec.encode({ b: 2 })
    expect(first).toEqual(copy)
    expect(first.buffer.byteLength).toBe(first.length)
  })

  testRuns(
    'decoding damaged bytes returns a value or throws DATA_DAMAGED, and the codec still works afterwards',
    500,
    async (numRuns) => {
      const samples = [{ a: [1, 'x'.repeat(40)], b: new Map([[1, new Date(3)]]) }, [1.5, -3n, null], new Error('e')]
      const encoded = samples.map((sample) => codec.encode(sample))
      const mutations = fc.array(fc.tuple(fc.nat(), fc.integer({ min: 0, max: 255 })), { minLength: 1, maxLength: 4 })
      await fc.assert(
        fc.property(fc.constantFrom(...encoded), mutations, fc.nat(), (bytes, changes, cut) => {
          const damaged = bytes.slice(0, bytes.length - (cut % 4))
          for (const [at, value] of changes) damaged[at % damaged.length] = value
          try {
            codec.decode(damaged)
          } catch (error) {
            if (!isTroupeError(error, 'DATA_DAMAGED')) throw error
          }
          expect(roundTrip(samples)).toEqual(samples)
        }),
        { numRuns },
      )
    },
  )
})

function bytesOf(base64: string): Uint8Array {
  return Uint8Array.from(Buffer.from(base64, 'base64'))
}

/** Several objects that may contain each other and themselves. */
const graphs: fc.Arbitrary<unknown> = fc
  .array(
    fc.tuple(
      fc.nat(10),
      fc.array(fc.tuple(fc.nat(20), fc.anything({ maxDepth: 0, withBigInt: true })), { maxLength: 4 }),
    ),
    {
      minLength: 1,
      maxLength: 6,
    },
  )
  .map((plans) => {
    const objects = plans.map(([kind]) => MAKERS[kind]?.() ?? {})
    for (const [at, [, parts]] of plans.entries()) {
      for (const [index, [which, other]] of parts.entries()) put(objects[at] ?? {}, index, objects[which] ?? other)
    }
    return objects[0]
  })

const MAKERS: readonly (() => object)[] = [
  () => ({}),
  () => [],
  () => new Map(),
  () => new Set(),
  () => new Date(-5_000_000_000_001),
  () => /a+\/[\ud800]/giu,
  () => new RangeError('far'),
  () => new AggregateError([], 'several'),
  () => Float32Array.of(1.5, -0),
  () => new Uint8Array(3).buffer,
  () => Object.assign([], { 0: 1, 2: -0 }),
]

function put(into: object, at: number, value: unknown): void {
  if (into instanceof Map) into.set(at % 2 === 0 ? value : `k${at}`, value)
  else if (into instanceof Set) into.add(value)
  else if (into instanceof AggregateError) into.errors.push(value)
  else if (into instanceof Error) Object.defineProperty(into, 'cause', { value, configurable: true, enumerable: false })
  else if (Array.isArray(into)) into[at * 2] = value
  else if (Object.prototype.toString.call(into) === '[object Object]')
    Object.assign(into, { [`\ud83d${at}`.slice(at % 2)]: value })
}

/** Structured clone drops the `errors` of an `AggregateError`; the codec keeps them. */
function cloneOf(value: unknown): unknown {
  if (isErrorWithin(value, new Set())) return value
  try {
    return structuredClone(value)
  } catch {
    // Node cannot deserialise its own copy of an error that refers to itself.
    return value
  }
}

function isErrorWithin(value: unknown, seen: Set<unknown>): boolean {
  if (typeof value !== 'object' || value === null || seen.has(value)) return false
  seen.add(value)
  if (value instanceof AggregateError) return true
  const parts = value instanceof Map || value instanceof Set ? [...value].flat(1) : Object.values(value)
  return [...parts, (value as Error).cause].some((part) => isErrorWithin(part, seen))
}

describe('a ValueCodec with stand-ins', () => {
  class Room {
    readonly neighbours: Room[] = []
    readonly name: string
    constructor(name: string) {
      this.name = name
    }
  }
  const rooms = new Map(['hall', 'attic'].map((name) => [name, new Room(name)]))
  const standIns = {
    standInFor: (value: object) => (value instanceof Room ? value.name : undefined),
    original: (name: string) => rooms.get(name),
  }
  const whole = new ValueCodec(standIns)

  test('if `StandIns` gives an object a string as its stand-in, decoding returns the same object', () => {
    const [hall, attic] = rooms.values()
    const value = { hall, list: [attic, hall, new Map([[attic, -0]])], plain: { n: 1 } }
    const copy = whole.decode(whole.encode(value)) as typeof value
    expect(copy).toEqual(value)
    expect([copy.hall, copy.list[0]]).toEqual([hall, attic])
    expect(copy.hall).toBe(hall)
  })

  test('errors keep their name, code, fields and causes, and a TroupeError stays one', () => {
    const cause = new TroupeError('CONFLICT', 'taken', { details: { by: rooms.get('hall') }, outcome: 'unknown' })
    const error = Object.assign(new RangeError('too far', { cause }), { code: 'E_FAR', at: [1, { x: 2 }] })
    const copy = whole.decode(whole.encode([error])) as [typeof error]
    expect(copy[0]).toBeInstanceOf(RangeError)
    expect(copy[0]).toMatchObject({ name: 'RangeError', message: 'too far', code: 'E_FAR', at: [1, { x: 2 }] })
    const found = copy[0].cause as TroupeError
    expect(found).toBeInstanceOf(TroupeError)
    expect([found.code, found.message, found.outcome]).toEqual(['CONFLICT', 'taken', 'unknown'])
    expect(found.details.by).toBe(rooms.get('hall'))
  })
})

test.each([63, 64, 127, 128, 255, 256])('the number %i has the same bytes as msgpackr gives it', (number) => {
  expect([...codec.encode(number)].slice(1)).toEqual([...new Packr({ structuredClone: true }).pack(number)])
})

testRuns('short values have the same bytes as msgpackr gives them, and are decoded like them', 600, async (numRuns) => {
  const packr = new Packr({ structuredClone: true, moreTypes: true, useToJSON: false, copyBuffers: true })
  const edges = [7, 8, 15, 16, 31, 32].flatMap((bits) => [2 ** bits - 1, 2 ** bits, -(2 ** bits), -(2 ** bits) - 1])
  const lengths = fc.constantFrom(10, 11, 15, 16, 31, 32, 85, 86, 127, 128, 255, 256, 700)
  const item = fc.oneof(
    fc.integer({ min: -70, max: 70 }),
    fc.constantFrom(...edges, 1.5, 1.7e12, Number.NaN, Number.NEGATIVE_INFINITY, null, undefined, true, false),
    fc.string({ maxLength: 40 }),
    fc.tuple(fc.constantFrom('a', 'ä', '日', '🎉'), lengths).map(([letter, length]) => letter.repeat(length)),
  )
  const key = fc.constantFrom('n', 'no', 'node', '', '1', 'toJSON', 'ä', 'k'.repeat(40))
  const { value: nested } = fc.letrec<{ value: unknown }>((tie) => ({
    value: fc.oneof(
      { maxDepth: 3 },
      item,
      fc.array(tie('value'), { maxLength: 4 }),
      fc.dictionary(key, tie('value'), { maxKeys: 3, noNullPrototype: true }),
    ),
  }))
  const wide = fc.dictionary(fc.stringMatching(/^[a-z]{1,3}$/), fc.nat(), { minKeys: 14, noNullPrototype: true })
  await fc.assert(
    fc.property(fc.oneof(nested, fc.array(fc.nat(), { minLength: 14 }), wide), (value) => {
      const bytes = codec.encode(value)
      expect(bytes.subarray(1)).toEqual(Uint8Array.from(packr.pack(value)))
      expect(codec.decode(bytes)).toStrictEqual(value)
      for (let end = bytes.length - 1; end > 0; end -= 1 + (bytes.length >> 3)) {
        const cut = bytes.slice(0, end)
        expect(() => codec.decode(cut)).toThrow(expect.objectContaining({ code: 'DATA_DAMAGED' }))
      }
    }),
    { numRuns },
  )
})

test('a short value with nested parts needs no msgpackr, and one with a shared part does', () => {
  const value = { user: 'änn', roles: [{ id: -1 }, { id: 1.5 }], seen: 1.7e12, left: undefined, text: 'x'.repeat(300) }
  const bytes = new ShortEncoder().encode(value, 1, undefined) ?? new Uint8Array(0)
  expect(new ShortDecoder().decode(bytes)).toStrictEqual(value)
  expect(new ShortEncoder().encode([value, value], 1, undefined)).toBeUndefined()
})

test('values around the limit of short ones arrive whole', () => {
  for (let length = 490; length < 520; length++) {
    for (const value of [
      ['x'.repeat(length), 1.5],
      ['x'.repeat(length - 90), '日'.repeat(31)],
      ['ä'.repeat(length >> 1)],
    ])
      expect(roundTrip(value)).toEqual(value)
  }
})

test('a short object keeps a property named `constructor`', () => {
  expect(isSame(roundTrip({ constructor: 1 }), { constructor: 1 })).toBe(true)
})

test('a getter of a short object may encode another value', () => {
  const value = {
    first: 'a',
    get second() {
      return codec.encode({ other: 'text' }).length
    },
  }
  expect(roundTrip(value)).toEqual({ first: 'a', second: value.second })
})

test('a value that cannot be read is refused with UNSERIALIZABLE, and the codec still works', () => {
  const detached = new Uint8Array(8)
  structuredClone(detached.buffer, { transfer: [detached.buffer] })
  const { proxy, revoke } = Proxy.revocable({}, {})
  revoke()
  const throwing = {
    get name(): string {
      throw new Error('mine')
    },
  }
  const own = new ValueCodec()
  for (const value of [throwing, [throwing], detached, { detached }, proxy])
    expect(() => own.encode(value)).toThrow(expect.objectContaining({ code: 'UNSERIALIZABLE' }))
  expect(own.decode(own.encode({ name: 'ann' }))).toEqual({ name: 'ann' })
})

test.each([
  ['bigints', () => Array.from({ length: 20 }, () => 1n << 800n)],
  ['bigints in an array with a hole', () => Object.assign([], { 1: 1n << 16_000n })],
  ['patterns', () => [new RegExp('x'.repeat(2000))]],
])('the size of %s is checked before they are encoded', (_, value) => {
  expect(() => codec.encode(value(), 1000)).toThrow(/at most 1000 bytes, got at least/)
})

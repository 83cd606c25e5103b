import { EventEmitter } from 'node:events'
import { runInNewContext, runInThisContext } from 'node:vm'
import { beforeEach, describe, expect, test } from 'vitest'
import { JsonValues } from '../../../../src/adapter/shared/value/json-value.ts'
import { ValueCodec } from '../../../../src/base/value/codec.ts'
import { LossCheck } from '../../../../src/base/value/loss-check.ts'
import { pack, unpack } from '../../../../src/integration/socket.io/format.ts'
import { WebSessions } from '../../../../src/integration/store/sessions.ts'
import { openWorld } from '../../api/entity/world.ts'
import { Money } from './money.ts'

let warnings: string[]
let losses: LossCheck
let codec: ValueCodec
beforeEach(() => {
  warnings = []
  losses = new LossCheck((message) => warnings.push(message))
  codec = new ValueCodec(undefined, undefined, { losses })
})

describe.each([
  ['a short value', runInThisContext, 1],
  ['a long value', runInThisContext, Buffer.alloc(600)],
  ['a value that needs a table', runInThisContext, -0],
  ['a value of another realm', runInNewContext, 1],
])('in %s', (_, run: (code: string) => unknown, beside) => {
  const around = (code: string) => ({ list: [run(`(${code})`)], beside })

  test.each([
    'new class A { #a = 1; a() { return this.#a } }',
    'new class A extends class { #ä = 1; get a() { return this.#ä } } {}',
    'new class A { #a = 1; static of(a) { return a.#a } }',
    'new class A { a() { return secrets.get(this) } }',
    'new class A { a() { return __classPrivateFieldGet(this, _A_a, "f") } }',
    'new class A { a() { return __privateGet(this, _a) } }',
    'new class A { a = { b() {} } }',
    'new class A { b = 1; #a = 1; a() { return this.#a } }',
    'new class A { b = 1; [Symbol.for("a")] = 1; get a() { return 1 } }',
    'new class A { b = 1; constructor() { Object.defineProperty(this, "_a", { value: 1 }) } a() {} }',
    'new class A extends Map { b = 1 }',
    'new class A extends Date { zone = 1 }',
    'new class A extends Uint8Array { b = 1 }(2)',
    'new class A extends Array { #a; a() { return this.#a } }',
    'new class A extends Error { code = 1; #a; a() { return this.#a } }',
  ])('`%s` is refused with its path, its class and a remedy', (code) => {
    expect(() => codec.encode(around(code))).toThrow(/^value.list\[0\], of class A, .* (plain data|`toJSON\(\)`)/)
  })

  test.each([
    ['new class{b=1;a(){return e(this,t)}}', 'private fields'],
    ['new class A { b = 1; toJSON() { throw 1 } }', 'toJSON'],
    ['new class A { get a() { throw 1 } }', 'getter `a`'],
    ['new class A { a() {} }', 'any state'],
    ['{ a: 1, [Symbol("gt")]: 5 }', 'Symbol(gt)'],
    ['Object.assign([], { [Symbol("gt")]: 5 })', 'Symbol(gt)'],
    ['Object.defineProperty({ a: 1 }, "b", { value: 1 })', '`b`'],
    ['Object.create({ a: 1 })', 'inherited property `a`'],
    ['Object.assign(new Error("m"), { code: 1 })', '`code`'],
    ['Object.defineProperty(new Error("m"), "issues", { value: [] })', '`issues`'],
  ])('`%s` keeps its bytes, and causes one warning', (code, what) => {
    const value = around(code)
    for (const _time of [1, 2]) expect(codec.encode(value)).toEqual(codec.unchecked.encode(value))
    expect(warnings).toEqual([expect.stringContaining(what)])
    expect(warnings[0]).toContain('value.list[0], of class')
  })

  test.each([
    'new class A {}',
    'new class A { a = "b.#c"; #b() {} b() { [].map(this.#b) } }',
    'new class PostgresInterval { toISO() {} }',
    'Object.defineProperty({ a: 1 }, "__esModule", { value: true })',
    'new class A { a = "#fff"; static #n; static n() { return this.#n } #b() {} b() { this.#b() } }',
    'new class A { constructor() { Reflect.set(this, "a", 1) } }',
    '{ get a() { return 1 } }',
    '[new Date(5), /a/, new Set([{}]), new class extends Map {}, new TypeError("m"), new Int8Array(2), Object.create(null)]',
  ])('`%s` keeps its bytes without a warning', (code) => {
    expect([codec.encode(around(code)), warnings]).toEqual([codec.unchecked.encode(around(code)), []])
  })
})

test.each([
  [new Map([['a', new Set([new Money()])]]), "value.get('a').values()"],
  [new Error('m', { cause: new Money() }), 'value.cause'],
  [[new URL('a:b')], 'value[0]'],
  [new URLSearchParams('a=b'), 'value'],
  [new AbortController(), 'value'],
])('%s is refused at %s', (value, path) => {
  expect(() => codec.encode(value)).toThrow(expect.objectContaining({ code: 'UNSERIALIZABLE', details: { path } }))
})

test('a warning does not prevent a later refusal', () => {
  codec.lenient.encode(new Money())
  expect(() => codec.encode(new Money())).toThrow("values: 'json'")
})

test.each([
  ['({ a: 1 })', 'Object.defineProperty({ a: 1 }, "toJSON", { value() {} })'],
  ['({ a: 1n })', 'Object.defineProperty({ a: 1n }, "b", { get() {} })'],
  ['({})', '({ [Symbol("gt")]: 5 })'],
  ['[]', 'Object.defineProperty([], "toJSON", { value() {} })'],
  ['new Date(5)', 'Object.defineProperty(new Date(5), "zone", { get() {} })'],
  ['new Error("m")', 'Object.assign(new Error("m"), { status: 1 })'],
  ['new Uint8Array(1)', 'new class A extends Uint8Array { toJSON() {} }(1)'],
])('after many of `%s`, a single `%s` causes a warning', (usual, odd) => {
  const value: unknown = runInThisContext(usual)
  for (let n = 0; n < 1100; n++) codec.encode(value)
  codec.encode(runInThisContext(odd))
  expect(warnings).toHaveLength(1)
})

test('classes with the same name cause a warning each, unless their source is the same', () => {
  for (const field of ['a', 'b', 'b']) codec.encode(runInThisContext(`new class t { ${field} = 1; toJSON() {} }`))
  expect(warnings).toHaveLength(2)
})

test("the warning names an error's code, and the reason of an abort causes none", () => {
  codec.encode([AbortSignal.abort().reason, Object.assign(new Error('m'), { length: 1, code: 2 })])
  expect(warnings).toEqual([expect.stringContaining('`code`')])
})

test('symbols are still found in a frequent shape', () => {
  for (let n = 0; n < 2000; n++) codec.encode({ n })
  for (let n = 0; n < 251; n++) codec.encode({ n, [Symbol('s')]: 1 })
  expect(warnings).toHaveLength(1)
})

test("JSON's rules refuse bigints, cycles and lost content, which a lenient codec only reports", () => {
  const json = codec.for({ values: 'json' })
  const cycle: unknown[] = []
  cycle.push(cycle)
  expect(() => json.encode({ a: [1n] })).toThrow('value.a[0]')
  expect(() => json.encode(cycle)).toThrow(expect.objectContaining({ code: 'UNSERIALIZABLE' }))
  for (const code of ['new Set([1])', 'new Map()', 'new class A { b = 1; #a = 1; a() { return this.#a } }'])
    expect(() => json.encode({ a: runInThisContext(code) })).toThrow(/^value.a, of class .* in JSON/)
  expect(json.decode(json.lenient.encode({ a: new Set([1]), b: undefined }))).toStrictEqual({ a: {} })
  expect(warnings).toEqual([expect.stringContaining('value.a, of class Set')])
})

test.each([new Map(), Object.assign([1], { total: 7 })])('the JSON of drivers refuses %o with its path', (part) => {
  expect(() => new JsonValues().toJson(codec.encode({ a: [part] }))).toThrow(/^value.a\[0\] .*\((Map|Array)/)
})

test('the marks of libraries and the tag of a plain object refuse nothing', () => {
  class Cart extends EventEmitter {
    readonly a = 1
  }
  for (const value of [
    Object.assign(new Cart(), { [Symbol.for('immer-draftable')]: true }),
    { a: 1, [Symbol.toStringTag]: 'Module' },
  ])
    expect(codec.decode(codec.encode(value))).toMatchObject({ a: 1 })
})

test('JSON leaves out the hidden properties of an instance, unless a getter may show them', () => {
  const json = codec.for({ values: 'json' })
  const instance = (member: string): unknown =>
    runInThisContext(`Object.defineProperty(new class A { b = 1; ${member}() {} }, 'req', { value: {} })`)
  expect([json.decode(json.encode(instance('save'))), warnings]).toEqual([{ b: 1 }, []])
  expect(() => json.encode(instance('get a'))).toThrow('`req` in JSON')
})

test('Socket.IO keeps dates and bytes of another realm, and warns of an emptied set', () => {
  const sent: unknown = runInNewContext('[new Date(5), new ArrayBuffer(1), new Set([1])]')
  expect([unpack(pack(sent, losses)), warnings.length]).toEqual([[new Date(5), Buffer.of(0), {}], 1])
})

test('a store of sessions refuses a set that it would empty', async () => {
  const session = { cookie: {}, roles: new Set([1]), price: new Money() }
  await expect(new WebSessions(openWorld().open(), {}, 'sessions').set('a', session)).rejects.toThrow('value.roles')
})

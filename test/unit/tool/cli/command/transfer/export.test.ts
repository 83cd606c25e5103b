import { describe, expect, test, vi } from 'vitest'
import { defineMap, defineQueue, defineTopic } from '../../../../../../src/entry/index.ts'
import { FakeTerminal } from '../../fake-terminal.ts'

const VALUES: readonly unknown[] = [
  null,
  { nothing: undefined },
  -0,
  Number.NaN,
  9007199254740993n,
  'text \u0000 \ud800',
  new Date(0),
  new Map([[{ a: 1 }, new Set([1])]]),
  new Float64Array([1.5]),
  new Uint8Array([1, 2, 3]),
  { bytes: new Uint8Array([1]) },
  { $date: 'not a date' },
  /a+/gi,
  Object.assign(new TypeError('no', { cause: 1 })),
]

/** Exports a dataset from one terminal, and imports it in another. */
async function transfer(dataset: string, from: FakeTerminal): Promise<FakeTerminal> {
  const to = new FakeTerminal()
  expect(await from.run(`export ${dataset}`)).toBe(0)
  to.stdin = from.out.map((line) => `${line}\n`).join('')
  expect(await to.run(`import ${dataset}`)).toBe(0)
  expect(to.out).toEqual([`${from.out.length} imported`])
  return to
}

describe('troupe export and import', () => {
  test('a map that was exported and imported has the same keys and values, also those that JSON lacks', async () => {
    const terminal = new FakeTerminal()
    const things = defineMap('things')
    for (const [at, value] of VALUES.entries()) await terminal.troupe.map(things).set(`key ${at}`, value)
    const copy = await transfer('map things', terminal)
    for (const [at, value] of VALUES.entries()) {
      expect((await copy.troupe.map(things).get(`key ${at}`))?.value).toStrictEqual(value)
    }
  })

  test('an export prints many lines at once, and all lines before a record that it cannot export', async () => {
    const terminal = new FakeTerminal()
    const map = terminal.troupe.map(defineMap('m'))
    const keys = Array.from({ length: 200 }, (_, at) => `k${1000 + at}`)
    await map.setMany(keys.map((key) => [key, 'x'.repeat(500)]))
    await map.set('z', Object.assign([1], { member: 2 }))
    const print = vi.spyOn(terminal, 'print')
    expect(await terminal.run('export map m')).toBe(1)
    expect(terminal.errors[0]).toContain("cannot export the key 'z'")
    expect(terminal.out.map((line) => JSON.parse(line).key)).toEqual(keys)
    expect(print).toHaveBeenCalledTimes(2)
  })

  test('an imported queue delivers the messages of a key in the old order, with headers, priority and time', async () => {
    const terminal = new FakeTerminal()
    const jobs = defineQueue('jobs')
    const at = Date.now() + 3_600_000
    await terminal.troupe.queue(jobs).send('first', { key: 'k', headers: { a: 'b' } })
    await terminal.troupe.queue(jobs).send('second', { key: 'k' })
    await terminal.troupe.queue(jobs).send('urgent', { priority: 7 })
    await terminal.troupe.queue(jobs).send('later', { at })
    const copy = await transfer('queue jobs', terminal)
    const messages = []
    for (const state of ['waiting', 'delayed'] as const) {
      for await (const message of copy.troupe.queue(jobs).peek({ state })) messages.push(message)
    }
    const facts = messages.map(({ value, key, headers, priority }) => ({ value, key, headers, priority }))
    expect(facts).toHaveLength(4)
    expect(facts.filter(({ key }) => key === 'k')).toEqual([
      { value: 'first', key: 'k', headers: { a: 'b' }, priority: 0 },
      { value: 'second', key: 'k', headers: {}, priority: 0 },
    ])
    expect(facts).toContainEqual({ value: 'urgent', key: '', headers: {}, priority: 7 })
    expect(Math.round((messages.at(-1)?.dueAt ?? 0) / 1000)).toBe(Math.round(at / 1000))
  })

  test('an imported message keeps its own attempts and backoff', async () => {
    const terminal = new FakeTerminal()
    const jobs = defineQueue('jobs')
    const retry = { first: 500, factor: 1.5, most: 9000, jitter: 0.25 }
    await terminal.troupe.queue(jobs).send(1, { key: 'k', maxAttempts: 2, retry, headers: { a: 'b' } })
    await terminal.troupe.queue(jobs).send(2, { key: 'k', maxAttempts: Number.POSITIVE_INFINITY, retry: 0 })
    const found = []
    for await (const { headers } of (await transfer('queue jobs', terminal)).troupe.queue(jobs).peek())
      found.push(headers)
    expect(found).toEqual([
      { a: 'b', 'troupe-max-attempts': '2', 'troupe-retry': '500 1.5 9000 0.25' },
      { 'troupe-max-attempts': '2147483647', 'troupe-retry': '0 1 0 0' },
    ])
  })

  test('an imported topic has the records of each key in the old order', async () => {
    const terminal = new FakeTerminal()
    const orders = terminal.troupe.topic(defineTopic('orders'))
    for (let at = 0; at < 600; at++) await orders.publish(at, { key: `k${at % 2}`, headers: { n: `${at}` } })
    const copy = await transfer('topic orders', terminal)
    await copy.run('export topic orders')
    const odd = copy.out.map((line) => JSON.parse(line)).filter(({ key }) => key === 'k1')
    expect(odd.map(({ value }) => value)).toEqual(Array.from({ length: 300 }, (_, at) => 2 * at + 1))
    expect(odd[0]).toEqual({ key: 'k1', headers: { n: '1' }, value: 1 })
  })

  test('an export stops at a value that JSON Lines cannot represent and names its key; --skip leaves it out', async () => {
    const terminal = new FakeTerminal()
    const holes = [1]
    holes[2] = 3
    await terminal.troupe.map(defineMap('things')).set('a hole', holes)
    await terminal.troupe.map(defineMap('things')).set('fine', 1)
    expect(await terminal.run('export map things')).toBe(1)
    expect(terminal.errors[0]).toContain(
      `UNSERIALIZABLE: cannot export the key 'a hole', because it has a value that JSON Lines cannot represent`,
    )
    expect(await terminal.run('export map things --skip')).toBe(0)
    expect(terminal.out).toEqual(['{"key":"fine","value":1}'])
    expect(terminal.errors[0]).toMatch(/^troupe: left out the key 'a hole', because it has a value .* holes$/)
  })

  test('an export of a queue refuses flows, which are messages that wait for child messages, because a copy would lose the connection', async () => {
    const terminal = new FakeTerminal()
    const pages = defineQueue('pages')
    await terminal.troupe.queue(defineQueue('books')).sendFlow('book', (children) => {
      children.send(pages, 'page')
    })
    expect(await terminal.run('export queue books')).toBe(1)
    expect(terminal.errors[0]).toContain('belongs to a flow')
    expect(await terminal.run('export queue pages')).toBe(1)
  })

  test.each([
    ['{"key":"a"}', `line 2: a line must be an object with the member "value", got an object`],
    ['[1]', `line 2: a line must be an object with the member "value", got an array`],
    ['{"key":"a","valeu":1,"value":2}', `line 2: a line cannot have the member 'valeu'; did you mean 'value'?`],
    ['{"key":"a","value":{"$date":"soon"}}', 'line 2: the member $date must be a time such as'],
    ['{"key":"a","value":9007199254740993}', 'line 2: a JSON number cannot hold 9007199254740993 exactly'],
    ['{"value":1}', 'line 2: a line must have the member "key"'],
    ['{"key"', 'line 2 must be JSON'],
  ])(
    'an import refuses the line %s, and writes none of the lines that were read together with it',
    async (bad, message) => {
      const terminal = new FakeTerminal()
      terminal.stdin = `{"key":"first","value":1}\n${bad}\n`
      expect(await terminal.run('import map things')).toBe(2)
      expect(terminal.errors[0]).toContain(message)
      await terminal.run('maps')
      expect(terminal.out).toEqual(['there are no maps'])
    },
  )

  test('after an import has met a record that the cluster refuses, it says which lines were not sent', async () => {
    const terminal = new FakeTerminal()
    terminal.stdin = '{"value":1}\n{"value":2,"priority":10}\n{"value":3}\n'
    expect(await terminal.run('import queue jobs')).toBe(2)
    expect(terminal.errors[0]).toContain('these lines were not sent: 2, all after 3')
  })
})

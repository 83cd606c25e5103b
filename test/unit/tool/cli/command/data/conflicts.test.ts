import { expect, test } from 'vitest'
import { defineMap } from '../../../../../../src/api/data/map/map.ts'
import { FakeTerminal } from '../../fake-terminal.ts'

test('`troupe conflicts` lists the values of each key in conflict, and `troupe settle` replaces them', async () => {
  const terminal = new FakeTerminal()
  const notes = terminal.troupe.map(defineMap<string>('notes', { consistency: 'eventual', merge: 'keep-both' }))
  await notes.set('a', 'one')
  await notes.set('a', 'two')
  await notes.set('b', 'three')
  expect(await terminal.run('conflicts notes')).toBe(0)
  const lines = terminal.out.join('\n').split('\n')
  expect(lines.map((line) => line.split('\t').filter((_, at) => at !== 1))).toEqual([
    ['a', 'two'],
    ['a', 'one'],
    ['1 key in conflict'],
  ])
  expect(await terminal.run('settle notes b both')).toBe(1)
  expect(terminal.errors).toEqual(["'b' has no conflict in notes"])
  expect(await terminal.run('settle notes a both')).toBe(0)
  expect((await notes.get('a'))?.values).toEqual(['both'])
  expect(await terminal.run('conflicts notes')).toBe(0)
  expect(terminal.out).toEqual(['0 keys in conflict'])
})

test.each(['eventual', 'paxos'])(
  'the command line writes, lists, exports and imports %s maps if `--kind` names them',
  async (kind) => {
    const terminal = new FakeTerminal()
    expect(await terminal.run(`map set flags dark on --kind ${kind}`)).toBe(0)
    expect(await terminal.run(`map get flags dark --kind ${kind}`)).toBe(0)
    expect(terminal.out).toEqual(['on'])
    expect(await terminal.run('map get flags dark --kind strong')).toBe(1)
    await terminal.run('maps --json')
    expect(JSON.parse(terminal.out[0] ?? '')).toEqual({ name: 'flags', keys: 1, kind })
    await terminal.run(`export map flags --kind ${kind}`)
    expect(terminal.out).toEqual(['{"key":"dark","value":"on"}'])
    terminal.stdin = '{"key":"light","value":7}'
    expect(await terminal.run(`import map copies --kind ${kind}`)).toBe(0)
    await terminal.run(`map scan copies --kind ${kind}`)
    expect(terminal.out).toEqual(['light\t7'])
    expect(await terminal.run(`map delete flags dark --kind ${kind}`)).toBe(0)
    await terminal.run('maps')
    expect(terminal.out.join()).not.toContain('flags')
    expect(await terminal.run('map get flags dark --kind weak')).not.toBe(0)
  },
)

test('an export and an import keep all values of a key, and `troupe map get` says that there are several', async () => {
  const terminal = new FakeTerminal()
  const mapOf = (name: string) => terminal.troupe.map(defineMap(name, { consistency: 'eventual', merge: 'keep-both' }))
  for (const value of [1, 1, new Date(0)]) await mapOf('notes').set('a', value)
  await mapOf('copy').set('a', 'replaced')
  await terminal.run('export map notes --kind eventual')
  terminal.stdin = terminal.out.join('\n')
  expect(await terminal.run('import map copy --kind eventual')).toBe(0)
  expect((await mapOf('copy').get('a'))?.values).toEqual([new Date(0), 1, 1])
  const newest = terminal.troupe.map(defineMap('copy', { consistency: 'eventual', merge: 'last-writer-wins' }))
  expect((await newest.get('a'))?.value).toEqual(new Date(0))
  expect(await terminal.run('import map strong')).not.toBe(0)
  await terminal.run('map get notes a --kind eventual')
  expect(terminal.errors).toEqual([expect.stringContaining('3 values in conflict')])
})

test.each([{ consistency: 'eventual', merge: 'keep-both' }, { consensus: 'paxos' }, { placement: 'shop' }])(
  'no command takes a map with %j for an empty one of the same name',
  async (options) => {
    const terminal = new FakeTerminal()
    await terminal.troupe.map(defineMap('carts', options as object)).set('a', 1)
    const maps = await terminal.troupe.cluster.maps()
    terminal.stdin = '{"key":"c","value":3}\n'
    for (const line of ['map set carts b 2', 'import map carts', 'map delete carts a', 'map delete carts b'])
      expect(await terminal.run(line)).toBe(0)
    await terminal.run('export map carts')
    expect(terminal.out).toEqual(['{"key":"c","value":3}'])
    expect(await terminal.troupe.cluster.maps()).toEqual(maps)
  },
)

test('`--kind strong` keeps the placement of a map, and an eventually consistent write prints no revision', async () => {
  const terminal = new FakeTerminal()
  await terminal.run('map set users@shop ann 1 --kind strong')
  expect(await terminal.troupe.cluster.maps()).toMatchObject([{ name: 'users@shop' }])
  await terminal.run('map set online ann 1 --kind eventual')
  expect(terminal.out).toEqual(['written'])
})

import { expect, test } from 'vitest'
import { defineMap } from '../../../../../../src/entry/index.ts'
import { FakeTerminal } from '../../fake-terminal.ts'

async function read(stdin: string, flags: string, kind = 'queue') {
  const terminal = Object.assign(new FakeTerminal(), { stdin })
  const code = await terminal.run(`import ${kind} jobs --dry-run --format csv ${flags}`.trim())
  return { code, values: terminal.out.map((line) => JSON.parse(line).value), said: terminal.errors.join('\n') }
}

test.each<[string, string, unknown[]]>([
  ['ann@a.org\nvalue\n', '--columns value', ['ann@a.org', 'value']],
  ['1,5;2,5\n', '--columns a,b --typed a,b --separator ;', [{ a: 1.5, b: 2.5 }]],
  ['a;b\nann;1,5\n', '--typed b', [{ a: 'ann', b: 1.5 }]],
  ['a;b, net\nann;1,5\n', '--header-line 1 --separator ;', [{ a: 'ann', 'b, net': '1,5' }]],
  [',age\nann,7\n', '--header-line 1 --columns name,age', [{ name: 'ann', age: '7' }]],
  ['a;b\n12.000;1.234,5\n', '--typed a,b', [{ a: 12_000, b: 1234.5 }]],
  ['KEY,value\nann,7\n', '--typed VALUE', [7]],
  ['id,min;max\n1,2;3\n', '--key id --separator ,', [{ id: '1', 'min;max': '2;3' }]],
  ['id,zip,a,b\n1,01234,"1,2",1.234\n', '--key id', [{ id: '1', zip: '01234', a: '1,2', b: '1.234' }]],
  ['value,Value\n1,2\n', '--plain --typed Value', [{ value: '1', Value: 2 }]],
  ['key;value\na;1.234\nb;-1.234.567,5\nc;1\u202f234,5\nd;1,5E+3', '--typed value', [1234, -1234567.5, 1234.5, 1500]],
  [`key,value\na,"1,234"\nb,"12,34,567.5"\nc,1'234.5\nd,"[1,2]"`, '--typed value', [1234, 1234567.5, 1234.5, [1, 2]]],
  ['key;value\na;1,234\nb;1.234', '--typed value --decimal comma', [1.234, 1234]],
])('an import reads %j with %s, and has no doubt', async (text, flags, values) => {
  expect(await read(text, flags)).toEqual({ code: 0, values, said: '' })
})

test.each<[string, string, unknown, string]>([
  ['Ann,Rome\nBob,Oslo\n', '', { Ann: 'Bob', Rome: 'Oslo' }, 'line 1 counts as the header (Ann,Rome): if it is data'],
  ['land,2026\nde,7\n', '', { land: 'de', 2026: '7' }, 'line 1 counts as the header'],
  ['0,label\n5,cat\n', '--key 0', { 0: '5', label: 'cat' }, 'line 1 counts as the header'],
  ['tool,1.2.0\nnpm,9.8.1\n', '', { tool: 'npm', '1.2.0': '9.8.1' }, 'line 1 counts as the header'],
  [',0,1\n0,a,b\n', '', { 0: 'a', 1: 'b' }, 'the first column has no name'],
  ['Key,Value\nann,7\n', '', { Key: 'ann', Value: '7' }, 'give --header-line 1 --columns key,value'],
  ['Priority,Value\nhigh,7\n', '', { Priority: 'high', Value: '7' }, 'each row counts as a plain object'],
  ['A,B\n1,2\n', '--columns a,b', { a: '1', b: '2' }, 'line 1 has the names of --columns'],
  [',name\n0,Ann\n', '', { name: 'Ann' }, 'the first column has no name, and is left out'],
])('an import of %j names its guess', async (text, flags, value, note) => {
  expect(await read(text, flags)).toEqual({ code: 0, values: [value], said: expect.stringContaining(note) })
})

test.each([
  ['ann@a.org\nbob@b.org\n', '', "'ann@a.org' looks like data: name the columns with --columns"],
  ['1001,2026-03-04\n1002,2026-03-05\n', '', "'2026-03-04' looks like data"],
  ['Ann,ann@a.org\nBob,bob@b.org\n', '', "'ann@a.org' looks like data"],
  ['1,2,3\n', '--columns a,b', '--columns has no name for column 3'],
  ['a,b;c\n', '--columns x,y', "both ',' and ';' can separate the cells: choose one with --separator"],
  ['a\tb, net\nann\t1,5\n', '', "both ',' and 'tab' can separate the cells"],
  [',age\nann,7\n', '', 'give --header-line 1 and name all columns with --columns'],
  ['Id,ID\n1,2\n', '--key id', "'id' can be 'Id' or 'ID'"],
  ['a;b\n1,234;x\n', '--typed a', "line 2 has '1,234', which can be 1234 or 1.234: give --decimal"],
  ['a;b\n1.234;x\n', '--typed a', 'which can be 1.234 or 1234: give --decimal'],
  [
    'a;b\n1.5;1,5\n',
    '--typed a,b',
    "the column 'b' in line 2 has '1,5', but '1.5' in line 2 was read with a decimal point",
  ],
  ['a;b\n1,5;x\n1.5;y\n', '--typed a', "line 3 has '1.5', but '1,5' in line 2 was read with a decimal comma"],
  [`a,b\n${'1.234,x\n'.repeat(200)}"1,5",x\n`, '--typed a', "'1.234' in line 2 was read with a decimal point"],
  ['a;b\n1.5;x\n', '--typed a --decimal comma', 'but --decimal is comma'],
  ['a;b\n1,2,3;x\n', '--typed a', "must be JSON, got '1,2,3'"],
  ['a;b\n9.007.199.254.740.993;x\n', '--typed a', 'cannot hold'],
])('an import stops at an ambiguity, and names it (%#)', async (text, flags, cause) => {
  expect(await read(text, flags)).toMatchObject({ code: 2, said: expect.stringContaining(cause) })
})

test.each([
  ['KEY,Value', '7'],
  ['Key,VALUE.Age', { Age: '7' }],
  ['key,Value', { key: 'ann', Value: '7' }],
])('an import into a map finds the key under the header %s', async (header, value) => {
  expect(await read(`${header}\nann,7`, '', 'map')).toMatchObject({ code: 0, values: [value] })
})

test('an import reads the numbers and texts of an export exactly', async () => {
  const [terminal, value] = [new FakeTerminal(), { a: 1.234, A: '1.234,5', b: -1e-7, 'ann@a.org': 'bob@b.org' }]
  await terminal.troupe.map(defineMap('users')).set('1', value)
  await terminal.run('export map users --format csv')
  expect(await read(terminal.out.join('\n'), '--typed a,b')).toEqual({ code: 0, values: [value], said: '' })
})

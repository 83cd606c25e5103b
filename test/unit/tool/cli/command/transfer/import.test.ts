import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import { afterAll, describe, expect, test } from 'vitest'
import { defineMap, defineQueue } from '../../../../../../src/entry/index.ts'
import { FakeTerminal } from '../../fake-terminal.ts'

const folder = mkdtempSync(join(tmpdir(), 'troupe-import-'))
afterAll(() => rmSync(folder, { recursive: true }))

const USERS = [
  { id: '007', name: 'Müller, "Ann"', note: 'one\ntwo; three' },
  { id: '8', name: 'Bob', note: '' },
]
const table = (separator = ',', end = '\n'): string =>
  [['id', 'name', 'note'], ['007', '"Müller, ""Ann"""', '"one\ntwo; three"'], ['8', 'Bob', ''], []]
    .map((cells) => cells.join(separator))
    .join('\n')
    .replaceAll('\n', end)

function fileWith(name: string, content: string | Uint8Array): string {
  writeFileSync(join(folder, name), content)
  return join(folder, name)
}

async function valuesOf(terminal: FakeTerminal): Promise<unknown[]> {
  const values = []
  for await (const { value } of terminal.troupe.map(defineMap('users')).scan()) values.push(value)
  return values
}

describe('troupe import', () => {
  test.each<[string, string | Buffer]>([
    ['CSV', table()],
    ['CSV with semicolons and the line ends of Windows', table(';', '\r\n')],
    ['CSV with the line ends of old Macs', table('|', '\r')],
    ['CSV with tabs in UTF-16', Buffer.from(`\ufeff${table('\t', '\r\n')}`, 'utf16le')],
    ['CSV with blanks after its commas', table(', ')],
    ['CSV that names its separator', `sep=:\n${table(':')}`],
    ['CSV with a title and empty rows', `Users, by id;;\n;;\n\n${table(';')};;\n\n`],
    ['CSV that was joined from two files', table().replace('\n8,', '\n\ufeffid,name,note\n8,')],
    ['CSV without empty cells at the ends of rows', table().replace('Bob,\n', 'Bob')],
    ['JSON Lines', USERS.map((user) => `${JSON.stringify(user)}\r\n\r\n`).join('')],
    ['an array in one line', JSON.stringify(USERS)],
    ['an indented array', `\ufeff${JSON.stringify(USERS, null, 2)}\n`],
    ['indented objects', USERS.map((user) => JSON.stringify(user, null, '\t')).join('\n')],
  ])('an import reads plain objects from %s, however the bytes are divided', async (_, content) => {
    const bytes = Buffer.from(content)
    for (const stdin of [
      [bytes],
      [bytes.subarray(0, 4), ...Array.from(bytes.subarray(4), (byte) => Buffer.of(byte))],
    ]) {
      const terminal = Object.assign(new FakeTerminal(), { stdin })
      expect(await terminal.run('import map users --key id')).toBe(0)
      expect(await valuesOf(terminal)).toEqual(USERS)
    }
  })

  test('an import reads a long decimal bigint, as version 0.4.0 has exported it', async () => {
    const $bigint = `-${'9'.repeat(10_001)}`
    const record = { key: 'a', value: [{ $bigint }, { $object: { $bigint } }] }
    const terminal = Object.assign(new FakeTerminal(), { stdin: [Buffer.from(JSON.stringify(record))] })
    expect(await terminal.run('import map users')).toBe(0)
    expect(await valuesOf(terminal)).toEqual([[BigInt($bigint), { $bigint }]])
  })

  test.each<[string, string | Buffer, string]>([
    ['a.csv', 'id,name\n1,Ann\n2,"Bob\n3,Eve\n', 'the row in line 3 has a quote that is not closed'],
    ['a.csv', 'id,name\n1,Ann\n2,Bob,x\n', "the header in line 1 has no name for column 3, in which line 3 has 'x'"],
    ['a.csv', 'id,name\n1,Ann\nSource: sales\n', 'has 2 columns, but line 3 has only one'],
    ['a.csv', 'id,name\n1,Ann\n,Total\n', "line 3: its key 'id' must be a number, or a text that is not empty"],
    ['a.csv', 'id,name,name\n1,Ann,Lee\n', "has the name 'name' twice"],
    ['a.csv', 'ids,name\n1,Ann\n', "has no member or column 'id'; did you mean 'ids'?"],
    ['a.csv', Buffer.from('id,name\n1,Ann\n2,René\n', 'latin1'), "a.csv is not UTF-8 after '2,Ren'"],
    ['a.xlsx', 'PK\u0003\u0004', 'is a workbook or a ZIP file: save its sheet as CSV'],
    ['a.json.gz', gzipSync('[]'), 'is compressed'],
    ['a.json', '[{"id":1},\n{"id":2}', 'the JSON array that begins in line 1 has no end'],
    ['a.json', '[{"id":1},\n{"id":2} {"id":3}]', 'element 2 must be JSON'],
    ['a.json', '[{"id":1}]\nnull', "line 2 has 'null' outside of the JSON array"],
    ['a.jsonl', '[{"id":1}]\n[{"id":2}]', 'line 2 begins a second JSON array'],
    ['a.json', '{\n"users": [{"id":1}]\n}', "line 1 has no member or column 'id'"],
    ['a.jsonl', `${'{"id":1}\n'.repeat(9000)}{"id":`, 'line 9001 must be JSON'],
  ])('an import refuses a malformed file, names the cause, and writes nothing (%#)', async (name, content, cause) => {
    const terminal = new FakeTerminal()
    expect(await terminal.run(['import', 'map', 'users', fileWith(name, content), '--key', 'id'])).toBe(2)
    expect(terminal.errors[0]).toContain(cause)
    expect(await valuesOf(terminal)).toEqual([])
  })

  test('--typed reads numbers and truth values, and refuses other texts', async () => {
    const terminal = new FakeTerminal()
    terminal.stdin = 'key;age;isAdmin\nann;7.5;TRUE\nbob;;false\n'
    expect(await terminal.run('import map users --typed age,isAdmin')).toBe(0)
    expect(await valuesOf(terminal)).toEqual([
      { key: 'ann', age: 7.5, isAdmin: true },
      { key: 'bob', age: null, isAdmin: false },
    ])
    terminal.stdin = 'key;age\nann;7 kg\n'
    expect(await terminal.run('import map users --typed age')).toBe(2)
    expect(terminal.errors[0]).toContain("the column 'age' in line 2 must be JSON, got '7 kg'")
  })

  test('an import does not guess whether an object with "value" among plain objects is a record', async () => {
    const terminal = new FakeTerminal()
    terminal.stdin = '{"valeu":1}\n{"value":2}\n'
    expect(await terminal.run('import queue jobs')).toBe(2)
    expect(terminal.errors[0]).toContain('line 2 has the member "value", unlike the first line: add --plain')
    expect(await terminal.run('import queue jobs --plain')).toBe(0)
    expect((await terminal.troupe.queue(defineQueue('jobs')).stats()).waiting).toBe(2)
  })

  test('--dry-run prints the records without a cluster, and names the lines that it takes for a title', async () => {
    const terminal = new FakeTerminal()
    terminal.stdin = 'Mails of May\n\nto,constructor\nann,x\n'
    expect(await terminal.run('import queue mails --dry-run')).toBe(0)
    expect(terminal.out).toEqual(['{"value":{"to":"ann","constructor":"x"}}'])
    expect(terminal.errors).toEqual(['troupe: the header is in line 3; the lines above it are left out'])
    expect(terminal.connectedTo).toEqual([])
  })

  test('an import reports repeated keys and a last row that looks like a sum, and finds a key in capitals', async () => {
    const terminal = new FakeTerminal()
    terminal.stdin = 'LAND,sales\nde,1\nde,2\nTotal,3\n'
    expect(await terminal.run('import map sales --key land')).toBe(0)
    expect(terminal.errors).toEqual([
      'troupe: line 4 counts as a record, although it looks like the sum of the others',
      'troupe: a later record replaces an earlier one with the same key, 1 time',
    ])
  })

  test.each([
    ['[-1,2]', '', [-1, 2]],
    ['[true,false]', '', [true, false]],
    ['[null,1]', '', [null, 1]],
    ['["a",1]\n["b"]', ' --format jsonl', [['a', 1], ['b']]],
  ])('an import reads the values of %j%s', async (stdin, flags, values) => {
    const terminal = Object.assign(new FakeTerminal(), { stdin })
    await terminal.run(`import queue jobs --dry-run${flags}`)
    expect(terminal.out.map((line) => JSON.parse(line).value)).toEqual(values)
  })

  test.each([
    ['key,value\nann,1\nkey,value\n', 'line 3 repeats the header, and is left out'],
    [
      'Exported:,May\n\nid,name\n1,Ann\n',
      'line 1 counts as the header (Exported:,May): if it is data, name the columns with --columns; if it is a title, give --header-line',
    ],
  ])('an import says where it has guessed the header (%#)', async (stdin, note) => {
    const terminal = Object.assign(new FakeTerminal(), { stdin })
    expect(await terminal.run('import queue jobs --dry-run')).toBe(0)
    expect(terminal.errors).toEqual([`troupe: ${note}`])
  })

  test('an import finds the header of a large table that arrives at once', { tags: 'long' }, async () => {
    const terminal = Object.assign(new FakeTerminal(), { stdin: `a,b\r1,2,3\r${'1,2\r'.repeat(140_000)}` })
    expect(await terminal.run('import queue jobs --dry-run')).toBe(2)
    expect(terminal.errors.at(-1)).toContain('the header in line 1 has no name for column 3')
  })

  test('an import and an export pass long runs of blanks and line ends in linear time', { tags: 'long' }, async () => {
    const text = `x${' '.repeat(300_000)}y${'\n'.repeat(20)}z`
    const terminal = Object.assign(new FakeTerminal(), {
      stdin: `key,value\nann,"${text}"\nbob,${text.split('\n')[0]}\n`,
    })
    expect(await terminal.run('import map users')).toBe(0)
    await terminal.troupe.map(defineMap('users')).set('eve', '\n'.repeat(300_000))
    expect(await terminal.run('export map users --format csv')).toBe(0)
    expect(terminal.out[1] === `"ann","${text}"`).toBe(true)
  })

  test('in a terminal, an import and an export show a bar with the total, and in a log nothing', async () => {
    const terminal = new FakeTerminal()
    const words = ['import', 'map', 'users', fileWith('users.csv', table()), '--key', 'id']
    await terminal.run(words)
    expect(terminal.progress).toEqual([])
    terminal.drawsProgress = true
    await terminal.run(words)
    expect(terminal.progress).toContain('[##########----------]  50%  1 of 2 imported')
    await terminal.run('export map users')
    expect(terminal.progress[0]).toBe('[##########----------]  50%  1 of 2 exported')
  })
})

describe('troupe export --format csv', () => {
  test('a text that a spreadsheet would compute gets an apostrophe, which an import removes', async () => {
    const terminal = new FakeTerminal()
    const texts = ['=1+1', '+1', '-1', '@A1', '\t=1', ' =1', "'=1", "'tis", 'a;=1', 'a",=1']
    const value = Object.fromEntries(texts.map((text) => [text, text]))
    await terminal.troupe.map(defineMap('users')).set('=key', { ...value, sum: -1 })
    expect(await terminal.run('export map users --format csv')).toBe(0)
    expect(terminal.out[0]).toMatch(/^\ufeff"key","value\.=1\+1",/)
    expect(terminal.out[1]).toBe(`"'=key","'=1+1","'+1","'-1","'@A1","'\t=1","' =1","''=1","'tis","a;'=1","a"",=1",-1`)
    const copy = Object.assign(new FakeTerminal(), { stdin: terminal.out.join('\n') })
    expect(await copy.run('import map users --typed sum')).toBe(0)
    expect((await copy.troupe.map(defineMap('users')).get('=key'))?.value).toEqual({ ...value, sum: -1 })
  })

  test('a spreadsheet that splits at semicolons finds no formula within a text', async () => {
    const terminal = new FakeTerminal()
    const text = `a;=1+1;b\n=2;"=3";'=4; -5;x`
    await terminal.troupe.map(defineMap('users')).set('ann', text)
    await terminal.run('export map users --format csv')
    expect(terminal.out[1]).toBe(`"ann","a;'=1+1;b\n'=2;'""=3"";''=4;' -5;x"`)
    const copy = Object.assign(new FakeTerminal(), { stdin: terminal.out.join('\n') })
    await copy.run('import map users')
    expect(await valuesOf(copy)).toEqual([text])
  })

  test('the table has a column for each member of any value, and JSON for nested values', async () => {
    const terminal = new FakeTerminal()
    const users = terminal.troupe.map(defineMap('users'))
    await users.setMany(Object.entries({ a: { age: 7 }, b: { tags: ['x'] }, c: 'text' }))
    await terminal.run('export map users --format csv')
    expect(terminal.out).toEqual([
      '\ufeff"key","value.age","value.tags","value"',
      '"a",7,,',
      '"b",,"[""x""]",',
      '"c",,,"text"',
    ])
  })
})

test.each(['export map usrs', 'map scan usrs', 'map clear usrs --yes', 'map delete-many usrs a', 'conflicts usrs'])(
  '`troupe %s` reports that the map has no keys, and suggests a name',
  async (line) => {
    const terminal = new FakeTerminal()
    await terminal.troupe.map(defineMap('users')).set('ann', 1)
    expect(await terminal.run(line)).toBe(0)
    expect(terminal.errors).toEqual(["troupe: the map 'usrs' has no keys; did you mean 'users'?"])
  },
)

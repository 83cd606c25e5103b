import { describe, expect, test } from 'vitest'
import { defineMap } from '../../../../../src/api/data/map/map.ts'
import { defineQueue } from '../../../../../src/api/message/queue.ts'
import { FakeTerminal } from '../fake-terminal.ts'

const utf16 = (text: string): Buffer => Buffer.from(`\ufeff${text}`, 'utf16le')

async function valuesOf(terminal: FakeTerminal, queue: string): Promise<unknown[]> {
  const values: unknown[] = []
  for await (const { value } of terminal.troupe.queue(defineQueue(queue)).peek()) values.push(value)
  return values.sort((a, b) => (String(a) < String(b) ? -1 : 1))
}

describe('a value from standard input', () => {
  test('`troupe` decodes text in UTF-16 before it is stored', async () => {
    const terminal = new FakeTerminal()
    terminal.stdin = [utf16('Grüße')]
    expect(await terminal.run('map set m k -')).toBe(0)
    expect((await terminal.troupe.map(defineMap('m')).get('k'))?.value).toBe('Grüße')
  })

  test('`troupe` reads text in Windows-1252 only with --encoding', async () => {
    const terminal = new FakeTerminal()
    terminal.stdin = [Buffer.from('caf\xe9', 'latin1')]
    expect(await terminal.run('map set m k -')).toBe(2)
    expect(terminal.errors[0]).toContain("standard input is not UTF-8 after 'caf'")
    expect(terminal.errors[0]).toContain('--encoding')
    expect(await terminal.run('map set m k - --encoding windows-1252')).toBe(0)
    expect((await terminal.troupe.map(defineMap('m')).get('k'))?.value).toBe('café')
  })

  test('`troupe` reads JSON with a byte order mark, and refuses JSON with a number that would be rounded', async () => {
    const terminal = new FakeTerminal()
    terminal.stdin = '\ufeff{"a":1}\r\n'
    expect(await terminal.run('map set m k - --json-value')).toBe(0)
    expect((await terminal.troupe.map(defineMap('m')).get('k'))?.value).toEqual({ a: 1 })
    expect(await terminal.run('map set m k {"id":9007199254740993} --json-value')).toBe(2)
    expect(terminal.errors[0]).toContain('a JSON number cannot hold 9007199254740993 exactly: put the number in quotes')
  })
})

describe('queue send --lines', () => {
  test.each([
    ['line ends of Windows and blank lines', [Buffer.from('a\r\n\r\n  \r\nb\r\n')]],
    ['line ends of old Macs', [Buffer.from('a\rb')]],
    ['a byte order mark', [Buffer.from('\ufeffa\nb\n')]],
    ['UTF-16', [utf16('a\r\nb')]],
    ['parts that end within a line', [utf16('a\r\nb').subarray(0, 5), utf16('a\r\nb').subarray(5)]],
  ])('`queue send --lines` reads input with %s', async (_, chunks) => {
    const terminal = new FakeTerminal()
    terminal.stdin = chunks
    expect(await terminal.run('queue send q --lines')).toBe(0)
    expect(terminal.out).toEqual(['2 sent'])
    expect(await valuesOf(terminal, 'q')).toEqual(['a', 'b'])
  })

  test("the error of `queue send --lines` for an invalid line has the line's number, and says which lines were sent", async () => {
    const terminal = new FakeTerminal()
    terminal.stdin = ['1\n\n', '2\n', '3\n{\n', '5\n'].map((text) => Buffer.from(text))
    expect(await terminal.run('queue send q --lines --json-value')).toBe(2)
    expect(terminal.errors[0]).toMatch(
      /line 5 must be JSON, got '{'.*; the lines before 4 were sent: go on with line 4/,
    )
    expect(await valuesOf(terminal, 'q')).toEqual([1, 2])
  })

  test("the error of `queue send --lines` for a line that is not UTF-8 has the line's number", async () => {
    const terminal = new FakeTerminal()
    terminal.stdin = [Buffer.from('one\ncaf\xe9\n', 'latin1')]
    expect(await terminal.run('queue send q --lines')).toBe(2)
    expect(terminal.errors[0]).toContain("line 2 of standard input is not UTF-8 after 'caf'")
    expect(terminal.errors[0]).toContain('no line was sent')
  })

  test('the error for a wrong byte names its line also if the part begins within a character', async () => {
    const terminal = new FakeTerminal()
    terminal.stdin = ['a\r', '\n\xc3', '\xa9\r\ncaf\xe9\n'].map((text) => Buffer.from(text, 'latin1'))
    expect(await terminal.run('queue send q --lines')).toBe(2)
    expect(terminal.errors[0]).toContain("line 3 of standard input is not UTF-8 after 'caf'")
  })

  test('if a queue is full, the error of `queue send --lines` lists the lines that were not sent', async () => {
    const terminal = new FakeTerminal()
    await terminal.troupe.queue(defineQueue('small', { limit: 3 })).send('0')
    terminal.stdin = '1\n2\n3\n4\n5\n'
    expect(await terminal.run('queue send small --lines')).toBe(1)
    expect(terminal.errors[0]).toMatch(/FULL: .*; these lines were not sent: 3-5, all after 5/)
    expect(await valuesOf(terminal, 'small')).toEqual(['0', '1', '2'])
  })
})

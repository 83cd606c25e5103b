/** An import counts the parts of a record before it builds them. */

import { expect, test } from 'vitest'
import { required } from '../../../../../../src/base/assert.ts'
import { IMPORT_COMMANDS } from '../../../../../../src/tool/cli/command/transfer/import-commands.ts'
import { readRecords } from '../../../../../../src/tool/cli/command/transfer/import-source.ts'
import { parseCommandLine } from '../../../../../../src/tool/cli/line/command-line.ts'
import { FakeTerminal } from '../../fake-terminal.ts'

/** Returns the number of records in each batch. */
async function batchesOf(kind: string, text: string, ...options: readonly string[]): Promise<readonly number[]> {
  const command = required(
    IMPORT_COMMANDS.find(({ name }) => name === `import ${kind}`),
    'the command',
  )
  async function* bytes(): AsyncGenerator<Uint8Array> {
    yield Buffer.from(text)
  }
  const reading = { fields: new Set(['value']), onNote: () => {} }
  const { batches } = await readRecords(parseCommandLine(command, ['a', ...options]), { name: 'file', bytes }, reading)
  const sizes: number[] = []
  for await (const records of batches) sizes.push(records.length)
  return sizes
}

// The records lack their end, so only a check before `JSON.parse` can name the limit.
test.each([
  ['map', '[[]],'.repeat(600_000), '1100000 arrays and objects'],
  ['topic', '0,'.repeat(2_200_000), '2200000 items'],
])('a record for a %s with more parts than a value can have is refused unparsed', async (kind, items, limit) => {
  await expect(batchesOf(kind, `{"value":[${items}`, '--format', 'jsonl')).rejects.toThrow(limit)
})

test('a message may have more items than a value', { tags: 'long' }, async () => {
  expect(await batchesOf('queue', `{"value":[${'0,'.repeat(2_300_000)}0]}`)).toContain(1)
})

test('a row may have 16,384 cells, and no more', { tags: 'long' }, async () => {
  expect(await batchesOf('map', `id,text\nk${','.repeat(16_383)}\n`)).toContain(1)
  await expect(batchesOf('map', `id,text\nk${','.repeat(16_384)}\n`)).rejects.toThrow('at most 16384 cells')
})

test.each([
  ['an array in one line', `[${'{},'.repeat(30_000)}{}]`, 10_000],
  [
    'short rows below a wide header',
    `${Array.from({ length: 5000 }, (_, at) => `c${at}`).join()}\n${'a,b\n'.repeat(50)}`,
    20,
  ],
])('the records of %s come in small batches', { tags: 'long' }, async (_, text, most) => {
  expect(Math.max(...(await batchesOf('map', text)))).toBe(most)
})

test('a message can have a text with millions of escapes', { tags: 'long' }, async () => {
  expect(await batchesOf('queue', `[{"value":["${'\\n'.repeat(9_000_000)}",1234567890123456]}]`)).toContain(1)
})

test('a value with the 129 levels that version 0.5.0 stored is imported and exported, but no deeper one', async () => {
  const record = (levels: number): string => `{"key":"k","value":${'['.repeat(levels)}${']'.repeat(levels)}}`
  const terminal = new FakeTerminal()
  terminal.stdin = record(129)
  expect(await terminal.run('import map m')).toBe(0)
  expect([await terminal.run('export map m'), terminal.out]).toEqual([0, [record(129)]])
  terminal.stdin = record(130)
  await terminal.run('import map m')
  expect(terminal.errors.join()).toContain('128 levels')
})

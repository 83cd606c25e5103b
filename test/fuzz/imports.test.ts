import { expect, test } from 'vitest'
import { required } from '../../src/base/assert.ts'
import { IMPORT_COMMANDS } from '../../src/tool/cli/command/transfer/import-commands.ts'
import { readRecords } from '../../src/tool/cli/command/transfer/import-source.ts'
import { parseCommandLine, UsageError } from '../../src/tool/cli/line/command-line.ts'
import { fuzz } from './fuzzer.ts'
import { ALL_FORMS, CSV_WORDS, JSON_WORDS } from './words.ts'

const FIELDS = new Set(['key', 'value', 'expiresAt', 'others', 'headers', 'at'])
const RECORD = `{"key":"a","value":${ALL_FORMS},"others":[{"$regexp":["a+","i"]}],"expiresAt":"2031-12-24T18:00Z"}`
const SHORT = '{"key":"b","value":1}'
const USERS = [{ id: 1, name: 'A "n" n' }, { id: 'b' }]

test.each([
  ['JSON Lines', '', JSON_WORDS, [`${RECORD}\n${SHORT}\r\n`, `${SHORT}\n`, `[${SHORT},${SHORT}]`]],
  ['plain objects', '--key id', JSON_WORDS, [JSON.stringify(USERS, null, 1), '{\n"id":1\n}\n{"id":2}']],
  ['a table', '--key id', CSV_WORDS, ['Title;;\n\nid;name;note\n1;"A ""n""\nn";x\n2;b\n', 'sep=|\nid|a\n1|2\n']],
  ['numbers', '--key id --typed n', CSV_WORDS, ['id;n\n1;1.234,5\n2;TRUE\n3;"[1]"\n', ',id,n\n0,a,"1,234.5"\n']],
  ['an exported table', '', CSV_WORDS, ['"key","value.a","headers","at"\n"k","\'=1","{}","2031-12-24T18:00Z"\n']],
])('a damaged file with %s gives records or a clear error', async (name, options, words, texts) => {
  const line = parseCommandLine(required(IMPORT_COMMANDS[0], 'a command'), `users ${options}`.trim().split(' '))
  const parse = async (input: Buffer): Promise<unknown> => {
    async function* bytes(): AsyncGenerator<Uint8Array> {
      const step = 1 + (input.length >> 1)
      for (let at = 0; at < input.length; at += step) yield input.subarray(at, at + step)
    }
    let last: unknown
    const { batches } = await readRecords(line, { name: 'file', bytes }, { fields: FIELDS, onNote: () => {} })
    for await (const records of batches) last = records.at(-1) ?? last
    return last
  }
  const samples = texts.map((text) => Buffer.from(text))
  expect(await fuzz(400, { name, samples, words, parse, isRefusal: (error) => error instanceof UsageError })).toEqual(
    [],
  )
})

import { expect, test } from 'vitest'
import { ByteReader } from '../../src/base/binary/bytes.ts'
import { TroupeError } from '../../src/base/error.ts'
import { BLANKS, findingsOf } from './fuzzer.ts'

test.each<[string, (reader: ByteReader) => unknown, string]>([
  ['an error without a code', (reader) => reader.u8() === 3 && JSON.parse(reader.text()), 'SyntaxError'],
  ['the code INTERNAL', (reader) => reader.text() && Promise.reject(new TroupeError('INTERNAL', 'oh')), 'oh'],
  ['a buffer of the size that the input claims', (reader) => new ArrayBuffer(reader.u32() >>> 4), 'bytes of memory'],
  ['that it never gets past the first check', () => undefined, 'the same outcome'],
])('the fuzzer reports %s', async (name, read, finding) => {
  const findings = await findingsOf({ name, samples: BLANKS, parse: (input) => read(new ByteReader(input)) }, 500)
  expect(findings).toContainEqual(expect.stringContaining(finding))
})

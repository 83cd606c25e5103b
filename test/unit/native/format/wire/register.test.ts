import { expect, test } from 'vitest'
import { ByteReader, ByteWriter } from '../../../../../src/base/binary/bytes.ts'
import { REGISTER_LIMIT_BYTES } from '../../../../../src/base/limit.ts'
import {
  type RegisterCall,
  readRegisterCall,
  writeRegisterCall,
} from '../../../../../src/native/format/wire/register.ts'

function received(call: Partial<RegisterCall>, bytes = 1): RegisterCall {
  const writer = new ByteWriter()
  const change = { type: 'set', value: new Uint8Array(bytes), ifRevision: undefined } as const
  writeRegisterCall(writer, { map: 'flags', key: 'a', change, waitMs: 1, ...call })
  return readRegisterCall(new ByteReader(writer.take()))
}

test('a node refuses calls for Paxos registers that no client of Troupe sends', () => {
  expect(received({}, REGISTER_LIMIT_BYTES).change).toMatchObject({ type: 'set' })
  expect(() => received({}, REGISTER_LIMIT_BYTES + 1)).toThrow('at most 65536 bytes, got 65537')
  // The node keeps its own identity as an acceptor under this key.
  expect(() => received({ map: '', key: 'life' })).toThrow('must name a map')
  expect(() => received({ map: 'a\0b' })).toThrow('must name a map')
  expect(() => received({ key: 'x'.repeat(4097) })).toThrow('4096')
  const skipping = (after: number) => ({ type: 'delete', ifRevision: 0, rounds: { after, until: after + 1 } }) as const
  expect(received({ change: skipping(2 ** 42) }).change).toEqual(skipping(2 ** 42))
  expect(() => received({ change: skipping(2 ** 43) })).toThrow('may skip the rounds up to')
})

import { pack, unpack } from 'msgpackr'
import { expect, test } from 'vitest'
import { packBody, unpackBody } from '../../../../src/adapter/redis/packing.ts'

/** Packs a body as Redis does: a short map, with strings for bytes. */
function packed(fields: Readonly<Record<string, string | number>>): Buffer {
  const entries = Object.entries(fields)
  return Buffer.concat([Buffer.of(0x80 + entries.length), ...entries.flat().map((each) => Buffer.from(pack(each)))])
}

test.each([0, 1, 31, 32, 255, 256, 65_535, 65_536])('the driver for Redis reads a payload of %i bytes', (length) => {
  const payload = 'p'.repeat(length)
  const body = unpackBody(packed({ lane: 'key', payload, ttl: '5', key: 'größe', headers: 'h' }))
  const texts = [body.key, Buffer.from(body.headers).toString(), Buffer.from(body.payload).toString()]
  expect(texts).toEqual(['größe', 'h', payload])
})

test('the driver for Redis writes the body of a message without a key as MessagePack', () => {
  expect(unpack(packBody(Buffer.from('h'), Buffer.from('p')))).toEqual({ key: '', headers: 'h', payload: 'p' })
})

test('the driver for Redis refuses a body with other values than strings', () => {
  expect(() => unpackBody(packed({ key: 7 }))).toThrow(expect.objectContaining({ code: 'DATA_DAMAGED' }))
})

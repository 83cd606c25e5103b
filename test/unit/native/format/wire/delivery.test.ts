import { expect, test } from 'vitest'
import { ByteReader, ByteWriter } from '../../../../../src/base/binary/bytes.ts'
import {
  readDelivery,
  writeDelivery,
  writeLosses,
  writeSentId,
} from '../../../../../src/native/format/wire/delivery.ts'

const TOKEN = 2 ** 32 + 1
const EMPTY_BODY = new Uint8Array(8)

function delivered(leaseMs: number, sentId?: number): ByteReader {
  const writer = new ByteWriter()
  if (sentId !== undefined) writeSentId(writer, sentId)
  writeDelivery(writer, { id: 7, leaseMs, time: 5, key: 'k', body: EMPTY_BODY }, { token: TOKEN, attempt: 1 })
  return new ByteReader(writer.take())
}

test('a client refuses a message with a lease of 0 ms, because it would have to extend the lease without a pause', () => {
  expect(readDelivery(delivered(1))).toMatchObject({ token: TOKEN, id: 7, leaseMs: 1, key: 'k' })
  expect(() => readDelivery(delivered(0))).toThrow(expect.objectContaining({ code: 'DATA_DAMAGED' }))
})

test('a delivery has the message id that `send` returned, even if the consumer settles the message under another id', () => {
  expect(readDelivery(delivered(1))).toMatchObject({ token: TOKEN, id: 7, sentId: 7 })
  expect(readDelivery(delivered(1, 5))).toMatchObject({ token: TOKEN, id: 7, sentId: 5 })
})

test('a message that must run alone has the number 2 on the wire, which is all that workers of 0.5.0 look for', () => {
  const written = (losses: number): number | undefined => {
    const writer = new ByteWriter()
    writeLosses(writer, losses)
    return writer.take().at(-1)
  }
  expect([1, 2, 3].map(written)).toEqual([1, 3, 2])
})

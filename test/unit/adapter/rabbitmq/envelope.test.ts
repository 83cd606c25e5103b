import type { AsyncMessage } from 'rabbitmq-client'
import { describe, expect, test } from 'vitest'
import { continued, Envelopes } from '../../../../src/adapter/rabbitmq/envelope.ts'
import { ValueCodec } from '../../../../src/base/value/codec.ts'

const ADDRESS = { exchange: '', routingKey: 'q' }
const codec = new ValueCodec()
const envelopes = new Envelopes('troupe')

function received(message: Partial<AsyncMessage>): AsyncMessage {
  return {
    consumerTag: 'c',
    deliveryTag: 1,
    redelivered: false,
    exchange: '',
    routingKey: 'q',
    body: Buffer.from(''),
    rawBody: Buffer.from(''),
    ...message,
  }
}

describe('messages in RabbitMQ', () => {
  test('a message arrives with the key, payload and headers that were sent', () => {
    const message = { key: 'k', payload: codec.encode(new Map([[1, 2]])), headers: { colour: 'red' } }
    const { envelope, body } = envelopes.pack(message, ADDRESS)
    const { id, key, payload, headers, attempt, sentAt } = envelopes.unpack(received({ ...envelope, body }))
    const wanted = { id: envelope.messageId, key: 'k', headers: { colour: 'red' }, attempt: 1 }
    expect({ id, key, headers, attempt }).toEqual(wanted)
    expect(Date.now() - sentAt).toBeLessThan(60_000)
    expect(codec.decode(payload)).toEqual(new Map([[1, 2]]))
  })

  test('a message that the RabbitMQ driver sends again keeps its id, key and headers, and loses the headers that RabbitMQ has added', () => {
    const message = { key: 'k', payload: codec.encode('a'), headers: { colour: 'red' } }
    const { envelope, body } = envelopes.pack(message, ADDRESS)
    const headers = { ...envelope.headers, 'x-death': [{ count: 1 }], 'x-delivery-count': 3 }
    const first = received({ ...envelope, correlationId: 'order 7', headers, body })
    const again = continued(first, '1', { attempt: 2, error: Buffer.from('{}') }, ADDRESS)
    expect(again.envelope).toMatchObject({ messageId: '1', correlationId: 'order 7' })
    expect(again.envelope.headers).not.toHaveProperty('x-death')
    expect(again.envelope.headers).not.toHaveProperty('x-delivery-count')
    const second = envelopes.unpack(received({ ...again.envelope, body: again.body }))
    expect(second).toMatchObject({ id: '1', key: 'k', attempt: 2, headers: { colour: 'red' } })
  })

  test('the first attempt to handle a dead letter from RabbitMQ has the number 1 again', () => {
    const message = received({ messageId: '1', headers: { 'x-troupe-attempt': 5 } })
    const { envelope, body } = continued(message, '1', { death: 'attempts', error: Buffer.from('{}') }, ADDRESS)
    expect(envelopes.unpack(received({ ...envelope, body })).attempt).toBe(1)
  })

  test('a message that another program has sent to RabbitMQ without an id gets the same id at each delivery', () => {
    const message = received({ body: { from: 'Java' }, contentType: 'application/json' })
    expect(envelopes.unpack(message).id).toBe(envelopes.unpack(message).id)
  })

  test('a text of another program in RabbitMQ that is no UTF-8 arrives as its bytes', () => {
    const { payload } = envelopes.unpack(received({ body: Buffer.from('é', 'latin1'), contentType: 'text/plain' }))
    expect(codec.decode(payload)).toEqual(Uint8Array.of(0xe9))
  })

  test('a message that the RabbitMQ driver sends again does not go to the queues of its header CC again', () => {
    const { envelope } = continued(received({ headers: { CC: ['audit'] } }), '1', { attempt: 2 }, ADDRESS)
    expect(envelope.headers).not.toHaveProperty('CC')
  })

  test.each(['CC', 'BCC', 'a'.repeat(256)])(
    'the header name %s is refused, because RabbitMQ would not carry it',
    (name) => {
      const message = { key: '', payload: codec.encode('a'), headers: { [name]: 'other' } }
      expect(() => envelopes.pack(message, ADDRESS)).toThrow(expect.objectContaining({ code: 'INVALID_ARGUMENT' }))
    },
  )
})

import { expect, test } from 'vitest'
import { JsonValues } from '../../../../src/adapter/shared/value/json-value.ts'
import { decodeMessage } from '../../../../src/adapter/sqs/message-format.ts'

test('a binary attribute of another program in SQS becomes a header', () => {
  const MessageAttributes = { sign: { DataType: 'Binary', BinaryValue: Uint8Array.of(97, 0xff) } }
  expect(decodeMessage({ Body: '1', MessageAttributes }, new JsonValues()).headers).toEqual({ sign: 'a\u{10feff}' })
})

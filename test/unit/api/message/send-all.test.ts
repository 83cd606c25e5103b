import { expect, test } from 'vitest'
import { sendAll } from '../../../../src/api/message/send-all.ts'
import { TroupeError } from '../../../../src/base/error.ts'

const WORDS = { noun: 'messages', verb: 'send', participle: 'sent', item: 'id' } as const

function sendingAll(send: (value: number) => Promise<{ id: number }>): Promise<unknown> {
  const prepare = async (value: number) => ({ value, payload: new Uint8Array(1) })
  return sendAll([1, 2, 3], { prepare, wait: (message) => message, send: ({ value }) => send(value), words: WORDS })
}

test('after an abort, `sendAll` says which messages were sent before', async () => {
  const reason = new DOMException('the user has left', 'AbortError')
  const sending = sendingAll((value) => (value < 3 ? Promise.resolve({ id: value }) : Promise.reject(reason)))
  await expect(sending).rejects.toMatchObject({
    code: 'OUTCOME_UNKNOWN',
    details: { sent: [1, 2] },
    cause: reason,
  })
})

test('after an abort, `sendAll` says that nothing was sent only if that is certain', async () => {
  const reason = new DOMException('the user has left', 'AbortError')
  const unknown = new TroupeError('OUTCOME_UNKNOWN', 'aborted while under way')
  await expect(sendingAll((value) => Promise.reject(value === 2 ? unknown : reason))).rejects.toBe(unknown)
  await expect(sendingAll(() => Promise.reject(reason))).rejects.toBe(reason)
})

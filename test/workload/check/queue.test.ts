import { describe, expect, test } from 'vitest'
import {
  checkQueue,
  type DeathRecord,
  type DeliveryRecord,
  type QueueEvent,
  type QueuePromises,
  type SendRecord,
} from './queue.ts'

const PROMISES: QueuePromises = { order: 'key', maxAttempts: 3, clocksLie: false, lagMs: 0, isQuiet: false }

const send = (content: string, id: string | undefined, more: Partial<SendRecord> = {}): SendRecord => ({
  type: 'send',
  content,
  key: 'k',
  deduplication: '',
  delayMs: 0,
  after: undefined,
  invokedAt: 0,
  returnedAt: 1,
  outcome: 'ok',
  id,
  isDuplicate: false,
  ...more,
})

const delivery = (content: string, id: string, token: number, more: Partial<DeliveryRecord> = {}): DeliveryRecord => ({
  type: 'delivery',
  id,
  content,
  key: 'k',
  token,
  attempt: 1,
  at: 10 * token,
  leaseMs: 1000,
  end: 'acknowledged',
  settledAt: 10 * token + 5,
  asked: 'acknowledge',
  ...more,
})

const death = (content: string, id: string, more: Partial<DeathRecord> = {}): DeathRecord => ({
  type: 'death',
  id,
  content,
  reason: 'attempts',
  attempts: 3,
  ...more,
})

const LOST = { end: 'fenced', asked: 'acknowledge' } as const
const RETRIED = { end: 'retried', asked: 'retry' } as const
const NEXT_TERM = 2 ** 32
const check = (history: QueueEvent[], promises: Partial<QueuePromises> = {}) =>
  checkQueue(history, { ...PROMISES, ...promises }).join('\n')

describe('checkQueue accepts', () => {
  const cases: readonly (readonly [string, QueueEvent[]])[] = [
    ['a message that is delivered once', [send('a', '0.1'), delivery('a', '0.1', 1)]],
    ['a missing message whose send has an unknown outcome', [send('a', undefined, { outcome: 'unknown' })]],
    [
      'a delivered message whose send has an unknown outcome',
      [send('a', undefined, { outcome: 'unknown' }), delivery('a', '0.1', 1)],
    ],
    ['a dead letter', [send('a', '0.1'), death('a', '0.1')]],
    [
      'a second delivery after a lost lease',
      [send('a', '0.1'), delivery('a', '0.1', 1, LOST), delivery('a', '0.1', 2)],
    ],
    [
      'an acknowledgement of unknown outcome without a further delivery',
      [send('a', '0.1'), delivery('a', '0.1', 1, { end: 'unknown' })],
    ],
    [
      'a key that waits for the retry of its oldest message',
      [
        send('a', '0.1'),
        send('b', '0.2', { invokedAt: 2, returnedAt: 3 }),
        delivery('a', '0.1', 1, RETRIED),
        delivery('a', '0.1', 2, { attempt: 2 }),
        delivery('b', '0.2', 3),
      ],
    ],
    [
      'a message of a key after a dead letter of this key',
      [send('a', '0.1'), send('b', '0.2'), delivery('a', '0.1', 1, LOST), death('a', '0.1'), delivery('b', '0.2', 2)],
    ],
    [
      'a duplicate with the id of the first message',
      [
        send('a', '0.1', { deduplication: 'x' }),
        send('b', '0.1', { deduplication: 'x', isDuplicate: true }),
        delivery('a', '0.1', 1),
      ],
    ],
  ]
  test.each(cases)('after a simulation, the checker of queues accepts %s', (_, history) => {
    expect(check(history)).toBe('')
  })
})

describe('checkQueue reports', () => {
  const cases: readonly (readonly [string, RegExp, QueueEvent[]])[] = [
    ['an accepted message that is never delivered', /never delivered/, [send('a', '0.1')]],
    [
      'a message that was not settled and is gone',
      /not settled, and is gone/,
      [send('a', '0.1'), delivery('a', '0.1', 1, RETRIED)],
    ],
    ['a message that nobody sent', /nobody sent/, [delivery('a', '0.1', 1)]],
    [
      'a message whose send failed',
      /had failed/,
      [send('a', undefined, { outcome: 'failed' }), delivery('a', '0.1', 1)],
    ],
    [
      'two messages from one send',
      /delivered both as 0.1 and as 0.2/,
      [send('a', undefined, { outcome: 'unknown' }), delivery('a', '0.1', 1), delivery('a', '0.2', 2)],
    ],
    [
      'a message with two different contents',
      /delivered as/,
      [send('a', '0.1'), delivery('a', '0.1', 1, LOST), delivery('b', '0.1', 2)],
    ],
    [
      'two acknowledgements of one message',
      /settled 2 times/,
      [send('a', '0.1'), delivery('a', '0.1', 1), delivery('a', '0.1', NEXT_TERM)],
    ],
    [
      'a delivery after the acknowledgement',
      /delivered again after it was settled/,
      [send('a', '0.1'), delivery('a', '0.1', 1), delivery('a', '0.1', NEXT_TERM, LOST)],
    ],
    [
      'one token for two messages',
      /under one token/,
      [send('a', '0.1'), send('b', '0.2'), delivery('a', '0.1', 1), delivery('b', '0.2', 1)],
    ],
    [
      'a message of a key that overtakes a retry',
      /overtook/,
      [
        send('a', '0.1'),
        send('b', '0.2'),
        delivery('a', '0.1', 1, RETRIED),
        delivery('b', '0.2', 2),
        delivery('a', '0.1', 3, { attempt: 2 }),
      ],
    ],
    [
      'two messages of a key at once',
      /delivered before 0.1 was settled/,
      [send('a', '0.1'), send('b', '0.2'), delivery('a', '0.1', 1, { settledAt: 500 }), delivery('b', '0.2', 2)],
    ],
    [
      'messages of a key in another order than their sends',
      /has a lower id/,
      [
        send('a', '0.2'),
        send('b', '0.1', { invokedAt: 2, returnedAt: 3 }),
        delivery('b', '0.1', 1),
        delivery('a', '0.2', 2),
      ],
    ],
    [
      'messages of a key in another order than the calls of one program',
      /b overtook a, which was sent before/,
      [
        send('b', '0.1', { after: send('a', '0.2') }),
        send('a', '0.2'),
        delivery('b', '0.1', 1),
        delivery('a', '0.2', 2),
      ],
    ],
    ['too many attempts', /attempt 4 of 3/, [send('a', '0.1'), delivery('a', '0.1', 1, { attempt: 4 })]],
    [
      'a retry that does not count as an attempt',
      /attempt 1 after 1 retries/,
      [send('a', '0.1'), delivery('a', '0.1', 1, RETRIED), delivery('a', '0.1', 2)],
    ],
    [
      'a dead letter with too few attempts',
      /dead after 2 of 3/,
      [send('a', '0.1'), death('a', '0.1', { attempts: 2 })],
    ],
    [
      'an acknowledged message that is a dead letter',
      /acknowledged and is dead/,
      [send('a', '0.1'), delivery('a', '0.1', 1), death('a', '0.1')],
    ],
    [
      'a delayed message that is delivered too early',
      /with a delay of 500/,
      [send('a', '0.1', { delayMs: 500 }), delivery('a', '0.1', 1)],
    ],
    [
      'two messages under one deduplication id',
      /has the deduplication id x/,
      [
        send('a', '0.1', { deduplication: 'x' }),
        send('b', '0.2', { deduplication: 'x' }),
        delivery('a', '0.1', 1),
        delivery('b', '0.2', 2),
      ],
    ],
  ]
  test.each(cases)('after a simulation, the checker of queues reports %s', (_, reason, history) => {
    expect(check(history)).toMatch(reason)
  })

  test('without faults, checkQueue reports a second delivery during the lease of the first', () => {
    const history = [send('a', '0.1'), delivery('a', '0.1', 1, LOST), delivery('a', '0.1', 2)]
    expect(check(history, { isQuiet: true })).toMatch(/with two consumers at once/)
    expect(check([send('a', '0.1'), delivery('a', '0.1', 1, LOST), delivery('a', '0.1', 200)], { isQuiet: true })).toBe(
      '',
    )
  })

  test('checkQueue ignores delays if clocks were set wrong', () => {
    const history = [send('a', '0.1', { delayMs: 500 }), delivery('a', '0.1', 1)]
    expect(check(history, { clocksLie: true })).toBe('')
  })
})

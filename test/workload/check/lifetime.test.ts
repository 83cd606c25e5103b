import { describe, expect, test } from 'vitest'
import { checkLifetimes } from './lifetime.ts'
import type {
  LifeDeath,
  LifeDelivery,
  LifeEvent,
  LifePromises,
  LifeRedrive,
  LifeSend,
  LifetimeKind,
} from './lifetime-events.ts'

const send = (content: string, invokedAt: number, more: Partial<LifeSend> = {}): LifeSend => ({
  type: 'send',
  content,
  key: 'k',
  name: 'n',
  delayMs: 0,
  ttlMs: Number.POSITIVE_INFINITY,
  invokedAt,
  returnedAt: invokedAt + 1,
  outcome: 'ok',
  id: undefined,
  isDuplicate: false,
  ...more,
})
const delivery = (id: string, content: string, at: number, more: Partial<LifeDelivery> = {}): LifeDelivery => ({
  type: 'delivery',
  id,
  content,
  at,
  asked: 'acknowledge',
  askedAt: at + 1,
  answeredAt: at + 2,
  end: 'ok',
  ...more,
})
const death = (id: string, content: string, at: number, reason = 'expired'): LifeDeath => ({
  type: 'death',
  id,
  content,
  at,
  reason,
})

const redrive = (invokedAt: number, more: Partial<LifeRedrive> = {}): LifeRedrive => ({
  type: 'redrive',
  ids: undefined,
  reason: undefined,
  limit: 10,
  seen: 1,
  invokedAt,
  returnedAt: invokedAt + 1,
  count: 1,
  ...more,
})

const judge = (kind: LifetimeKind, history: readonly LifeEvent[], more: Partial<LifePromises> = {}): string =>
  checkLifetimes(history, {
    kind,
    windowMs: 0,
    limit: 2,
    shards: 1,
    clocksLie: false,
    lagMs: 0,
    isQuiet: true,
    ...more,
  }).join('; ')

describe('checkLifetimes accepts', () => {
  const good: readonly (readonly [string, LifetimeKind, readonly LifeEvent[]])[] = [
    [
      'a message that was replaced',
      'replace',
      [
        send('a', 0, { id: '0.1' }),
        delivery('0.1', 'a', 2, { end: 'fenced', askedAt: 50, answeredAt: 51 }),
        send('b', 5, { id: '0.1', isDuplicate: true }),
        delivery('0.1', 'b', 9),
      ],
    ],
    [
      'a message that replaced a concurrent one although its own send began first',
      'replace',
      [
        send('b', 0, { id: '0.1', isDuplicate: true, returnedAt: 5 }),
        send('a', 1, { id: '0.1' }),
        delivery('0.1', 'b', 9),
      ],
    ],
    [
      'two concurrent replacements of a message, of which the first to be sent replaced the other',
      'replace',
      [
        send('c', 0, { id: '0.1', isDuplicate: true, returnedAt: 20 }),
        send('b', 1, { id: '0.1', isDuplicate: true, returnedAt: 25 }),
        send('a', 2, { id: '0.1', returnedAt: 25 }),
        delivery('0.1', 'c', 30),
      ],
    ],
    [
      'a message with the due time of a replaced one, if the send in between got no answer',
      'replace',
      [
        send('a', 0, { id: '0.1', delayMs: 100 }),
        send('b', 5, { outcome: 'unknown', returnedAt: Number.POSITIVE_INFINITY, delayMs: 5000 }),
        send('c', 9, { id: '0.3', isDuplicate: true, delayMs: 5000 }),
        delivery('0.3', 'c', 100),
      ],
    ],
    [
      'a message that follows another one',
      'requeue',
      [
        send('a', 0, { id: '0.1' }),
        send('b', 5, { id: '0.1', isDuplicate: true }),
        delivery('0.1', 'a', 9),
        delivery('0.2', 'b', 12),
      ],
    ],
    [
      'a dead letter that is delivered after a redrive',
      'debounce',
      [
        send('a', 0, { id: '0.1', ttlMs: 100 }),
        death('0.1', 'a', 105),
        redrive(110, { reason: 'expired' }),
        delivery('0.1', 'a', 5000),
      ],
    ],
    [
      'a refusal by a full queue',
      'reject',
      [
        send('a', 0, { id: '0.1' }),
        send('b', 2, { id: '0.2' }),
        send('c', 4, { outcome: 'full' }),
        delivery('0.1', 'a', 9),
        delivery('0.2', 'b', 9),
      ],
    ],
    [
      'a message that a full queue dropped',
      'drop-oldest',
      [
        send('a', 0, { id: '0.1' }),
        send('b', 2, { id: '0.2' }),
        send('c', 4, { id: '0.3' }),
        delivery('0.2', 'b', 9),
        delivery('0.3', 'c', 9),
      ],
    ],
  ]
  test.each(good)('after a simulation, the checker of expiry times accepts %s', (_, kind, history) =>
    expect(judge(kind, history)).toBe(''),
  )
})

describe('checkLifetimes reports that', () => {
  const bad: readonly (readonly [string, LifetimeKind, readonly LifeEvent[], string])[] = [
    [
      'a message is missing that nothing superseded',
      'replace',
      [send('a', 0, { id: '0.1' }), send('b', 5, { id: '0.2' }), delivery('0.2', 'b', 9)],
      'a (0.1) was never acknowledged',
    ],
    [
      'two messages are missing that can only have superseded each other',
      'replace',
      [
        send('a', 0, { id: '0.1', isDuplicate: true, returnedAt: 20 }),
        send('b', 1, { id: '0.1', isDuplicate: true, returnedAt: 20 }),
        send('c', 30, { id: '0.2' }),
        delivery('0.2', 'c', 35),
      ],
      'a (0.1) was never acknowledged',
    ],
    [
      'one send supersedes two messages',
      'requeue',
      [
        send('a', 0, { id: '0.1' }),
        send('b', 5, { id: '0.2' }),
        send('c', 9, { id: '0.2', isDuplicate: true }),
        delivery('0.3', 'c', 12),
      ],
      'a (0.1) was never acknowledged',
    ],
    [
      'a message that should follow another is never delivered',
      'requeue',
      [send('a', 0, { id: '0.1' }), send('b', 5, { id: '0.1', isDuplicate: true }), delivery('0.1', 'a', 9)],
      'b (0.1) was never acknowledged',
    ],
    [
      'a replaced message is acknowledged',
      'replace',
      [
        send('a', 0, { id: '0.1' }),
        send('b', 5, { id: '0.1', isDuplicate: true }),
        delivery('0.1', 'a', 2, { askedAt: 50, answeredAt: 51 }),
        delivery('0.1', 'b', 60),
      ],
      'a was acknowledged at 50, after it was replaced',
    ],
    [
      'a message is delivered before the one that it follows has ended',
      'requeue',
      [
        send('a', 0, { id: '0.1' }),
        send('b', 5, { id: '0.1', isDuplicate: true }),
        delivery('0.2', 'b', 7),
        delivery('0.1', 'a', 9),
      ],
      'b was delivered at 7, before a had ended',
    ],
    [
      'a debounced message keeps the old delay',
      'debounce',
      [
        send('a', 0, { id: '0.1', delayMs: 1000 }),
        send('b', 900, { id: '0.2', delayMs: 1000, isDuplicate: true }),
        delivery('0.2', 'b', 1000),
      ],
      'b was delivered 100 ms after its send',
    ],
    [
      'a message is delivered before the due time of the one that it replaced',
      'replace',
      [
        send('a', 0, { id: '0.1', delayMs: 1000 }),
        send('b', 5, { id: '0.2', isDuplicate: true }),
        send('c', 9, { id: '0.3', isDuplicate: true }),
        delivery('0.3', 'c', 100),
      ],
      'c was delivered 91 ms after its send, and was due after 971',
    ],
    [
      'a message without a time to live expires',
      'replace',
      [send('a', 0, { id: '0.1' }), death('0.1', 'a', 50), delivery('0.1', 'a', 90)],
      'a had expired',
    ],
    [
      'a message is delivered after it should have expired',
      'replace',
      [send('a', 0, { id: '0.1', ttlMs: 100 }), delivery('0.1', 'a', 5000)],
      'a was delivered at 5000 and settled at 5001, and had to expire',
    ],
    [
      'a refused message is delivered',
      'reject',
      [send('a', 0, { outcome: 'full' }), delivery('0.1', 'a', 9)],
      'was refused',
    ],
    [
      'a queue with room refuses a message',
      'reject',
      [send('a', 0, { id: '0.1' }), send('c', 4, { outcome: 'full' }), delivery('0.1', 'a', 9)],
      'c was refused with at most 1 of 2 messages',
    ],
    [
      'a queue refuses a message instead of blocking the sender',
      'block',
      [send('a', 0, { outcome: 'full' })],
      "a was refused by 'block'",
    ],
    ['a bounded queue loses a message', 'block', [send('a', 0, { id: '0.1' })], 'a was accepted as 0.1 and never'],
    [
      'a queue with room drops a message',
      'drop-oldest',
      [send('a', 0, { id: '0.1' }), send('b', 2, { id: '0.2' }), delivery('0.2', 'b', 9)],
      'a (0.1) was dropped, but only 1 were sent after it',
    ],
    [
      'a full queue drops from a small key',
      'drop-oldest',
      [
        send('a', 0, { id: '0.1' }),
        send('b', 2, { id: '0.2', key: 'small' }),
        send('c', 4, { id: '0.3' }),
        delivery('0.1', 'a', 9),
        delivery('0.3', 'c', 9),
      ],
      'b (0.2) was dropped, but only 1 were sent after it',
    ],
    ['a queue exceeds its limit', 'drop-oldest', [{ type: 'stats', living: 3 }], 'room for more than 2'],
    [
      'a message is acknowledged twice',
      'reject',
      [send('a', 0, { id: '0.1' }), delivery('0.1', 'a', 2), delivery('0.1', 'a', 9)],
      'a was acknowledged 2 times',
    ],
    ['a message is delivered that was never sent', 'reject', [delivery('0.1', 'a', 2)], 'was never sent'],
    [
      'a message is delivered under two ids',
      'reject',
      [send('a', 0), delivery('0.1', 'a', 2, { end: 'unknown' }), delivery('0.2', 'a', 9)],
      'a was delivered as 0.1 and as 0.2',
    ],
  ]
  test.each(bad)('after a simulation, the checker of expiry times reports that %s', (_, kind, history, report) =>
    expect(judge(kind, history)).toContain(report),
  )
})

describe('a deduplication id with a window of one second', () => {
  const windowMs = 1000
  const good: readonly (readonly [string, LifetimeKind, readonly LifeEvent[]])[] = [
    [
      'is free after the window, although its message still exists',
      'replace',
      [
        send('a', 0, { id: '0.1' }),
        send('b', 1100, { id: '0.2' }),
        send('c', 1200, { id: '0.3', isDuplicate: true }),
        delivery('0.1', 'a', 1300),
        delivery('0.3', 'c', 1300),
      ],
    ],
    [
      'stays taken during the window, although its message is done',
      'drop',
      [send('a', 0, { id: '0.1' }), delivery('0.1', 'a', 5), send('b', 900, { id: '0.1', isDuplicate: true })],
    ],
    [
      'starts a new window with each debounced message',
      'debounce',
      [
        send('a', 0, { id: '0.1' }),
        send('b', 900, { id: '0.2', isDuplicate: true }),
        send('c', 1800, { id: '0.3', isDuplicate: true }),
        delivery('0.3', 'c', 1900),
      ],
    ],
    [
      'stays taken after the window while its message waits',
      'replace',
      [send('a', 0, { id: '0.1' }), send('b', 1100, { id: '0.1', isDuplicate: true }), delivery('0.1', 'b', 1200)],
    ],
    [
      'stays taken after the window while another message is to follow',
      'requeue',
      [
        send('a', 0, { id: '0.1' }),
        send('b', 900, { id: '0.1', isDuplicate: true }),
        send('c', 1800, { id: '0.1', isDuplicate: true }),
        delivery('0.1', 'a', 1900),
        delivery('0.2', 'c', 1910),
      ],
    ],
  ]
  test.each(good)('a deduplication id with a window of one second %s (%s)', (_, kind, history) =>
    expect(judge(kind, history, { windowMs })).toBe(''),
  )

  const bad: readonly (readonly [string, LifetimeKind, readonly LifeEvent[], string])[] = [
    [
      'makes a duplicate after the window',
      'drop',
      [send('a', 0, { id: '0.1' }), delivery('0.1', 'a', 5), send('b', 1100, { id: '0.1', isDuplicate: true })],
      'b was answered as a duplicate at 1101, and a had n until 102',
    ],
    [
      'makes a replacement after the window',
      'replace',
      [send('a', 0, { id: '0.1' }), delivery('0.1', 'a', 5), send('b', 1100, { id: '0.1', isDuplicate: true })],
      'b was answered as a duplicate at 1101, and a had n until 102',
    ],
    [
      'makes a second replacement after the window of the first message',
      'replace',
      [
        send('a', 0, { id: '0.1' }),
        send('b', 900, { id: '0.1', isDuplicate: true }),
        delivery('0.1', 'b', 950),
        send('c', 1800, { id: '0.1', isDuplicate: true }),
      ],
      'c was answered as a duplicate at 1801, and a had n until 102',
    ],
    [
      'is free before the end of the window',
      'drop',
      [send('a', 0, { id: '0.1' }), delivery('0.1', 'a', 5), send('b', 900, { id: '0.2' }), delivery('0.2', 'b', 950)],
      'b was accepted as new at 901 although a had n',
    ],
    [
      'is free although its debounced message still waits',
      'debounce',
      [
        send('a', 0, { id: '0.1' }),
        send('b', 500, { id: '0.2' }),
        delivery('0.1', 'a', 900),
        delivery('0.2', 'b', 950),
      ],
      'b was accepted as new at 501 although a had n',
    ],
    [
      'makes a duplicate although it was never used',
      'drop',
      [send('a', 0, { id: '0.1', isDuplicate: true })],
      'a was answered as a duplicate, and no message had n',
    ],
    [
      'comes with a dropped message that is delivered',
      'drop',
      [
        send('a', 0, { id: '0.1' }),
        delivery('0.1', 'a', 5),
        send('b', 9, { id: '0.1', isDuplicate: true }),
        delivery('0.2', 'b', 950),
      ],
      'b was delivered although its send was answered as a duplicate',
    ],
  ]
  test.each(bad)('checkLifetimes reports a deduplication id that %s (%s)', (_, kind, history, report) =>
    expect(judge(kind, history, { windowMs })).toContain(report),
  )
})

describe('a redrive of dead letters', () => {
  const dead = [send('a', 0, { id: '0.1', ttlMs: 100 }), death('0.1', 'a', 105)]
  const again = delivery('0.1', 'a', 200)
  test.each<readonly [string, readonly LifeEvent[], string]>([
    ['by ids returns another message', [...dead, redrive(110, { ids: ['0.2'] }), again], 'without a redrive'],
    ['by reason returns another message', [...dead, redrive(110, { reason: 'rejected' }), again], 'without a redrive'],
    ['exceeds its limit', [...dead, redrive(110, { limit: 2, count: 3 }), again], '3 dead letters (all)'],
    ['returns too few messages', [...dead, redrive(110, { seen: 2 }), again], '1 dead letters (all) were redriven'],
  ])('checkLifetimes reports a redrive that %s', (_, history, report) =>
    expect(judge('replace', history)).toContain(report),
  )
})

describe('an earlier redrive with an unknown outcome', () => {
  const unknown = { returnedAt: Number.POSITIVE_INFINITY, count: undefined }
  const named = { ids: ['0.1', '0.2'] }
  const expired = { reason: 'expired' } as const
  type Row = readonly [string, LifeRedrive, Partial<LifeRedrive>]
  const after = (other: LifeRedrive, more: Partial<LifeRedrive>): string =>
    judge('replace', [other, redrive(200, { seen: 2, count: 0, ...more })])

  test.each<Row>([
    ['all that it names', redrive(100, { ...unknown, ...named }), named],
    ['the one that it names', redrive(100, { ...unknown, ids: ['0.1'] }), { ...named, count: 1 }],
  ])('a redrive may miss dead letters that the earlier one takes late: %s', (_, other, more) =>
    expect(after(other, more)).toBe(''),
  )

  test.each<Row>([
    ['has returned', redrive(100, named), named],
    ['has failed', redrive(100, { ...named, count: undefined }), named],
    ['begins later', redrive(300, { ...unknown, ...named }), named],
    ['names other letters', redrive(100, { ...unknown, ids: ['0.3', '0.4'] }), named],
    ['names only one of two missing letters', redrive(100, { ...unknown, ids: ['0.1'] }), named],
    ['has another reason', redrive(100, { ...unknown, reason: 'rejected' }), expired],
    ['has a limit below the missing letters', redrive(100, { ...unknown, ...expired, limit: 1 }), expired],
  ])('checkLifetimes reports missing dead letters if the other redrive %s', (_, other, more) =>
    expect(after(other, more)).toMatch(/^0 .* were redriven/),
  )
})

test('the replacement of a dead letter is due early only after a redrive of that letter', () => {
  const after = (...redrives: LifeRedrive[]): string =>
    judge('replace', [
      send('a', 0, { id: '0.1', delayMs: 60_000, ttlMs: 1000 }),
      death('0.1', 'a', 1500),
      send('b', 2000, { id: '0.1', delayMs: 60_000, isDuplicate: true }),
      delivery('0.1', 'b', 2002),
      ...redrives,
    ])
  expect(after(redrive(1600))).toBe('')
  for (const redrives of [[], [redrive(1600, { ids: ['0.2'] })], [redrive(3000)]])
    expect(after(...redrives)).toContain('b was delivered 2 ms after its send')
})

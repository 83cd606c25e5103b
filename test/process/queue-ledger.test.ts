import { describe, expect, test } from 'vitest'
import type { EventKind } from './ledger-file.mjs'
import { type Cause, checkKey, Findings, type Incidents, type LedgerEvent } from './queue-ledger.ts'

type Step = readonly [kind: EventKind, id: number, more?: Partial<LedgerEvent>]

const CALM: Incidents = { clientKills: new Map(), nodeKills: [] }

/**
 * Checks a ledger with one step a second. By default a message's serial is its id, and its delivery is from process 1.
 */
function check(steps: readonly Step[], incidents: Incidents = CALM): Findings {
  const findings = new Findings()
  const events = steps.map(([kind, id, more], at): LedgerEvent => {
    const subject = { key: 0, serial: id, id, delivery: id, attempt: 1, token: 1, until: 100_000, process: 1 }
    return { kind, at: at * 1_000, ...subject, ...more }
  })
  checkKey(events, incidents, findings)
  return findings
}

function duplicates(findings: Findings): readonly Cause[] {
  expect(findings.violations).toEqual([])
  return [...findings.duplicates].flatMap(([cause, count]) => Array.from({ length: count }, () => cause))
}

const done = (id: number, more: Partial<LedgerEvent> = {}): Step[] => [
  ['delivered', id, more],
  ['acknowledging', id, more],
  ['acknowledged', id, more],
]
const REDELIVERY = { delivery: 100, process: 2, attempt: 2 }

describe('a ledger without violations', () => {
  test('the queue checker accepts a record in which each message is delivered and acknowledged in order', () => {
    const findings = check([['sent', 1], ...done(1), ['sent', 2], ...done(2)])
    expect(findings).toMatchObject({ sent: 2, deliveries: 2, acknowledged: 2, isClean: true })
    expect(duplicates(findings)).toEqual([])
  })

  test('the queue checker does not count a failed attempt as a duplicate', () => {
    const findings = check([['sent', 1], ['delivered', 1], ['retrying', 1], ['retried', 1], ...done(1, REDELIVERY)])
    expect(findings).toMatchObject({ retried: 1, deliveries: 2 })
    expect(duplicates(findings)).toEqual([])
  })

  test('the queue checker accepts a message that is delivered before its sender gets the answer', () => {
    expect(check([...done(1), ['sent', 1]]).isClean).toBe(true)
  })

  test('the queue checker accepts an acknowledgement without a result when its process was killed', () => {
    const killed = { ...CALM, clientKills: new Map([[1, 3_500]]) }
    expect(
      check(
        [
          ['sent', 1],
          ['delivered', 1],
          ['acknowledging', 1],
        ],
        killed,
      ).isClean,
    ).toBe(true)
  })
})

describe('a ledger with duplicates', () => {
  const first: Step[] = [
    ['sent', 1],
    ['delivered', 1],
    ['acknowledging', 1],
  ]

  test('the queue checker explains a duplicate when its first consumer was killed', () => {
    const killed = { ...CALM, clientKills: new Map([[1, 2_500]]) }
    expect(duplicates(check([...first, ...done(1, REDELIVERY)], killed))).toEqual(['consumer killed'])
  })

  test('the queue checker accepts a duplicate after a change of leader, and names that as the cause', () => {
    const nextTerm = { ...REDELIVERY, token: 2 ** 32 + 1 }
    expect(duplicates(check([...first, ['refused', 1], ...done(1, nextTerm)]))).toEqual(['leader changed'])
  })

  test('the queue checker explains a duplicate when the lease had expired', () => {
    const short: Step[] = [
      ['sent', 1],
      ['delivered', 1, { until: 3_500 }],
      ['acknowledging', 1],
    ]
    expect(duplicates(check([...short, ['lost', 1], ...done(1, REDELIVERY)]))).toEqual(['lease ran out'])
  })

  test.each(['unanswered', 'failed', 'lost'] as const)(
    'the queue checker names a killed node as the cause of a duplicate if the first delivery then ended as `%s`',
    (end) => {
      const killed = { ...CALM, nodeKills: [2_900] }
      expect(duplicates(check([...first, [end, 1], ...done(1, REDELIVERY)], killed))).toEqual(['node killed'])
    },
  )

  test('the queue checker explains a duplicate when its send had no answer and was repeated', () => {
    const copy = { serial: 1, delivery: 2 }
    const findings = check([['unsure', 0, { serial: 1 }], ['sent', 2, { serial: 1 }], ...done(1), ...done(2, copy)])
    expect(duplicates(findings)).toEqual(['sent again without an answer'])
  })

  test('the queue checker does not count a second delivery as a duplicate if its acknowledgement was refused because the first one counts', () => {
    const late: Step[] = [
      ['delivered', 1, REDELIVERY],
      ['acknowledging', 1, REDELIVERY],
      ['refused', 1, REDELIVERY],
    ]
    const findings = check([['sent', 1], ...done(1), ...late])
    expect(findings).toMatchObject({ stale: 1, isClean: true })
  })
})

describe('a ledger with violations', () => {
  const cases: readonly (readonly [string, Partial<Findings>, readonly Step[]])[] = [
    ['a message that was never delivered', { lost: 1 }, [['sent', 1]]],
    [
      'a message that was delivered and never acknowledged',
      { lost: 1 },
      [
        ['sent', 1],
        ['delivered', 1],
        ['acknowledging', 1],
        ['refused', 1],
      ],
    ],
    ['a newer message that was delivered first', { outOfOrder: 1 }, [['sent', 1], ['sent', 2], ...done(2), ...done(1)]],
    [
      'a newer message that was delivered while the older one was being handled',
      { outOfOrder: 1 },
      [['sent', 1], ['sent', 2], ['delivered', 1], ...done(2), ['acknowledging', 1], ['acknowledged', 1]],
    ],
    [
      'a newer message that was delivered while the older one waited for its next attempt',
      { outOfOrder: 2 },
      [['sent', 1], ['sent', 2], ['delivered', 1], ['retrying', 1], ['retried', 1], ...done(2), ...done(1, REDELIVERY)],
    ],
    [
      'an older message that was delivered again after a newer one',
      { outOfOrder: 1, otherwise: 0 },
      [
        ['sent', 1],
        ['sent', 2],
        ['delivered', 1],
        ['acknowledging', 1],
        ['unanswered', 1],
        ...done(2),
        ['delivered', 1, REDELIVERY],
      ],
    ],
    [
      'a message with a lower id than the one sent before it',
      { outOfOrder: 2 },
      [['sent', 2], ...done(2), ['sent', 1], ...done(1)],
    ],
    [
      'a message that was delivered after its acknowledgement',
      { otherwise: 2 },
      [['sent', 1], ...done(1), ...done(1, REDELIVERY)],
    ],
    ['two sends that got the same id', { otherwise: 1 }, [['sent', 1], ['sent', 1, { serial: 2 }], ...done(1)]],
    [
      'a settlement of a message that was never delivered',
      { otherwise: 1 },
      [['acknowledged', 1], ['sent', 2], ...done(2)],
    ],
    [
      'an attempt number that does not count a failure',
      { otherwise: 1 },
      [['sent', 1], ['delivered', 1], ['retrying', 1], ['retried', 1], ...done(1, { ...REDELIVERY, attempt: 1 })],
    ],
    ...(['refused', 'unanswered', 'failed', 'lost'] as const).map(
      (end) =>
        [
          `a duplicate without a cause after a settlement that was ${end}`,
          { unexplained: 1 },
          [['sent', 1], ['delivered', 1], [end, 1], ...done(1, REDELIVERY)] as Step[],
        ] as const,
    ),
    [
      'a copy of a message without a send that explains it',
      { unexplained: 1 },
      [['sent', 1], ...done(1), ...done(2, { serial: 1 })],
    ],
  ]
  test('the queue checker does not explain a duplicate by a node that was killed long before or after it', () => {
    const steps: Step[] = [['sent', 1], ['delivered', 1], ['lost', 1], ...done(1, REDELIVERY)]
    expect(check(steps, { ...CALM, nodeKills: [2_100] }).unexplained).toBe(1)
    expect(check(steps, { ...CALM, nodeKills: [-100] }).unexplained).toBe(1)
  })

  test.each(cases)('the queue checker reports %s', (_, expected, steps) => {
    const findings = check(steps)
    expect(findings).toMatchObject({ ...expected, isClean: false })
    expect(findings.violations.length).toBeGreaterThan(0)
  })
})

import { expect, test } from 'vitest'
import { checkWorkflows, type FoundRun } from './workflows.ts'

/** Judges an order that has waited from 1,000 to 1,400 in vain, and has stored its signal at this time. */
function judge(at: number): readonly string[] {
  const events = [
    { type: 'start', at: 0, value: { timeoutMs: 400 } },
    { type: 'signal', name: 'confirmed', at },
    { type: 'failed', name: 'confirmed', began: 1000, at: 3000 },
    { type: 'end', at: 3001 },
  ]
  const error = { code: 'TIMEOUT', message: "signal 'confirmed' has not come" }
  const run = { workflow: 'order', id: 'a', state: 'failed', error, events, journal: [] } as unknown as FoundRun
  return checkWorkflows({
    calls: [{ id: 'a', type: 'confirmed', from: 0, until: at, outcome: 'ok' }],
    runs: [run],
    listed: [run as never],
    balances: new Map(),
    receipts: new Map(),
    keys: new Map(),
  })
}

test.each([500, 1399])('a wait must not time out if its signal was stored before the deadline, at %i', (at) => {
  expect(judge(at)).toEqual(['a (failed) has timed out although its signal had come'])
})

test('a wait may time out if its signal was stored after the deadline', () => {
  expect(judge(1401)).toEqual([])
})

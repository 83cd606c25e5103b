import { expect, test } from 'vitest'
import { checkRules, type StoredRun } from './check.ts'
import { type Attempt, Ledger } from './ledger.ts'

/**
 * Judges a run whose step is called at 1 s and begins at 30 s. The run is a suspect from `since` on, and another suspect
 * has its turn from `began` until the step begins. With `losses`, the other run has continued as new since, and programs
 * have ended at these times.
 */
function judge(since: number, began: number, losses?: readonly number[]): readonly string[] {
  const ledger = new Ledger({ record: () => undefined } as never)
  const runs = new Map<string, StoredRun>()
  const add = (id: string, at: number, times: Pick<Attempt, 'calledAt' | 'began' | 'ended'>): void => {
    const part = { kind: 'step', name: 'pay', scopes: [] }
    ledger.of(id).attempts.push({ part, program: 'p1', ...times } as never)
    const events = [at - 1, at].map((time) => ({ type: 'recovered', at: time }))
    runs.set(id, { status: { id, state: 'running' }, events, stream: [] } as never)
  }
  ledger.changes.push({ at: 0, programs: 1 })
  add('waiting', since, { calledAt: 1000, began: 30_000, ended: 30_001 })
  add('other', 10, { calledAt: began, began, ended: 30_000 })
  if (losses !== undefined) {
    const status = { id: 'other', state: 'running', startedAt: 5 }
    runs.set('other', { status, events: [{ type: 'start', at: 31_000 }], stream: [] } as never)
    const part = { kind: 'step', name: 'book', sort: 'succeeds', scopes: [] } as never
    ledger.of('other').attempts.push({ part, program: 'p0', number: 1, calledAt: 5, began: 5, ended: 500 })
    ledger.of('other').outcomes.set(part, 'done')
    ledger.changes.push(...losses.map((at) => ({ at, programs: 1 })))
  }
  const broken = [...checkRules(ledger, { runs, effects: new Map(), dead: new Set(), untaken: new Set() })]
  return broken.filter((text) => text.startsWith('waiting'))
}

test('a suspect may wait for the turn of another suspect', () => {
  expect(judge(2000, 2000)).toEqual([])
})

test.each([
  ['the run became a suspect', 29_000, 2000],
  ['the turn began', 2000, 29_000],
])('a turn does not excuse the time before %s', (_, since, began) => {
  expect(judge(since, began)).toEqual(['waiting: pay has begun 29000 ms late'])
})

test.each([
  ['two programs since its last step', [600, 700], 0],
  ['one program since its last step', [400, 700], 1],
  ['no program', [], 1],
])('the turn of a run that continues as new is judged by its losses: %s', (_, losses, broken) => {
  expect(judge(2000, 2000, losses)).toHaveLength(broken)
})

import { expect, test } from 'vitest'
import { configuring, sending, TestShard, textOf } from './operations.ts'

const LATER = { deduplication: 'd', mode: 'requeue', windowMs: 60_000 } as const

test('if a full queue makes a message a dead letter, the one that waits to follow it with the mode `requeue` becomes one, too', () => {
  const machine = new TestShard()
  machine.ok(configuring({ limit: 2, overflow: 'drop-oldest' }))
  machine.send('first', LATER)
  expect(machine.do(sending('again', LATER))[0]?.status).toBe('duplicate')
  machine.send('a')
  machine.send('b')
  expect(machine.work()).toEqual(['a', 'b'])
  expect(machine.peek('dead').map(({ payload, death }) => [textOf(payload), death])).toEqual([
    ['first', 'overflow'],
    ['again', 'overflow'],
  ])
})

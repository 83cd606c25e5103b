import { describe, expect, test } from 'vitest'
import { Shard } from '../../../../../../src/native/engine/machine/shard/shard.ts'
import {
  acknowledging,
  configuring,
  lapsing,
  pausing,
  rejecting,
  releasing,
  retrying,
  sending,
  TestShard,
} from './operations.ts'

describe('a queue', () => {
  test('a queue gives each message to one consumer, the oldest first, until it is acknowledged', () => {
    const machine = new TestShard()
    machine.send('a')
    machine.send('b')
    const first = machine.hold()
    expect(first?.payload).toBe('a')
    expect(machine.hold()?.payload).toBe('b')
    expect(machine.hold()).toBeUndefined()
    expect(machine.do(acknowledging(first?.id ?? 0))[0]?.status).toBe('ok')
    expect(machine.do(acknowledging(first?.id ?? 0))[0]?.status).toBe('absent')
    expect(machine.stats()).toMatchObject({ waiting: 0, leased: 1, dead: 0 })
  })

  test('a delayed message is not delivered before its time, and other messages do not wait for it', () => {
    const machine = new TestShard()
    machine.send('late', { key: 'k', due: 30_000_000 })
    machine.send('early', { key: 'k' })
    expect(machine.work()).toEqual(['early'])
    expect(machine.shard.dueAt).toBe(machine.ms * 1000 + 30_000_000)
    machine.pass(29_999)
    expect(machine.stats()).toMatchObject({ waiting: 0, delayed: 1 })
    expect(machine.hold()).toBeUndefined()
    machine.pass(1)
    expect(machine.work()).toEqual(['late'])
  })

  test('if the option `order` is changed to `key`, later messages of a key wait for a failed one; if it is changed to `none`, they do not', () => {
    const machine = new TestShard()
    for (const payload of ['a1', 'a2', 'a3']) machine.send(payload, { key: 'a' })
    machine.ok(retrying(machine.hold()?.id ?? 0, 1000))
    expect(machine.hold()).toBeUndefined()
    machine.ok(configuring({ order: 'none' }))
    expect(machine.hold()?.payload).toBe('a2')
    machine.ok(configuring({}))
    machine.shard.view.queues.unholdAll()
    expect(machine.hold()).toBeUndefined()
    machine.pass(1000)
    expect(machine.work()).toEqual(['a1', 'a2', 'a3'])
  })

  test('a failed or expired delivery of a message counts as an attempt, and one that the consumer gives back does not', () => {
    const machine = new TestShard()
    const id = machine.send('a')
    expect(machine.hold()).toMatchObject({ id, attempts: 0 })
    machine.ok(retrying(id, 1000, 'broken'))
    expect(machine.hold()).toBeUndefined()
    machine.pass(1000)
    expect(machine.hold()).toMatchObject({ id, attempts: 1 })
    machine.ok(releasing(id))
    expect(machine.hold()).toMatchObject({ id, attempts: 1 })
    machine.ok(lapsing(id, 1))
    expect(machine.do(lapsing(id, 1))[0]?.status).toBe('conflict')
    expect(machine.hold()).toMatchObject({ id, attempts: 2 })
  })

  test('later messages of a key wait for the retry of a failed one, and those of other keys do not', () => {
    const machine = new TestShard()
    for (const payload of ['A', 'B', 'C']) machine.send(payload, { key: 'k' })
    for (const payload of ['x', 'y']) machine.send(payload, { key: 'other' })
    const first = machine.hold()
    expect(first?.payload).toBe('A')
    machine.ok(retrying(first?.id ?? 0, 5000))
    expect(machine.work()).toEqual(['x', 'y'])
    machine.pass(5000)
    expect(machine.work()).toEqual(['A', 'B', 'C'])
  })

  test('messages that a consumer gives back return to their old places in the queue', () => {
    const machine = new TestShard()
    const ids = ['a', 'b', 'c', 'd'].map((payload) => machine.send(payload))
    machine.holdAll(3)
    for (const id of [ids[1], ids[0], ids[2]]) machine.unhold(id ?? 0)
    expect(machine.holdAll()).toEqual(['a', 'b', 'c', 'd'])
    machine.shard.view.queues.unholdAll()
    expect(machine.work()).toEqual(['a', 'b', 'c', 'd'])
  })

  test('a paused queue delivers nothing', () => {
    const machine = new TestShard()
    machine.send('a')
    machine.ok(pausing(true))
    expect(machine.hold()).toBeUndefined()
    machine.ok(pausing(false))
    expect(machine.hold()?.payload).toBe('a')
  })

  test('a queue that is restored from a snapshot behaves like the original', () => {
    const machine = new TestShard()
    machine.ok(configuring({ maxAttempts: 2, deadKeepMs: 60_000 }))
    for (let n = 0; n < 3; n++) machine.send(`k${n}`, { key: 'k', headers: { tenant: 't' }, priority: n })
    machine.send('later', { due: 1_000_000, expires: 9_000_000, deduplication: 'd', windowMs: 100_000 })
    const id = machine.hold()?.id ?? 0
    machine.ok(retrying(id, 100, 'first'))
    const other = machine.send('other')
    machine.ok(rejecting(other, 'no'))
    const copy = machine.copy()
    expect(copy.shard.digest()).toBe(machine.shard.digest())
    for (const one of [machine, copy]) {
      expect(one.do(sending('again', { deduplication: 'd' }))[0]?.status).toBe('duplicate')
      one.pass(1000)
    }
    expect(copy.shard.digest()).toBe(machine.shard.digest())
    expect(copy.work()).toEqual(machine.work())
    expect(copy.shard.digest()).toBe(machine.shard.digest())
    expect(copy.shard.dueAt).toBe(machine.shard.dueAt)
  })
})

test('a frozen copy of a queue, from which a snapshot is written, does not change when the queue changes', {
  tags: 'long',
}, () => {
  const machine = new TestShard()
  const ids = Array.from({ length: 2000 }, (_, n) => machine.send(`message ${n}`.repeat(10), { key: `${n % 7}` }))
  const before = machine.shard.digest()
  const frozen = machine.shard.freeze()
  const chunks = frozen.chunks()[Symbol.iterator]()
  const early = [chunks.next().value ?? new Uint8Array(0)].map((chunk) => chunk.slice())
  for (const id of ids) machine.ok(acknowledging(id))
  for (let n = 0; n < 2000; n++) machine.send('another one, of another length')
  for (let next = chunks.next(); next.done !== true; next = chunks.next()) early.push(next.value.slice())
  frozen.release()
  expect(early.every((chunk) => chunk.length <= 65_536)).toBe(true)
  const copy = new Shard()
  copy.restore(early)
  expect(copy.digest()).toBe(before)
})

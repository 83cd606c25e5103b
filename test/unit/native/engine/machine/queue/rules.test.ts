import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import type { QueueRules } from '../../../../../../src/contract/model/rules.ts'
import { QueueTable } from '../../../../../../src/native/engine/machine/queue/queue.ts'
import { Shard } from '../../../../../../src/native/engine/machine/shard/shard.ts'
import { MemoryPieces } from '../../../../../../src/native/engine/machine/table/pieces.ts'
import { COMMAND, decodeCommandReply } from '../../../../../../src/native/format/command/command.ts'
import { FIRST_LEVEL, LEVEL_0_2 } from '../../../../../../src/native/format/command/level.ts'
import {
  encodeMessageId,
  encodeMove,
  encodeProgress,
  encodeResult,
  encodeSend,
  QUEUE_COMMAND,
} from '../../../../../../src/native/format/command/queue.ts'
import { encodeTransaction, type Part } from '../../../../../../src/native/format/command/transaction.ts'
import { testRuns } from '../../../../../seeds.ts'
import { apply, bytes, command, get, services } from '../operations.ts'
import {
  acknowledging,
  configuring,
  lapsing,
  outgoing,
  pausing,
  purging,
  QUEUE,
  redriving,
  rejecting,
  removing,
  retrying,
  sending,
  TestShard,
  text,
  textOf,
} from './operations.ts'

function machineOf(settings: Partial<QueueRules> = {}): TestShard {
  const machine = new TestShard()
  machine.ok(configuring(settings))
  return machine
}

describe('deduplication', () => {
  test('for the time of its deduplication window, a message drops later ones with the same id, even after it is done', () => {
    const machine = machineOf()
    const id = machine.send('one', { deduplication: 'd', windowMs: 5000 })
    expect(machine.do(sending('two', { deduplication: 'd', windowMs: 5000 }))).toEqual([
      { status: 'duplicate', revision: id },
    ])
    expect(machine.work()).toEqual(['one'])
    expect(machine.do(sending('three', { deduplication: 'd' }))[0]?.status).toBe('duplicate')
    machine.pass(5000)
    machine.send('four', { deduplication: 'd' })
    expect(machine.work()).toEqual(['four'])
  })

  test('without a deduplication window, later messages with the same id are dropped only until the first one is done', () => {
    const machine = machineOf()
    machine.send('one', { deduplication: 'd' })
    machine.pass(1_000_000)
    expect(machine.do(sending('two', { deduplication: 'd' }))[0]?.status).toBe('duplicate')
    machine.work()
    machine.send('three', { deduplication: 'd' })
    expect(machine.work()).toEqual(['three'])
  })

  test('the deduplication mode `replace` puts the new content into the earlier message, which keeps its due time', () => {
    const machine = machineOf()
    machine.send('one', { deduplication: 'd', mode: 'replace', due: 5_000_000 })
    machine.pass(4000)
    machine.do(sending('two', { deduplication: 'd', mode: 'replace', due: 5_000_000 }))
    expect(machine.stats()).toMatchObject({ waiting: 0, delayed: 1 })
    machine.pass(1000)
    expect(machine.work()).toEqual(['two'])
  })

  test('with the deduplication mode `replace`, a new message is not lost if a worker already has the earlier one', () => {
    const machine = machineOf()
    machine.send('one', { deduplication: 'd', mode: 'replace' })
    const held = machine.hold()
    machine.do(sending('two', { deduplication: 'd', mode: 'replace' }))
    expect(machine.do(acknowledging(held?.id ?? 0))[0]?.status).toBe('absent')
    expect(machine.work()).toEqual(['two'])
  })

  test('with the deduplication mode `debounce`, each new message starts the delay again, so that a burst of messages is delivered once', () => {
    const machine = machineOf()
    machine.send('0', { deduplication: 'd', mode: 'debounce', due: 5_000_000 })
    for (let n = 1; n <= 5; n++) {
      machine.pass(4000)
      machine.do(sending(`${n}`, { deduplication: 'd', mode: 'debounce', due: 5_000_000 }))
    }
    expect(machine.work()).toEqual([])
    machine.pass(5000)
    expect(machine.work()).toEqual(['5'])
  })

  test('the deduplication mode `requeue` sends the latest message once the earlier one is done', () => {
    const machine = machineOf()
    machine.send('one', { deduplication: 'd', mode: 'requeue', key: 'k' })
    const held = machine.hold()
    for (const payload of ['two', 'three'])
      machine.do(sending(payload, { deduplication: 'd', mode: 'requeue', key: 'k' }))
    const copy = machine.copy()
    expect(machine.hold()).toBeUndefined()
    for (const one of [machine, copy]) {
      one.ok(acknowledging(held?.id ?? 0))
      expect(one.work()).toEqual(['three'])
    }
    expect(copy.shard.digest()).toBe(machine.shard.digest())
  })
})

describe('order and priorities', () => {
  test('messages of higher priority are delivered first, and those of the lowest priority still get a part of the deliveries', () => {
    const machine = machineOf()
    for (let n = 0; n < 1000; n++) machine.send('low')
    for (let n = 0; n < 1000; n++) machine.send('high', { priority: 9 })
    expect(machine.hold()?.payload).toBe('high')
    const low = machine.work(999).filter((payload) => payload === 'low').length
    expect(low).toBeGreaterThanOrEqual(10)
    expect(low).toBeLessThan(20)
  })

  test.each(['key', 'none'] as const)(
    'the keys of a queue share its deliveries in proportion to their weights, even if keys come and go (order %s)',
    (order) => {
      const machine = machineOf({ order, keyWeights: { A: 4, B: 2 } })
      for (const key of ['A', 'B', 'C']) for (let n = 0; n < 100; n++) machine.send(key, { key })
      const counts = { A: 0, B: 0, C: 0 }
      for (const key of machine.work(70)) counts[key as 'A' | 'B' | 'C']++
      expect(counts).toEqual({ A: 40, B: 20, C: 10 })
      const held = machine.hold()
      machine.unhold(held?.id ?? 0)
      expect(machine.hold()?.id).toBe(held?.id)
      expect(machine.copy().work(7).join('')).toBe('AAAABBC')
    },
  )

  test.each(['key', 'none'] as const)(
    'a key with few messages takes turns with a key that has many (order %s)',
    (order) => {
      const machine = machineOf({ order })
      for (let n = 0; n < 1000; n++) machine.send('A', { key: 'A' })
      for (let n = 0; n < 10; n++) machine.send('B', { key: 'B' })
      expect(machine.work(20).filter((payload) => payload === 'B')).toHaveLength(10)
    },
  )

  test("if a consumer gives back a message, the message's key keeps its turn", () => {
    const machine = machineOf()
    for (const key of ['a', 'b', 'c']) machine.send(key, { key })
    const first = machine.hold()
    expect(machine.hold()?.payload).toBe('b')
    machine.unhold(first?.id ?? 0)
    expect(machine.work()).toEqual(['a', 'c'])
  })

  test('a key takes its priority from its first message, and later messages of the key with a higher priority wait for that one', () => {
    const machine = machineOf()
    machine.send('k1', { key: 'k' })
    machine.send('other', { priority: 5 })
    machine.send('k2', { key: 'k', priority: 9 })
    expect(machine.work()).toEqual(['other', 'k1', 'k2'])
  })

  test('messages of a key are delivered in the order in which they were sent, although one was delayed and another removed', () => {
    const machine = machineOf()
    machine.send('late', { key: 'k', due: 1_000_000 })
    const first = machine.send('k1', { key: 'k' })
    for (const payload of ['k2', 'k3']) machine.send(payload, { key: 'k' })
    machine.ok(removing(first))
    machine.pass(1000)
    expect(machine.work()).toEqual(['late', 'k2', 'k3'])
  })

  test("messages of a key stay in order in a queue with many keys, even if the queue's options change while consumers have messages", () => {
    const machine = machineOf()
    for (const round of [1, 2]) for (let key = 0; key < 100; key++) machine.send(`${key}.${round}`, { key: `k${key}` })
    expect(machine.holdAll(40)).toEqual(Array.from({ length: 40 }, (_, key) => `${key}.1`))
    machine.ok(configuring({ keyConcurrency: 1, order: 'none' }))
    expect(new Set(machine.holdAll())).toEqual(new Set(Array.from({ length: 60 }, (_, at) => `${at + 40}.1`)))
    machine.ok(configuring({}))
    expect(machine.hold()).toBeUndefined()
    machine.shard.view.queues.unholdAll()
    const done = machine.work(100)
    expect(new Set(done)).toEqual(new Set(Array.from({ length: 100 }, (_, key) => `${key}.1`)))
    for (let key = 100; key < 150; key++) machine.send(`${key}.1`, { key: `k${key}` })
    expect(machine.work()).toHaveLength(150)
    expect(machine.stats()).toMatchObject({ waiting: 0, leased: 0, bytes: 0 })
  })

  test('a message that was moved to another time is delivered at that time', () => {
    const machine = machineOf()
    const id = machine.send('far', { key: 'k', due: 86_400_000_000 })
    machine.ok(command(QUEUE_COMMAND.move, (writer) => encodeMove(writer, { queue: QUEUE, id }, '', 0)))
    expect(machine.inspect(id)).toMatchObject({ state: 'waiting', key: 'k' })
    machine.ok(
      command(QUEUE_COMMAND.move, (writer) =>
        encodeMove(writer, { queue: QUEUE, id }, 'other', (machine.ms + 2000) * 1000),
      ),
    )
    expect(machine.inspect(id)).toMatchObject({ state: 'delayed', key: 'other' })
    machine.pass(2000)
    expect(machine.work()).toEqual(['far'])
  })
})

describe('limits', () => {
  test('limits of concurrent deliveries apply to the queue and to each key', () => {
    const machine = machineOf({ order: 'none', concurrency: 5, keyConcurrency: 2 })
    for (const key of ['a', 'a', 'a', 'b', 'b', 'b', 'c', 'c']) machine.send(key, { key })
    const held = machine.holdAll()
    expect(held).toHaveLength(5)
    expect(held.filter((key) => key === 'a').length).toBeLessThanOrEqual(2)
    expect(machine.shard.view.queues.nextAt(QUEUE, machine.ms * 1000)).toBe(Number.POSITIVE_INFINITY)
  })

  test('if a queue waits because of its rate limit, `nextAt` returns the time at which it may deliver the next message', () => {
    const machine = machineOf({ rate: 2, ratePeriodMs: 1000 })
    for (const payload of ['a', 'b', 'c', 'd']) machine.send(payload)
    expect(machine.work()).toEqual(['a', 'b'])
    const nextAt = machine.shard.view.queues.nextAt(QUEUE, machine.ms * 1000)
    expect(nextAt).toBe((machine.ms + 1000) * 1000)
    machine.ms += 999
    expect(machine.hold()).toBeUndefined()
    machine.ms += 1
    expect(machine.work()).toEqual(['c', 'd'])
  })

  test('a rate limit counts messages when they are delivered, and not when the leader asks with `isReady` whether one may be delivered', () => {
    const machine = machineOf({ rate: 2, ratePeriodMs: 1000, keyRate: 1, keyRatePeriodMs: 10_000 })
    machine.send('a', { key: 'k' })
    const { queues } = machine.shard.view
    const isReady = () => queues.isReady(QUEUE, machine.ms * 1000)
    expect([isReady(), isReady(), isReady(), machine.hold()?.payload]).toEqual([true, true, true, 'a'])
    machine.send('b', { key: 'k' })
    expect([isReady(), machine.hold()]).toEqual([false, undefined])
  })

  test('the rate limit of one key does not delay other keys, and still applies when the key had no messages for a moment', () => {
    const machine = machineOf({ keyRate: 1, keyRatePeriodMs: 1000 })
    machine.send('a1', { key: 'a' })
    expect(machine.work()).toEqual(['a1'])
    for (const payload of ['a2', 'a3', 'b1']) machine.send(payload, { key: payload[0] ?? '' })
    expect(machine.work()).toEqual(['b1'])
    const nextAt = machine.shard.view.queues.nextAt(QUEUE, machine.ms * 1000)
    expect(nextAt).toBe((machine.ms + 1000) * 1000)
    machine.ms += 1000
    expect(machine.work()).toEqual(['a2'])
  })

  test('at its limit, a queue either refuses a new message, or makes the oldest one a dead letter', () => {
    const machine = machineOf({ limit: 2 })
    machine.send('a')
    machine.send('b')
    machine.hold()
    expect(machine.do(sending('c'))[0]?.status).toBe('full')
    machine.ok(configuring({ limit: 2, overflow: 'drop-oldest' }))
    machine.send('c')
    expect(machine.work()).toEqual(['b', 'c'])
    expect(machine.peek('dead').map(({ payload, death }) => [textOf(payload), death])).toEqual([['a', 'overflow']])
  })

  test('until all nodes support command level 3, the limit of a queue also applies to its dead letters', () => {
    const machine = machineOf({ limit: 2 })
    for (const payload of ['a', 'b', 'c']) machine.ok(rejecting(machine.send(payload)))
    expect(machine.peek('dead').map(({ payload }) => textOf(payload))).toEqual(['b', 'c'])
    expect(machine.stats()).toMatchObject({ dead: 2, dropped: 1 })
  })
})

describe('dead letters', () => {
  test('a message becomes a dead letter after its last attempt, and keeps its first and last error', () => {
    const machine = machineOf({ maxAttempts: 3 })
    const id = machine.send('poison')
    machine.hold()
    for (const error of ['one', 'two', 'three']) machine.ok(retrying(id, 0, error))
    const letter = machine.inspect(id)
    expect(letter).toMatchObject({ state: 'dead', death: 'attempts', attempts: 3 })
    expect([textOf(letter?.firstError), textOf(letter?.lastError)]).toEqual(['one', 'three'])
    expect(machine.hold()).toBeUndefined()
  })

  test('a queue keeps at most 4 KiB of an error', () => {
    const machine = machineOf()
    const id = machine.send('a')
    machine.ok(retrying(id, 0, 'x'.repeat(10_000)))
    expect(machine.inspect(id)?.lastError).toHaveLength(4096)
  })

  test('a message expires when its time is over, even while it is delayed', () => {
    const machine = machineOf()
    machine.send('soon', { expires: 1_000_000 })
    machine.send('never', { expires: 1_000_000, due: 2_000_000 })
    machine.pass(999)
    expect(machine.stats()).toMatchObject({ waiting: 1, delayed: 1 })
    machine.pass(1)
    expect(machine.peek('dead').map(({ death }) => death)).toEqual(['expired', 'expired'])
    expect(machine.hold()).toBeUndefined()
  })

  test('`redrive` returns dead letters that died for the given reason to their old places among the messages of their key', () => {
    const machine = machineOf({ maxAttempts: 1 })
    const ids = ['a', 'b', 'c', 'd'].map((payload) => machine.send(payload, { key: 'k' }))
    machine.ok(retrying(ids[2] ?? 0))
    machine.ok(retrying(ids[0] ?? 0))
    machine.ok(rejecting(ids[1] ?? 0))
    expect(machine.ok(redriving(1, 'attempts'))).toBe(1)
    expect(machine.ok(redriving(10, 'attempts'))).toBe(1)
    expect(machine.inspect(ids[0] ?? 0)).toMatchObject({ state: 'waiting', attempts: 0, death: undefined })
    expect(machine.work()).toEqual(['a', 'c', 'd'])
    expect(machine.ok(redriving())).toBe(1)
    expect(machine.work()).toEqual(['b'])
  })

  test('a dead letter is deleted after `deadKeepMs`, even if the limit was set after the message died', () => {
    const machine = machineOf()
    machine.ok(rejecting(machine.send('a')))
    machine.ok(configuring({ deadKeepMs: 1000 }))
    const copy = machine.copy()
    for (const one of [machine, copy]) {
      one.pass(1000)
      expect(one.stats().dead).toBe(0)
      expect(one.shard.dueAt).toBe(Number.POSITIVE_INFINITY)
    }
    expect(copy.shard.digest()).toBe(machine.shard.digest())
  })
})

describe("operators' commands", () => {
  test('`peek` returns messages page by page and changes nothing', () => {
    const machine = machineOf()
    for (let n = 0; n < 25; n++) machine.send(`${n}`, { due: n % 5 === 0 ? 1_000_000 : 0 })
    const before = machine.shard.digest()
    const seen: string[] = []
    for (
      let page = machine.peek('waiting', 0, 7);
      page.length > 0;
      page = machine.peek('waiting', page.at(-1)?.id, 7)
    ) {
      seen.push(...page.map(({ payload }) => textOf(payload) ?? ''))
    }
    expect(seen).toEqual(Array.from({ length: 25 }, (_, n) => `${n}`).filter((_, n) => n % 5 !== 0))
    expect(machine.peek('delayed')).toHaveLength(5)
    expect(machine.shard.digest()).toBe(before)
  })

  test('`purge` removes at most the given number of messages, the oldest first', () => {
    const machine = machineOf()
    for (const payload of ['a', 'b', 'c']) machine.send(payload)
    expect(machine.ok(purging('all', 2))).toBe(2)
    expect(machine.work()).toEqual(['c'])
  })

  test('`purge` removes waiting messages, dead letters, or both', () => {
    const machine = machineOf()
    for (let n = 0; n < 5; n++) machine.send('a', { due: n * 1000 })
    machine.ok(rejecting(machine.send('b')))
    expect(machine.ok(purging('waiting'))).toBe(5)
    expect(machine.stats()).toMatchObject({ waiting: 0, delayed: 0, dead: 1 })
    machine.send('c')
    expect(machine.ok(purging('all'))).toBe(2)
    expect(machine.shard.dueAt).toBe(Number.POSITIVE_INFINITY)
  })

  test('`inspect` returns the progress of a message, and later its result for as long as that is kept', () => {
    const machine = machineOf()
    const id = machine.send('a')
    const name = { queue: QUEUE, id }
    machine.ok(command(QUEUE_COMMAND.progress, (writer) => encodeProgress(writer, name, text('half'))))
    expect(textOf(machine.inspect(id)?.progress)).toBe('half')
    machine.ok(
      transaction(
        { kind: QUEUE_COMMAND.acknowledge, encode: (writer) => encodeMessageId(writer, QUEUE, id) },
        { kind: QUEUE_COMMAND.result, encode: (writer) => encodeResult(writer, name, 1000, text('done')) },
      ),
    )
    const copy = machine.copy()
    expect(copy.inspect(id)).toMatchObject({ state: 'done', result: text('done') })
    copy.pass(1000)
    expect(copy.inspect(id)).toBeUndefined()
  })
})

const transaction = (...parts: Part[]) => command(COMMAND.transaction, (writer) => encodeTransaction(writer, parts))
const settingPart: Part = {
  kind: COMMAND.set,
  encode: (writer) => {
    writer.u8(0)
    writer.u53(0)
    writer.text('m')
    writer.text('key')
    writer.blob(text('value'))
  },
}
const acknowledgePart = (id: number): Part => ({
  kind: QUEUE_COMMAND.acknowledge,
  encode: (writer) => encodeMessageId(writer, QUEUE, id),
})
const sendPart = (payload: string): Part => ({
  kind: QUEUE_COMMAND.send,
  encode: (writer) => encodeSend(writer, outgoing(payload)),
})

describe('a transaction', () => {
  test('a transaction can acknowledge a message, change a map and send messages, all at once', () => {
    const machine = machineOf()
    const id = machine.send('in')
    machine.hold()
    machine.ok(transaction(acknowledgePart(id), settingPart, sendPart('out')))
    expect(get(machine.shard, 'key').status).toBe('ok')
    expect(machine.work()).toEqual(['out'])
  })

  test('a message that its own handler pushes out of a full queue by sending others does not become a dead letter', () => {
    const machine = new TestShard(LEVEL_0_2)
    machine.ok(configuring({ limit: 2, overflow: 'drop-oldest' }))
    const id = machine.send('in')
    machine.send('next')
    machine.hold()
    machine.ok(transaction(sendPart('out'), acknowledgePart(id)))
    expect(machine.stats()).toMatchObject({ dead: 0, waiting: 2 })
    expect(machine.copy().shard.digest()).toBe(machine.shard.digest())
  })

  test('if its message no longer exists or a queue is full, the transaction of a handler changes nothing', () => {
    const machine = machineOf({ limit: 1 })
    const id = machine.send('in')
    const before = machine.shard.digest()
    expect(machine.do(transaction(acknowledgePart(id + 1), settingPart))[0]?.status).toBe('fenced')
    expect(machine.do(transaction(sendPart('out'), settingPart))[0]?.status).toBe('full')
    expect(machine.shard.digest()).toBe(before)
  })
})

describe('malformed input', () => {
  testRuns('a shard answers malformed commands for queues, and can be restored afterwards', 300, async (numRuns) => {
    const name = { queue: QUEUE, id: 1000 * 1000 }
    const valid = [
      sending('a', { key: 'k', deduplication: 'd', mode: 'requeue', due: 1000, expires: 5000 }),
      configuring({ limit: 3, overflow: 'drop-oldest' }),
      retrying(name.id, 10, 'e'),
      rejecting(name.id, 'e'),
      lapsing(name.id, 0),
      pausing(true),
      purging('all'),
      redriving(2, 'expired'),
      lapsing(name.id, 0),
      command(QUEUE_COMMAND.result, (writer) => encodeResult(writer, name, 10, text('r'))),
    ]
    const hostile = fc
      .tuple(fc.constantFrom(...valid), fc.nat(), fc.integer({ min: 0, max: 255 }), fc.boolean())
      .map(([one, at, value, isDamaged]) => {
        const damaged = one.slice()
        if (isDamaged) damaged[at % damaged.length] = value
        return damaged
      })
    await fc.assert(
      fc.property(fc.array(hostile, { maxLength: 12 }), (commands) => {
        const shard = new Shard()
        const replies = apply(shard, 1_000_000, sending('first'), ...commands)
        expect(replies).toHaveLength(commands.length + 1)
        const copy = new Shard()
        copy.restore(shard.freeze().chunks())
        for (const one of [shard, copy]) apply(one, 2_000_000, sending('last'))
        expect(copy.digest()).toBe(shard.digest())
        expect(copy.dueAt).toBe(shard.dueAt)
      }),
      { numRuns },
    )
  })

  test('a shard answers a malformed query for a queue with an error, and continues to work', async () => {
    const machine = machineOf()
    machine.send('a')
    const query = (kind: number, rest: Uint8Array) => machine.shard.query(Uint8Array.of(kind, ...rest))
    await fc.assert(
      fc.property(fc.integer({ min: 64, max: 95 }), fc.uint8Array({ maxLength: 40 }), (kind, rest) => {
        expect(['ok', 'absent', 'malformed', 'unsupported']).toContain(decodeCommandReply(query(kind, rest)).status)
      }),
    )
  })
})

test('if two leaders fire a schedule for the same time, its message is stored once, because both have the same deduplication id', () => {
  const table = new QueueTable(services(), new MemoryPieces())
  const message = { queue: QUEUE, key: 'k', headers: text('h'), payload: text('p'), deduplicationId: 'firing' }
  expect(table.enqueue(message, 1000, FIRST_LEVEL)).toBe(1)
  expect(table.enqueue(message, 2000, FIRST_LEVEL)).toBe(0)
  const held = table.hold(QUEUE, 2000)
  const body = bytes((writer) => {
    writer.blob(text('h'))
    writer.blob(text('p'))
  })
  expect(held).toMatchObject({ id: 1, key: 'k', time: 1000, body, leaseMs: 30_000 })
  expect(table.hold(QUEUE, 2000)).toBeUndefined()
})

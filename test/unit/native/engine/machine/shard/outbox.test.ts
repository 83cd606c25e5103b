import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { ByteReader, type ByteWriter } from '../../../../../../src/base/binary/bytes.ts'
import {
  encodeRelay,
  encodeRelayed,
  Inbox,
  OutboxTable,
} from '../../../../../../src/native/engine/machine/shard/outbox.ts'
import { Shard } from '../../../../../../src/native/engine/machine/shard/shard.ts'
import { SnapshotReader } from '../../../../../../src/native/engine/machine/shard/snapshot.ts'
import { MACHINE_LIMITS } from '../../../../../../src/native/engine/machine/table/limits.ts'
import { TABLE, type Task } from '../../../../../../src/native/engine/machine/table/table.ts'
import { type CommandReply, decodeCommandReply, STATUS } from '../../../../../../src/native/format/command/command.ts'
import { LEVEL } from '../../../../../../src/native/format/command/level.ts'
import {
  decodePeek,
  encodeArrive,
  encodePeek,
  encodeSend,
  QUEUE_COMMAND,
} from '../../../../../../src/native/format/command/queue.ts'
import { emitPart, type Part } from '../../../../../../src/native/format/command/transaction.ts'
import { testRuns } from '../../../../../seeds.ts'
import { part, restored, together } from '../lease/operations.ts'
import { anyone, apply, applyEntry, batchOf, bytes, contents, get, setting } from '../operations.ts'
import { configuring, outgoing, purging } from '../queue/operations.ts'

const emitting = (target: number, key: string, value: number) => emitPart(target, part(setting(key, value)))
const relaying = (source: number, body: Uint8Array) => bytes((writer) => encodeRelay(writer, source, body))
const relayed = (target: number, sequence: number) =>
  bytes((writer) => encodeRelayed(writer, { shard: target, name: '' }, sequence))
const pending = (shard: Shard, target: number) => shard.view.outbox.pending({ shard: target, name: '' }, 1000)
const sequences = (shard: Shard, target: number) => pending(shard, target).map(({ sequence }) => sequence)

const targets = (shard: Shard) => Array.from(shard.view.outbox.lanes(), (lane) => lane.shard)

describe('commands that a transaction emits', () => {
  test('a command that a transaction sends to another shard stays in the outbox, in order, until that shard has executed it', () => {
    const shard = new Shard()
    apply(shard, 1, together([emitting(7, 'a', 1), emitting(8, 'b', 1), emitting(7, 'c', 1)]))
    expect(targets(shard)).toEqual([7, 8])
    expect([sequences(shard, 7), sequences(shard, 8)]).toEqual([[1, 2], [1]])
    expect(apply(shard, 2, relayed(7, 1), relayed(7, 1), relayed(9, 5))).toMatchObject([
      { status: 'ok' },
      { status: 'absent' },
      { status: 'absent' },
    ])
    expect(sequences(shard, 7)).toEqual([2])
    apply(shard, 3, relayed(7, 2), relayed(8, 1), together([emitting(7, 'd', 1)]))
    expect([targets(shard), sequences(shard, 7)]).toEqual([[7], [3]])
  })

  test('a lane of the outbox (the commands for one queue) that was given up stays empty, even when later commands for the same queue begin a new lane', () => {
    const shard = new Shard()
    const emit = (key: string): unknown => applyEntry(shard, batchOf(1, [together([emitting(7, key, 1)])], LEVEL))
    emit('a')
    const [first] = shard.view.outbox.lanes()
    if (first === undefined) throw new Error('the outbox has a lane')
    const { sequence } = shard.view.outbox.pending(first, 1)[0] ?? { sequence: 0 }
    applyEntry(shard, batchOf(2, [relayed(7, sequence)], LEVEL))
    emit('b')
    const [next = first] = shard.view.outbox.lanes()
    expect([first, next].map((lane) => shard.view.outbox.pending(lane, 10).length)).toEqual([0, 1])
  })

  test('the outbox names the lanes that have got commands since it was last asked', () => {
    const shard = new Shard()
    const filled = (...commands: Uint8Array[]): number[] => {
      apply(shard, 1, ...commands)
      return shard.view.outbox.takeFilled().map((lane) => lane.shard)
    }
    expect(filled(together([emitting(7, 'a', 1), emitting(8, 'a', 1)]))).toEqual([7, 8])
    expect(filled(together([emitting(7, 'b', 1), emitting(9, 'b', 1)]))).toEqual([7, 9])
    expect(filled(relayed(7, 2))).toEqual([])
    expect(filled(together([emitting(7, 'c', 1)]))).toEqual([7])
  })

  test('a failed transaction adds nothing to the outbox, and the command `emit` is refused outside a transaction', () => {
    const shard = new Shard()
    const refused = part(setting('k', 1, anyone, 99))
    expect(apply(shard, 1, together([emitting(7, 'a', 1), refused]))).toEqual([{ status: 'conflict', revision: 0 }])
    const alone = setting('k', 1)
    alone[0] = emitting(7, 'a', 1).kind
    expect(apply(shard, 1, alone)).toEqual([{ status: 'unsupported', revision: 0 }])
    expect(targets(shard)).toEqual([])
  })

  test('a transaction that sends to another shard is refused as `full` if the outbox has no room', () => {
    const table = new OutboxTable({ ...MACHINE_LIMITS, pending: 32 })
    const small = new OutboxTable({ ...MACHINE_LIMITS, pendingBytes: 1 })
    for (const each of [table, small]) expect(judge(each)).toBe(STATUS.ok)
    for (const each of [table, small]) keep(each)
    expect([judge(table), judge(small)]).toEqual([STATUS.ok, STATUS.full])
    keep(table)
    expect(judge(table)).toBe(STATUS.full)
  })
})

describe('lanes', () => {
  const send = (queue: string, payload: string) =>
    emitPart(7, {
      kind: QUEUE_COMMAND.send,
      encode: (writer) => encodeSend(writer, { ...outgoing(payload), queue }),
    })

  test('commands for different queues do not wait for each other in the outbox, so a full queue blocks only its own', () => {
    const source = new Shard()
    apply(source, 1, together([send('jobs', 'a'), send('other', 'b'), send('jobs', 'c'), emitting(7, 'k', 1)]))
    const lanes = Array.from(restored(source).view.outbox.lanes(), ({ shard, name }) => [shard, name])
    expect(lanes).toEqual([
      [7, 'jobs'],
      [7, 'other'],
      [7, ''],
    ])
    let target = new Shard()
    apply(target, 1, configuring({ limit: 1 }))
    const relays = (name: string) =>
      source.view.outbox.pending({ shard: 7, name }, 9).map(({ body }) => relaying(3, body))
    const [first = new Uint8Array(0), second = new Uint8Array(0)] = relays('jobs')
    expect(apply(target, 2, first, second, ...relays('other'), ...relays(''))).toMatchObject([
      { status: 'ok', revision: 1 },
      { status: 'full' },
      { status: 'ok', revision: 1 },
      { status: 'ok', revision: 1 },
    ])
    target = restored(target)
    expect(apply(target, 3, first, second)).toMatchObject([{ status: 'duplicate' }, { status: 'full' }])
    apply(target, 4, purging('all'))
    expect(apply(target, 5, second)).toEqual([{ status: 'ok', revision: 2 }])
  })

  test('messages to one queue can fill only a part of the outbox of a shard', () => {
    const table = new OutboxTable({ ...MACHINE_LIMITS, pending: 160 })
    const task = (queue: string) => taskOf(send(queue, 'x'))
    for (let sent = 0; sent < 10; sent++) table.apply(task('jobs'))
    expect([judge(table, task('jobs')), judge(table, task('other'))]).toEqual([STATUS.full, STATUS.ok])
  })

  test('a full outbox still accepts the results of children, because their flows can then be delivered and make room', () => {
    const table = new OutboxTable({ ...MACHINE_LIMITS, pending: 16, lanes: 16 })
    const task = (part: Part) => ({ ...taskOf(part), level: 3 })
    const result = emitPart(7, {
      kind: QUEUE_COMMAND.arrive,
      encode: (writer) => encodeArrive(writer, { queue: 'jobs', flow: 'f', child: 0 }, new Uint8Array(0)),
    })
    for (let queue = 0; queue < 16; queue++) table.apply(task(send(`jobs-${queue}`, 'x')))
    expect([judge(table, task(send('other', 'x'))), judge(table, task(result))]).toEqual([STATUS.full, STATUS.ok])
    for (let sent = 0; sent < 16; sent++) table.apply(task(result))
    expect(judge(table, task(result))).toBe(STATUS.full)

    const inbox = new Inbox(1)
    inbox.admit({ shard: 7, name: 'jobs' }, 1)
    const isNext = (name: string) => inbox.isNext({ shard: 7, name }, { sequence: 2, previous: 0 }, LEVEL)
    expect([isNext('other'), isNext('')]).toEqual([false, true])
  })
})

describe('a relayed command', () => {
  const bodies = (...values: number[]) => {
    const source = new Shard()
    apply(source, 1, together(values.map((value) => emitting(7, 'k', value))))
    return pending(source, 7).map(({ body }) => body)
  }

  test('a shard executes commands that another shard sends it once and in order, separately for each sending shard', () => {
    const target = new Shard()
    const [one = new Uint8Array(0), two = new Uint8Array(0)] = bodies(1, 2)
    expect(apply(target, 2, relaying(3, two), relaying(3, one), relaying(3, one), relaying(3, two))).toEqual([
      { status: 'conflict', revision: 1 },
      { status: 'ok', revision: 1 },
      { status: 'duplicate', revision: 2 },
      { status: 'ok', revision: 2 },
    ])
    expect(get(target, 'k').value).toEqual(Uint8Array.of(2))
    expect(apply(target, 3, relaying(4, one))).toEqual([{ status: 'ok', revision: 1 }])
    expect(get(target, 'k').value).toEqual(Uint8Array.of(1))
  })

  test('a command from another shard counts as executed even if it was refused, and a transaction cannot be sent to another shard', () => {
    const target = new Shard()
    const source = new Shard()
    const garbage = emitPart(7, { kind: 32, encode: (writer) => writer.u8(9) })
    apply(source, 1, together([garbage, emitPart(7, part(setting('k', 1, anyone, 99))), emitting(7, 'after', 1)]))
    const replies = apply(target, 2, ...pending(source, 7).map(({ body }) => relaying(3, body)))
    expect(replies).toEqual([1, 2, 3].map((revision) => ({ status: 'ok', revision })))
    expect(contents(target)).toEqual([['after', 1]])
    const nested = together([part(setting('k', 1))])
    expect(apply(source, 3, together([emitPart(7, part(nested))]))).toEqual([{ status: 'unsupported', revision: 0 }])
  })
})

testRuns(
  'commands from another shard are executed once and in order, even if copies of them arrive in any order',
  50,
  async (numRuns) => {
    const deliveries = fc.array(fc.nat(9), { maxLength: 60 })
    await fc.assert(
      fc.property(deliveries, fc.nat(60), (arriving, cut) => {
        let source = new Shard()
        let target = new Shard()
        for (let value = 0; value < 10; value++) apply(source, value, together([emitting(7, 'k', value)]))
        const bodies = pending(source, 7).map(({ body }) => body)
        let executed = 0
        ;[...arriving, ...bodies.keys()].forEach((at, turn) => {
          if (turn === cut) [source, target] = [restored(source), restored(target)]
          const [reply] = apply(target, 100 + turn, relaying(3, bodies[at] ?? new Uint8Array(0)))
          expect(reply?.status).toBe(at === executed ? 'ok' : at < executed ? 'duplicate' : 'conflict')
          if (reply?.status === 'ok') executed++
          expect(get(target, 'k').value).toEqual(executed === 0 ? new Uint8Array(0) : Uint8Array.of(executed - 1))
          if (reply?.status === 'ok') apply(source, 100 + turn, relayed(7, executed))
          expect(sequences(source, 7)).toEqual(
            Array.from({ length: 10 - executed }, (_, index) => executed + index + 1),
          )
        })
        expect([executed, targets(source)]).toEqual([10, []])
        const copy = restored(source)
        expect(copy.digest()).toBe(source.digest())
        for (const each of [copy, source]) apply(each, 1000, together([emitting(7, 'k', 1)]))
        expect(sequences(copy, 7)).toEqual([11])
      }),
      { numRuns },
    )
  },
)

function judge(table: OutboxTable, task: Task = taskOf()): number {
  table.check(task)
  return task.outcome.status
}

function keep(table: OutboxTable): void {
  table.apply(taskOf())
}

function taskOf({ kind, encode }: Part = emitting(7, 'k', 1)): Task {
  const body = bytes(encode)
  return {
    kind,
    reader: new ByteReader(body),
    end: body.length,
    time: 1,
    outcome: { status: 0, revision: 0 },
    level: 1,
  }
}

/** Two shards at level 3. Commands between them may be repeated and arrive in any order. */
class Pair {
  source = new Shard()
  target = new Shard()
  time = 1
  readonly copies: Uint8Array[] = []
  readonly executed: string[] = []

  apply(shard: Shard, ...commands: Uint8Array[]): CommandReply[] {
    const replies: CommandReply[] = []
    shard.apply(batchOf(this.time++, commands, 3), (_, reply) => replies.push(decodeCommandReply(reply)))
    return replies
  }

  send(queue: string, payload: string): void {
    const encode = (writer: ByteWriter): void => encodeSend(writer, { ...outgoing(payload), queue })
    this.apply(this.source, together([emitPart(7, { kind: QUEUE_COMMAND.send, encode })]))
  }

  /** Carries up to `limit` commands of each lane, and reports them as executed. */
  carry(limit: number): void {
    const { outbox } = this.source.view
    // Copy the list, because lanes that become empty leave it meanwhile.
    const lanes = [...outbox.lanes()]
    for (const lane of lanes) {
      for (const { sequence, body } of outbox.pending(lane, limit)) {
        const command = bytes((writer) => encodeRelay(writer, 3, body, outbox.settled(lane.shard)))
        this.copies.push(command)
        const [reply] = this.apply(this.target, command)
        if (reply?.status !== 'ok' && reply?.status !== 'duplicate') return
        this.apply(
          this.source,
          bytes((writer) => encodeRelayed(writer, lane, sequence)),
        )
      }
    }
  }

  /** The messages that wait in a queue of the target, in order. */
  waiting(queue: string): string[] {
    const query = bytes((writer) => encodePeek(writer, queue, 'waiting', { after: 0, limit: 100 }))
    return decodePeek(this.target.query(query)).map(({ payload }) => new TextDecoder().decode(payload))
  }
}

/** The bytes of a shard's outbox in a snapshot. */
function outboxBytes(shard: Shard): number {
  let size = 0
  const nothing = () => {}
  const reader = new SnapshotReader({
    header: nothing,
    session: nothing,
    expired: nothing,
    records: nothing,
    piece: nothing,
    section: (type, section) => {
      if (type === TABLE.machine) size += section.remaining
      section.raw(section.remaining)
    },
  })
  for (const chunk of shard.freeze().chunks()) reader.push(chunk)
  return size
}

describe('from level 3 on', () => {
  test('once all nodes support command level 3, deleted queues leave no state in the shards that have sent to them', () => {
    const pair = new Pair()
    for (let order = 0; order < 300; order++) {
      pair.send(`steps of ${order}`, 'a step')
      pair.carry(9)
    }
    expect(pair.waiting('steps of 299')).toEqual(['a step'])
    expect([outboxBytes(pair.source), outboxBytes(pair.target)].every((size) => size < 200)).toBe(true)
  })

  testRuns(
    'once all nodes support command level 3, commands from another shard are executed once and in order, even if copies arrive late',
    100,
    async (numRuns) => {
      const step = fc.oneof(
        fc.record({ type: fc.constant('send' as const), queue: fc.constantFrom('a', 'b', 'c') }),
        fc.record({ type: fc.constant('carry' as const), limit: fc.integer({ min: 1, max: 3 }) }),
        fc.record({ type: fc.constant('repeat' as const), which: fc.nat() }),
        fc.record({ type: fc.constant('restore' as const) }),
      )
      await fc.assert(
        fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
          const pair = new Pair()
          const sent: Record<string, string[]> = { a: [], b: [], c: [] }
          for (const now of steps) {
            if (now.type === 'send') {
              const payload = `message ${pair.time}`
              sent[now.queue]?.push(payload)
              pair.send(now.queue, payload)
            }
            if (now.type === 'carry') pair.carry(now.limit)
            if (now.type === 'restore') [pair.source, pair.target] = [restored(pair.source), restored(pair.target)]
            const copy = now.type === 'repeat' ? pair.copies[now.which % Math.max(1, pair.copies.length)] : undefined
            if (copy !== undefined) pair.apply(pair.target, copy)
          }
          for (let round = 0; round < 60; round++) pair.carry(3)
          expect([...pair.source.view.outbox.lanes()]).toEqual([])
          for (const [queue, payloads] of Object.entries(sent)) expect(pair.waiting(queue)).toEqual(payloads)
        }),
        { numRuns },
      )
    },
  )

  test('commands that a shard has sent with a log entry of an old level are executed before those of command level 3', () => {
    const pair = new Pair()
    apply(pair.source, 1, together([emitting(7, 'k', 1), emitting(7, 'k', 2)]))
    pair.apply(pair.source, together([emitting(7, 'k', 3)]))
    expect(sequences(pair.source, 7)).toEqual([1, 2])
    pair.carry(9)
    expect(get(pair.target, 'k').value).toEqual(Uint8Array.of(2))
    pair.carry(9)
    expect(get(pair.target, 'k').value).toEqual(Uint8Array.of(3))
  })

  test('commands for another shard are not lost if a leader still writes log entries of an old level', () => {
    const pair = new Pair()
    apply(pair.source, 1, together([emitting(7, 'k', 1)]))
    pair.carry(9)
    pair.send('jobs', 'a message')
    for (const isRestored of [false, true]) {
      if (isRestored) pair.source = restored(pair.source)
      apply(pair.source, pair.time, together([emitting(7, 'k', isRestored ? 3 : 2)]))
      pair.carry(9)
      expect(get(pair.target, 'k').value).toEqual(Uint8Array.of(isRestored ? 3 : 2))
    }
  })
})

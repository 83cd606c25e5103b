import { describe, expect, test } from 'vitest'
import { ByteReader } from '../../../../../../src/base/binary/bytes.ts'
import { OutboxRelay } from '../../../../../../src/native/engine/cluster/leader/outbox-relay.ts'
import type { ReplyTarget } from '../../../../../../src/native/engine/cluster/stream/source.ts'
import { STATUS } from '../../../../../../src/native/format/command/command.ts'
import { REPLY } from '../../../../../../src/native/format/wire/request.ts'
import { EventQueue } from '../../../../../../src/testing/simulation/world/event-queue.ts'

const LANE = { shard: 3, name: '' }
const HEAD_BYTES = 25

type Answer = readonly [reply: number, status: number]
const EXECUTED: Answer = [REPLY.answered, STATUS.ok]
const BEFORE: Answer = [REPLY.answered, STATUS.duplicate]

/** A shard with five commands for another one. Its first `lostReports` reports fail. */
function relaying(lostReports = 0) {
  const queue = new EventQueue()
  let left = [1, 2, 3, 4, 5]
  let version = 1
  const batches: number[][] = []
  const reports: number[] = []
  let underWay: { target: ReplyTarget; id: number }[] = []
  const relay: OutboxRelay = new OutboxRelay({
    clock: queue,
    scheduler: queue,
    isActive: () => true,
    outbox: () => ({
      version,
      newest: 0,
      received: () => [],
      isFed: () => false,
      lanes: () => (left.length > 0 ? [LANE] : []),
      takeFilled: () => [LANE],
      pending: (_, limit, after = 0) => {
        return left
          .filter((sequence) => sequence > after)
          .slice(0, limit)
          .map((sequence) => ({ sequence, body: Uint8Array.of(0, 0, 0, 0, 0, 0, 0, 0, sequence) }))
      },
      settled: () => 0,
    }),
    shards: {
      shard: 0,
      count: () => 1,
      rangeShardOf: () => undefined,
      send: (_, command, target, id) => {
        underWay.push({ target, id })
        if (underWay.length === 1) batches.push([])
        batches.at(-1)?.push(command.at(-1) ?? 0)
      },
    },
    propose: (target, id, command) => {
      const reader = new ByteReader(command, HEAD_BYTES)
      expect([reader.u32(), reader.text()]).toEqual([LANE.shard, LANE.name])
      const through = reader.u53()
      if (reports.push(through) <= lostReports) return target.reply(id, REPLY.leaderLost, new Uint8Array(0))
      left = left.filter((sequence) => sequence > through)
      version++
      target.reply(id, REPLY.answered, new Uint8Array(9))
    },
  })
  relay.advance()
  const answer = (batch: readonly Answer[] = []): void => {
    const sent = underWay
    underWay = []
    for (const { target, id } of sent) {
      const [reply, status] = batch[id] ?? EXECUTED
      target.reply(id, reply, new Uint8Array([status, 0, 0, 0, 0, 0, 0, 0, 0]))
    }
  }
  const emit = (sequence: number): void => {
    left.push(sequence)
    version++
    relay.advance()
  }
  const pass = (): void => {
    const until = queue.now() + 1000
    while (queue.step(until));
  }
  return { relay, answer, emit, pass, seen: () => ({ batches, reports, left }) }
}

/** The other shard answers each batch with these answers. */
function world(...answers: readonly (readonly Answer[])[]) {
  const { answer, pass, seen } = relaying()
  for (const batch of answers) {
    answer(batch)
    pass()
  }
  return seen()
}

describe('the outbox relay', () => {
  test('a busy lane sends each command at once, and many of them share a report', () => {
    const { answer, emit, pass, seen } = relaying()
    answer()
    const later = Array.from({ length: 100 }, (_, at) => 6 + at)
    for (const sequence of later) {
      emit(sequence)
      answer()
    }
    expect(seen().batches.slice(1)).toEqual(later.map((sequence) => [sequence]))
    pass()
    expect(seen()).toMatchObject({ reports: [5, 69, 105], left: [] })
  })

  test('a failed report is repeated without its commands', () => {
    const { answer, pass, seen } = relaying(2)
    answer()
    pass()
    expect(seen()).toEqual({ batches: [[1, 2, 3, 4, 5]], reports: [5, 5, 5], left: [] })
  })

  test('a new leader sends the unreported commands again', () => {
    const { relay, answer, emit, pass, seen } = relaying()
    answer()
    emit(6)
    answer()
    relay.stepDown()
    pass()
    relay.advance()
    answer([BEFORE])
    expect(seen()).toEqual({ batches: [[1, 2, 3, 4, 5], [6], [6]], reports: [5, 6], left: [] })
  })

  test('a shard sends its waiting commands for another shard together, and gets one report that all of them were executed', () => {
    expect(world([EXECUTED, BEFORE])).toEqual({ batches: [[1, 2, 3, 4, 5]], reports: [5], left: [] })
  })

  test.each<Answer>([
    [REPLY.answered, STATUS.full],
    [REPLY.answered, STATUS.conflict],
    [REPLY.refused, STATUS.ok],
    [REPLY.leaderLost, STATUS.ok],
  ])('commands from the first failed one on are sent again (reply %i, status %i)', (...failed) => {
    const { batches, reports, left } = world([EXECUTED, EXECUTED, failed, EXECUTED, EXECUTED], [])
    expect(batches).toEqual([
      [1, 2, 3, 4, 5],
      [3, 4, 5],
    ])
    expect(reports).toEqual([2, 5])
    expect(left).toEqual([])
  })

  test('if the other shard has not executed the first of several commands that were sent together, none counts as executed', () => {
    expect(world([[REPLY.answered, STATUS.full]])).toMatchObject({ reports: [], left: [1, 2, 3, 4, 5] })
  })
})

import { describe, expect, test } from 'vitest'
import { ByteReader } from '../../../../../../src/base/binary/bytes.ts'
import { OutboxRelay } from '../../../../../../src/native/engine/cluster/leader/outbox-relay.ts'
import type { ReplyTarget } from '../../../../../../src/native/engine/cluster/stream/source.ts'
import { STATUS } from '../../../../../../src/native/format/command/command.ts'
import { REPLY } from '../../../../../../src/native/format/wire/request.ts'
import { EventQueue } from '../../../../../../src/testing/simulation/world/event-queue.ts'

const LANE = { shard: 3, name: 'mails' }
const HEAD_BYTES = 25

type Answer = readonly [reply: number, status: number]
const EXECUTED: Answer = [REPLY.answered, STATUS.ok]
const BEFORE: Answer = [REPLY.answered, STATUS.duplicate]

/** A shard with five commands for another one, which answers each batch with these answers. */
function world(...answers: readonly (readonly Answer[])[]) {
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
      lanes: () => (left.length > 0 ? [LANE] : []),
      takeFilled: () => [],
      pending: (_, limit) => {
        return left
          .slice(0, limit)
          .map((sequence) => ({ sequence, body: Uint8Array.of(0, 0, 0, 0, 0, 0, 0, 0, sequence) }))
      },
      settled: () => 0,
    }),
    shards: {
      shard: 0,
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
      reports.push(through)
      left = left.filter((sequence) => sequence > through)
      version++
      target.reply(id, REPLY.answered, new Uint8Array(9))
    },
  })
  relay.advance()
  for (const batch of answers) {
    const sent = underWay
    underWay = []
    for (const { target, id } of sent) {
      const [reply, status] = batch[id] ?? EXECUTED
      target.reply(id, reply, new Uint8Array([status, 0, 0, 0, 0, 0, 0, 0, 0]))
    }
    const until = queue.now() + 1000
    while (queue.step(until));
  }
  return { batches, reports, left }
}

describe('the outbox relay', () => {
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

import { expect, test } from 'vitest'
import { FIRST_POINT } from '../../../../../src/base/key/key-interval.ts'
import { Division, type MoveOrders } from '../../../../../src/native/engine/cluster/leader/division.ts'
import type { Machine } from '../../../../../src/native/engine/machine/machine.ts'
import { STATUS } from '../../../../../src/native/format/command/command.ts'
import { REPLY } from '../../../../../src/native/format/wire/request.ts'
import { Computer } from '../../../../../src/testing/simulation/world/computer.ts'
import { EventQueue } from '../../../../../src/testing/simulation/world/event-queue.ts'

test('a move stops repeating its commands once it has seen how slowly the target answers', () => {
  const queue = new EventQueue()
  const computer = new Computer(queue, 'n1')
  const sentAt: number[] = []
  // The target always has more old keys to delete, so each answer leads to the next command.
  const answer = Uint8Array.of(STATUS.ok, 1)
  const division = new Division({
    clock: computer,
    scheduler: computer,
    machine: { view: { intervals: {} } } as Machine,
    shards: {
      shard: 1,
      count: () => 1,
      rangeShardOf: () => undefined,
      send(_shard, _command, target, id) {
        sentAt.push(computer.now())
        computer.at(computer.now() + 5000, () => target.reply(id, REPLY.answered, answer))
      },
    },
    isActive: () => true,
    term: () => 1,
    touch: () => undefined,
    propose: () => undefined,
  })
  division.begin({ number: 2, shard: 2, from: FIRST_POINT, until: undefined }, {} as MoveOrders)
  while (sentAt.length < 6) queue.step(Number.POSITIVE_INFINITY)
  expect(sentAt.map((at) => Math.round((at - (sentAt[0] ?? 0)) / 1000))).toEqual([0, 1, 3, 5, 10, 15])
})

import { beforeEach, describe, expect, test } from 'vitest'
import { ByteWriter } from '../../../../../../src/base/binary/bytes.ts'
import { crc32 } from '../../../../../../src/base/binary/crc.ts'
import type { NodeId } from '../../../../../../src/base/identity.ts'
import { PieceRepair, type Question } from '../../../../../../src/native/engine/cluster/group/piece-repair.ts'
import type { Piece } from '../../../../../../src/native/engine/machine/table/pieces.ts'
import { STATUS } from '../../../../../../src/native/format/command/command.ts'
import { REPLY } from '../../../../../../src/native/format/wire/request.ts'
import { Computer } from '../../../../../../src/testing/simulation/world/computer.ts'
import { EventQueue } from '../../../../../../src/testing/simulation/world/event-queue.ts'

const CONTENT = Uint8Array.of(1, 2, 3)
const PIECE: Piece = { upload: 7, offset: 0, length: 3, crc: crc32(CONTENT) }
const QUERY = Uint8Array.of(9)

let queue: EventQueue
let asked: { readonly to: NodeId; readonly question: Question }[]
let stored: Uint8Array[]
let repairedFrom: NodeId[]
let repair: PieceRepair

beforeEach(() => {
  queue = new EventQueue()
  const computer = new Computer(queue, 'n1')
  asked = []
  stored = []
  repairedFrom = []
  repair = new PieceRepair({
    clock: computer,
    scheduler: computer,
    machine: {
      repairPiece: (piece, bytes) => {
        if (crc32(bytes) !== piece.crc) return false
        stored.push(bytes.slice())
        return true
      },
    },
    peers: () => ['n2', 'n3'] as NodeId[],
    ask: (to, question) => asked.push({ to, question }),
    repaired: (from) => repairedFrom.push(from),
  })
})

function answer(at: number, bytes: Uint8Array | undefined): void {
  const writer = new ByteWriter()
  writer.f64(3)
  writer.u8(bytes === undefined ? STATUS.absent : STATUS.ok)
  writer.u53(0)
  if (bytes !== undefined) writer.raw(bytes)
  const question = asked[at]?.question
  question?.target.reply(question.id, REPLY.answered, writer.take())
}

/** Starts readers of the piece, and counts how many were called back. */
function reading(readers = 1): () => number {
  let calls = 0
  for (let at = 0; at < readers; at++) {
    repair.repair(PIECE, QUERY, () => {
      calls++
    })
  }
  return () => calls
}

describe('a damaged piece of a payload', () => {
  test('several readers of a damaged piece of a large payload wait for one request to another replica', () => {
    const done = reading(3)
    expect(asked.map(({ to, question }) => [to, question.query])).toEqual([['n2', QUERY]])
    expect(done()).toBe(0)
    answer(0, CONTENT)
    expect([done(), repairedFrom, stored]).toEqual([3, ['n2'], [CONTENT]])
    // The search is over: a late answer changes nothing, and the next reader starts another.
    answer(0, CONTENT)
    reading()
    expect([done(), asked.length]).toEqual([3, 2])
  })

  test('if another replica lacks a piece of a payload, or sends wrong bytes, the piece is requested from the next replica', () => {
    const done = reading()
    answer(0, undefined)
    answer(1, CONTENT)
    expect([done(), repairedFrom]).toEqual([1, ['n3']])
    reading()
    answer(2, Uint8Array.of(1, 2, 4))
    answer(3, CONTENT)
    expect([asked.length, repairedFrom]).toEqual([4, ['n3', 'n3']])
  })

  test('if another replica refuses to send a piece of a payload, or does not reply for two seconds, the piece is requested from the next replica', () => {
    const done = reading()
    const [first] = asked
    first?.question.target.reply(first.question.id, REPLY.notLeader, new Uint8Array(0))
    expect(asked.map(({ to }) => to)).toEqual(['n2', 'n3'])
    while (queue.step(1990));
    expect(done()).toBe(0)
    while (queue.step(2010));
    expect(done()).toBe(1)
  })

  test('a piece of a payload that no replica has stays missing', () => {
    const done = reading(2)
    answer(0, undefined)
    answer(1, undefined)
    expect([done(), repairedFrom, stored]).toEqual([2, [], []])
  })
})

test('after a replica was silent, a reader asks it last, and a snapshot leaves it out for 30 s', () => {
  const askedBy = (isHurried: boolean): NodeId[] => {
    asked = []
    repair.repair(PIECE, QUERY, () => {}, isHurried)
    for (let at = 0; at < asked.length; at++) answer(at, undefined)
    return asked.map(({ to }) => to)
  }
  reading()
  while (queue.step(2010));
  answer(1, undefined)
  expect([askedBy(false), askedBy(true)]).toEqual([['n3', 'n2'], ['n3']])
  queue.at(32_100, () => {})
  while (queue.step(32_100));
  expect(askedBy(true)).toEqual(['n2', 'n3'])
})

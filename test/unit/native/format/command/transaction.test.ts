import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { SHARD_LIMITS, Shard } from '../../../../../src/native/engine/machine/shard/shard.ts'
import { COMMAND } from '../../../../../src/native/format/command/command.ts'
import { attachPart, fencePart } from '../../../../../src/native/format/command/lease.ts'
import { LEVEL_0_2 } from '../../../../../src/native/format/command/level.ts'
import { encodeSend, QUEUE_COMMAND } from '../../../../../src/native/format/command/queue.ts'
import { emitPart, PARTS_LIMIT, type Part } from '../../../../../src/native/format/command/transaction.ts'
import { testRuns } from '../../../../seeds.ts'
import {
  acquiring,
  granting,
  lettingGo,
  part,
  restored,
  revokePart,
  together,
} from '../../engine/machine/lease/operations.ts'
import {
  anyone,
  apply,
  applyEntry,
  batchOf,
  contents,
  deleting,
  from,
  get,
  resolve,
  setting,
} from '../../engine/machine/operations.ts'
import { outgoing } from '../../engine/machine/queue/operations.ts'

describe('a transaction', () => {
  test('the reply to a transaction is the reply to its last command', () => {
    const shard = new Shard()
    const replies = apply(
      shard,
      5,
      together([part(setting('a', 1)), part(setting('b', 2))]),
      together([part(setting('a', 3)), part(deleting('gone'))]),
    )
    expect(replies).toEqual([
      { status: 'ok', revision: 6 },
      { status: 'absent', revision: 7 },
    ])
    expect(contents(shard)).toEqual([
      ['a', 3],
      ['b', 2],
    ])
  })

  test('all commands of a transaction are checked against the state before it, even two commands for the same key', () => {
    const shard = new Shard()
    const onlyNew = (value: number) => part(setting('a', value, anyone, 0))
    expect(apply(shard, 1, together([onlyNew(1), onlyNew(2)]))).toMatchObject([{ status: 'ok' }])
    expect(contents(shard)).toEqual([['a', 2]])
    const present = get(shard, 'a').revision
    expect(apply(shard, 2, together([part(deleting('a')), onlyNew(3)]))).toEqual([
      { status: 'conflict', revision: present },
    ])
  })

  test('a transaction with a kind of command that transactions do not allow is `unsupported` and changes nothing', () => {
    const shard = new Shard()
    const set = part(setting('a', 1))
    const kinds = [
      COMMAND.resolve,
      COMMAND.transaction,
      COMMAND.refuse,
      COMMAND.relay,
      COMMAND.relayed,
      0,
      31,
      160,
      223,
    ]
    const strange = kinds.map((kind): Part => ({ kind, encode: (writer) => writer.u53(1) }))
    const statuses = apply(shard, 1, ...strange.map((other) => together([set, other, set]))).map(({ status }) => status)
    expect(statuses).toEqual(kinds.map(() => 'unsupported'))
    const leaseOnly = [granting(1), acquiring('l', 1)].map((command) => together([set, part(command)]))
    expect(apply(shard, 1, ...leaseOnly).map(({ status }) => status)).toEqual(['unsupported', 'unsupported'])
    expect(shard.revision).toBe(0)
  })

  test('a transaction with a malformed part changes nothing', () => {
    const shard = new Shard()
    const set = part(setting('a', 1))
    const short: Part = { kind: COMMAND.set, encode: (writer) => writer.u8(0) }
    const long: Part = {
      kind: COMMAND.set,
      encode(writer) {
        set.encode(writer)
        writer.u8(0)
      },
    }
    const many = Array.from({ length: PARTS_LIMIT + 1 }, () => set)
    const whole = together([set, set])
    const malformed = [
      together([set, short, set]),
      together([set, long]),
      together([]),
      together(many),
      whole.subarray(0, -1),
    ]
    expect(apply(shard, 1, ...malformed).map(({ status }) => status)).toEqual(malformed.map(() => 'malformed'))
    expect(shard.revision).toBe(0)
    expect(apply(shard, 1, together(many.slice(1)))).toMatchObject([{ status: 'ok' }])
  })

  test('if a program asks for the outcome of a transaction, a refused one is not committed, and one that had nothing to change is committed', () => {
    const shard = new Shard()
    const refused = together([part(setting('a', 1)), fencePart('l', 1, true)], from(5, 1))
    const empty = together([part(deleting('gone'))], from(5, 2))
    expect(apply(shard, 1, refused, empty)).toMatchObject([{ status: 'fenced' }, { status: 'absent' }])
    expect([resolve(shard, 2, 5, 1), resolve(shard, 2, 5, 2)]).toEqual(['not-committed', 'committed'])
  })
})

/** Parts as a client with little knowledge of the state would send them. */
const parts = fc.array(
  fc.oneof(
    fc
      .tuple(fc.constantFrom('a', 'b', 'c'), fc.nat(255), fc.constantFrom(undefined, undefined, 0, 1))
      .map(([key, value, ifRevision]) => part(setting(key, value, anyone, ifRevision))),
    fc.constantFrom('a', 'b', 'c').map((key) => part(deleting(key))),
    fc
      .tuple(fc.constantFrom('l', 'far'), fc.integer({ min: 1, max: 40 }), fc.boolean())
      .map(([name, token, isHome]) => fencePart(name, token, isHome)),
    fc
      .tuple(fc.constantFrom('a', 'b'), fc.integer({ min: 1, max: 4 }))
      .map(([key, lease]) => attachPart('m', key, lease)),
    fc.integer({ min: 1, max: 4 }).map(revokePart),
    fc.integer({ min: 1, max: 4 }).map((lease) => part(lettingGo('l', lease))),
    fc.nat(2).map((target) => emitPart(target, part(setting('x', 1)))),
  ),
  { minLength: 1, maxLength: 5 },
)
const preparation = [granting(1), granting(2), granting(3), acquiring('l', 1), acquiring('l', 2), setting('a', 1)]

testRuns(
  'a transaction happens completely or not at all, and only once, also on a restored replica',
  150,
  async (numRuns) => {
    await fc.assert(
      fc.property(fc.array(parts, { maxLength: 12 }), fc.nat(12), (transactions, cut) => {
        const shard = new Shard()
        let copy = new Shard()
        for (const each of [shard, copy]) apply(each, 1, ...preparation)
        transactions.forEach((drawn, turn) => {
          if (turn === cut) copy = restored(copy)
          const time = 10 + turn
          apply(shard, time)
          const before = shard.digest()
          const [reply] = apply(shard, time, together(drawn))
          const hasHappened = ['ok', 'absent', 'duplicate'].includes(reply?.status ?? '')
          expect(hasHappened || shard.digest() === before).toBe(true)
          apply(copy, time)
          expect(apply(copy, time, together(drawn))).toEqual([reply])
          expect(copy.digest()).toBe(shard.digest())
          const retried = together(drawn, from(9, turn + 1))
          const [first] = apply(shard, time, retried)
          expect(apply(copy, time, retried)).toEqual([first])
          const settled = shard.digest()
          expect(apply(shard, time, retried)).toEqual([first])
          expect(shard.digest()).toBe(settled)
        })
      }),
      { numRuns },
    )
  },
)

test('if a transaction is committed, each of its commands has been executed, and otherwise none', async () => {
  await fc.assert(
    fc.property(
      fc.uniqueArray(fc.string({ minLength: 1, maxLength: 3 }), { maxLength: 20 }),
      fc.nat(20),
      (keys, at) => {
        const shard = new Shard()
        const sets = keys.map((key, value) => part(setting(key, value)))
        const refused = part(setting('x', 1, anyone, 77))
        apply(shard, 1, together([...sets.slice(0, at), refused, ...sets.slice(at)]))
        expect(contents(shard)).toEqual([])
        apply(shard, 2, together([...sets, emitPart(1, refused)]))
        expect(contents(shard)).toHaveLength(keys.length)
        expect(shard.view.outbox.pending({ shard: 1, name: '' }, 9)).toHaveLength(1)
      },
    ),
  )
})

test('a transaction that has passed its check executes all its commands, even if they exceed a limit together', () => {
  const shard = new Shard({ ...SHARD_LIMITS, queues: 1 })
  const send = (queue: string): Part => {
    return { kind: QUEUE_COMMAND.send, encode: (writer) => encodeSend(writer, { ...outgoing('m'), queue }) }
  }
  const [reply] = applyEntry(shard, batchOf(1, [together([send('a'), send('b')])], LEVEL_0_2))
  expect(reply?.status).toBe('unruled')
})

test('a transaction that emits a command which ends within its name changes nothing', () => {
  const shard = new Shard()
  const torn = emitPart(7, { kind: QUEUE_COMMAND.send, encode: (writer) => writer.u32(20) })
  const transaction = together([part(setting('a', 1)), torn, part(setting('b', 2))])
  expect(apply(shard, 1, transaction)).toMatchObject([{ status: 'malformed' }])
  expect(contents(shard)).toEqual([])
})

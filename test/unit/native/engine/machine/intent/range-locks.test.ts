import { expect, test } from 'vitest'
import { Shard } from '../../../../../../src/native/engine/machine/shard/shard.ts'
import { COMMAND, encodeGet, encodeSet } from '../../../../../../src/native/format/command/command.ts'
import { INTENT_COMMAND, writePreparation } from '../../../../../../src/native/format/command/intent.ts'
import { LEVEL_0_3, LEVEL_0_4 } from '../../../../../../src/native/format/command/level.ts'
import { RangeDigest, rangePart } from '../../../../../../src/native/format/command/range.ts'
import { encodeTransaction, type Part } from '../../../../../../src/native/format/command/transaction.ts'
import { applyEntry, batchOf, bytes, clearing, command, contents } from '../operations.ts'

const TURN = 7

function statuses(shard: Shard, ...commands: Uint8Array[]): string[] {
  return applyEntry(shard, batchOf(1000, commands, LEVEL_0_4)).map(({ status }) => status)
}

function setPart(key: string): Part {
  return { kind: COMMAND.set, encode: (writer) => encodeSet(writer, { map: 'm', key, value: Uint8Array.of(1) }) }
}

const emptyRange = (from: string, until: string): Part =>
  rangePart({ map: 'm', ranges: [{ from, until }], isExclusive: false, digest: new RangeDigest() })
const writing = (key: string): Uint8Array => command(COMMAND.set, setPart(key).encode)
const aborting = (id: number): Uint8Array => command(INTENT_COMMAND.abort, (writer) => writer.u53(id))
const committing = (...parts: Part[]): Uint8Array =>
  command(COMMAND.transaction, (writer) => encodeTransaction(writer, parts))

function preparing(id: number, ...parts: Part[]): Uint8Array {
  return command(INTENT_COMMAND.prepare, (writer) => {
    writePreparation(writer, { id, home: 0, waits: false, settles: false, isStrict: true })
    encodeTransaction(writer, parts)
  })
}

/** Reserves the keys from `b` until `d` for `TURN`. */
function reserving(): Uint8Array {
  return command(INTENT_COMMAND.prepare, (writer) => {
    const reservation = { turn: TURN, rank: 1, holdMs: 1000 }
    writePreparation(writer, { id: 99, home: 0, waits: true, settles: false, reservation })
    encodeTransaction(writer, [rangePart({ map: 'm', ranges: [{ from: 'b', until: 'd' }], isExclusive: true })])
  })
}

function copyOf(shard: Shard): Shard {
  const [copy, frozen] = [new Shard(), shard.freeze()]
  copy.restore(frozen.chunks())
  frozen.release()
  return copy
}

test('writes in a held range wait for it in their order, also on a replica that has loaded a snapshot', () => {
  const shard = new Shard()
  const writes = ['a', 'b', 'c', 'd'].map(writing)
  expect(statuses(shard, preparing(1, emptyRange('b', 'd')), ...writes)).toEqual(['ok', 'ok', 'held', 'held', 'ok'])
  const both = [shard, copyOf(shard)]
  for (const each of both) {
    expect(statuses(each, writing('cc'), preparing(2, emptyRange('c', 'd')))).toEqual(['held', 'busy'])
    statuses(each, aborting(1))
    expect(contents(each).map(([key]) => key)).toEqual(['a', 'b', 'c', 'cc', 'd'])
  }
  expect(new Set(both.map((each) => each.digest())).size).toBe(1)
})

test('a check of a range waits for an intent that will add a key to it, and `clear` waits for a held range', () => {
  const shard = new Shard()
  const commands = [preparing(1, setPart('c')), preparing(2, emptyRange('b', 'd')), committing(emptyRange('b', ''))]
  expect(statuses(shard, ...commands)).toEqual(['ok', 'busy', 'held'])
  expect(statuses(new Shard(), preparing(1, emptyRange('b', 'd')), clearing())).toEqual(['ok', 'held'])
})

test('the intent of a turn passes the writes that wait for its range, and a read of its new key waits for it', () => {
  const shard = new Shard()
  const others = [writing('bb'), preparing(1, emptyRange('a', 'c'))]
  const own = preparing(TURN, emptyRange('b', 'cc'), setPart('c'))
  expect(statuses(shard, reserving(), ...others, own)).toEqual(['ok', 'held', 'busy', 'ok'])
  for (const each of [shard, copyOf(shard)]) {
    const awaited = (key: string): number =>
      each.view.intents.awaitedBy(bytes((writer) => encodeGet(writer, { map: 'm', key }))).length
    expect(['b', 'bb', 'c'].map(awaited)).toEqual([0, 0, 1])
    statuses(each, aborting(TURN))
    expect([contents(each), each.view.intents.size]).toEqual([[['bb', 1]], 0])
  }
})

test('an entry below level 5 knows no ranges, and a range that ends too early is malformed', () => {
  const replies = applyEntry(new Shard(), batchOf(1, [committing(emptyRange('a', 'b'))], LEVEL_0_3))
  expect(replies.map(({ status }) => status)).toEqual(['unsupported'])
  const cut: Part = { kind: COMMAND.expectRange, encode: (writer) => writer.text('m') }
  expect(statuses(new Shard(), committing(cut, setPart('a')), preparing(1, cut))).toEqual(['malformed', 'malformed'])
})

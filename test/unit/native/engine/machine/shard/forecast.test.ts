import { expect, test } from 'vitest'
import type { ByteWriter } from '../../../../../../src/base/binary/bytes.ts'
import { SeededRandom } from '../../../../../../src/base/random.ts'
import { Shard } from '../../../../../../src/native/engine/machine/shard/shard.ts'
import { SESSION_WINDOW } from '../../../../../../src/native/engine/machine/table/session.ts'
import { withDate } from '../../../../../../src/native/format/command/batch.ts'
import { COMMAND, encodeSet, sequenceAt } from '../../../../../../src/native/format/command/command.ts'
import { INTENT_COMMAND, writePreparation } from '../../../../../../src/native/format/command/intent.ts'
import { KEY_COMMAND, lifetimeOf } from '../../../../../../src/native/format/command/key.ts'
import { LEVEL_0_4 } from '../../../../../../src/native/format/command/level.ts'
import { naming } from '../../../../../../src/native/format/command/predecessor.ts'
import { encodeTransaction } from '../../../../../../src/native/format/command/transaction.ts'
import { applyEntry, batchOf, command, from, resolving, setting } from '../operations.ts'

const TIME = 1_700_000_000_000_000
const FIRST = sequenceAt(TIME)
const writeSet = (writer: ByteWriter): void =>
  encodeSet(writer, { map: 'm', key: 'a', value: Uint8Array.of(1), ifRevision: undefined })

function writeBundle(writer: ByteWriter): void {
  writer.u8(COMMAND.set)
  writer.u8(2)
  writeSet(writer)
  writer.text('b')
  writer.blob(Uint8Array.of(2))
}

/** Mostly the next write of a session. Others are repeated, early, cancelled, too far ahead, conditional or damaged. */
function anyCommand(random: SeededRandom, sequences: number[]): Uint8Array {
  const rarely = (): boolean => random.below(12) === 0
  const session = 1 + random.below(2)
  const last = sequences[session] ?? FIRST + 8
  const sequence = last + (rarely() ? random.below(9) - 4 : 1) + (rarely() ? SESSION_WINDOW - random.below(8) : 0)
  const head = from(session, sequence, last + 1 - random.below(4))
  if (random.below(3) === 0 && head.acknowledged <= sequence) head.acknowledged = naming(head, sequence - 1, false)
  if (rarely()) return rarely() ? resolving(session, sequence + 1) : setting('a', 1, head, 0)
  const isBundle = random.below(2) === 0
  sequences[session] = last + (isBundle ? 3 : 1)
  const whole = isBundle ? command(COMMAND.bundle, writeBundle, head) : setting('a', 1, head)
  return rarely() ? whole.map((byte) => (random.below(30) === 0 ? byte ^ 0x80 : byte)) : whole
}

test('each foreseen reply equals that of the execution, and foreseeing changes nothing', () => {
  const counts = { foreseen: 0, failed: 0 }
  for (let seed = 1; seed <= 60; seed++) {
    const [random, shard, twin] = [new SeededRandom(seed), new Shard(), new Shard()]
    const sequences: number[] = []
    for (let step = 0; step < 60; step++) {
      const commands = Array.from({ length: 1 + random.below(3) }, () => anyCommand(random, sequences))
      const entry = batchOf(TIME + 3 * step + random.below(20), commands, LEVEL_0_4)
      const foreseen = shard.foresee(entry)?.map((revision) => ({ status: 'ok', revision }))
      const replies = applyEntry(shard, entry)
      expect(foreseen ?? replies).toEqual(applyEntry(twin, entry))
      if (foreseen !== undefined) counts.foreseen++
      if (replies.some(({ status }) => status !== 'ok')) counts.failed++
    }
    expect(shard.digest()).toBe(twin.digest())
  }
  expect(Math.min(counts.foreseen, counts.failed)).toBeGreaterThan(500)
})

const NEXT = batchOf(TIME + 1_000_000, [setting('a', 2, from(1, FIRST + 1, FIRST))], LEVEL_0_4)

function shardAfter(...commands: Uint8Array[]): Shard {
  const shard = new Shard()
  applyEntry(shard, batchOf(TIME, [setting('a', 1, from(1, FIRST, FIRST)), ...commands], LEVEL_0_4))
  return shard
}

test('a shard foresees nothing while a key is held or due to expire, or for an entry that corrects its calendar', () => {
  const holding = command(INTENT_COMMAND.prepare, (writer) => {
    writePreparation(writer, { id: 1, home: 0, waits: false, settles: false })
    encodeTransaction(writer, [{ kind: COMMAND.set, encode: writeSet }])
  })
  const expiring = (ttl: number): Uint8Array =>
    command(KEY_COMMAND.put, (writer) => {
      writeSet(writer)
      writer.u53(lifetimeOf({ ttl }))
    })
  expect(shardAfter(expiring(2000)).foresee(NEXT)).toEqual([TIME + 1_000_000])
  expect(shardAfter(expiring(500)).foresee(NEXT)).toBeUndefined()
  expect(shardAfter(holding).foresee(NEXT)).toBeUndefined()
  expect(shardAfter().foresee(withDate(NEXT, 2 * TIME))).toBeUndefined()
})

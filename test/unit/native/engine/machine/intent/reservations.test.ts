import { expect, test } from 'vitest'
import { SeededRandom } from '../../../../../../src/base/random.ts'
import { arrivalOf } from '../../../../../../src/native/client/commit/requests.ts'
import { changePart } from '../../../../../../src/native/client/route/parts.ts'
import { Shard } from '../../../../../../src/native/engine/machine/shard/shard.ts'
import type { Tables } from '../../../../../../src/native/engine/machine/shard/tables.ts'
import { withDate } from '../../../../../../src/native/format/command/batch.ts'
import { COMMAND, decodeCommandReply, encodeDelete } from '../../../../../../src/native/format/command/command.ts'
import {
  abortCommand,
  decidePart,
  holdOrderPart,
  INTENT_COMMAND,
  type Preparation,
  verdictPart,
  writePreparation,
} from '../../../../../../src/native/format/command/intent.ts'
import { LEVEL, LEVEL_0_3 } from '../../../../../../src/native/format/command/level.ts'
import { encodePublish, TOPIC_COMMAND } from '../../../../../../src/native/format/command/topic.ts'
import { encodeTransaction, type Part } from '../../../../../../src/native/format/command/transaction.ts'
import { applyEntry, batchOf, clearing, command, contents, from, setting } from '../operations.ts'

const NOTHING = new Uint8Array(0)

/** Returns the statuses of the commands, and then those of the waiting commands that have ended. */
function run(shard: Shard, time: number, commands: Uint8Array[], level = LEVEL): string[] {
  const resumed: string[] = []
  shard.resumed = (_, reply) => void resumed.push(`then ${decodeCommandReply(reply).status}`)
  return [...applyEntry(shard, batchOf(time, commands, level)).map(({ status }) => status), ...resumed]
}

function deleting(key: string): Part {
  return { kind: COMMAND.delete, encode: (writer) => encodeDelete(writer, { map: 'm', key }) }
}

function preparing(id: number, parts: readonly Part[], more: Partial<Preparation> = {}): Uint8Array {
  return command(INTENT_COMMAND.prepare, (writer) => {
    writePreparation(writer, { id, home: 0, waits: false, settles: false, isStrict: true, ...more })
    encodeTransaction(writer, parts)
  })
}

/** The reservation of a turn has the id 1000 higher. */
function reserving(turn: number, parts: readonly Part[], rank = turn, home = 0): Uint8Array {
  return preparing(1000 + turn, parts, { home, waits: true, reservation: { turn, rank, holdMs: 1000 } })
}

/** Adds keys to a turn. This reservation has the id 5000 higher. */
function extending(turn: number, parts: readonly Part[]): Uint8Array {
  return preparing(5000 + turn, parts, { waits: true, reservation: { turn, rank: turn, holdMs: 1000 } })
}

function deciding(turn: number, ...parts: Part[]): Uint8Array {
  return command(COMMAND.transaction, (writer) => encodeTransaction(writer, [decidePart(turn, []), ...parts]))
}

const releasing = (turn: number): Uint8Array => abortCommand(1000 + turn)
const finishing = (id: number, since?: number): Uint8Array =>
  command(
    INTENT_COMMAND.finish,
    verdictPart(INTENT_COMMAND.finish, { shard: 0, isRanged: false, number: 0, since }, id).encode,
  )
const RECORD: Part = {
  kind: TOPIC_COMMAND.publish,
  encode: (writer) => encodePublish(writer, { topic: 't', partition: 0, key: 'k', headers: {}, payload: NOTHING }),
}
const [A, B] = [deleting('a'), deleting('b')]

test('a write waits for a reservation, and the commit of its turn goes first', () => {
  const shard = new Shard()
  expect(run(shard, 1, [reserving(1, [A]), setting('a', 1), deciding(2, A)])).toEqual(['ok', 'held', 'busy'])
  expect(run(shard, 2, [deciding(1, A)])).toEqual(['absent', 'then ok'])
  expect([contents(shard), shard.view.intents.size]).toEqual([[['a', 1]], 0])
})

test('an earlier turn ends the later ones in its way at once, also those behind which a write waits', () => {
  const shard = new Shard()
  const both = command(COMMAND.transaction, (writer) => encodeTransaction(writer, [A, B]), from(7, 1))
  run(shard, 1, [reserving(1, [A]), reserving(5, [A]), both, reserving(6, [deleting('c')])])
  expect(run(shard, 2, [reserving(3, [B])])).toEqual(['held', 'then busy'])
  expect(run(shard, 3, [releasing(1), releasing(6)])).toEqual(['ok', 'ok', 'then busy', 'then absent', 'then ok'])
})

test('a turn gets a further key before the commands that wait for this turn, and after all others', () => {
  const shard = new Shard()
  const both = command(COMMAND.transaction, (writer) => encodeTransaction(writer, [A, B]), from(7, 1))
  run(shard, 1, [preparing(9, [B]), reserving(1, [A]), both, reserving(2, [B])])
  expect(run(shard, 2, [extending(1, [B])])).toEqual(['held'])
  expect(run(shard, 3, [abortCommand(9)])).toEqual(['ok', 'then ok'])
  expect(run(shard, 4, [deciding(1, A, B)])).toEqual(['absent', 'then absent', 'then ok'])
})

test('a reservation that an intent has taken over neither lapses nor gives way, and ends with the intent', () => {
  const shard = new Shard()
  run(shard, 1, [reserving(5, [A]), setting('a', 1)])
  expect(shard.view.intents.lapsed(2_000_000)).toEqual([1005])
  expect(run(shard, 2, [preparing(5, [A, B]), reserving(1, [A]), releasing(5)])).toEqual(['ok', 'held', 'absent'])
  expect(shard.view.intents.lapsed(2_000_000)).toEqual([])
  expect(run(shard, 3, [abortCommand(5)])).toEqual(['ok', 'then ok', 'then ok'])
})

test('an older client, which waits while it holds intents elsewhere, never waits for a reservation', () => {
  const older = preparing(2, [A], { waits: true, isStrict: false })
  expect(run(new Shard(), 1, [reserving(1, [A]), older])).toEqual(['ok', 'held', 'then ok'])
})

test('a shard whose time is ahead of the calendar tells the date of a ticket', () => {
  const [date, lead] = [Date.UTC(2030, 0) * 1000, 60_000_000]
  const arrivals: unknown[] = []
  const entry = withDate(batchOf(date + lead, [preparing(1, [A])], LEVEL), date)
  new Shard().apply(entry, (_, reply) => void arrivals.push(arrivalOf(reply)))
  expect(arrivals).toEqual([{ ticket: date + lead, date }])
})

test('intents with one home share the key of their records, and those of other homes get it in their order', () => {
  const shard = new Shard()
  const key = holdOrderPart({ kind: 'topic', name: 't', key: 'k' }, false)
  const prepares = [0, 0, 1].map((home, at) => preparing(at + 1, [RECORD], { home }))
  expect(run(shard, 1, prepares)).toEqual(['ok', 'ok', 'busy'])
  const turns = [1, 1, 0].map((home, at) => reserving(at + 4, [key], at + 4, home))
  expect(run(shard, 2, [...turns, preparing(7, [RECORD]), abortCommand(1)])).toEqual([
    'held',
    'held',
    'held',
    'busy',
    'ok',
  ])
  expect(run(shard, 3, [abortCommand(2)])).toEqual(['ok', 'then ok', 'then ok'])
  expect(run(shard, 4, [releasing(4), releasing(5)])).toEqual(['ok', 'ok', 'then ok'])
})

test('a jump of the time between prepare and finish takes nothing from a lifetime, also after a snapshot', () => {
  const [since, ttl, hour] = [Date.UTC(2030, 0) * 1000, 60_000, 3_600_000_000]
  const [original, shard] = [new Shard(), new Shard()]
  run(original, since, [preparing(1, [changePart({ type: 'set', map: 'm', key: 'a', value: Uint8Array.of(1), ttl })])])
  applyEntry(original, withDate(batchOf(since, [], LEVEL), since + hour))
  shard.restore(original.freeze().chunks())
  run(shard, since + hour + 1000, [finishing(1, since)])
  run(shard, since + hour + ttl * 1000 - 1, [])
  expect(contents(shard)).toEqual([['a', 1]])
  run(shard, since + hour + ttl * 1000, [])
  expect(contents(shard)).toEqual([])
})

test('the record of an intent gets the date of the calendar, like any other', () => {
  const [date, lead] = [Date.UTC(2030, 0) * 1000, 60_000_000]
  const topicsAfter = (...commands: Uint8Array[]): Uint8Array[] => {
    const shard = new Shard()
    applyEntry(shard, withDate(batchOf(date + lead, commands, LEVEL), date))
    return Array.from((shard.view as Tables).topics.freeze().sections(), (section) => section.slice())
  }
  const plain = topicsAfter(command(TOPIC_COMMAND.publish, RECORD.encode))
  expect(plain).not.toEqual([])
  expect(topicsAfter(preparing(1, [RECORD]), finishing(1))).toEqual(plain)
})

test('an entry of level 4 sends a strict prepare back, so that its client tries again', () => {
  expect(run(new Shard(), 1, [reserving(1, [A]), preparing(2, [B])], LEVEL_0_3)).toEqual(['moved', 'moved'])
})

test('a replica that loads a snapshot after each entry gives the same turns as one that executes the log', {
  tags: 'long',
}, () => {
  const [random, original] = [new SeededRandom(3), new Shard()]
  const key = (): string => 'abcd'[random.below(4)] ?? ''
  const record = (): Part => {
    const published = { topic: 't', partition: 0, key: key(), headers: {}, payload: NOTHING }
    return { kind: TOPIC_COMMAND.publish, encode: (writer) => encodePublish(writer, published) }
  }
  const order = (): Part => holdOrderPart({ kind: 'topic', name: 't', key: key() }, random.below(4) === 0)
  const seen = new Set<string>()
  let copy = new Shard()
  for (let turn = 9; turn < 300; turn++) {
    const earlier = (): number => turn - random.below(8)
    const commands = [
      reserving(turn, [deleting(key()), order()], earlier()),
      reserving(turn + 1000, [order()], earlier(), random.below(3)),
      releasing(turn + 995),
      extending(turn - random.below(4), [deleting(key()), order()]),
      releasing(turn + 3996),
      preparing(earlier(), [deleting(key()), record()], { home: random.below(2) }),
      turn % 32 === 0 ? clearing() : command(TOPIC_COMMAND.publish, record().encode, from(7, turn)),
      deciding(earlier(), deleting(key())),
      ...[earlier(), turn - 8].flatMap((one) => [abortCommand(one), releasing(one)]),
    ]
    const statuses = run(original, turn, commands)
    expect(run(copy, turn, commands)).toEqual(statuses)
    for (const status of statuses) seen.add(status)
    const frozen = copy.freeze()
    copy = new Shard()
    copy.restore(frozen.chunks())
    frozen.release()
  }
  expect([...seen]).toEqual(expect.arrayContaining(['held', 'busy', 'then ok', 'then busy']))
  expect(copy.digest()).toBe(original.digest())
})

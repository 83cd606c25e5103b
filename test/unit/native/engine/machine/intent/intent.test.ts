import { expect, test } from 'vitest'
import { SeededRandom } from '../../../../../../src/base/random.ts'
import { encodeRelay } from '../../../../../../src/native/engine/machine/shard/outbox.ts'
import { SHARD_LIMITS, Shard } from '../../../../../../src/native/engine/machine/shard/shard.ts'
import {
  COMMAND,
  type CommandReply,
  decodeCommandReply,
  encodeSet,
} from '../../../../../../src/native/format/command/command.ts'
import {
  decidePart,
  giveUpCommand,
  INTENT_COMMAND,
  INTENT_MS,
  redeemPart,
  writePreparation,
} from '../../../../../../src/native/format/command/intent.ts'
import { encodePut, KEY_COMMAND, lifetimeOf } from '../../../../../../src/native/format/command/key.ts'
import { LEVEL } from '../../../../../../src/native/format/command/level.ts'
import { marksCommand } from '../../../../../../src/native/format/command/map-mark.ts'
import { encodeTransaction, type Part } from '../../../../../../src/native/format/command/transaction.ts'
import { applyEntry, batchOf, bytes, clearing, command, contents, from, resolving, setting } from '../operations.ts'

const [HOME, PARTICIPANT] = [0, 1]

function run(shard: Shard, time: number, ...commands: Uint8Array[]): CommandReply[] {
  return applyEntry(shard, batchOf(time, commands, LEVEL))
}

function statuses(shard: Shard, time: number, ...commands: Uint8Array[]): string[] {
  return run(shard, time, ...commands).map(({ status }) => status)
}

function setPart(key: string, value: number, length = 1): Part {
  const set = { map: 'm', key, value: new Uint8Array(length).fill(value) }
  return { kind: COMMAND.set, encode: (writer) => encodeSet(writer, set) }
}

function preparing(id: number, parts: readonly Part[], waits = false): Uint8Array {
  return command(INTENT_COMMAND.prepare, (writer) => {
    writePreparation(writer, { id, home: HOME, waits, settles: false })
    encodeTransaction(writer, parts)
  })
}

function deciding(id: number, number = 0): Uint8Array {
  const parts = [decidePart(id, [{ shard: PARTICIPANT, isRanged: false, number }])]
  return command(COMMAND.transaction, (writer) => encodeTransaction(writer, parts))
}

const aborting = (id: number): Uint8Array => command(INTENT_COMMAND.abort, (writer) => writer.u53(id))
const givingUp = (number = 0): Uint8Array => giveUpCommand({ shard: PARTICIPANT, isRanged: false, number })

function carry(home: Shard, participant: Shard, time: number): void {
  for (const { body } of home.view.outbox.pending({ shard: PARTICIPANT, name: '' }, 100))
    run(
      participant,
      time,
      bytes((writer) => encodeRelay(writer, HOME, body)),
    )
}

function copyOf(shard: Shard): Shard {
  const [copy, frozen] = [new Shard(), shard.freeze()]
  copy.restore(frozen.chunks())
  frozen.release()
  return copy
}

test('a home that gives up keeps the commits that it has decided before, and refuses the others', () => {
  const [home, participant] = [new Shard(), new Shard()]
  const [first, second] = run(participant, 1, preparing(1, [setPart('a', 1)]), preparing(2, [setPart('b', 2)]))
  const commands = [deciding(1, first?.revision), givingUp(second?.revision), deciding(2, second?.revision)]
  expect(statuses(home, 2, ...commands)).toEqual(['ok', 'ok', 'busy'])
  carry(home, participant, 3)
  expect([contents(participant), participant.view.intents.size]).toEqual([[['a', 1]], 0])
})

test.each(['decide', 'redeem'])('a late copy of a %s that a conversion has refused changes nothing', (kind) => {
  const shard = new Shard()
  const [prepared] = run(shard, 1, preparing(1, [setPart('a', 1)]))
  const first = kind === 'decide' ? decidePart(1, []) : redeemPart(1, prepared?.revision ?? 0)
  const ending = command(
    COMMAND.transaction,
    (writer) => encodeTransaction(writer, [first, setPart('a', 1)]),
    from(7, 1),
  )
  const [barring, opening] = [
    marksCommand([['m', { state: 'frozen', step: 1 }]]),
    marksCommand([['m', { state: 'open', step: 2 }]]),
  ]
  expect(statuses(shard, 2, barring, ending, opening, ending)).toEqual(['ok', 'unsupported', 'ok', 'unsupported'])
  expect(contents(shard)).toEqual([])
})

test('a late copy of a prepare does not let its client redeem an intent that has ended', () => {
  const [home, participant] = [new Shard(), new Shard()]
  const prepare = preparing(1, [setPart('a', 1)], true)
  const ticket = run(participant, 1, prepare)[0]?.revision ?? 0
  run(home, 2, givingUp(ticket))
  carry(home, participant, 3)
  const redeeming = command(COMMAND.transaction, (writer) =>
    encodeTransaction(writer, [redeemPart(1, ticket), setPart('a', 1)]),
  )
  expect(statuses(participant, 4, setting('a', 2), prepare, redeeming)).toEqual(['ok', 'ok', 'busy'])
  expect(contents(participant)).toEqual([['a', 2]])
})

test('a write that arrives after the end of an intent does not overtake one that has waited for it', () => {
  const shard = new Shard()
  const replies: string[] = []
  shard.resumed = (_, reply) => void replies.push(decodeCommandReply(reply).status)
  run(shard, 1, preparing(1, [setPart('a', 9)]), setting('a', 1), clearing(), setting('b', 2))
  expect(statuses(shard, 2, aborting(1), setting('a', 3))).toEqual(['ok', 'held'])
  expect(replies).toEqual(['ok', 'ok', 'ok', 'ok'])
  expect(Object.fromEntries(contents(shard))).toEqual({ a: 3, b: 2 })
})

test('a waiting write that is sent twice runs once, and one whose outcome was asked for never runs', () => {
  const shard = new Shard()
  const [once, cancelled] = [setting('a', 1, from(7, 1)), setting('a', 2, from(7, 2))]
  run(shard, 1, preparing(1, [setPart('a', 9)]), once, cancelled, once, resolving(7, 2))
  expect(shard.view.intents.size).toBe(3)
  run(shard, 2, aborting(1))
  expect([contents(shard), statuses(shard, 3, once, cancelled)]).toEqual([[['a', 1]], ['ok', 'cancelled']])
})

test('the waiting transactions of dead clients do not hold a key one after the other', () => {
  const shard = new Shard()
  run(shard, 1, ...[1, 2, 3].map((id) => preparing(id, [setPart('a', id)], true)), setting('a', 7))
  run(shard, 10 + INTENT_MS * 1000, aborting(1))
  expect([contents(shard), shard.view.intents.size]).toEqual([[['a', 7]], 0])
})

test('a shard at its limit refuses intents and waiting writes, and serves other keys', () => {
  const shard = new Shard({ ...SHARD_LIMITS, intents: 1 })
  const commands = [preparing(1, [setPart('a', 1)]), preparing(2, [setPart('b', 1)]), setting('a', 2), setting('b', 2)]
  expect(statuses(shard, 1, ...commands)).toEqual(['ok', 'full', 'full', 'ok'])
})

test('an intent that keeps the time to live does not make a key immortal that expires meanwhile', () => {
  const [home, participant] = [new Shard(), new Shard()]
  const put = (lifetime: number): Part => ({
    kind: KEY_COMMAND.put,
    encode: (writer) => encodePut(writer, { map: 'm', key: 'a', value: Uint8Array.of(1), lifetime }),
  })
  run(participant, 1, command(KEY_COMMAND.put, put(lifetimeOf({ ttl: 100 })).encode))
  const [prepared] = run(participant, 2, preparing(1, [put(lifetimeOf({ keepTtl: true }))]))
  run(home, 3, deciding(1, prepared?.revision))
  carry(home, participant, 500_000)
  expect(contents(participant)).toEqual([['a', 1]])
  run(participant, 700_000)
  expect(contents(participant)).toEqual([])
})

test('a replica that loads a snapshot after each entry stays equal to one that executes the log', () => {
  const [random, original] = [new SeededRandom(3), new Shard()]
  const key = (): string => 'abcd'[random.below(4)] ?? ''
  let [copy, mostClaims] = [new Shard(), 0]
  for (let id = 1; id < 80; id++) {
    const parts = [setPart(key(), id, id === 5 ? 70_000 : 1), setPart(key(), id)]
    const commands = [preparing(id, parts, id % 3 > 0), id % 16 === 0 ? clearing() : setting(key(), id, from(7, id))]
    commands.push(aborting(id - random.below(Math.min(id, 4))), aborting(Math.max(1, id - 6)))
    expect(run(copy, id, ...commands)).toEqual(run(original, id, ...commands))
    copy = copyOf(copy)
    mostClaims = Math.max(mostClaims, copy.view.intents.size)
  }
  expect(mostClaims).toBeGreaterThan(4)
  expect(copy.digest()).toBe(original.digest())
})

test('a prepare that is cut off anywhere, or comes in an entry of level 3, holds no key', () => {
  const [shard, whole] = [new Shard(), preparing(1, [setPart('a', 1)])]
  expect(applyEntry(shard, batchOf(1, [whole], 3))[0]?.status).toBe('unsupported')
  for (let length = 1; length < whole.length; length++)
    expect(statuses(shard, 2, whole.subarray(0, length))).toEqual(['malformed'])
  expect(shard.view.intents.size).toBe(0)
})

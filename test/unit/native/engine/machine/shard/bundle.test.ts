import { expect, test } from 'vitest'
import type { ByteWriter } from '../../../../../../src/base/binary/bytes.ts'
import { SeededRandom } from '../../../../../../src/base/random.ts'
import { Shard } from '../../../../../../src/native/engine/machine/shard/shard.ts'
import { needsMemory } from '../../../../../../src/native/format/command/admission.ts'
import { encodeFurtherSend } from '../../../../../../src/native/format/command/bundle.ts'
import {
  COMMAND,
  COMMAND_HEAD_BYTES,
  type CommandReply,
  decodeCommandReply,
  decodePartReplies,
  encodeSet,
} from '../../../../../../src/native/format/command/command.ts'
import { INTENT_COMMAND, writePreparation } from '../../../../../../src/native/format/command/intent.ts'
import { LEVEL_0_2, LEVEL_0_3 } from '../../../../../../src/native/format/command/level.ts'
import { encodeSend, QUEUE_COMMAND } from '../../../../../../src/native/format/command/queue.ts'
import { encodeTransaction } from '../../../../../../src/native/format/command/transaction.ts'
import { batchOf, bytes, command, from } from '../operations.ts'
import { type Content, configuring, outgoing, purging, TestShard, text } from '../queue/operations.ts'

const SESSION = 7

interface Parts {
  readonly kind: number
  readonly bodies: readonly Uint8Array[]
  readonly further: (writer: ByteWriter, at: number) => void
}

function sets(keys: readonly string[], ifRevision?: number): Parts {
  const bodies = keys.map((key) =>
    bytes((writer) => encodeSet(writer, { map: 'm', key, value: text(key), ifRevision })),
  )
  const further = (writer: ByteWriter, at: number): void => {
    writer.text(keys[at] ?? '')
    writer.blob(text(keys[at] ?? ''))
  }
  return { kind: COMMAND.set, bodies, further }
}

function sends(keys: readonly string[], content: Content = {}): Parts {
  const send = (key: string) => outgoing(key, { key, headers: { key }, isSpread: true, ...content })
  const bodies = keys.map((key) => bytes((writer) => encodeSend(writer, send(key))))
  const further = (writer: ByteWriter, at: number): void => encodeFurtherSend(writer, bodies[at] ?? text(''))
  return { kind: QUEUE_COMMAND.send, bodies, further }
}

function bundleOf({ kind, bodies, further }: Parts, sequence = 1, session = SESSION): Uint8Array {
  const encode = (writer: ByteWriter): void => {
    writer.u8(kind)
    writer.u8(bodies.length)
    for (const [at, body] of bodies.entries()) {
      if (at === 0) writer.raw(body)
      else further(writer, at)
    }
  }
  return command(COMMAND.bundle, encode, from(session, sequence))
}

function repliesTo(machine: TestShard, bundle: Uint8Array, count: number): CommandReply[] {
  let replies: CommandReply[] = []
  machine.shard.apply(batchOf(machine.ms * 1000, [bundle], machine.level), (_, reply) => {
    const { status, revision } = decodeCommandReply(reply)
    if (status === 'conflict') replies = decodePartReplies(reply, count).map(decodeCommandReply)
    else replies = Array.from({ length: count }, (_, at) => ({ status, revision: revision - count + 1 + at }))
  })
  return replies
}

test('a bundle gives the same replies, state and changes as its parts one by one, also if it comes twice', () => {
  const random = new SeededRandom(1)
  const [together, alone] = [new TestShard(LEVEL_0_3), new TestShard(LEVEL_0_3)]
  const rules = [{}, { limit: 4 }, { limit: 4, overflow: 'drop-oldest' }, { single: true }] as const
  const statuses = new Set<string>()
  for (let round = 0; round < 60; round++) {
    const between = [purging('waiting', random.below(5)), configuring(rules[random.below(rules.length)] ?? {})]
    const keys = Array.from({ length: 1 + random.below(5) }, () => `ké${random.below(4)}`)
    const parts = random.below(3) === 0 ? sets(keys) : sends(keys)
    const sequence = 1 + 10 * round
    const singles = parts.bodies.map((body, at) =>
      command(parts.kind, (writer) => writer.raw(body), from(SESSION, sequence + 1 + at)),
    )
    // One part may have come alone before.
    if (random.below(4) === 0) between.push(...singles.slice(-1))
    for (const machine of [together, alone]) machine.do(...between)
    for (let copies = 1 + random.below(2); copies > 0; copies--) {
      const replies = alone.do(...singles)
      expect(repliesTo(together, bundleOf(parts, sequence), keys.length)).toEqual(replies)
      for (const { status } of replies) statuses.add(status)
    }
  }
  expect(statuses).toEqual(new Set(['ok', 'full', 'elsewhere']))
  expect(together.shard.digest()).toBe(alone.shard.digest())
  const changesOf = ({ shard }: TestShard) => shard.changes.after(0, { map: 'm', from: '', until: '' }, 1e6)
  expect(changesOf(together).count).toBeGreaterThan(10)
  expect(changesOf(together)).toEqual(changesOf(alone))
})

test('a shard executes no part of a malformed bundle', () => {
  const machine = new TestShard(LEVEL_0_3)
  const { revision } = machine.shard
  const whole = [bundleOf(sets(['a', 'b'])), bundleOf(sends(['a', 'b']))]
  const malformed = [
    ...whole.flatMap((bundle) => Array.from(bundle.subarray(COMMAND_HEAD_BYTES), (_, at) => bundle.slice(0, -1 - at))),
    ...whole.map((bundle) => Uint8Array.of(...bundle, 0)),
    bundleOf(sets([])),
    bundleOf(sets(['a', ''])),
    bundleOf(sets(['a', 'k'.repeat(70_000)])),
    bundleOf(sets(['a', 'b'], 0)),
    bundleOf(sends(['a', 'b'], { deduplication: 'id' })),
    bundleOf({ ...sets(['a', 'b']), kind: COMMAND.refuse }),
  ]
  expect(new Set(machine.do(...malformed).map(({ status }) => status))).toEqual(new Set(['malformed']))
  expect(machine.shard.revision).toBe(revision)
})

test('a shard can load its snapshot after a bundle with the highest sequence has met a held key', () => {
  const machine = new TestShard(LEVEL_0_3)
  const preparing = command(INTENT_COMMAND.prepare, (writer) => {
    writePreparation(writer, { id: 1, home: 0, waits: false, settles: false })
    const set = { map: 'm', key: 'a', value: text('a') }
    encodeTransaction(writer, [{ kind: COMMAND.set, encode: (part) => encodeSet(part, set) }])
  })
  // Without a session, nothing else checks the sequence.
  const replies = machine.do(preparing, bundleOf(sets(['a', 'a']), Number.MAX_SAFE_INTEGER - 1, 0))
  new Shard().restore(machine.shard.freeze().chunks())
  expect(replies).toMatchObject([{ status: 'ok' }, { status: 'malformed' }])
})

test('an entry below level 4 executes no bundle, like version 0.2.0', () => {
  expect(new TestShard(LEVEL_0_2).do(bundleOf(sets(['a', 'b'])))).toMatchObject([{ status: 'unsupported' }])
})

test('a node without memory refuses a bundle', () => {
  expect(needsMemory(bundleOf(sets(['a', 'b'])))).toBe(true)
})

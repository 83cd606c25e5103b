import { describe, expect, test } from 'vitest'
import { engineKind } from '../../../../../src/native/format/command/admission.ts'
import { anonymousCommand, COMMAND } from '../../../../../src/native/format/command/command.ts'
import { LEASE_COMMAND } from '../../../../../src/native/format/command/lease.ts'
import { QUEUE_COMMAND } from '../../../../../src/native/format/command/queue.ts'
import { SCHEDULE_COMMAND } from '../../../../../src/native/format/command/schedule.ts'
import { emitPart, encodeTransaction, type Part } from '../../../../../src/native/format/command/transaction.ts'

const engines = [
  COMMAND.refuse,
  COMMAND.relay,
  COMMAND.relayed,
  QUEUE_COMMAND.lapse,
  LEASE_COMMAND.leaseExpire,
  SCHEDULE_COMMAND.schedulePlan,
]
const partOf = (kind: number) => ({ kind, encode: () => undefined })
const alone = (kind: number) => anonymousCommand(kind, () => {})
const transaction = (...parts: Part[]) =>
  anonymousCommand(COMMAND.transaction, (writer) => encodeTransaction(writer, parts))
const together = (...kinds: number[]) => transaction(...kinds.map(partOf))

describe('kinds that only engines may send', () => {
  test.each(engines)(
    'a command of kind %i, which only nodes may send, is recognised alone, within a transaction, and among the effects of a handler',
    (kind) => {
      expect(engineKind(alone(kind))).toBe(kind)
      expect(engineKind(together(COMMAND.set, kind, COMMAND.delete))).toBe(kind)
      expect(engineKind(transaction(emitPart(3, partOf(kind))))).toBe(kind)
    },
  )

  test('`engineKind` returns undefined for a valid command of a client, and for malformed bytes', () => {
    for (const kind of [COMMAND.set, COMMAND.resolve, QUEUE_COMMAND.send, QUEUE_COMMAND.acknowledge]) {
      expect(engineKind(alone(kind))).toBeUndefined()
      expect(engineKind(together(kind))).toBeUndefined()
      expect(engineKind(transaction(emitPart(3, partOf(kind))))).toBeUndefined()
    }
    expect(engineKind(new Uint8Array(0))).toBeUndefined()
    expect(engineKind(new Uint8Array([COMMAND.transaction, 1, 2]))).toBeUndefined()
  })
})

/** Classifies commands of clients: which only engines may send, and which add data. */

import { ByteReader } from '../../../base/binary/bytes.ts'
import { isTroupeError } from '../../../base/error.ts'
import { BINDING_COMMAND } from './binding.ts'
import { COMMAND, COMMAND_HEAD_BYTES } from './command.ts'
import { INTENT_COMMAND, readPreparation } from './intent.ts'
import { INTERVAL_COMMAND } from './interval.ts'
import { KEY_COMMAND } from './key.ts'
import { LEASE_COMMAND } from './lease.ts'
import { MARK_COMMAND } from './map-mark.ts'
import { LOAD_PART, MIGRATION_COMMAND } from './migration.ts'
import { QUEUE_COMMAND, TIMES_BYTES } from './queue.ts'
import { isLoading } from './restore.ts'
import { SCHEDULE_COMMAND } from './schedule.ts'
import { TOPIC_COMMAND } from './topic.ts'
import { forEachPart } from './transaction.ts'

/** Bytes of an `emit` before the inner command: `[target shard u32]`. */
const TARGET_BYTES = 4

const ENGINES: ReadonlySet<number> = new Set([
  COMMAND.refuse,
  COMMAND.relay,
  COMMAND.carry,
  COMMAND.relayed,
  COMMAND.skip,
  QUEUE_COMMAND.lapse,
  QUEUE_COMMAND.childLost,
  LEASE_COMMAND.leaseExpire,
  LEASE_COMMAND.leaseRemaining,
  LEASE_COMMAND.ephemeral,
  BINDING_COMMAND.followUpsDone,
  SCHEDULE_COMMAND.schedulePlan,
  INTENT_COMMAND.finish,
  INTENT_COMMAND.giveUp,
  INTENT_COMMAND.sweep,
  ...Object.values(INTERVAL_COMMAND),
])

/**
 * Commands that add data. A node that lacks memory or disk space refuses them, except in a handler's commit, whose
 * acknowledgement frees memory.
 */
const GROWING: ReadonlySet<number> = new Set([
  COMMAND.set,
  COMMAND.bundle,
  COMMAND.splice,
  KEY_COMMAND.put,
  KEY_COMMAND.increment,
  KEY_COMMAND.swap,
  KEY_COMMAND.throttle,
  KEY_COMMAND.take,
  KEY_COMMAND.guard,
  KEY_COMMAND.fill,
  MARK_COMMAND.convey,
  MARK_COMMAND.conveySince,
  COMMAND.emit,
  QUEUE_COMMAND.send,
  QUEUE_COMMAND.sendAll,
  QUEUE_COMMAND.sendFlow,
  QUEUE_COMMAND.startFlow,
  QUEUE_COMMAND.upload,
  QUEUE_COMMAND.sendLarge,
  TOPIC_COMMAND.publish,
  SCHEDULE_COMMAND.scheduleSet,
  SCHEDULE_COMMAND.schedulePut,
  INTERVAL_COMMAND.load,
  LOAD_PART.message,
  LOAD_PART.record,
])

export function needsMemory(command: Uint8Array): boolean {
  const kind = command[0] ?? 0
  if (kind === COMMAND.restore) return isLoading(command, COMMAND_HEAD_BYTES)
  const hasParts = kind === COMMAND.transaction || kind === INTENT_COMMAND.prepare || kind === MIGRATION_COMMAND.load
  if (!hasParts) return GROWING.has(kind)
  let isGrowing = false
  let isDeletion = false
  const reader = new ByteReader(command, COMMAND_HEAD_BYTES)
  try {
    if (kind === INTENT_COMMAND.prepare && readPreparation(reader).settles) return false
    if (kind === MIGRATION_COMMAND.load) reader.u53()
    forEachPart(reader, command.length, (part) => {
      isGrowing ||= GROWING.has(part)
      isDeletion ||= part === QUEUE_COMMAND.send && isCleanup(reader)
    })
  } catch (error) {
    if (!isTroupeError(error, 'DATA_DAMAGED')) throw error
  }
  return isGrowing && !isDeletion
}

/** The deletion of an entity leaves a small record for a while, and sends the message that `api/entity/run/cleanup.ts` makes. */
function isCleanup(send: ByteReader): boolean {
  send.skipText()
  const key = send.text()
  send.raw(TIMES_BYTES)
  return send.text() === `${key}\0`
}

/** Finds the first command kind that only engines may send, also within a transaction or an `emit`. */
export function engineKind(command: Uint8Array): number | undefined {
  const kind = command[0] ?? 0
  if (kind !== COMMAND.transaction) return ENGINES.has(kind) ? kind : undefined
  try {
    return engineKindOfParts(command)
  } catch (error) {
    // The transaction is malformed. The state machine will answer that.
    if (isTroupeError(error, 'DATA_DAMAGED')) return undefined
    throw error
  }
}

function engineKindOfParts(command: Uint8Array): number | undefined {
  const reader = new ByteReader(command, COMMAND_HEAD_BYTES)
  let found: number | undefined
  forEachPart(reader, command.length, (part) => {
    const inner = part === COMMAND.emit ? (command[reader.at + TARGET_BYTES] ?? 0) : part
    if (ENGINES.has(inner)) found ??= inner
  })
  return found
}

/** Executes the commands by which a migration changes data, as long as its mark counts: see `MIGRATION_COMMAND`. */

import { type ByteReader, malformed } from '../../../../base/binary/bytes.ts'
import { isTroupeError } from '../../../../base/error.ts'
import { CHILD_RESULT_LIMIT_BYTES, KEY_LIMIT_BYTES } from '../../../../base/limit.ts'
import { readStoredLoss } from '../../../format/command/child-loss.ts'
import { COMMAND, expectEnd, isCommitted, STATUS } from '../../../format/command/command.ts'
import { FEED_COMMAND } from '../../../format/command/feed.ts'
import { isKeyed, KEY_COMMAND } from '../../../format/command/key.ts'
import { LEASE_COMMAND } from '../../../format/command/lease.ts'
import type { Level } from '../../../format/command/level.ts'
import { HIGHEST_FLOOR, LOAD_PART, readSubject } from '../../../format/command/migration.ts'
import { readBody, readWholeMessage } from '../../../format/command/moved-message.ts'
import { QUEUE_COMMAND } from '../../../format/command/queue.ts'
import { decodeScheduleStatuses } from '../../../format/command/schedule.ts'
import { TOPIC_COMMAND } from '../../../format/command/topic.ts'
import { forEachPart } from '../../../format/command/transaction.ts'
import { SINCE } from '../former/rules.ts'
import { Barred } from '../key-value/barred.ts'
import { storeMessage, storeWindow } from '../queue/moved.ts'
import { dated } from '../table/on-calendar.ts'
import { setOutcome } from '../table/reply.ts'
import type { Task } from '../table/table.ts'
import type { MigratedTables } from './ports.ts'

/** Runs an ordinary command, and sets the outcome of the task. */
type Run = (kind: number, reader: ByteReader, end: number) => void

/** Executes one of the parts that only a load has. Its outcome is `ok` at first. */
type Loader = (tables: MigratedTables, part: Task) => void

const OF_MAPS = [COMMAND.set, COMMAND.delete, COMMAND.clear, KEY_COMMAND.put]
const ORDINARY: ReadonlySet<number> = new Set([
  ...OF_MAPS,
  FEED_COMMAND,
  QUEUE_COMMAND.configure,
  QUEUE_COMMAND.pause,
  LEASE_COMMAND.grant,
  LEASE_COMMAND.acquire,
  TOPIC_COMMAND.topicConfigure,
  TOPIC_COMMAND.topicDelete,
  TOPIC_COMMAND.groupDelete,
  TOPIC_COMMAND.commit,
])
const IN_RANGE_SHARDS: ReadonlySet<number> = new Set([...OF_MAPS, LOAD_PART.floor])

const LOADERS: ReadonlyMap<number, Loader> = new Map([
  [LOAD_PART.floor, raiseRevision],
  [LOAD_PART.unlock, ({ leases }, { time }) => leases.endAll(time)],
  [LOAD_PART.dropQueue, dropQueue],
  [LOAD_PART.message, loadMessage],
  [LOAD_PART.childEnd, loadChildEnd],
  [LOAD_PART.window, loadWindow],
  [LOAD_PART.schedule, loadSchedule],
  [LOAD_PART.record, loadRecord],
  [LOAD_PART.partition, loadPartition],
])

export function runLoad(tables: MigratedTables, { reader, end, time, lead = 0, outcome, level }: Task, run: Run): void {
  const mark = tables.migration.engineMark
  const isMeant = reader.u53() === mark?.step && mark.state === 'filling'
  outcome.revision = 0
  outcome.status = isMeant ? admission(tables, reader, end, level) : STATUS.fenced
  if (outcome.status !== STATUS.ok) return
  try {
    forEachPart(reader, end, (kind, partEnd) => {
      if (outcome.status !== STATUS.ok) return
      const load = LOADERS.get(kind)
      if (load === undefined) run(kind, reader, partEnd)
      else load(tables, { kind, reader, end: partEnd, time, lead, outcome, level, source: 0 })
      if (hasSucceeded(kind, outcome.status)) outcome.status = STATUS.ok
    })
  } catch (error) {
    if (!(error instanceof Barred) && !isTroupeError(error, 'DATA_DAMAGED')) throw error
    outcome.status = error instanceof Barred ? STATUS.unsupported : STATUS.malformed
  }
  // The session keeps a `conflict`, so that no copy of the command repeats the parts that have run.
  outcome.revision = outcome.status
  if (outcome.status !== STATUS.ok) outcome.status = STATUS.conflict
}

export function runPause({ migration }: MigratedTables, { reader, end, outcome }: Task, run: Run): void {
  const isMeant = migration.stepOf(readSubject(reader)) === reader.u53() && migration.engine === undefined
  setOutcome(outcome, STATUS.fenced)
  if (isMeant) run(QUEUE_COMMAND.pause, reader, end)
}

/** A lock that is taken already needs no further holder. */
function hasSucceeded(kind: number, status: number): boolean {
  return isCommitted(status) || (kind === LEASE_COMMAND.acquire && status === STATUS.conflict)
}

/** Checks the kinds of all parts, and that a range shard owns their keys. Leaves the reader where it is. */
function admission({ intervals }: MigratedTables, reader: ByteReader, end: number, level: Level): number {
  const { at } = reader
  const isRanged = intervals.version > 0
  let status: number = STATUS.ok
  forEachPart(reader, end, (kind, partEnd) => {
    const isOrdinary = ORDINARY.has(kind) || (kind === TOPIC_COMMAND.groupKeep && level >= SINCE.keepByOperator)
    const isKnown = isRanged ? IN_RANGE_SHARDS.has(kind) : isOrdinary || LOADERS.has(kind)
    if (!isKnown) throw malformed(`a load for this shard cannot have a part of kind ${kind}`)
    if (isRanged && status === STATUS.ok && isKeyed(kind)) status = intervals.admission(kind, reader, partEnd)
  })
  reader.at = at
  return status
}

function raiseRevision({ keyValue }: MigratedTables, { reader, end }: Task): void {
  const revision = reader.u53()
  expectEnd(reader, end)
  if (revision > HIGHEST_FLOOR) throw malformed(`a revision must be at most ${HIGHEST_FLOOR}, got ${revision}`)
  keyValue.raise(revision)
}

function dropQueue({ queues, schedules }: MigratedTables, { reader, end }: Task): void {
  const name = readName(reader)
  expectEnd(reader, end)
  schedules.removeAll(name)
  queues.drop(name)
}

function loadMessage({ queues, keyValue }: MigratedTables, part: Task): void {
  const { reader, time, outcome } = part
  const [name, message] = [readName(reader), readWholeMessage(reader)]
  expectEnd(reader, part.end)
  queues.change(name, part, (state) => {
    if (message.upload !== 0 && !state.uploads.isWhole(message.upload, message.bytes)) outcome.status = STATUS.conflict
    else storeMessage(state, message, keyValue.revise(time), time)
  })
}

function loadChildEnd({ queues }: MigratedTables, part: Task): void {
  const { reader, time } = part
  const [name, flow, child] = [readName(reader), readName(reader), reader.u16()]
  const end = reader.u8() === 1 ? new Uint8Array(reader.blob(CHILD_RESULT_LIMIT_BYTES)) : readStoredLoss(reader)
  expectEnd(reader, part.end)
  queues.change(name, part, (state) => void state.arrive(state.findFlow(flow), child, end, time))
}

function loadWindow({ queues, keyValue }: MigratedTables, part: Task): void {
  const { reader, time } = part
  const [name, deduplication, until] = [readName(reader), readName(reader), reader.u53()]
  expectEnd(reader, part.end)
  queues.change(name, part, (state) => storeWindow(state, deduplication, until, keyValue.revise(time)))
}

function loadSchedule({ schedules }: MigratedTables, part: Task): void {
  const statuses = decodeScheduleStatuses(part.reader, 1)
  expectEnd(part.reader, part.end)
  for (const status of statuses) schedules.adopt(status, dated(part))
}

function loadRecord({ topics }: MigratedTables, part: Task): void {
  const { reader, end, level } = part
  const [name, number, offset, time] = [readName(reader), reader.u32(), readOffset(reader), reader.u53()]
  const start = reader.at
  const key = reader.text(KEY_LIMIT_BYTES)
  readBody(reader)
  expectEnd(reader, end)
  const content = reader.bytes.subarray(start, end)
  topics.change(name, number, dated(part), (partition) => partition.adopt({ offset, time, key, content }, level))
}

function loadPartition({ topics }: MigratedTables, part: Task): void {
  const { reader, level } = part
  const [name, number, first, end] = [readName(reader), reader.u32(), readOffset(reader), readOffset(reader)]
  expectEnd(reader, part.end)
  topics.change(name, number, dated(part), (partition) => {
    partition.skipTo(end, level)
    partition.dropBefore(first)
  })
}

function readName(reader: ByteReader): string {
  const name = reader.text(KEY_LIMIT_BYTES)
  if (name === '') throw malformed('a name must not be empty')
  return name
}

/** Later offsets must stay safe integers. */
function readOffset(reader: ByteReader): number {
  const offset = reader.u53()
  if (offset > HIGHEST_FLOOR) throw malformed(`an offset must be at most ${HIGHEST_FLOOR}, got ${offset}`)
  return offset
}

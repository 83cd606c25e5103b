/** The table of a shard's commands: the first level of each kind, and its handler. */

import type { ByteReader } from '../../../../base/binary/bytes.ts'
import type { LeaderMicros } from '../../../format/command/batch.ts'
import { BINDING_COMMAND } from '../../../format/command/binding.ts'
import { COMMAND, expectEnd, isCommitted, RESOLUTIONS, STATUS } from '../../../format/command/command.ts'
import { INTENT_COMMAND } from '../../../format/command/intent.ts'
import { INTERVAL_COMMAND } from '../../../format/command/interval.ts'
import { hasLifetime, KEY_COMMAND } from '../../../format/command/key.ts'
import { LEASE_COMMAND } from '../../../format/command/lease.ts'
import {
  FIRST_LEVEL,
  LEVEL_0_1,
  LEVEL_0_2,
  LEVEL_0_3,
  LEVEL_0_4,
  LEVEL_0_5,
  LEVEL_0_6,
  type Level,
} from '../../../format/command/level.ts'
import { MARK_COMMAND } from '../../../format/command/map-mark.ts'
import { MIGRATION_COMMAND } from '../../../format/command/migration.ts'
import { QUEUE_COMMAND } from '../../../format/command/queue.ts'
import { readRestore } from '../../../format/command/restore.ts'
import { SCHEDULE_COMMAND } from '../../../format/command/schedule.ts'
import { TOPIC_COMMAND } from '../../../format/command/topic.ts'
import { forEachPart } from '../../../format/command/transaction.ts'
import { runLoad, runPause } from '../migration/load.ts'
import type { Executor } from '../table/on-calendar.ts'
import { setOutcome } from '../table/reply.ts'
import { TABLE, type Task, tableOf } from '../table/table.ts'
import { laneNameOf } from './outbox.ts'
import type { ShardRestore } from './restore.ts'
import type { ShardSessions } from './sessions.ts'
import { type Tables, UNKNOWN_TABLE } from './tables.ts'

/** A task that its handler may change for an inner command. */
export type ShardTask = { -readonly [Field in keyof Task]: Task[Field] }

/** Runs an inner command, and sets the outcome of the task. */
type Run = (kind: number, reader: ByteReader, end: number) => void

/** The parts of a shard that handlers need beside its tables. */
export interface ShardParts {
  readonly restore: ShardRestore
  readonly run: Run
  /** Like `run`, for a command from another shard. */
  readonly runForeign: Run
  sessions(): ShardSessions
  /** The shard's time. It is later than that of the task if a restore has moved it within this entry. */
  time(): LeaderMicros
  /** Moves the shard's time forward to `time`, unless it is later. Returns the shard's time. */
  reach(time: LeaderMicros): LeaderMicros
}

type Handler = (task: ShardTask, tables: Tables, shard: ShardParts) => void
type Row = readonly [kinds: number | readonly number[], firstLevel: Level, handler: Handler]

const KINDS: readonly number[] = Array.from({ length: 256 }, (_, kind) => kind)

/** Passes a command to the table of its type. */
const inTable: Handler = (task, tables) => tables.of(task.kind).run(task)
/** Refuses a kind that is no command by itself, but a part of a transaction or a wrapper of commands. */
const notAlone: Handler = (task) => UNKNOWN_TABLE.run(task)

/**
 * An entry below the first level of a command answers it with `unsupported`. A kind without a row has the first level,
 * and goes to the table of its type. A later row replaces an earlier one.
 */
const COMMANDS: readonly Row[] = [
  [COMMAND.resolve, FIRST_LEVEL, resolve],
  [COMMAND.transaction, FIRST_LEVEL, transact],
  [COMMAND.refuse, FIRST_LEVEL, ({ outcome }) => setOutcome(outcome, STATUS.fenced)],
  [COMMAND.relay, FIRST_LEVEL, runRelayed],
  [COMMAND.endSession, LEVEL_0_2, endSession],
  [COMMAND.carry, LEVEL_0_2, runCarried],
  [COMMAND.restore, LEVEL_0_2, restorePart],
  [COMMAND.bundle, LEVEL_0_3, notAlone],
  [COMMAND.skip, LEVEL_0_4, (task, _, { restore }) => restore.skip(task)],

  [COMMAND.set, FIRST_LEVEL, set],
  [COMMAND.delete, FIRST_LEVEL, deleteKey],
  [COMMAND.splice, LEVEL_0_2, splice],
  [COMMAND.clear, LEVEL_0_2, (task, { keyValue }) => keyValue.clear(task)],
  [COMMAND.expect, LEVEL_0_2, notAlone],
  [COMMAND.expectRange, LEVEL_0_4, notAlone],
  [KINDS.filter(hasLifetime), LEVEL_0_3, (task, { keyValue }) => keyValue.operate(task)],
  [KEY_COMMAND.evict, LEVEL_0_3, (task, { keyValue }) => keyValue.dropKeys(task)],
  [[MARK_COMMAND.mark, MARK_COMMAND.convey], LEVEL_0_3, inTable],
  [MARK_COMMAND.conveySince, LEVEL_0_4, inTable],
  [MARK_COMMAND.expectStep, LEVEL_0_4, notAlone],

  [[QUEUE_COMMAND.queueDelete, QUEUE_COMMAND.confirm], LEVEL_0_1, inTable],
  [[QUEUE_COMMAND.startFlow, QUEUE_COMMAND.childLost], LEVEL_0_2, inTable],
  [[QUEUE_COMMAND.postpone, QUEUE_COMMAND.discard, QUEUE_COMMAND.forget], LEVEL_0_2, inTable],
  [[QUEUE_COMMAND.sendAll, QUEUE_COMMAND.acknowledgeAll], LEVEL_0_2, inTable],
  [[QUEUE_COMMAND.purgeKey, QUEUE_COMMAND.hold], LEVEL_0_5, inTable],

  [[TOPIC_COMMAND.topicDelete, TOPIC_COMMAND.topicConfirm], LEVEL_0_1, inTable],
  [[TOPIC_COMMAND.groupKeep, TOPIC_COMMAND.groupDelete], LEVEL_0_2, inTable],
  [TOPIC_COMMAND.withdraw, LEVEL_0_4, inTable],
  [[TOPIC_COMMAND.committed, TOPIC_COMMAND.trim], LEVEL_0_6, inTable],

  [LEASE_COMMAND.leaseRemaining, LEVEL_0_2, inTable],
  [Object.values(BINDING_COMMAND), LEVEL_0_3, inTable],
  [LEASE_COMMAND.ephemeral, LEVEL_0_4, inTable],

  [SCHEDULE_COMMAND.schedulePut, LEVEL_0_2, inTable],

  [Object.values(INTENT_COMMAND), LEVEL_0_3, inTable],

  [Object.values(INTERVAL_COMMAND), LEVEL_0_2, inTable],
  [INTERVAL_COMMAND.seal, LEVEL_0_2, seal],
  [INTERVAL_COMMAND.take, LEVEL_0_2, take],
  // Released versions execute this command at every level.
  [
    INTERVAL_COMMAND.sessions,
    FIRST_LEVEL,
    (task, { intervals }, shard) => intervals.adopt(task, shard.sessions().dated),
  ],

  [MIGRATION_COMMAND.mark, LEVEL_0_3, (task, { migration }) => migration.run(task)],
  [MIGRATION_COMMAND.load, LEVEL_0_3, (task, tables, { run }) => runLoad(tables, task, run)],
  [MIGRATION_COMMAND.pause, LEVEL_0_4, (task, tables, { run }) => runPause(tables, task, run)],
]

const ROW_OF_KIND: readonly (Row | undefined)[] = KINDS.map((kind) =>
  COMMANDS.findLast(([kinds]) => [kinds].flat().includes(kind)),
)
const FIRST_LEVELS: readonly Level[] = ROW_OF_KIND.map((row) => row?.[1] ?? FIRST_LEVEL)
const HANDLERS: readonly Handler[] = ROW_OF_KIND.map((row) => row?.[2] ?? inTable)

/** Whether entries of this level have this kind of command. */
export function hasCommand(level: Level, kind: number): boolean {
  return level >= (FIRST_LEVELS[kind] ?? FIRST_LEVEL)
}

export function runCommand(task: ShardTask, tables: Tables, shard: ShardParts): void {
  const handler = hasCommand(task.level, task.kind) ? HANDLERS[task.kind] : undefined
  if (handler === undefined) UNKNOWN_TABLE.run(task)
  else handler(task, tables, shard)
}

/** The table for a kind in an entry of this level. If the level lacks the kind, the table answers `unsupported`. */
export function tableFor(tables: Tables, kind: number, level: Level): Executor {
  return hasCommand(level, kind) ? tables.of(kind) : UNKNOWN_TABLE
}

/** Whether a range shard takes a command whichever keys it owns. */
export function isForAnyKeys(kind: number, level: Level): boolean {
  if (tableOf(kind) === TABLE.interval || kind === MARK_COMMAND.mark) return true
  if (kind === MIGRATION_COMMAND.mark || kind === MIGRATION_COMMAND.load) return true
  if (kind === COMMAND.skip) return hasCommand(level, kind)
  const endsIntents = kind === COMMAND.carry || kind === INTENT_COMMAND.abort || kind === INTENT_COMMAND.drain
  return endsIntents && hasCommand(level, INTENT_COMMAND.prepare)
}

function set({ reader, end, outcome }: Task, { keyValue }: Tables, shard: ShardParts): void {
  keyValue.set(reader, end, shard.time(), outcome)
}

function deleteKey({ reader, end, outcome }: Task, { keyValue }: Tables, shard: ShardParts): void {
  keyValue.delete(reader, end, shard.time(), outcome)
}

function splice({ reader, end, outcome }: Task, { keyValue }: Tables, shard: ShardParts): void {
  keyValue.splice(reader, end, shard.time(), outcome)
}

/** Executes a transaction: see `native/format/command/transaction.ts`. */
function transact(task: ShardTask, tables: Tables): void {
  const { reader, end, outcome } = task
  const start = reader.at
  let passes = true
  forEachPart(reader, end, (kind, partEnd) => {
    if (!passes) return
    task.kind = kind
    task.end = partEnd
    if (isOfMaps(task)) tables.keyValue.check(task)
    else tableFor(tables, kind, task.level).check(task)
    passes = isCommitted(outcome.status)
  })
  if (!passes) return
  reader.at = start
  forEachPart(reader, end, (kind, partEnd) => {
    task.kind = kind
    task.end = partEnd
    if (isOfMaps(task)) tables.keyValue.apply(task)
    else tableFor(tables, kind, task.level).apply(task)
  })
}

function isOfMaps({ kind, level }: Task): boolean {
  const isWrite = kind === COMMAND.set || kind === COMMAND.delete || kind === COMMAND.splice || hasLifetime(kind)
  return (isWrite || kind === COMMAND.expect || kind === COMMAND.expectRange) && hasCommand(level, kind)
}

function resolve(task: Task, { intents }: Tables, shard: ShardParts): void {
  const { reader, end, outcome } = task
  const session = reader.u53()
  const sequence = reader.u53()
  expectEnd(reader, end)
  intents.cancel(session, sequence)
  setOutcome(outcome, STATUS.ok, RESOLUTIONS.indexOf(shard.sessions().resolve(session, sequence, task)))
}

function endSession({ reader, end, outcome }: Task, _: Tables, shard: ShardParts): void {
  const session = reader.u53()
  expectEnd(reader, end)
  setOutcome(outcome, shard.sessions().dated.end(session) ? STATUS.ok : STATUS.absent)
}

function restorePart(task: Task, _: Tables, { restore }: ShardParts): void {
  const { reader, end, outcome } = task
  const step = readRestore(reader, end)
  setOutcome(outcome, STATUS.unsupported)
  if (step === undefined) return
  expectEnd(reader, end)
  const { status, revision } = restore.run(step, task)
  setOutcome(outcome, status, revision)
}

function seal(task: Task, { intents, intervals }: Tables, shard: ShardParts): void {
  if (intents.drains(shard.time())) setOutcome(task.outcome, STATUS.waiting)
  else intervals.run(task)
}

/** Takes an interval, and with it the time of its last owner, whose clock may be ahead. */
function take(task: ShardTask, { intervals }: Tables, shard: ShardParts): void {
  task.time = shard.reach(intervals.take(task))
}

/** Executes a command from the outbox of a shard whose log entries are below level 3; see `OutboxTable`. */
function runRelayed(task: ShardTask, { outbox }: Tables, { runForeign }: ShardParts): void {
  const { reader, end, outcome } = task
  const shard = reader.u32()
  const sequence = reader.u53()
  const kind = reader.u8()
  const source = { shard, name: laneNameOf(kind, reader) }
  task.source = shard
  const next = outbox.nextOf(source)
  if (sequence !== next || outbox.exceedsLimit(source)) {
    setOutcome(outcome, sequence < next ? STATUS.duplicate : STATUS.conflict, next)
    return
  }
  runForeign(kind, reader, end)
  if (outcome.status === STATUS.full) return
  outbox.admit(source)
  setOutcome(outcome, STATUS.ok, sequence)
}

/** Executes a command from the outbox of another shard, once and in the order of its lane; see `Inbox`. */
function runCarried(task: ShardTask, { outbox: { inbox } }: Tables, { runForeign }: ShardParts): void {
  const { reader, end, outcome } = task
  const shard = reader.u32()
  inbox.settle(shard, reader.u53())
  const sequence = reader.u53()
  const previous = reader.u53()
  const kind = reader.u8()
  const source = { shard, name: laneNameOf(kind, reader) }
  task.source = shard
  if (!inbox.isNext(source, { sequence, previous }, task.level)) {
    const last = inbox.lastOf(source)
    setOutcome(outcome, sequence <= last ? STATUS.duplicate : STATUS.conflict, last)
    return
  }
  runForeign(kind, reader, end)
  if (outcome.status === STATUS.full) return
  inbox.admit(source, sequence)
  setOutcome(outcome, STATUS.ok, sequence)
}

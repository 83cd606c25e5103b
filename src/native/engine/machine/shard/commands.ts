/** The table of a shard's commands: the handler of each kind, and the first level of a new one. */

import type { ByteReader } from '../../../../base/binary/bytes.ts'
import type { LeaderMicros } from '../../../format/command/batch.ts'
import { COMMAND, expectEnd, isCommitted, RESOLUTIONS, STATUS } from '../../../format/command/command.ts'
import { FEED_COMMAND, FEED_RECORDS } from '../../../format/command/feed.ts'
import { INTENT_COMMAND } from '../../../format/command/intent.ts'
import { INTERVAL_COMMAND } from '../../../format/command/interval.ts'
import { hasLifetime, KEY_COMMAND } from '../../../format/command/key.ts'
import { FIRST_LEVEL, LEVEL_0_6, type Level } from '../../../format/command/level.ts'
import { MARK_COMMAND } from '../../../format/command/map-mark.ts'
import { MIGRATION_COMMAND } from '../../../format/command/migration.ts'
import { readRestore } from '../../../format/command/restore.ts'
import { TOPIC_COMMAND } from '../../../format/command/topic.ts'
import { forEachPart } from '../../../format/command/transaction.ts'
import { firstLevelOf } from '../former/commands.ts'
import { runLoad, runPause } from '../migration/load.ts'
import { laneNameOf } from '../table/lane.ts'
import type { Executor } from '../table/on-calendar.ts'
import { setOutcome } from '../table/reply.ts'
import { TABLE, type Task, tableOf } from '../table/table.ts'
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
type Row = readonly [kinds: number | readonly number[], handler: Handler, firstLevel?: Level]

const KINDS: readonly number[] = Array.from({ length: 256 }, (_, kind) => kind)

/** Passes a command to the table of its type. */
const inTable: Handler = (task, tables) => tables.of(task.kind).run(task)
/** Refuses a kind that is no command by itself, but a part of a transaction or a wrapper of commands. */
const notAlone: Handler = (task) => UNKNOWN_TABLE.run(task)

/**
 * A kind without a row goes to the table of its type. An entry below the first level of a command answers it with
 * `unsupported`. `former/commands.ts` has the first levels of the commands that all new entries have.
 */
const COMMANDS: readonly Row[] = [
  [COMMAND.resolve, resolve],
  [COMMAND.transaction, transact],
  [COMMAND.refuse, ({ outcome }) => setOutcome(outcome, STATUS.fenced)],
  [COMMAND.relay, (task, { outbox }, { runForeign }) => outbox.formerInbox.run(task, runForeign)],
  [COMMAND.endSession, endSession],
  [COMMAND.carry, runCarried],
  [COMMAND.restore, restorePart],
  [COMMAND.bundle, notAlone],
  [COMMAND.skip, (task, _, { restore }) => restore.skip(task)],

  [COMMAND.set, set],
  [COMMAND.delete, deleteKey],
  [COMMAND.splice, splice],
  [COMMAND.clear, (task, { keyValue }) => keyValue.clear(task)],
  [[COMMAND.expect, COMMAND.expectRange, MARK_COMMAND.expectStep], notAlone],
  [KINDS.filter(hasLifetime), (task, { keyValue }) => keyValue.operate(task)],
  [KEY_COMMAND.evict, (task, { keyValue }) => keyValue.dropKeys(task)],
  [FEED_COMMAND, (task, { keyValue }) => keyValue.feeds.run(task), LEVEL_0_6],

  [[TOPIC_COMMAND.committed, TOPIC_COMMAND.trim, TOPIC_COMMAND.removeRecords], inTable, LEVEL_0_6],

  [INTERVAL_COMMAND.seal, seal],
  [INTERVAL_COMMAND.take, take],
  [INTERVAL_COMMAND.sessions, (task, { intervals }, shard) => intervals.adopt(task, shard.sessions().dated)],

  [MIGRATION_COMMAND.mark, (task, { migration }) => migration.run(task)],
  [MIGRATION_COMMAND.load, (task, tables, { run }) => runLoad(tables, task, run)],
  [MIGRATION_COMMAND.pause, (task, tables, { run }) => runPause(tables, task, run)],
]

const ROW_OF_KIND: readonly (Row | undefined)[] = KINDS.map((kind) =>
  COMMANDS.find(([kinds]) => [kinds].flat().includes(kind)),
)
const FIRST_LEVELS: readonly Level[] = ROW_OF_KIND.map((row, kind) => row?.[2] ?? firstLevelOf(kind))
const HANDLERS: readonly Handler[] = ROW_OF_KIND.map((row) => row?.[1] ?? inTable)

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

/** Executes a command from the outbox of another shard, once and in the order of its lane; see `Inbox`. */
function runCarried(task: ShardTask, tables: Tables, { runForeign }: ShardParts): void {
  const { inbox } = tables.outbox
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
  if (kind === FEED_RECORDS && task.level >= LEVEL_0_6) runRecords(task, tables, runForeign)
  else runForeign(kind, reader, end)
  if (outcome.status === STATUS.full) return
  inbox.admit(source, sequence)
  setOutcome(outcome, STATUS.ok, sequence)
}

function runRecords(task: ShardTask, tables: Tables, runForeign: Run): void {
  const { reader, end, outcome } = task
  reader.skipText()
  for (const first = reader.at; reader.at < end; reader.at = task.end) {
    const [isFirst, kind, start] = [reader.at === first, reader.u8(), reader.skipBlob(end - reader.at - 4)]
    const recordEnd = reader.at
    reader.at = start
    runForeign(kind, reader, recordEnd)
    task.kind = kind
    task.end = recordEnd
    if (outcome.status !== STATUS.full) continue
    if (isFirst) return
    reader.at = start
    tables.of(kind).apply(task)
  }
  outcome.status = STATUS.ok
}

/** Executes the commands from the outboxes of other shards, each once and in the order of its lane. */

import type { ByteReader } from '../../../../base/binary/bytes.ts'
import { STATUS } from '../../../format/command/command.ts'
import type { Task } from '../table/table.ts'
import { laneNameOf, type OutboxTable } from './outbox.ts'

/** The task of the outer command. The inner one sees its `source`. */
type OuterTask = Task & { source?: number }

/** Runs the inner command, and sets the outcome of the task. */
type Run = (kind: number, reader: ByteReader, end: number) => void

/** Executes a command from the outbox of a shard whose log entries are below level 3; see `OutboxTable`. */
export function runRelayed(task: OuterTask, outbox: OutboxTable, run: Run): void {
  const { reader, end, outcome } = task
  const shard = reader.u32()
  const sequence = reader.u53()
  const kind = reader.u8()
  const source = { shard, name: laneNameOf(kind, reader) }
  task.source = shard
  const next = outbox.nextOf(source)
  if (sequence !== next || outbox.exceedsLimit(source)) {
    outcome.status = sequence < next ? STATUS.duplicate : STATUS.conflict
    outcome.revision = next
    return
  }
  run(kind, reader, end)
  if (outcome.status === STATUS.full) return
  outbox.admit(source)
  outcome.status = STATUS.ok
  outcome.revision = sequence
}

/** Executes a command from the outbox of another shard; see `Inbox`. */
export function runCarried(task: OuterTask, { inbox }: OutboxTable, run: Run): void {
  const { reader, end, outcome } = task
  const shard = reader.u32()
  inbox.settle(shard, reader.u53())
  const sequence = reader.u53()
  const previous = reader.u53()
  const kind = reader.u8()
  const source = { shard, name: laneNameOf(kind, reader) }
  task.source = shard
  if (!inbox.isNext(source, { sequence, previous })) {
    const last = inbox.lastOf(source)
    outcome.status = sequence <= last ? STATUS.duplicate : STATUS.conflict
    outcome.revision = last
    return
  }
  run(kind, reader, end)
  if (outcome.status === STATUS.full) return
  inbox.admit(source, sequence)
  outcome.status = STATUS.ok
  outcome.revision = sequence
}

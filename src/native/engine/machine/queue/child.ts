/** Executes the commands by which a flow learns how its children have ended. */

import type { ByteReader } from '../../../../base/binary/bytes.ts'
import { CHILD_RESULT_LIMIT_BYTES, KEY_LIMIT_BYTES } from '../../../../base/limit.ts'
import { deadChildError } from '../../../format/command/child-error.ts'
import { readLoss } from '../../../format/command/child-loss.ts'
import { expectEnd, STATUS } from '../../../format/command/command.ts'
import type { CommandExecution } from './execution.ts'
import type { QueueState } from './state.ts'

export function executeArrival(
  state: QueueState,
  reader: ByteReader,
  { mode, time, outcome, end }: CommandExecution,
): boolean {
  const flow = reader.text(KEY_LIMIT_BYTES)
  const child = reader.u16()
  const result = reader.blob(CHILD_RESULT_LIMIT_BYTES)
  expectEnd(reader, end)
  const slot = state.findFlow(flow)
  const isThere = slot !== -1
  outcome.status = isThere ? STATUS.ok : STATUS.absent
  if (mode === 'check' || !isThere) return false
  outcome.revision = state.arrive(slot, child, result.slice(), time)
  return true
}

/** Executes `childLost`. Only an outbox sends this command, so it is never a part of a transaction. */
export function executeLoss(
  state: QueueState,
  reader: ByteReader,
  { mode, time, outcome, end, source }: CommandExecution,
): boolean {
  const flow = reader.text(KEY_LIMIT_BYTES)
  const child = reader.u16()
  const isFatal = reader.u8() === 1
  const loss = { ...readLoss(reader), shard: source }
  expectEnd(reader, end)
  const slot = state.findFlow(flow)
  outcome.status = mode !== 'run' ? STATUS.unsupported : slot === -1 ? STATUS.absent : STATUS.ok
  if (outcome.status !== STATUS.ok) return false
  if (isFatal) state.failFlow(slot, child, deadChildError(loss), time)
  else outcome.revision = state.arrive(slot, child, loss, time)
  return true
}

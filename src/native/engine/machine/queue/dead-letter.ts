/**
 * Executes `forget`, which deletes a dead letter. A transaction that also sends the message to another queue moves it
 * there.
 */

import type { ByteReader } from '../../../../base/binary/bytes.ts'
import { expectEnd, STATUS } from '../../../format/command/command.ts'
import type { CommandExecution } from './execution.ts'
import type { QueueState } from './state.ts'

export function executeForget(
  state: QueueState,
  reader: ByteReader,
  { mode, time, outcome, end }: CommandExecution,
): boolean {
  const id = reader.u53()
  const died = reader.u53()
  expectEnd(reader, end)
  const slot = state.dead.find(id)
  const details = state.messages.details.get(slot)
  // A flow cannot be moved, because it would run elsewhere without its children.
  const isMovedFlow = mode !== 'run' && details?.flow !== undefined
  const isThere = slot !== -1 && details?.died === died && !isMovedFlow
  outcome.status = isThere ? STATUS.ok : mode === 'check' ? STATUS.fenced : STATUS.absent
  if (mode === 'check' || !isThere) return false
  outcome.revision = id
  state.forget(slot, time)
  return true
}

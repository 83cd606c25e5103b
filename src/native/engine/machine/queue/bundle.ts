/** Executes the commands that send or acknowledge several messages at once: all of them or none. */

import { type ByteReader, malformed } from '../../../../base/binary/bytes.ts'
import { expectEnd, STATUS } from '../../../format/command/command.ts'
import { BUNDLE_LIMIT } from '../../../format/command/queue.ts'
import type { CommandExecution } from './execution.ts'
import { type OutgoingMessage, readBody, readMessage } from './read-message.ts'
import type { QueueState } from './state.ts'

export function sendAll(state: QueueState, reader: ByteReader, execution: CommandExecution): boolean {
  const { time, outcome, end } = execution
  const message = readMessage(reader, time, undefined, state.behaviour.hasExtendedFormat)
  const bodies = [message.body]
  while (reader.at < end) expectRoom(bodies.push(readBody(reader)))
  expectEnd(reader, end)
  if (message.deduplication !== '') throw malformed('messages that are sent together cannot have a deduplication id')
  outcome.status = statusOfSend(state, message, bodies.length, execution)
  if (outcome.status !== STATUS.ok) return false
  for (const body of bodies) {
    message.body = body
    outcome.revision = state.send(message, time)
  }
  return true
}

function statusOfSend(
  { settings, live }: QueueState,
  { isSpread }: OutgoingMessage,
  count: number,
  { mode, hasRoom }: CommandExecution,
): number {
  if (mode !== 'run') return STATUS.unsupported
  if (isSpread === true && settings.single) return STATUS.elsewhere
  return hasRoom && live.size + count <= settings.limit ? STATUS.ok : STATUS.full
}

export function acknowledgeAll(state: QueueState, reader: ByteReader, execution: CommandExecution): boolean {
  const { mode, time, outcome, end } = execution
  const ids = [reader.u53()]
  while (reader.at < end) expectRoom(ids.push(reader.u53()))
  expectEnd(reader, end)
  if (mode !== 'run') outcome.status = STATUS.unsupported
  else outcome.status = ids.some((id) => state.findHeld(id) === -1) ? STATUS.fenced : STATUS.ok
  if (outcome.status !== STATUS.ok) return false
  for (const id of ids) {
    // Find the message again, because its id may occur twice.
    const slot = state.findHeld(id)
    if (slot !== -1) state.finish(slot, time)
  }
  return true
}

function expectRoom(messages: number): void {
  if (messages > BUNDLE_LIMIT) throw malformed(`a command may send or acknowledge at most ${BUNDLE_LIMIT} messages`)
}

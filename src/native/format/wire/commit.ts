/**
 * Both rounds of a commit in one request (decision 127): `[count u16]`, `[shard u32, prepare blob]` for each participant,
 * and then the command of the home. Its `decide` names the participants in this order, each with the ticket 0.
 */

import { ByteReader, ByteWriter, malformed } from '../../../base/binary/bytes.ts'
import { COMMAND, COMMAND_HEAD_BYTES } from '../command/command.ts'
import { INTENT_COMMAND } from '../command/intent.ts'

/** The `decide` is the first part: it follows the number of parts (u16) and its length (u32). */
const DECIDE_AT = COMMAND_HEAD_BYTES + 6
const TICKETS_AT = DECIDE_AT + 9
const TICKET_BYTES = 13

export interface Participant {
  readonly shard: number
  readonly prepare: Uint8Array
}

export interface CommitRequest {
  readonly participants: readonly Participant[]
  readonly command: Uint8Array
}

/** The command of the home must follow. */
export function writeParticipants(writer: ByteWriter, participants: readonly Participant[]): void {
  writer.u16(participants.length)
  for (const { shard, prepare } of participants) {
    writer.u32(shard)
    writer.blob(prepare)
  }
}

export function readCommitRequest(bytes: Uint8Array): CommitRequest {
  const reader = new ByteReader(bytes)
  const participants = Array.from({ length: reader.u16() }, () => ({ shard: reader.u32(), prepare: reader.blob() }))
  const command = reader.raw(reader.remaining)
  const decides = command[0] === COMMAND.transaction && command[DECIDE_AT] === INTENT_COMMAND.decide
  const hasRoom = command.length >= TICKETS_AT + participants.length * TICKET_BYTES
  if (!decides || !hasRoom || participants.some(({ prepare }) => prepare[0] !== INTENT_COMMAND.prepare))
    throw malformed('a commit must have a `prepare` for each participant, and then a `decide` that names them')
  return { participants, command }
}

/** Writes the ticket of the participant at this position into the command of the home. */
export function fillTicket(command: Uint8Array, position: number, ticket: number): void {
  const writer = new ByteWriter(8)
  writer.u53(ticket)
  command.set(writer.bytes, TICKETS_AT + (position + 1) * TICKET_BYTES - writer.length)
}

import { ByteWriter } from '../../../../base/binary/bytes.ts'
import { COMMAND, COMMAND_HEAD_BYTES, STATUS } from '../../../format/command/command.ts'

/**
 * Encodes the refusal of a command: a `refuse` with the same head. If the command has run before, its session returns
 * the first answer. Otherwise the session records the refusal.
 */
export function refuse(command: Uint8Array): Uint8Array {
  const refused = command.slice(0, COMMAND_HEAD_BYTES)
  refused[0] = COMMAND.refuse
  return refused
}

export function statusReply(isDone: boolean): Uint8Array {
  const reply = new ByteWriter(9)
  reply.u8(isDone ? STATUS.ok : STATUS.fenced)
  reply.u53(0)
  return reply.take()
}

export function textOf(reason: string): Uint8Array {
  const writer = new ByteWriter(16)
  writer.text(reason)
  return writer.take()
}

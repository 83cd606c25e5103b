/** Runs both rounds of a commit for a distant client (decision 127). The client still aborts a commit that fails. */

import { ANSWER_HEAD_BYTES, decodeCommandReply, isCommitted, STATUS } from '../../../../format/command/command.ts'
import { fillTicket, readCommitRequest } from '../../../../format/wire/commit.ts'
import { REPLY, type Request } from '../../../../format/wire/request.ts'
import type { ShardSender } from '../../leader/outbox-relay.ts'
import type { ReplyTarget } from '../../stream/source.ts'

/** Makes the client abort this attempt, and run the rounds of the next one itself. */
const BUSY = Uint8Array.from({ length: ANSWER_HEAD_BYTES }, (_, at) => (at === 0 ? STATUS.busy : 0))

export function coordinate(client: ReplyTarget, { id, shard: home, bytes }: Request, send: ShardSender['send']): void {
  // The copy outlives the frame, and gets the tickets.
  const { participants, command } = readCommitRequest(new Uint8Array(bytes))
  let missing = participants.length
  let hasFailed = false
  const reply = (position: number, status: number, answer: Uint8Array): void => {
    if (hasFailed) return
    const outcome = status === REPLY.answered ? answer[0] : undefined
    hasFailed = outcome !== STATUS.ok
    if (!hasFailed) {
      fillTicket(command, position, decodeCommandReply(answer).revision)
      if (--missing === 0) send(home, command, client, id)
    } else if (status === REPLY.refused || (outcome !== undefined && !isCommitted(outcome)))
      client.reply(id, status, answer)
    else client.reply(id, REPLY.answered, BUSY)
  }
  for (const [position, { shard, prepare }] of participants.entries()) send(shard, prepare, { reply }, position)
  if (participants.length === 0) send(home, command, client, id)
}

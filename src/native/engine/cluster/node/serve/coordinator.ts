/** Runs both rounds of a commit for a distant client (decision 127). */

import {
  ANSWER_HEAD_BYTES,
  decodeCommandReply,
  isCommitted,
  isSettled,
  STATUS,
} from '../../../../format/command/command.ts'
import { abortCommand } from '../../../../format/command/intent.ts'
import { fillTicket, readCommitRequest } from '../../../../format/wire/commit.ts'
import { REPLY, type Request } from '../../../../format/wire/request.ts'
import { preparedId } from '../../leader/orphans.ts'
import type { ShardSender } from '../../leader/outbox-relay.ts'
import type { ReplyTarget } from '../../stream/source.ts'

/** Makes the client abort this attempt, and run the rounds of the next one itself. */
const BUSY = Uint8Array.from({ length: ANSWER_HEAD_BYTES }, (_, at) => (at === 0 ? STATUS.busy : 0))
const NOBODY: ReplyTarget = { reply(): void {} }

export function coordinate(client: ReplyTarget, { id, shard: home, bytes }: Request, send: ShardSender['send']): void {
  // The copy outlives the frame, and gets the tickets.
  const { participants, command } = readCommitRequest(new Uint8Array(bytes))
  let missing = participants.length
  let hasFailed = false
  const decided = (_id: number, status: number, answer: Uint8Array): void => {
    if (!hasFailed) client.reply(id, status, answer)
    if (status !== REPLY.answered || !neverCommits(answer)) return
    for (const { shard, prepare } of participants) send(shard, abortCommand(preparedId(prepare) ?? 0), NOBODY, 0)
  }
  const prepared = (position: number, status: number, answer: Uint8Array): void => {
    if (hasFailed) return
    const outcome = status === REPLY.answered ? answer[0] : undefined
    hasFailed = outcome !== STATUS.ok
    if (!hasFailed) fillTicket(command, position, decodeCommandReply(answer).revision)
    else if (status === REPLY.refused || (outcome !== undefined && !isCommitted(outcome)))
      client.reply(id, status, answer)
    else client.reply(id, REPLY.answered, BUSY)
    // After a failure, the home refuses the ticket 0 for good. Only then may the other intents go.
    if (hasFailed || --missing === 0) send(home, command, { reply: decided }, 0)
  }
  for (const [position, { shard, prepare }] of participants.entries())
    send(shard, prepare, { reply: prepared }, position)
  if (participants.length === 0) send(home, command, client, id)
}

/** Whether the session gives this refusal to every copy of the decision. */
function neverCommits([status = 0]: Uint8Array): boolean {
  return status === STATUS.cancelled || (isSettled(status) && !isCommitted(status))
}

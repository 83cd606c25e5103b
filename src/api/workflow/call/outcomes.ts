/**
 * Brings the outcomes of many children to their parent together. The messages of a run are delivered one at a time, so
 * the worker reads those behind its own, and removes them once the parent has them. A repeat changes nothing.
 */

import { allEnded } from '../../../call/steps.ts'
import { NO_OPTIONS } from '../../data/call.ts'
import type { QueueMessage } from '../../message/queue.ts'
import { type Mail, mailOf, type Outcome } from '../history/mail.ts'
import { tried } from '../history/values.ts'
import type { Commander } from './commander.ts'

/** With fewer unfinished children, a look at the queue saves less than it costs. */
const FEWEST = 3
/** One call takes no further outcome from either size on. */
const MOST = { outcomes: 500, bytes: 512 * 1024 } as const

export async function deliverOutcomes(commander: Commander, own: OutcomeMessage): Promise<void> {
  const { parts, workflow } = commander.store
  const { key } = own
  const open = await commander.tellOutcomes(key, outcomeOf(own.value, own.sentAt), [])
  const messages = open !== undefined && open >= FEWEST ? tried(() => parts.driver.messages) : undefined
  if (open === undefined || messages === undefined) return
  const { name } = mailOf(workflow)
  const range = { after: own.id, key, isAfterKey: true, limit: Math.min(open, MOST.outcomes) }
  const [ids, outcomes]: [string[], Outcome[]] = [[], []]
  let bytes = 0
  for await (const message of messages.peek(name, 'waiting', range)) {
    if (message.key !== key) continue
    bytes += message.payload.length
    const mail = message.payload.length > 0 ? (parts.codec.decode(message.payload) as Mail) : undefined
    // No outcome may overtake another kind of message, such as a signal.
    if (mail?.type !== 'outcome' || mail.mayJoin !== true || bytes > MOST.bytes) break
    ids.push(message.id)
    outcomes.push(outcomeOf(mail, message.sentAt))
  }
  const [first, ...more] = outcomes
  if (first === undefined || (await commander.tellOutcomes(key, first, more)) === undefined) return
  await allEnded(ids.map((id) => messages.remove(name, id, NO_OPTIONS)))
}

type OutcomeMessage = Pick<QueueMessage<Outcome>, 'id' | 'key' | 'value' | 'sentAt'>

function outcomeOf({ parent, isDone, value }: Outcome, sentAt: number): Outcome {
  return { type: 'outcome', parent, isDone, value, sentAt: Math.floor(sentAt) }
}

/** Counts the messages of queues for metrics. AMQP tells how many are ready, and lists no queues. */

import type { QueueLength } from '../../contract/contract.ts'
import type { RabbitmqSession } from './link.ts'
import { codeOf, requestError } from './refusal.ts'
import { deadLettersOf } from './topology.ts'

/** Leaves out the queues that do not exist, and creates none. */
export async function lengthsOf(session: RabbitmqSession, queues: readonly string[]): Promise<readonly QueueLength[]> {
  const lengths: QueueLength[] = []
  for (const name of queues) {
    const [waiting, dead = 0] = await Promise.all([name, deadLettersOf(name)].map((each) => countOf(session, each)))
    if (waiting !== undefined) lengths.push({ name, waiting, dead })
  }
  return lengths
}

/** Each question needs a channel of its own, because RabbitMQ closes the channel if the queue is missing. */
async function countOf(session: RabbitmqSession, queue: string): Promise<number | undefined> {
  const channel = await session.channel()
  try {
    return (await channel.queueDeclare({ queue, passive: true })).messageCount
  } catch (error) {
    if (codeOf(error) === 'NOT_FOUND') return undefined
    throw requestError(error, `queue '${queue}'`) ?? error
  } finally {
    void channel.close()
  }
}

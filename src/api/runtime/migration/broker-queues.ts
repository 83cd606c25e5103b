/** Sends the messages of queues to a broker, by the ordinary calls of its driver. */

import { NO_BYTES } from '../../../base/binary/bytes.ts'
import { PARENT_HEADER } from '../../../base/binary/headers.ts'
import { TroupeError } from '../../../base/error.ts'
import type { Millis } from '../../../base/time.ts'
import { orAborted, pause } from '../../../call/pause.ts'
import { allEnded } from '../../../call/steps.ts'
import type {
  Feature,
  InspectedMessage,
  MovedMessage,
  NamedQueue,
  OutgoingMessage,
} from '../../../contract/contract.ts'
import { noticeQueueOf, sourceOf } from '../../../contract/convention/death-notice.ts'
import { WAITING_FOR_CHILDREN } from '../../../contract/convention/flow.ts'
import { abilityOf, usedBy } from '../../../contract/middleware/lacking.ts'
import { batchesOf } from '../copy/copier.ts'
import { withOrigin } from './origin.ts'
import { type BrokerPorts, hasFacet, type MigrationPorts, migrationOf, sizeOfQueue } from './side.ts'

/** How long a broker may take to deliver a dead letter, so that it can be rejected there. */
const DELIVERY_MS: Millis = 60_000

type Peeked = Pick<InspectedMessage, 'key' | 'payload' | 'headers' | 'priority' | 'dueAt' | 'attempts'> &
  Partial<Pick<MovedMessage, 'expiresAt' | 'deduplication'>>

/** Looks at every message of a queue, and tells what the broker cannot keep of them. */
export async function lossesOfQueue(ports: MigrationPorts, queue: NamedQueue): Promise<string[]> {
  const { source, target, call, clock } = ports
  const counts = new Map<string, number>()
  const count = (loss: string): unknown => counts.set(loss, (counts.get(loss) ?? 0) + 1)
  const { lacks = [] } = target.driver
  const ofRules = usedBy({ queue }, lacks.filter(isRule))
  for (const state of ['waiting', 'delayed', 'dead'] as const) {
    for await (const message of source.driver.messages.peek(queue.name, state, { ...call, limit: Infinity })) {
      refuseFlow(queue.name, message)
      const outgoing = outgoingOf(message, clock.wallTime(), [])
      for (const feature of usedBy({ queue, message: outgoing }, lacks.filter(isOfMessage)))
        count(`need a broker that can ${abilityOf(feature)}`)
      if (message.attempts > 0 && state !== 'dead') count('have failed attempts, which count from 0 again')
    }
  }
  return [
    ...ofRules.map((feature) => `The rules of the queue '${queue.name}' need a broker that can ${abilityOf(feature)}.`),
    ...Array.from(counts, ([loss, number]) => `${number} messages of the queue '${queue.name}' ${loss}.`),
  ]
}

/**
 * Names the histories and the hooks for dead letters that stay behind.
 *
 * @param movesTopics whether programs will name the broker for all topics, and so for those of all histories
 */
export async function lossesOfListeners(
  { source, target, call }: MigrationPorts,
  moved: readonly NamedQueue[],
  movesTopics: boolean,
): Promise<string[]> {
  const hasHooks = hasFacet(target, 'messages') && target.driver.messages.reportDeaths !== undefined
  const losses: string[] = []
  for (const { name } of await migrationOf(source).queues(call)) {
    const queue = sourceOf(name)
    const isMoved = moved.some((each) => each.name === queue)
    if (name === noticeQueueOf(queue, 'history') && (isMoved || movesTopics))
      losses.push(`The history of the queue '${queue}' stays behind, and a broker may refuse the option \`history\`.`)
    if (name !== noticeQueueOf(queue, 'hook') || !isMoved) continue
    if (!hasHooks) losses.push(`The queue '${queue}' has a hook, and the broker refuses \`onDeadLetter\`.`)
    const { living: count } = await sizeOfQueue(source, name, call)
    if (count > 0) losses.push(`${count} dead letters of the queue '${queue}' wait for their hook, and may miss it.`)
  }
  return losses
}

/** Sends all messages of a frozen queue. Resolves with their number, once the broker has acknowledged each. */
export async function sendQueue(ports: BrokerPorts, queue: NamedQueue): Promise<number> {
  const { source, target, call, clock, onProgress } = ports
  let sent = 0
  // Dead letters go first, while the queue has no other message that could be rejected in their place.
  for (const isDead of [true, false]) {
    for await (const page of migrationOf(source).messages(queue.name, call)) {
      const messages = page
        .filter((item) => item.type === 'message')
        .filter(({ death }) => (death !== undefined) === isDead)
        .map(withOrigin)
      for await (const batch of batchesOf(messages)) {
        const send = async (message: MovedMessage): Promise<unknown> => {
          refuseFlow(queue.name, message)
          return target.driver.queues.send(queue, outgoingOf(message, clock.wallTime(), target.driver.lacks), call)
        }
        if (isDead) await bury(ports, queue, batch, send)
        else await ports.confirm().then(() => allEnded(batch.map(send)))
        sent += batch.length
        onProgress(`sending the queue '${queue.name}': ${sent} messages`)
      }
    }
  }
  return sent
}

/** Counts the messages and workers that a queue of the broker has. Undefined if the broker cannot tell. */
export async function usersOfQueue({ target, call }: MigrationPorts, name: string): Promise<number | undefined> {
  if (target.isBlank === true || !hasFacet(target, 'queueAdmin')) return undefined
  const { living, dead, consumers } = await sizeOfQueue(target, name, call)
  return living + dead + consumers
}

/** A broker gets a dead letter only from a worker. So each one is sent, received and rejected. */
async function bury(
  ports: BrokerPorts,
  queue: NamedQueue,
  letters: readonly MovedMessage[],
  send: (message: MovedMessage) => Promise<unknown>,
): Promise<void> {
  const { target, call } = ports
  const end = new AbortController()
  const options = { consumer: 'troupe migrate', credit: 1, signal: end.signal }
  const deliveries = target.driver.queues.consume(queue, options)[Symbol.asyncIterator]()
  try {
    for (const letter of letters) {
      await ports.confirm()
      const late = new AbortController()
      const rule = `${target.label} did not deliver a dead letter of '${queue.name}' to this command`
      const timeout = new TroupeError('TIMEOUT', `${rule}: stop the workers of that queue`)
      pause(ports, DELIVERY_MS, late.signal).then(() => late.abort(timeout), ignore)
      const arrival = Promise.all([
        deliveries.next(),
        send({ ...letter, dueAt: 0, expiresAt: undefined, deduplication: undefined }),
      ])
      const [next] = await orAborted(arrival, late.signal).finally(() => late.abort())
      if (next.done === true) throw timeout
      await next.value.reject(letter.death?.reason ?? 'rejected', letter.lastError ?? NO_BYTES, call)
    }
  } finally {
    end.abort()
    await deliveries.return?.()
  }
}

function ignore(): void {}

/** A message that waits for its next attempt loses that delay, so that it stays before the later ones of its key. */
function outgoingOf(message: Peeked, now: number, lacks: readonly Feature[] = []): OutgoingMessage {
  const { key, payload, headers, priority, dueAt, attempts, expiresAt = Infinity, deduplication: id } = message
  const has = (feature: Feature): boolean => !lacks.includes(feature)
  return {
    key,
    payload,
    headers,
    delay: attempts === 0 && has('queues.delay') ? Math.max(0, Math.ceil(dueAt - now)) : 0,
    ttl: has('queues.ttl') ? Math.max(1, expiresAt - now) : Infinity,
    priority: has('queues.priority') ? priority : 0,
    deduplication: id !== undefined && has('queues.deduplication') ? { id, mode: 'requeue', window: 0 } : undefined,
  }
}

function refuseFlow(queue: string, message: Peeked & Partial<Pick<MovedMessage, 'parents'>>): void {
  const isChild = message.headers[PARENT_HEADER] !== undefined || (message.parents?.length ?? 0) > 0
  if (!isChild && message.dueAt < WAITING_FOR_CHILDREN / 1000 - 1) return
  throw new TroupeError('UNSUPPORTED', `the queue '${queue}' has a flow or a child of one: wait until they are done`)
}

function isRule(feature: Feature): boolean {
  return feature === 'queues.limit' || feature === 'queues.concurrency' || feature === 'queues.perKey'
}

function isOfMessage(feature: Feature): boolean {
  return ['queues.order', 'queues.delay', 'queues.priority', 'queues.maxAttempts'].includes(feature)
}

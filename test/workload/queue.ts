/**
 * The `queue` workload: sends, delays, deduplicates, retries, abandons and acknowledges messages. Some messages always
 * fail.
 */

import { defineQueue } from '../../src/api/message/queue.ts'
import { required } from '../../src/base/assert.ts'
import { isTroupeError, messageOf } from '../../src/base/error.ts'
import type { SeededRandom } from '../../src/base/random.ts'
import type { Millis } from '../../src/base/time.ts'
import type { Delivery, NamedQueue, OutgoingMessage, QueueRules } from '../../src/contract/contract.ts'
import { DeliveredMessage } from '../../src/native/client/queue/delivered.ts'
import type { Program, ProgramContext } from '../../src/testing/simulation/cluster/program.ts'
import type { Coverage } from '../../src/testing/simulation/world/coverage.ts'
import { PIECE_FAULT, type Scenario } from '../../src/testing/simulation/world/scenario.ts'
import { checkQueue, type DeathRecord, type DeliveryRecord, type QueueEvent, type SendRecord } from './check/queue.ts'
import {
  attempt,
  auditor,
  clocksLie,
  lagOf,
  producer,
  refusalsOf,
  untilEmpty,
  type Workload,
  type WorkloadPorts,
} from './workload.ts'

const SENDERS = 2
const CONSUMERS = 3
const KEYS = 4
const POISON = 'poison'
const CALL_MS: Millis = 5000
const UTF8 = new TextDecoder()
const TEXT = new TextEncoder()
/**
 * The header that has the short content of a large message. The payload repeats this content, and is sent in pieces.
 */
const CONTENT_HEADER = 'content'

/** The properties of the queue, drawn from the seed. */
interface Shape {
  readonly queue: NamedQueue & { readonly rules: QueueRules }
  readonly pauseMs: Millis
  /** How often a consumer does something else than acknowledge a message. */
  readonly unusualShare: number
  /** The most messages that a consumer has at once. */
  readonly credit: number
  /**
   * Whether one node damages pieces of payloads. These pieces may then be unavailable while other nodes are
   * unreachable.
   */
  readonly rots: boolean
  /** The additional error codes with which a send may fail. */
  readonly refusals: readonly string[]
}

export function queueWorkload({ scenario, random, coverage }: WorkloadPorts): Workload {
  const shape = drawShape(random, scenario)
  const log = new QueueLog(coverage)
  const senders = Array.from({ length: SENDERS }, (_, at) => senderOf(`sender-${at}`, shape, log))
  const consumers = Array.from({ length: CONSUMERS }, (_, at) => consumerOf(`consumer-${at}`, shape, log))
  const { order, maxAttempts } = shape.queue.rules
  const isQuiet = scenario.faults.length === 0
  const promises = { order, maxAttempts, clocksLie: clocksLie(scenario), lagMs: lagOf(scenario), isQuiet }
  return {
    programs: [auditorOf(shape, log), ...senders, ...consumers],
    isDone: () => log.isAudited,
    judge: () => checkQueue(log.events, promises),
    history: log.events,
  }
}

function drawShape(random: SeededRandom, scenario: Scenario): Shape {
  const { name, rules } = defineQueue('jobs', {
    order: random.next() < 0.6 ? 'key' : 'none',
    lease: 1500 + random.below(3000),
    maxAttempts: 2 + random.below(20),
  })
  return {
    queue: { name, rules: required(rules, 'rules') },
    pauseMs: 20 + random.below(200),
    unusualShare: random.next() < 0.5 ? 0.3 : 0,
    credit: random.next() < 0.2 ? 150 : 8,
    rots: scenario.faults.includes(PIECE_FAULT),
    refusals: refusalsOf(scenario),
  }
}

/** The history of all programs. It remains when a program is killed. */
class QueueLog {
  readonly events: QueueEvent[] = []
  /** The names of the senders that have not returned. */
  readonly working: Set<string> = new Set()
  isAudited = false
  readonly #coverage: Coverage
  readonly #seen = new Set<string>()

  constructor(coverage: Coverage) {
    this.#coverage = coverage
  }

  sent(send: Omit<SendRecord, 'type' | 'returnedAt' | 'outcome' | 'id' | 'isDuplicate'>): SendRecord {
    const record: SendRecord = {
      ...send,
      type: 'send',
      returnedAt: Number.POSITIVE_INFINITY,
      outcome: 'unknown',
      id: undefined,
      isDuplicate: false,
    }
    this.events.push(record)
    return record
  }

  accepted(record: SendRecord, id: string, isDuplicate: boolean): void {
    record.outcome = 'ok'
    record.id = id
    record.isDuplicate = isDuplicate
    if (isDuplicate) this.#coverage.reached('send-deduplicated')
  }

  delivered(message: DeliveredMessage, at: Millis): DeliveryRecord {
    const { id, key, token, attempt: count, leaseMs } = message
    const record: DeliveryRecord = {
      type: 'delivery',
      id,
      content: contentOf(message),
      key,
      token,
      attempt: count,
      at,
      leaseMs,
      end: 'open',
      settledAt: Number.POSITIVE_INFINITY,
      asked: undefined,
    }
    this.events.push(record)
    if (this.#seen.has(id)) this.#coverage.reached('message-redelivered')
    this.#seen.add(id)
    return record
  }

  /** Checks the payload of a message that came in pieces. */
  fetched(record: DeliveryRecord, payload: Uint8Array): void {
    this.#coverage.reached('large-delivered')
    const found = UTF8.decode(payload)
    if (found !== repeated(record.content, payload.length)) record.content = `${record.content} with another payload`
  }

  /** Notes that the payload of a message is unavailable at the moment. */
  missed(): void {
    this.#coverage.reached('piece-missing')
  }

  fenced(record: DeliveryRecord): void {
    record.end = 'fenced'
    this.#coverage.reached('settlement-fenced')
  }

  dead(record: DeathRecord): void {
    this.events.push(record)
    this.#coverage.reached('message-dead')
  }
}

function senderOf(name: string, shape: Shape, log: QueueLog): Program {
  const make = (context: ProgramContext, number: number): Promise<unknown> => sendSome(context, number, shape, log)
  return producer(name, { working: log.working, pauseMs: shape.pauseMs, make })
}

/** Sends a message, or several without awaiting each of them: of one key, or without keys as a bundle. */
async function sendSome(context: ProgramContext, number: number, shape: Shape, log: QueueLog): Promise<void> {
  const { random } = context
  if (random.next() < 0.85) {
    await sendOne(context, String(number), shape, log)
    return
  }
  const key = shape.queue.rules.order === 'none' || random.next() < 0.3 ? '' : `key-${random.below(KEYS)}`
  const sends: Promise<void>[] = []
  let after: SendRecord | undefined
  for (let at = 0; at < 4; at++) {
    const content = `${context.name}.${number}.${at}`
    const record = log.sent({ content, key, deduplication: '', delayMs: 0, after, invokedAt: context.now() })
    const plain = { headers: {}, delay: 0, ttl: Number.POSITIVE_INFINITY, priority: 0, deduplication: undefined }
    sends.push(send({ key, payload: TEXT.encode(content), ...plain }, record, { context, shape, log }))
    if (key !== '') after = record
  }
  await Promise.all(sends)
}

async function sendOne(context: ProgramContext, number: string, shape: Shape, log: QueueLog): Promise<void> {
  const { random, now } = context
  const { queue } = shape
  const isOrdered = queue.rules.order === 'key'
  const content = `${context.name}.${number}${random.next() < 0.03 ? POISON : ''}`
  const key = random.next() < (isOrdered ? 0.9 : 0.3) ? `key-${random.below(KEYS)}` : ''
  // Give messages of an ordered key neither delays nor priorities, because these change the order.
  const isPlain = isOrdered && key !== ''
  const delay = !isPlain && random.next() < 0.2 ? random.below(4000) : 0
  const priority = !isPlain && random.next() < 0.2 ? random.below(10) : 0
  const name = random.next() < 0.1 ? `id-${random.below(20)}` : ''
  const deduplication = name === '' ? undefined : { id: name, mode: 'drop' as const, window: 3_600_000 }
  const large = random.next() < 0.1 ? 250 + random.below(1250) : 0
  const message: OutgoingMessage = {
    key,
    payload: TEXT.encode(large === 0 ? content : repeated(content, large)),
    headers: large === 0 ? {} : { [CONTENT_HEADER]: content },
    delay,
    ttl: Number.POSITIVE_INFINITY,
    priority,
    deduplication,
  }
  const named = { deduplication: name && `${key}/${name}`, after: undefined }
  const record = log.sent({ content, key, ...named, delayMs: delay, invokedAt: now() })
  await send(message, record, { context, shape, log })
}

async function send(
  message: OutgoingMessage,
  record: SendRecord,
  { context, shape: { queue, refusals }, log }: Pick<HandlerParts, 'context' | 'shape' | 'log'>,
): Promise<void> {
  const sent = await attempt(context.driver.queues.send(queue, message, { timeout: CALL_MS }), ...refusals)
  record.returnedAt = context.now()
  if (sent.outcome === 'ok') log.accepted(record, sent.value.id, sent.value.isDuplicate)
  else record.outcome = sent.outcome
}

function consumerOf(name: string, shape: Shape, log: QueueLog): Program {
  return {
    name,
    async run(_, context) {
      const { random, ending, sleep } = context
      while (!ending.aborted) {
        await consumeSome(10 + random.below(200), context, shape, log)
        await sleep(random.below(200))
      }
    },
  }
}

/** Takes `count` messages, then ends the consumption while some messages are being handled. */
async function consumeSome(count: number, context: ProgramContext, shape: Shape, log: QueueLog): Promise<void> {
  const { random, ending, now } = context
  const credit = 1 + random.below(shape.credit)
  const deliveries = context.driver.queues.consume(shape.queue, {
    consumer: context.name,
    credit,
    signal: ending,
  })
  const over = new AbortController()
  const abandoned: DeliveryRecord[] = []
  const parts = { context, shape, log, over: over.signal, abandoned, together: sharedPause(context) }
  let left = count
  try {
    for await (const message of deliveries) {
      // Use the message's class of the native driver, which shows tokens; the driver contract does not.
      if (!(message instanceof DeliveredMessage))
        throw new TypeError("the workload needs messages of Troupe's own driver, which have tokens")
      void handle(message, log.delivered(message, now()), parts)
      if (--left === 0) return
    }
  } catch (error) {
    if (!ending.aborted) throw error
  } finally {
    over.abort()
    for (const record of abandoned) record.settledAt = now()
  }
}

interface HandlerParts {
  readonly context: ProgramContext
  readonly shape: Shape
  readonly log: QueueLog
  /** Aborts when the consumption has ended, and all unsettled messages return to the queue. */
  readonly over: AbortSignal
  readonly abandoned: DeliveryRecord[]
  together(): Promise<void>
}

/** Returns a pause that ends for all waiting handlers at once, so that their acknowledgements form a bundle. */
function sharedPause({ random, sleep }: ProgramContext): () => Promise<void> {
  let shared: Promise<void> | undefined
  const pause = async (): Promise<void> => {
    await sleep(random.below(50))
    shared = undefined
  }
  return () => {
    shared ??= pause()
    return shared
  }
}

async function handle(message: DeliveredMessage, record: DeliveryRecord, parts: HandlerParts): Promise<void> {
  const { context, shape, log, over, abandoned } = parts
  const { random, now, sleep, closing } = context
  // Acknowledge every message after the faults.
  const chance = closing.aborted ? 1 : random.next() / shape.unusualShare
  const isPoison = record.content.endsWith(POISON)
  const isHere = await fetchPayload(message, record, parts)
  if (chance < 0.1) await attempt(message.extend(2 * message.leaseMs, {}), 'FENCED')
  if (chance < 0.2) await sleep(random.below(2 * message.leaseMs))
  await (random.next() < 0.5 ? parts.together() : sleep(random.below(50)))
  const abandons = !isPoison && chance > 0.2 && chance < 0.4
  if (over.aborted || abandons) {
    record.end = 'abandoned'
    if (over.aborted) record.settledAt = now()
    else abandoned.push(record)
    return
  }
  record.asked = !isHere ? 'release' : isPoison ? 'retry' : drawSettlement(chance)
  record.settledAt = now()
  const settled = await attempt(settle(message, record.asked, random.below(400)), 'FENCED', 'LEASE_LOST')
  if (settled.outcome === 'unknown') record.end = 'unknown'
  else if (settled.outcome === 'ok') record.end = ENDS[record.asked]
  else log.fenced(record)
}

/**
 * Fetches the payload of a large message. Returns false if the payload is unavailable because of damaged pieces.
 * Records any other failure in the content of the delivery, so that the check reports it.
 */
async function fetchPayload(
  { large }: DeliveredMessage,
  record: DeliveryRecord,
  { shape, log }: HandlerParts,
): Promise<boolean> {
  if (large === undefined) return true
  try {
    const fetched = await attempt(large.fetch(), 'FENCED', 'LEASE_LOST')
    if (fetched.outcome === 'ok') log.fetched(record, fetched.value)
  } catch (error) {
    if (shape.rots && isTroupeError(error, 'DATA_DAMAGED')) {
      log.missed()
      return false
    }
    record.content = `${record.content} without its payload (${messageOf(error)})`
  }
  return true
}

function contentOf({
  headers,
  payload,
}: {
  readonly headers: Readonly<Record<string, string>>
  readonly payload: Uint8Array
}): string {
  return payload.length === 0 ? (headers[CONTENT_HEADER] ?? '') : UTF8.decode(payload)
}

function repeated(content: string, length: number): string {
  return content.repeat(Math.ceil(length / content.length)).slice(0, length)
}

function drawSettlement(chance: number): keyof typeof ENDS {
  if (chance < 0.4 || chance >= 0.9) return 'acknowledge'
  if (chance < 0.7) return 'retry'
  return chance < 0.8 ? 'release' : 'reject'
}

const ENDS = { acknowledge: 'acknowledged', retry: 'retried', reject: 'rejected', release: 'released' } as const

function settle(message: Delivery, how: keyof typeof ENDS, delay: Millis): Promise<void> {
  const options = { timeout: CALL_MS }
  if (how === 'retry') return message.retry(delay, TEXT.encode('it failed'), options)
  if (how === 'reject') return message.reject('rejected', TEXT.encode('it is bad'), options)
  return how === 'release' ? message.release(options) : message.acknowledge(options)
}

/**
 * Finishes the workload after the faults: sends a message, waits until the queue is empty, and records the dead
 * letters.
 */
function auditorOf({ queue, refusals }: Shape, log: QueueLog): Program {
  return auditor(log, async (_, context) => {
    const { driver, sleep, now } = context
    const plain = { key: '', headers: {}, delay: 0, ttl: Number.POSITIVE_INFINITY, priority: 0 }
    for (let number = 0, isSent = false; !isSent; number++) {
      const content = `probe.${number}`
      const named = { deduplication: '', after: undefined }
      const record = log.sent({ content, key: '', ...named, delayMs: 0, invokedAt: now() })
      const message = { ...plain, payload: TEXT.encode(content), deduplication: undefined }
      const sent = await attempt(driver.queues.send(queue, message, { timeout: CALL_MS }), ...refusals)
      record.returnedAt = now()
      isSent = sent.outcome === 'ok'
      if (sent.outcome === 'ok') log.accepted(record, sent.value.id, sent.value.isDuplicate)
      else record.outcome = sent.outcome
    }
    await untilEmpty(context, () => driver.queueAdmin.stats(queue.name, { timeout: CALL_MS }))
    while (!(await attempt(findDead(driver, queue, log))).outcome.startsWith('ok')) await sleep(200)
  })
}

async function findDead({ messages }: ProgramContext['driver'], { name }: NamedQueue, log: QueueLog): Promise<void> {
  const found: DeathRecord[] = []
  for await (const message of messages.peek(name, 'dead', { limit: 100_000, timeout: CALL_MS })) {
    const { id, attempts, death } = message
    found.push({ type: 'death', id, content: contentOf(message), reason: death ?? 'nothing', attempts })
  }
  for (const death of found) log.dead(death)
}

/**
 * Checks what all processes saw of a queue: finds violations of the queue's promises, and the cause of each duplicate.
 */

import { readFileSync } from 'node:fs'
import { type EventKind, KINDS, RECORD_BYTES } from './ledger-file.mjs'

export interface LedgerEvent {
  readonly kind: EventKind
  readonly key: number
  /** The number of the message within its key, from 0. */
  readonly serial: number
  /** The queue's own number of the message, which grows within a key; 0 when it is unknown. */
  readonly id: number
  /** The number of the delivery within its process; 0 for events without a delivery. */
  readonly delivery: number
  readonly attempt: number
  /** The token of the lease; 0 for events without a lease. */
  readonly token: number
  /** The earliest end of that lease, as far as its consumer knows. */
  readonly until: number
  /** Milliseconds of the machine's monotonic clock. */
  readonly at: number
  /** The index of the process that recorded the event. */
  readonly process: number
}

/** When processes were killed, by the machine's monotonic clock. */
export interface Incidents {
  /** When each client process was killed. */
  readonly clientKills: ReadonlyMap<number, number>
  /** When nodes were killed. */
  readonly nodeKills: readonly number[]
}

/** The longest delay until a consumer learns of a lost connection, or gets an answer. */
const NEWS_MS = 1_000

/** Why a message was delivered again, or existed twice. */
export const CAUSES = [
  'sent again without an answer',
  'consumer killed',
  'leader changed',
  'lease ran out',
  'node killed',
] as const
export type Cause = (typeof CAUSES)[number]

export class Findings {
  sent = 0
  deliveries = 0
  acknowledged = 0
  retried = 0
  /** Deliveries that arrived after the end of their lease and could not settle anything. */
  stale = 0
  readonly duplicates: Map<Cause, number> = new Map(CAUSES.map((cause) => [cause, 0]))
  lost = 0
  outOfOrder = 0
  unexplained = 0
  otherwise = 0
  /** Descriptions of the first violations. */
  readonly violations: string[] = []

  explain(cause: Cause): void {
    this.duplicates.set(cause, (this.duplicates.get(cause) ?? 0) + 1)
  }

  violate(kind: 'lost' | 'outOfOrder' | 'unexplained' | 'otherwise', { key, serial, id }: Subject, why: string): void {
    this[kind]++
    if (this.violations.length < 20) this.violations.push(`message ${id} (${key}.${serial}): ${why}`)
  }

  get isClean(): boolean {
    return this.lost + this.outOfOrder + this.unexplained + this.otherwise === 0
  }
}

type Subject = Pick<LedgerEvent, 'key' | 'serial' | 'id'>

/** The tokens of a term lie between two multiples of this number; see `native/engine/cluster/leader/deliveries`. */
const TERM = 2 ** 32

/** The events of all processes, kept in their binary form because there are millions. */
export class LedgerFiles {
  readonly #files: readonly DataView[]
  /** The file and offset of each event, by key. */
  readonly #places: number[][] = []

  /** @param paths one file for each process; a last record that a kill cut short is ignored */
  constructor(paths: readonly string[]) {
    this.#files = paths.map((path) => {
      const { buffer, byteOffset, length } = readFileSync(path)
      return new DataView(buffer, byteOffset, length - (length % RECORD_BYTES))
    })
    for (const [process, file] of this.#files.entries()) {
      for (let at = 0; at < file.byteLength; at += RECORD_BYTES) {
        const key = file.getUint32(at + 4, true)
        this.#places[key] ??= []
        this.#places[key].push(process * 2 ** 40 + at)
      }
    }
  }

  /** The events of each key, in the order of their time. */
  *keys(): Iterable<LedgerEvent[]> {
    for (const places of this.#places) {
      if (places !== undefined) yield places.map((place) => this.#event(place)).sort((a, b) => a.at - b.at)
    }
  }

  #event(place: number): LedgerEvent {
    const process = Math.floor(place / 2 ** 40)
    const offset = place % 2 ** 40
    const file = this.#files[process]
    const kind = KINDS[file?.getUint8(offset) ?? KINDS.length]
    if (file === undefined || kind === undefined) throw new Error(`process ${process} noted no event at ${offset}`)
    return {
      kind,
      key: file.getUint32(offset + 4, true),
      serial: file.getUint32(offset + 8, true),
      delivery: file.getUint32(offset + 12, true),
      id: file.getFloat64(offset + 16, true),
      attempt: file.getUint8(offset + 1),
      at: file.getFloat64(offset + 24, true),
      token: file.getFloat64(offset + 32, true),
      until: file.getFloat64(offset + 40, true),
      process,
    }
  }
}

/** One delivery of a message and its result. A consumer that was killed recorded no result. */
interface Delivery {
  readonly event: LedgerEvent
  /** When the consumer was about to send the acknowledgement. */
  acknowledging: number | undefined
  end: LedgerEvent | undefined
}

/** One message of the queue. A message that was sent twice is two of these. */
interface Message {
  readonly subject: Subject
  readonly deliveries: Delivery[]
  isSent: boolean
}

/** The events of one key, by message and delivery. */
interface Story {
  readonly messages: Map<number, Message>
  /** The deliveries, by process and number. */
  readonly deliveries: Map<string, Delivery>
  /** For each serial, the number of sends that had no answer and were repeated. */
  readonly unsure: Map<number, number>
  /** The messages in the order of their first delivery. */
  readonly begun: Message[]
}

/**
 * Checks the events of one key, in the order of their time. The queue must be empty by now. Its promises are:
 *
 * - an accepted message is acknowledged, exactly once;
 * - messages are delivered in the order of their ids, each after the one before it may have been acknowledged;
 * - a message that was acknowledged, or followed by a newer one, is not delivered again with a valid lease;
 * - every other repeated delivery or copy has a cause.
 */
export function checkKey(events: readonly LedgerEvent[], incidents: Incidents, findings: Findings): void {
  const story = tell(events, findings)
  checkOrder(story, findings)
  for (const [at, message] of story.begun.entries()) {
    const overtakenAt = story.begun[at + 1]?.deliveries[0]?.event.at ?? Number.POSITIVE_INFINITY
    checkDeliveries(message, overtakenAt, incidents, findings)
  }
  for (const message of story.messages.values()) checkEnd(message, findings)
  checkCopies(story, findings)
}

function tell(events: readonly LedgerEvent[], findings: Findings): Story {
  const story: Story = { messages: new Map(), deliveries: new Map(), unsure: new Map(), begun: [] }
  let newestSent = 0
  for (const event of events) {
    if (event.kind === 'unsure') story.unsure.set(event.serial, (story.unsure.get(event.serial) ?? 0) + 1)
    else if (event.kind === 'sent') {
      const message = messageOf(story, event)
      if (message.isSent) findings.violate('otherwise', event, 'two sends got this id')
      if (event.id < newestSent) findings.violate('outOfOrder', event, `accepted after the newer message ${newestSent}`)
      message.isSent = true
      newestSent = event.id
      findings.sent++
    } else if (event.kind === 'delivered') deliver(story, event)
    else settle(story, event, findings)
  }
  return story
}

function messageOf({ messages }: Story, { key, serial, id }: LedgerEvent): Message {
  const known = messages.get(id)
  if (known !== undefined) return known
  const message: Message = { subject: { key, serial, id }, deliveries: [], isSent: false }
  messages.set(id, message)
  return message
}

function deliver(story: Story, event: LedgerEvent): void {
  const message = messageOf(story, event)
  const delivery: Delivery = { event, acknowledging: undefined, end: undefined }
  if (message.deliveries.length === 0) story.begun.push(message)
  message.deliveries.push(delivery)
  story.deliveries.set(`${event.process} ${event.delivery}`, delivery)
}

function settle(story: Story, event: LedgerEvent, findings: Findings): void {
  const delivery = story.deliveries.get(`${event.process} ${event.delivery}`)
  if (delivery === undefined) findings.violate('otherwise', event, `${event.kind} without a delivery`)
  else if (event.kind === 'acknowledging') delivery.acknowledging = event.at
  else if (event.kind !== 'retrying') delivery.end = event
}

function checkOrder({ begun }: Story, findings: Findings): void {
  let newest: Message | undefined
  for (const message of begun) {
    const { subject, deliveries } = message
    const at = deliveries[0]?.event.at ?? 0
    if (newest !== undefined && newest.subject.id > subject.id) {
      findings.violate('outOfOrder', subject, `first delivered after the newer message ${newest.subject.id}`)
      continue
    }
    const isFree = newest?.deliveries.some((each) => isEnding(each) && (each.acknowledging ?? at) < at) ?? true
    if (!isFree) findings.violate('outOfOrder', subject, `delivered before message ${newest?.subject.id} was done`)
    newest = message
  }
}

/** @param overtakenAt when a newer message of the key was first delivered */
function checkDeliveries(message: Message, overtakenAt: number, incidents: Incidents, findings: Findings): void {
  const { subject, deliveries } = message
  for (const [number, delivery] of deliveries.entries()) {
    const { event } = delivery
    findings.deliveries++
    const earlier = deliveries.slice(0, number)
    const isDone = earlier.some(({ end }) => end?.kind === 'acknowledged' && end.at < event.at)
    if (isDone || overtakenAt < event.at) {
      if (isOver(delivery)) findings.stale++
      else if (isDone) findings.violate('otherwise', subject, 'delivered after it was acknowledged')
      else findings.violate('outOfOrder', subject, 'delivered again after a newer message')
      continue
    }
    const failures = earlier.filter(({ end }) => end?.kind === 'retried' && end.at < event.at).length
    if (event.attempt <= failures) {
      findings.violate('otherwise', subject, `attempt ${event.attempt} after ${failures} recorded failures`)
    }
    const previous = earlier.at(-1)
    if (previous !== undefined) explain(previous, event, incidents, findings)
  }
}

function explain(previous: Delivery, again: LedgerEvent, incidents: Incidents, findings: Findings): void {
  if (previous.end?.kind === 'retried') {
    findings.retried++
    return
  }
  const cause = causeOf(previous, again, incidents)
  if (cause !== undefined) findings.explain(cause)
  else {
    const why = `delivered again after ${Math.round(again.at - previous.event.at)} ms and '${previous.end?.kind ?? 'nothing'}'`
    findings.violate('unexplained', again, why)
  }
}

/**
 * The cause of a repeated delivery. It follows from kills, terms and leases, and not from what the consumer recorded:
 * to the consumer, a bug of the queue would look the same.
 */
function causeOf({ event, end }: Delivery, { at, token }: LedgerEvent, incidents: Incidents): Cause | undefined {
  const killed = incidents.clientKills.get(event.process) ?? Number.POSITIVE_INFINITY
  if (end === undefined && killed < at) return 'consumer killed'
  if (termOf(event.token) !== termOf(token)) return 'leader changed'
  if (at >= event.until - NEWS_MS) return 'lease ran out'
  // Even if the leader still leads, the kill of another node can have broken the connection on which the answer was to
  // come.
  const heardAt = Math.min(end?.at ?? at, at)
  return incidents.nodeKills.some((kill) => kill > event.at - NEWS_MS && kill < heardAt) ? 'node killed' : undefined
}

function termOf(token: number): number {
  return Math.floor(token / TERM)
}

function checkEnd({ subject, deliveries, isSent }: Message, findings: Findings): void {
  const times = deliveries.filter(({ end }) => end?.kind === 'acknowledged').length
  if (times > 0) findings.acknowledged++
  if (times > 1) findings.violate('otherwise', subject, `acknowledged ${times} times`)
  if (isSent && !deliveries.some(isEnding)) findings.violate('lost', subject, 'accepted and never acknowledged')
}

/** Reports more copies of a message than its repeated sends can have made. */
function checkCopies({ messages, unsure }: Story, findings: Findings): void {
  for (const { subject, isSent } of messages.values()) {
    if (isSent) continue
    const left = unsure.get(subject.serial) ?? 0
    if (left > 0) findings.explain('sent again without an answer')
    else findings.violate('unexplained', subject, 'a copy that no repeated send explains')
    unsure.set(subject.serial, left - 1)
  }
}

/** Whether this delivery's acknowledgement may have settled the message. */
function isEnding({ acknowledging, end }: Delivery): boolean {
  return acknowledging !== undefined && (end === undefined || end.kind === 'acknowledged' || end.kind === 'unanswered')
}

/** Whether the consumer was told that its lease was over. */
function isOver({ end }: Delivery): boolean {
  return end?.kind === 'refused' || end?.kind === 'lost'
}

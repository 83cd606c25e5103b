/** The records of a run in memory, with the facts that follow from them without the run's code. */

import type { WallMillis } from '../../../base/time.ts'
import { HISTORY_LIMIT_BYTES, KEPT_ATTEMPTS, STEPS_LIMIT } from '../definition/limits.ts'
import { readRecords, sizeOf, unnamedRulesOf } from './codec.ts'
import { NONE } from './head.ts'
import {
  type HistoryRecord,
  identityOf,
  isOutcome,
  largeOf,
  type Note,
  type RecordKey,
  type RecordType,
  WAIT,
} from './record.ts'

/** The name of the ticket with which a run begins. That of a step has the key of its call. */
export const RUN_TICKET = 'run'

export class RunHistory {
  readonly records: HistoryRecord[] = []
  /** The `ask` of each ticket that is not released. */
  readonly tickets: Map<string, HistoryRecord<'ask'>> = new Map()
  /** The `spawn` of each child that has not ended. */
  readonly children: Map<string, HistoryRecord<'spawn'>> = new Map()
  /** The waits that have taken a signal, by its id. There are several if a wait has put it back. */
  readonly takers: Map<number, string[]> = new Map()
  /** How many steps, sleeps, signals and children the history has. */
  steps = 0
  bytes = 0
  /** The size of the largest result outside the history, which the code may keep in memory. */
  largest = 0
  hasSignals = false
  /** The version in the record `rules`, which runs of early versions lack. */
  namedRules: number | undefined
  /** See `Head.notes`. */
  notes: readonly Note[] = NONE
  /** The latest retry of the whole run. */
  retried: HistoryRecord<'retried'> | undefined
  /** The records from before that retry which the code must get again, in their order. */
  saved: Map<string, HistoryRecord> | undefined
  /** The earliest time at which a step may begin: see {@link seenAt}. */
  earliest: WallMillis = 0
  readonly #byIdentity = new Map<string, HistoryRecord>()
  /** The latest `retry`, `beat` and `wrote` of each unfinished step, and the other notes, by call and type. */
  readonly #latest = new Map<string, Map<RecordType, Note>>()
  #recoveredAt: readonly WallMillis[] = NONE

  /** The share of its limits that the history has used. */
  get fullness(): number {
    return Math.max(this.steps / STEPS_LIMIT, this.bytes / HISTORY_LIMIT_BYTES)
  }

  /** How often the run was recovered since its last progress. */
  get recoveries(): number {
    return this.#recoveredAt.length
  }

  /** The version of the run's rules. Ask only once a program has taken the run. */
  get rules(): number {
    return this.namedRules ?? unnamedRulesOf(this.records)
  }

  /** The nonce of the message or fork that has started the run, or 0. */
  get firstNonce(): number {
    return this.find({ type: 'start' })?.firstNonce ?? 0
  }

  has(key: RecordKey, identity: string = identityOf(key)): boolean {
    if (this.#byIdentity.has(identity)) return true
    const { type, call = '', id, attempt = 0 } = key
    if (isOutcome(key)) return attempt <= (this.latest('retry', call)?.attempt ?? -1)
    const note = this.#latest.get(call)?.get(type)
    return note !== undefined && 'id' in note && note.id === id
  }

  /** Returns the record with this identity. An outcome may have another type. */
  find<Type extends RecordType>(key: RecordKey<Type>): HistoryRecord<Type> | undefined {
    return this.#byIdentity.get(identityOf(key)) as HistoryRecord<Type> | undefined
  }

  latest<Type extends Note['type']>(type: Type, call: string): HistoryRecord<Type> | undefined {
    return this.#latest.get(call)?.get(type) as HistoryRecord<Type> | undefined
  }

  /** Whether a record of an unfinished step replaces the last one of its type, so that the step needs constant room. */
  isNote(record: HistoryRecord): record is Note {
    const { type } = record
    if (type === 'beat' || type === 'wrote') return true
    const isOfAttempt = type === 'retry' || type === 'ask' || type === 'permit' || type === 'release'
    return isOfAttempt && (this.latest('retry', record.call)?.attempt ?? 0) >= KEPT_ATTEMPTS
  }

  add(record: HistoryRecord): void {
    const { type } = record
    this.records.push(record)
    this.#byIdentity.set(identityOf(record), record)
    this.bytes += sizeOf(record)
    this.largest = Math.max(this.largest, largeOf(record)?.bytes ?? 0)
    this.hasSignals ||= type === 'signal'
    if (isCounted(record)) this.steps++
    if (type === 'rules') this.namedRules = record.version
    if (type === 'failed') this.earliest = Math.max(this.earliest, seenAt(record))
    if (type === 'retried') [this.retried, this.saved] = [record, new Map()]
    else if (type === 'saved') for (const each of readRecords(record.record)) this.saved?.set(savedKey(each), each)
    else if (this.saved?.delete(savedKey(record)) === false && type === 'done' && /^(step|child) /.test(record.call))
      // A failed step runs when the code asks for no saved record. So the waits that are left have followed its failure.
      for (const [key, each] of this.saved) if (isOutcome(each) && WAIT.test(key)) this.saved.delete(key)
    if (type === 'recovered') this.#recoveredAt = [...this.#recoveredAt, record.at]
    else if (type === 'resume' || type === 'cancel' || isOutcome(record)) this.#recoveredAt = NONE
    if (type === 'retry' || type === 'beat' || type === 'wrote') this.#replace(record)
    else if (type === 'spawn') this.children.set(record.call, record)
    else if (type === 'took') this.takers.set(record.id, [...(this.takers.get(record.id) ?? []), record.call])
    else if (isOutcome(record)) {
      this.children.delete(record.call)
      this.#latest.delete(record.call)
    } else this.#followTicket(record)
  }

  /** Takes the notes of the head, after the records of the same commit. */
  note(notes: readonly Note[]): void {
    if (notes === this.notes) return
    this.notes = notes
    for (const note of notes) {
      this.#replace(note)
      this.#followTicket(note)
      if (note.type === 'retry' || note.type === 'beat')
        this.#recoveredAt = this.#recoveredAt.filter((at) => at > note.at)
    }
  }

  #replace(note: Note): void {
    this.#latest.set(note.call, (this.#latest.get(note.call) ?? new Map<RecordType, Note>()).set(note.type, note))
  }

  #followTicket(record: HistoryRecord): void {
    if (record.type === 'ask') this.tickets.set(record.call, record)
    else if (record.type === 'release') this.tickets.delete(record.call)
  }
}

/** A step's `began` reaches this time only if the code had got the record. So a retry can tell a fallback from a parallel step. */
export function seenAt(record: HistoryRecord): WallMillis {
  return record.type === 'failed' ? Math.max(record.at, record.began ?? 0) + 1 : record.at
}

function savedKey(record: HistoryRecord): string {
  return 'call' in record && (isCounted(record) || record.type === 'undone') ? record.call : identityOf(record)
}

/** Whether users count the record as a step. */
export function isCounted({ type }: RecordKey): boolean {
  return type === 'done' || type === 'failed' || type === 'signal' || type === 'update'
}

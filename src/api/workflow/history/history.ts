/** The records of a run in memory, with the facts that follow from them without the run's code. */

import type { WallMillis } from '../../../base/time.ts'
import { HISTORY_LIMIT_BYTES, KEPT_ATTEMPTS, STEPS_LIMIT } from '../definition/limits.ts'
import { NONE } from './head.ts'
import { type HistoryRecord, identityOf, isOutcome, type NewRecord, sizeOf } from './record.ts'

/** The name of the ticket with which a run begins. That of a step has the key of its call. */
export const RUN_TICKET = 'run'
/** The number of the `release` that cancels a child, and of the one that kills it. */
export const CANCELS = 0
export const KILLS = 1

export class RunHistory {
  readonly records: HistoryRecord[] = []
  /** The `ask` of each ticket that is not released. */
  readonly tickets: Map<string, HistoryRecord> = new Map()
  /** The `spawn` of each child that has not ended. */
  readonly children: Map<string, HistoryRecord> = new Map()
  /** How many steps, sleeps, signals and children the history has. */
  steps = 0
  bytes = 0
  hasSignals = false
  /** How many records the history had when version 0.3.0 last executed the run. */
  formerLength = 0
  /** See `Head.notes`. */
  notes: readonly HistoryRecord[] = NONE
  readonly #byIdentity = new Map<string, HistoryRecord>()
  /** The latest `retry`, `beat` and `wrote` of each unfinished step, and the other notes, by subject and type. */
  readonly #latest = new Map<string, Map<HistoryRecord['type'], HistoryRecord>>()
  #recoveredAt: readonly WallMillis[] = NONE

  /** The share of its limits that the history has used. */
  get fullness(): number {
    return Math.max(this.steps / STEPS_LIMIT, this.bytes / HISTORY_LIMIT_BYTES)
  }

  /** How often the run was recovered since its last progress. */
  get recoveries(): number {
    return this.#recoveredAt.length
  }

  has(record: NewRecord): boolean {
    if (this.#byIdentity.has(identityOf(record))) return true
    const { type, subject = '', number = 0 } = record
    if (isOutcome(record)) return number <= (this.latest('retry', subject)?.number ?? -1)
    return this.latest(type, subject)?.number === number
  }

  /** Returns the record with the identity of this one. */
  find(record: NewRecord): HistoryRecord | undefined {
    return this.#byIdentity.get(identityOf(record))
  }

  latest(type: HistoryRecord['type'], subject: string): HistoryRecord | undefined {
    return this.#latest.get(subject)?.get(type)
  }

  /** Whether a record of an unfinished step replaces the last one of its type, so that the step needs constant room. */
  isNote({ type, subject }: HistoryRecord): boolean {
    if (type === 'beat' || type === 'wrote') return true
    const isOfAttempt = type === 'retry' || type === 'ask' || type === 'permit' || type === 'release'
    return isOfAttempt && (this.latest('retry', subject)?.number ?? 0) >= KEPT_ATTEMPTS
  }

  add(record: HistoryRecord): void {
    const { type, subject } = record
    this.records.push(record)
    this.#byIdentity.set(identityOf(record), record)
    this.bytes += sizeOf(record)
    this.hasSignals ||= type === 'signal'
    if (record.isFormer && isOutcome(record)) this.formerLength = this.records.length
    if (isCounted(record)) this.steps++
    if (type === 'recovered') this.#recoveredAt = [...this.#recoveredAt, record.at]
    else if (type === 'resume' || type === 'cancel' || isOutcome(record)) this.#recoveredAt = NONE
    if (type === 'retry' || type === 'beat' || type === 'wrote') this.#replace(record)
    else if (type === 'spawn') this.children.set(subject, record)
    else if (isOutcome(record)) {
      this.children.delete(subject)
      this.#latest.delete(subject)
    } else this.#followTicket(record)
  }

  /** Takes the notes of the head, after the records of the same commit. */
  note(notes: readonly HistoryRecord[]): void {
    if (notes === this.notes) return
    this.notes = notes
    for (const note of notes) {
      this.#replace(note)
      this.#followTicket(note)
      if (note.type === 'retry' || note.type === 'beat')
        this.#recoveredAt = this.#recoveredAt.filter((at) => at > note.at)
    }
  }

  #replace(record: HistoryRecord): void {
    const ofStep = this.#latest.get(record.subject) ?? new Map<HistoryRecord['type'], HistoryRecord>()
    this.#latest.set(record.subject, ofStep.set(record.type, record))
  }

  #followTicket(record: HistoryRecord): void {
    if (record.type === 'ask') this.tickets.set(record.subject, record)
    else if (record.type === 'release') this.tickets.delete(record.subject)
  }
}

/** Whether users count the record as a step. */
export function isCounted({ type }: NewRecord): boolean {
  return type === 'done' || type === 'failed' || type === 'signal' || type === 'update'
}

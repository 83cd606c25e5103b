/** The records of a run in memory, with the facts that follow from them without the run's code. */

import { HISTORY_LIMIT_BYTES, STEPS_LIMIT } from '../definition/limits.ts'
import { type HistoryRecord, identityOf, isOutcome, type NewRecord, sizeOf } from './record.ts'

/** The name of the ticket with which a run begins. That of a step has the key of its call. */
export const RUN_TICKET = 'run'
/** The number of the `release` that cancels a child, and of the one that kills it. */
export const CANCELS = 0
export const KILLS = 1

export class History {
  readonly records: HistoryRecord[] = []
  /** The `ask` of each ticket that is not released. */
  readonly tickets: Map<string, HistoryRecord> = new Map()
  /** The `spawn` of each child that has not ended. */
  readonly children: Map<string, HistoryRecord> = new Map()
  /** How many steps, sleeps, signals and children the history has. */
  steps = 0
  bytes = 0
  /** How often the run was recovered since its last progress. */
  recoveries = 0
  readonly #identities = new Set<string>()

  /** The share of its limits that the history has used. */
  get fullness(): number {
    return Math.max(this.steps / STEPS_LIMIT, this.bytes / HISTORY_LIMIT_BYTES)
  }

  has(record: NewRecord): boolean {
    return this.#identities.has(identityOf(record))
  }

  add(record: HistoryRecord): void {
    const { type, subject } = record
    this.records.push(record)
    this.#identities.add(identityOf(record))
    this.bytes += sizeOf(record)
    if (isCounted(record)) this.steps++
    if (type === 'recovered') this.recoveries++
    else if (type === 'resume' || type === 'cancel' || isOutcome(record)) this.recoveries = 0
    if (type === 'ask') this.tickets.set(subject, record)
    else if (type === 'release') this.tickets.delete(subject)
    else if (type === 'spawn') this.children.set(subject, record)
    else if (isOutcome(record)) this.children.delete(subject)
  }
}

/** Whether users count the record as a step. */
export function isCounted({ type }: NewRecord): boolean {
  return type === 'done' || type === 'failed' || type === 'signal'
}

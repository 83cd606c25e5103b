/** Checks transfers between accounts: their totals, their serial order, and the messages that they emit. */

import type { Millis } from '../../../src/base/time.ts'
import { checkSerializable, happenedIn, type KeyValues, type Transacted } from './serializability.ts'

/** A call that may take effect from now on. A later event with the same `id` replaces this one. */
export interface Begun {
  readonly type: 'call'
  readonly id: string
  readonly at: Millis
  readonly reads: KeyValues
  readonly writes: KeyValues
  /** Whether the call adds an entry to the journal. */
  readonly emits: boolean
}

/** Programs only append events, so that a killed program leaves a call without an end. */
export type AccountEvent =
  | Begun
  /** The caller has learned the outcome, or somebody has received a message of the call. */
  | { readonly type: 'end'; readonly id: string; readonly at: Millis; readonly outcome: 'ok' | 'failed' }
  /** A transaction has read all accounts of a book. */
  | { readonly type: 'total'; readonly id: string; readonly total: number }
  /** The journal has these entries at the end. */
  | { readonly type: 'journal'; readonly ids: readonly string[] }

/** Returns a sentence for each broken promise. */
export function checkAccounts(events: readonly AccountEvent[]): readonly string[] {
  const history = transactionsOf(events)
  const totals = events.filter((event) => event.type === 'total').filter(({ total }) => total !== 0)
  const ends = events.filter((event) => event.type === 'end')
  const failed = new Set(ends.filter(({ outcome }) => outcome === 'failed').map(({ id }) => id))
  const revived = ends.filter(({ id, outcome }) => outcome === 'ok' && failed.has(id))
  return [
    ...totals.map(({ id, total }) => `${id} read balances that add up to ${total} instead of 0`),
    ...revived.map(({ id }) => `a message of ${id} has arrived, although that call has failed`),
    ...checkSerializable(history),
    ...checkJournal(events, history),
  ]
}

/** Joins each call with its earliest end. */
export function transactionsOf(events: readonly AccountEvent[]): readonly Transacted[] {
  const calls = new Map<string, Transacted>()
  for (const { id, at, reads, writes } of events.filter((event) => event.type === 'call'))
    calls.set(id, { id, reads, writes, invokedAt: at, returnedAt: Number.POSITIVE_INFINITY, outcome: 'unknown' })
  for (const { id, at, outcome } of events.filter((event) => event.type === 'end')) {
    const call = calls.get(id)
    if (call !== undefined && at < call.returnedAt) calls.set(id, { ...call, returnedAt: at, outcome })
  }
  return [...calls.values()]
}

function checkJournal(events: readonly AccountEvent[], history: readonly Transacted[]): readonly string[] {
  const journal = events.findLast((event) => event.type === 'journal')
  if (journal === undefined) return []
  const arrived = new Set(journal.ids)
  const emitters = new Set(events.flatMap((event) => (event.type === 'call' && event.emits ? [event.id] : [])))
  const lost = happenedIn(history).filter(({ id }) => emitters.has(id) && !arrived.has(id))
  return lost.map(({ id }) => `${id} has changed its keys, but its message has not arrived`)
}

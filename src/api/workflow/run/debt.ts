/**
 * Stores the debt of a step that has finished after a cancellation had abandoned it. Its run may have ended or begun a
 * fresh history, so the debt is a run of its own, which replays a copy of the history and then only undoes that step.
 */

import { isTransient, LONG_PAUSES, retry } from '../../../call/retry.ts'
import type { TransactionEffect } from '../../../contract/contract.ts'
import { NO_OPTIONS } from '../../data/call.ts'
import { newHead } from '../history/changes.ts'
import type { Draft } from '../history/draft.ts'
import type { Head } from '../history/head.ts'
import type { RunHistory } from '../history/history.ts'
import { type HistoryRecord, largeOf, type NewRecord, recordOf } from '../history/record.ts'
import { RunLog } from '../history/run-log.ts'
import { derived } from '../history/values.ts'
import { LargeValues } from '../large/values.ts'
import type { RunHost } from './host.ts'

/** The id stays the same while retries keep the `source`, and with it the idempotency key of the step. */
export function debtOf(id: string, source: number, call: string): string {
  return `${id.slice(0, 200).toWellFormed()}/undo-${derived(source, 'debt', call).toString(36)}`
}

/** One commit makes the debt and the step's effects. A killed run undoes nothing, so its step commits nothing. */
export async function storeDebt(
  { store, parts }: RunHost,
  { head, history, log }: { readonly head: Head; readonly history: RunHistory; readonly log: RunLog },
  done: NewRecord<'done'>,
  effects: readonly TransactionEffect[],
): Promise<void> {
  if (log.head?.state === 'killed') return
  const { call } = done
  const writer = { isHeld: () => !parts.closed.aborted, options: NO_OPTIONS }
  const source = history.retried?.id ?? head.nonce
  const isEnd = (record: HistoryRecord): boolean => record.type === 'failed' && record.call === call
  const latest = await new RunLog(store, log.id, writer).write({ plan: (draft) => draft.history, reads: 'once' })
  // A retry that repeats the step with its key takes over its effect.
  if (latest.retried?.id === source && !latest.records.some(isEnd)) return
  const [id, nonce] = [debtOf(log.id, source, call), derived(head.nonce, 'debt', call)]
  const now = Math.floor(parts.engineClock.wallTime())
  const debt = recordOf({ type: 'debt', call, origin: store.values.encodeOwn(log.id) }, now)
  const before = history.records.slice(0, history.records.findIndex(isEnd))
  const records = [...before.flatMap(copyOf), debt, recordOf(done, now)]
  const large = records.flatMap((record) => largeOf(record) ?? [])
  const pages = await retry(parts, { ...LONG_PAUSES, isTransient }, parts.closed, async () => {
    await new LargeValues(store).copy(large, { run: log.id, nonce: head.nonce }, { run: id, nonce }, NO_OPTIONS)
    return store.writePages(id, nonce, records, NO_OPTIONS)
  })
  const { version, seed, keep, trace, labels } = log.head?.nonce === head.nonce ? log.head : head
  const plan = (draft: Draft): void => {
    if (draft.head !== undefined) return
    draft.begin({ ...newHead(now, nonce), state: 'waiting', version, seed, keep, trace, labels, pages })
    draft.change({ timeout: Number.POSITIVE_INFINITY })
    draft.effects = effects
    draft.post(id, { type: 'wake', alarm: 0 })
  }
  await new RunLog(store, id, writer).write({ plan })
}

/** The places, the watchers and the children stay those of the origin. */
function copyOf(record: HistoryRecord): HistoryRecord | [] {
  if (record.type === 'spawn') return { ...record, type: 'adopt' }
  return record.type === 'ask' || record.type === 'watcher' ? [] : record
}

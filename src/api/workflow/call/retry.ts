/** Retries one run. A failed run gets a new history under the same id, and a step that waits for its next attempt tries now. */

import { ByteWriter, NO_BYTES } from '../../../base/binary/bytes.ts'
import { randomId } from '../../../base/random.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { rowOf, writeRow } from '../history/codec.ts'
import type { Draft } from '../history/draft.ts'
import { type Head, hasEnded, NONE, type Parent } from '../history/head.ts'
import { isCounted, RunHistory } from '../history/history.ts'
import type { Start } from '../history/mail.ts'
import { type HistoryRecord, largeOf, type NewRecord, recordOf, recordsOf } from '../history/record.ts'
import { endOf, FORKING_MS } from '../history/store.ts'
import { derived, fingerprintOf } from '../history/values.ts'
import { LargeValues } from '../large/values.ts'
import { debtOf } from '../run/debt.ts'
import type { Commander } from './commander.ts'
import { rewind } from './rewind.ts'

/** Resolves with whether there was something to retry. */
export function retryRun(commander: Commander, id: string, head: Head, options: CallOptions): Promise<boolean> {
  if (head.state === 'failed') return reopen(commander, { id, head }, options)
  return commander.change(id, { plan: hurry, reads: 'once' }, options)
}

/** A retried run takes up its child again, which has failed or which its own failure has cancelled. */
export async function retryChild(commander: Commander, id: string, start: Start): Promise<void> {
  const { head } = await commander.store.readHead(id, {})
  const [former, parent] = [head?.parent, start.parent]
  const isOwn = former?.id === parent?.id && former?.workflow === parent?.workflow && former?.nonce !== parent?.nonce
  if (isOwn && (head?.state === 'failed' || head?.state === 'cancelled'))
    await reopen(commander, { id, head, start }, {})
}

/** Whether the parent of a failed child has been retried, and is under way. */
export async function isAdopted({ store }: Commander, parent: Parent, options: CallOptions): Promise<boolean> {
  const { head } = await store.readHead(parent.id, options)
  if (head === undefined || head.nonce === parent.nonce || hasEnded(head)) return false
  return recordsOf(await store.readRecords(parent.id, head, options), 'adopt').some(({ call }) => call === parent.call)
}

function hurry(draft: Draft): boolean {
  const { head, history, now, id } = draft
  if (head?.state !== 'waiting' && head?.state !== 'running') return false
  const waits = recordsOf([...history.records, ...head.notes], 'retry')
    .filter(({ call, attempt, nextAt }) => nextAt > now && history.latest('retry', call)?.attempt === attempt)
    .filter(({ call, attempt }) => draft.add({ type: 'resume', id: derived(call, attempt) }))
  if (waits.length > 0) draft.post(id, { type: 'wake', alarm: 0 })
  return waits.length > 0
}

type Ended = { readonly id: string; readonly head: Head; readonly start?: Start }

async function reopen(commander: Commander, { id, head, start }: Ended, options: CallOptions): Promise<boolean> {
  const { store } = commander
  const history = new RunHistory()
  for (const record of await store.readRecords(id, head, options)) history.add(record)
  const [now, nonce] = [Math.floor(await store.time(id, options)), randomId(store.parts.random)]
  const { records, saved, stopped, undone } = rewind(history, now, store.values)
  const { id: former = head.nonce, at: since = head.startedAt } = history.retried ?? {}
  const debts = await Promise.all(stopped.map(({ call }) => store.readHead(debtOf(id, former, call), options)))
  // The start of a child has another nonce if its parent has undone a step. The input may then differ too.
  const [first] = recordsOf(records, 'start')
  const isNew = start !== undefined && start.nonce !== first?.firstNonce
  const hasNewInput = isNew && first !== undefined && fingerprintOf(first.value) === head.inputHash
  if (hasNewInput) records[0] = { ...first, value: start.input, firstNonce: start.nonce ?? 0 }
  const inputHash = hasNewInput ? fingerprintOf(start.input) : head.inputHash
  const source = undone.length > 0 || isNew || debts.some((debt) => debt.head) ? derived(former, 'retry') : former
  // Undone steps need their places only before other records, so those at the end may run side by side.
  const ordered = saved.slice(0, saved.findLastIndex(({ type }) => type !== 'undone') + 1)
  const marks: NewRecord[] = [{ type: 'retried', call: 'run', id: source, error: endOf(head).value }]
  if (!records.some(({ type }) => type === 'rules')) marks.push({ type: 'rules', version: history.rules })
  marks.push(...ordered.map(savedOf))
  const large = [...records, ...saved].flatMap((record) => largeOf(record) ?? [])
  await new LargeValues(store).copy(large, { run: id, nonce: head.nonce }, { run: id, nonce }, options)
  const pages = await store.writePages(id, nonce, [...records, ...marks.map((mark) => recordOf(mark, now))], options)
  const stream = head.stream && (await store.copyStream(id, head.stream, options))
  // The run gets its whole `timeout` again.
  const fresh = { nonce, pages, stream, timeout: head.timeout && head.timeout + now - since, unread: NONE }
  const plan = (draft: Draft): boolean => {
    if (draft.head?.nonce !== head.nonce || draft.now - now > FORKING_MS / 2) return draft.head?.nonce === nonce
    draft.begin({ ...head, ...fresh, inputHash, state: 'queued', tail: NO_BYTES, error: NO_BYTES })
    draft.change({ parent: start?.parent ?? head.parent, steps: records.filter(isCounted).length })
    draft.post(id, { type: 'wake', alarm: 0 })
    return true
  }
  return commander.change(id, { plan, reads: 'once' }, options)
}

function savedOf(record: HistoryRecord, id: number): NewRecord {
  const writer = new ByteWriter()
  writeRow(writer, rowOf(record))
  return { type: 'saved', id, record: writer.copy() }
}

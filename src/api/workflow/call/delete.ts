/** Deletes a finished run. That needs no owner, because the run does not change any more. */

import { inSteps } from '../../../call/steps.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { refuseWithin } from '../../../contract/middleware/within.ts'
import { isKeyConflict } from '../../message/settlement.ts'
import { STARTED_KEEP_MS, UNSTARTED_KEEP_MS } from '../definition/limits.ts'
import { notFound } from '../history/commands.ts'
import { type Head, hasEnded } from '../history/head.ts'
import { type Mail, mailOf, NO_COMMAND } from '../history/mail.ts'
import { type HistoryRecord, largeOf, recordsOf } from '../history/record.ts'
import type { RunStore } from '../history/store.ts'
import { tried } from '../history/values.ts'
import { LargeValues } from '../large/values.ts'

/** Resolves with false if the run has not ended. After a failure, the rest of its data expires with its `retention`. */
export async function deleteRun(store: RunStore, id: string, options: CallOptions): Promise<boolean> {
  refuseWithin(store.parts.driver, 'the deletion of a run')
  const { head, revision } = await store.readHead(id, options)
  if (head === undefined) throw notFound(store.nameOf(id))
  if (!hasEnded(head)) return false
  const records = await store.readRecords(id, head, options, true)
  const isAwaited = head.version === 0 && head.keep === UNSTARTED_KEEP_MS
  const firstNonce = recordsOf(records, 'start')[0]?.firstNonce ?? 0
  const ttl = isAwaited ? head.keep : firstNonce === 0 ? 0 : STARTED_KEEP_MS
  const marker = { nonce: firstNonce || head.nonce, ttl }
  // Look before the deletion, because a new run with this id may have timers after it.
  const timers = mayHaveTimers(head, records) ? await timersOf(store, id, options) : []
  return inSteps(async (step) => {
    await step(store.deleteHead(id, { head, revision }, marker, options)).catch(async (error: unknown) => {
      const isGone = isKeyConflict(error) && (await store.readHead(id, options)).head?.nonce !== head.nonce
      throw isGone ? notFound(store.nameOf(id)) : error
    })
    for (const timer of timers) await store.parts.driver.messages.remove(mailOf(store.workflow).name, timer, options)
    await store.deletePages(head, options)
    for (const large of records.map(largeOf))
      if (large !== undefined) await new LargeValues(store).remove({ run: id, nonce: head.nonce }, large, options)
    return true
  })
}

/** Spares most runs the search. A fresh history, which begins later than its run, does not show the earlier waits. */
function mayHaveTimers({ timeout, startedAt, changedAt }: Head, records: readonly HistoryRecord[]): boolean {
  const isTimed = recordsOf(records, 'wait').some(({ deadline }) => deadline > changedAt && Number.isFinite(deadline))
  const hasOthers = recordsOf(records, 'retry', 'cancelChild').length > 0
  return isTimed || hasOthers || timeout !== Number.POSITIVE_INFINITY || records[0]?.at !== startedAt
}

/** Finds the messages that would wake the run later. The others with its key may serve a gate, a parent or a fork. */
async function timersOf({ parts, workflow }: RunStore, id: string, options: CallOptions): Promise<string[]> {
  const range = { ...options, key: id, limit: Number.POSITIVE_INFINITY }
  const timers: string[] = []
  for await (const message of tried(() => parts.driver.messages)?.peek(mailOf(workflow).name, 'delayed', range) ?? []) {
    const mail = message.key === id && message.payload.length > 0 && (parts.codec.decode(message.payload) as Mail)
    if (mail && mail.type === 'wake' && mail.alarm > NO_COMMAND.alarm) timers.push(message.id)
  }
  return timers
}

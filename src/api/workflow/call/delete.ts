/** Deletes a finished run. That needs no owner, because the run does not change any more. */

import { inSteps } from '../../../call/steps.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { refuseWithin } from '../../../contract/middleware/within.ts'
import { isKeyConflict } from '../../message/settlement.ts'
import { STARTED_KEEP_MS, UNSTARTED_KEEP_MS } from '../definition/limits.ts'
import { notFound } from '../history/commands.ts'
import { hasEnded } from '../history/head.ts'
import { recordsOf } from '../history/record.ts'
import type { RunStore } from '../history/store.ts'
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
  return inSteps(async (step) => {
    await step(store.deleteHead(id, { head, revision }, marker, options)).catch(async (error: unknown) => {
      const isGone = isKeyConflict(error) && (await store.readHead(id, options)).head?.nonce !== head.nonce
      throw isGone ? notFound(store.nameOf(id)) : error
    })
    await store.deletePages(head, options)
    for (const { large } of recordsOf(records, 'done'))
      if (large !== undefined) await new LargeValues(store).remove({ run: id, nonce: head.nonce }, large, options)
    return true
  })
}

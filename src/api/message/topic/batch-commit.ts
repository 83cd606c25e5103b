/** Commits a batch of records, and waits through an outage of the engine. */

import { isTroupeError, type Outcome, TroupeError } from '../../../base/error.ts'
import { pause } from '../../../call/pause.ts'
import { isTransient, retryDelay } from '../../../call/retry.ts'
import type { CallOptions, RecordBatch } from '../../../contract/contract.ts'
import { batchLost } from '../../../contract/errors.ts'
import type { MessageParts } from '../parts.ts'

export type Committable = Pick<RecordBatch, 'topic' | 'partition' | 'lost' | 'commit'>

/** Tries until the commit is stored. Rejects with `FENCED` if the member loses the partition first. */
export async function commitThroughOutages(
  parts: MessageParts,
  batch: Committable,
  options: CallOptions,
): Promise<void> {
  let outcome: Outcome = 'failed'
  for (let failures = 0; failures === 0 || !batch.lost.aborted; failures++) {
    try {
      return await batch.commit(options)
    } catch (error) {
      if (isTroupeError(error, 'FENCED') && failures > 0) break
      if (!isTransient(error) || parts.ending.aborted) throw error
      if (isTroupeError(error) && error.outcome === 'unknown') outcome = 'unknown'
    }
    await pause(parts, retryDelay(parts, failures), options.signal)
  }
  throw new TroupeError('FENCED', batchLost(batch).message, { outcome })
}

/** Commits a batch of records, so that an outage of the engine does not end the application's loop. */

import { isTroupeError } from '../../../base/error.ts'
import { pause } from '../../../call/pause.ts'
import { isTransient, retryDelay } from '../../../call/retry.ts'
import type { CallOptions, RecordBatch } from '../../../contract/contract.ts'
import type { MessageParts } from '../parts.ts'

/** Tries until the engine answers. If an outage takes the partition away, it resolves: the group reads the batch again. */
export async function commitThroughOutages(
  parts: MessageParts,
  batch: RecordBatch,
  options: CallOptions,
): Promise<void> {
  for (let failures = 0; failures === 0 || !batch.lost.aborted; failures++) {
    try {
      return await batch.commit(options)
    } catch (error) {
      if (isTroupeError(error, 'FENCED') && (failures > 0 || batch.hadOutage?.() === true)) break
      if (!isTransient(error) || parts.ending.aborted) throw error
    }
    await pause(parts, retryDelay(parts, failures), options.signal)
  }
  const { topic, partition } = batch
  const message = `a batch of partition ${partition} of '${topic}' was not committed because of an outage: its group reads it again`
  parts.log?.add({ level: 'warn', module: `topic:${topic}`, code: 'LEASE_LOST', message })
}

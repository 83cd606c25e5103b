/**
 * Deletes a large value when its history is gone, or its step has ended with another record. The sweep looks for itself,
 * so it does not matter how the history has ended, or which version of Troupe has ended it.
 */

import { NO_BYTES } from '../../../base/binary/bytes.ts'
import { isTroupeError } from '../../../base/error.ts'
import type { Millis, WallMillis } from '../../../base/time.ts'
import { NO_OPTIONS } from '../../data/call.ts'
import type { MessageParts } from '../../message/parts.ts'
import { QueueHandle } from '../../message/queue/queue-handle.ts'
import { readRecords } from '../history/codec.ts'
import { type Head, hasEnded } from '../history/head.ts'
import { type HistoryRecord, recordsOf } from '../history/record.ts'
import { READING_MS, RunStore } from '../history/store.ts'
import { type Claim, canKeepLarge, LargeValues, type Sweep, sweepQueue } from './values.ts'

const OPTIONS = { concurrency: 8, consumer: 'workflows' } as const
const DAY_MS: Millis = 86_400_000

export function sweepLargeValues(parts: MessageParts & RunStore['parts']): void {
  if (!canKeepLarge(parts)) return
  const queue = sweepQueue()
  new QueueHandle(queue, parts).work(async ({ value: sweep }, context) => {
    const store = new RunStore(sweep.workflow, parts)
    const values = new LargeValues(store)
    const head = await values.headOf(sweep, NO_OPTIONS)
    const outcome = head && sweep.claim && (await outcomeOf(sweep.claim, sweep.run, head, store))
    if (head === undefined || (outcome !== undefined && !refersTo(outcome, sweep)))
      return values.remove(sweep, sweep.value, NO_OPTIONS)
    const claim = outcome === undefined ? sweep.claim && { ...sweep.claim, page: head.pages } : undefined
    context.emit(queue, { ...sweep, claim }, { delay: delayOf(sweep, head, await store.time(sweep.run, NO_OPTIONS)) })
  }, OPTIONS)
}

/** Finds the record with which a step has ended. It usually lies in the first page that is read. */
async function outcomeOf(claim: Claim, run: string, head: Head, store: RunStore): Promise<HistoryRecord | undefined> {
  for (let page = claim.page; page <= head.pages; page++) {
    const rows = await store.readPage(run, head, page, NO_OPTIONS).catch((error: unknown) => {
      if (isTroupeError(error, 'DATA_DAMAGED')) return NO_BYTES
      throw error
    })
    const found = recordsOf(readRecords(rows), 'done', 'failed').find(({ call }) => call === claim.call)
    if (found !== undefined) return found
  }
  return undefined
}

function refersTo(record: HistoryRecord, { value }: Sweep): boolean {
  return record.type === 'done' && record.large?.id === value.id
}

/** The looks at a run that goes on become rarer, so a value outlasts its history by at most its own age, or a day. */
function delayOf({ storedAt }: Sweep, head: Head, now: WallMillis): Millis {
  const delay = hasEnded(head) ? head.changedAt + head.keep - now : Math.min(now - storedAt, DAY_MS)
  return Math.ceil(Math.max(delay, READING_MS))
}

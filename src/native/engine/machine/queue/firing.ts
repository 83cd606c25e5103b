import { FIRING_HEADER } from '../../../../contract/model/rules.ts'
import { headerIn } from '../../../format/command/flow-parent.ts'
import type { Windows } from './deduplication.ts'
import type { IdList } from './ids.ts'
import type { Messages } from './messages.ts'

/** Finds the slot of the live message with this deduplication id; -1 if there is none. */
export function findDeduplicated(
  { live, windows }: { readonly live: IdList; readonly windows: Windows },
  deduplicationId = '',
): number {
  return deduplicationId === '' ? -1 : live.find(windows.get(deduplicationId)?.id ?? 0)
}

/**
 * Whether the message comes from a schedule. Later firings do not wait for its retry, unless the schedule is ordered.
 */
export function isFiring(messages: Messages, slot: number): boolean {
  const firing = messages.deduplication.get(slot)
  return firing !== '' && headerIn(messages.body(slot), FIRING_HEADER) === firing
}

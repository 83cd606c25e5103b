/** Refuses payloads that are too large for a command, where pieces cannot replace them, in the same words for every driver. */

import { invalidArgument } from '../../base/argument.ts'
import { TroupeError } from '../../base/error.ts'
import { PAYLOAD_LIMIT_BYTES } from '../../base/limit.ts'
import type { OutgoingMessage } from '../contract.ts'

/**
 * Refuses payloads that are too large for the options of their message.
 *
 * @param whole the length up to which a payload fits into a command
 */
export function checkLargePayload({ payload, deduplication }: OutgoingMessage, whole: number): void {
  const { length } = payload
  if (length <= whole) return
  if (length > PAYLOAD_LIMIT_BYTES) {
    throw new TroupeError(
      'TOO_LARGE',
      `a payload may have at most ${PAYLOAD_LIMIT_BYTES} bytes, got ${length}: store the data elsewhere, and send its address`,
      { details: { bytes: length, limit: PAYLOAD_LIMIT_BYTES } },
    )
  }
  if (deduplication?.mode !== 'requeue') return
  throw invalidArgument(
    `the payload must have at most ${whole} bytes with \`deduplicate.mode\` 'requeue', got ${length}: choose another mode`,
  )
}

/** Lets the later messages of a key wait for one that is not ready to be sent, such as during the upload of its payload. */

import type { Millis } from '../../../base/time.ts'
import { timeLeft } from '../../../call/deadlines.ts'
import type { CallOptions, Fence, Place, Sent } from '../../../contract/contract.ts'
import { Operation, READY } from '../route/operation.ts'
import type { Router } from '../route/router.ts'
import { orderedKey } from '../route/write-order.ts'

export type FencedOptions = CallOptions & { readonly fence?: Fence; readonly isLoose?: boolean }

/** The longest wait of a message without a timeout: enough to upload 256 MiB over a slow connection. */
const LONGEST_WAIT_MS: Millis = 600_000

/** Whether a message of this key is under way, so that later ones must wait. */
export function isKeyBusy(router: Router, queue: string, key: string): boolean {
  return router.order.hasLane(queue, key)
}

/** Calls `send` after the earlier messages of the key. Later ones wait until it ends, or calls `leave`. */
export function inOrder(
  router: Router,
  { map: queue, key }: Place,
  options: FencedOptions,
  send: (left: FencedOptions, leave: () => void) => Promise<Sent>,
): Promise<Sent> {
  const { signal, timeout } = options
  const placeholder = new Operation(READY, {})
  placeholder.ordered = [orderedKey(queue, key)]
  placeholder.delay = 'the message was not sent, because an earlier one with the same key was still under way'
  const leave = router.order.keep(placeholder)
  const begin = (): Promise<Sent> =>
    send(
      timeout === undefined ? options : { ...options, timeout: timeLeft(placeholder.deadline, router.clock.now()) },
      leave,
    )
  return router
    .submitAs(placeholder, { timeout: timeout ?? LONGEST_WAIT_MS, ...(signal && { signal }) }, begin)
    .then((sent) => sent)
    .finally(leave)
}

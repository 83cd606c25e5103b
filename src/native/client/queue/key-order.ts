/** Lets the later messages of a key wait for one that is not ready to be sent, such as during the upload of its payload. */

import type { Millis } from '../../../base/time.ts'
import { timeLeft } from '../../../call/deadlines.ts'
import type { CallOptions, Fence, Place, Sent } from '../../../contract/contract.ts'
import { Operation, READY } from '../route/operation.ts'
import type { Router } from '../route/router.ts'
import { orderedKey } from '../route/write-order.ts'

export type FencedOptions = CallOptions & { readonly fence?: Fence }

/** The longest wait of a message without a timeout: enough to upload 256 MiB over a slow connection. */
const LONGEST_WAIT_MS: Millis = 600_000

/** Whether a message of this key has its turn, so that later ones must wait for theirs. */
export function isKeyBusy(router: Router, queue: string, key: string): boolean {
  return router.order.hasLane(queue, key)
}

/** Calls `send` after the earlier messages of the key. Later ones wait until it ends, or calls `leave`. */
export function inTurn(
  router: Router,
  { map: queue, key }: Place,
  options: FencedOptions,
  send: (left: FencedOptions, leave: () => void) => Promise<Sent>,
): Promise<Sent> {
  const { signal, timeout } = options
  const turn = new Operation(READY, {})
  turn.ordered = [orderedKey(queue, key)]
  turn.delay = 'the message was not sent, because an earlier one with the same key was still under way'
  const leave = router.order.keep(turn)
  const begin = (): Promise<Sent> =>
    send(timeout === undefined ? options : { ...options, timeout: timeLeft(turn.deadline, router.clock.now()) }, leave)
  return router
    .submitAs(turn, { timeout: timeout ?? LONGEST_WAIT_MS, ...(signal && { signal }) }, begin)
    .then((sent) => sent)
    .finally(leave)
}

/** Lets a stream or a write begin as soon as the shards are known. */

import type { CallOptions } from '../../../contract/contract.ts'
import { Operation, READY } from './operation.ts'
import type { Router } from './router.ts'

/** Unlike `Router.whenReady`, this calls `ready` before the router sends operations that were submitted later. */
export function onReady(
  router: Pick<Router, 'admit'>,
  ready: (shards: readonly number[]) => void,
  failed: (error: unknown) => void,
  options: CallOptions = { timeout: Number.POSITIVE_INFINITY },
): void {
  const operation = new Operation(READY, {})
  operation.resolve = ready
  operation.reject = failed
  router.admit(operation, options)
}

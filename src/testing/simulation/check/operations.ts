/** Checks between two events that each operation of a driver waits for something that can end its waiting. */

import type { Operation } from '../../../native/client/route/operation.ts'
import type { Router } from '../../../native/client/route/router.ts'
import { Violation } from './ledger.ts'

export class OperationCheck {
  readonly #router: Router
  /** A check of many operations is followed by as many events without one, so that checks take linear time. */
  #skips = 0

  constructor(router: Router) {
    this.#router = router
  }

  afterEvent(): void {
    if (this.#skips-- > 0) return
    const operations = this.#router.operations()
    this.#skips = operations.length
    for (const operation of operations) {
      const flaw = flawOf(operation)
      if (flaw !== undefined) throw new Violation(`operation ${operation.number} is ${operation.state}, but ${flaw}`)
    }
  }
}

function flawOf(operation: Operation<unknown>): string | undefined {
  const { state, link, parked, pause, laneEntries = [], predecessor, sequence } = operation
  if (state === 'new' || state === 'ready' || state === 'ended') return 'only a waiting one can be under way'
  if ((state === 'sent') !== (link !== undefined)) return 'exactly the sent ones have a link'
  if ((state === 'parked') !== (parked?.has(operation) === true)) return 'exactly the parked ones are in a set'
  if ((state === 'paused') !== (pause !== undefined)) return 'exactly the paused ones have a timer'
  if (state === 'behind' && laneEntries.every(({ previous }) => previous === undefined))
    return 'it is first in its lanes'
  if (state === 'sent' && predecessor?.state === 'sent' && predecessor.number > operation.number)
    return 'it follows a later write'
  if (operation.source !== undefined && sequence === 0) return 'its session has given it no sequence'
  return undefined
}

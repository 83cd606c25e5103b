/** Lets the requests of one turn of the event loop share a read. It begins after them, so it misses no earlier write. */

import { defined } from '../../../base/argument.ts'
import type { Scheduler } from '../../../base/time.ts'
import { orAborted } from '../../../call/pause.ts'
import type { CallOptions } from '../../../contract/contract.ts'

export type SharedRead<Result> = (
  name: string,
  options: CallOptions,
  read: (options: CallOptions) => Promise<Result>,
) => Promise<Result>

/** Returns a function that calls only the first `read` of each name in a turn. */
export function sharedInTurn<Result>(scheduler: Scheduler): SharedRead<Result> {
  const next = new Map<string, Promise<Result>>()
  return (name, { signal, timeout }, read) => {
    const key = `${timeout} ${name}`
    const shared = next.getOrInsertComputed(key, async () => {
      await new Promise<void>((resolve) => scheduler.defer(resolve))
      next.delete(key)
      return read(defined({ timeout }))
    })
    return orAborted(shared, signal)
  }
}

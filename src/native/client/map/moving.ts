/** Repeats reads that name a range shard, while their keys move to another one. */

import { TroupeError } from '../../../base/error.ts'
import { DEFAULT_TIMEOUT_MS } from '../../../base/time.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { Moved } from '../route/operation.ts'
import { Backoff, type BackoffPorts } from '../route/retry-timer.ts'

/** Calls `read` until no shard says that another one has its keys. Throws `TIMEOUT`. */
export async function despiteMoves<Result>(
  ports: BackoffPorts,
  { timeout = DEFAULT_TIMEOUT_MS }: CallOptions,
  read: () => Promise<Result>,
): Promise<Result> {
  const deadline = ports.clock.now() + timeout
  const backoff = new Backoff(ports)
  do {
    try {
      return await read()
    } catch (error) {
      if (!(error instanceof Moved)) throw error
    }
    await new Promise<void>((resolve) => backoff.retry(resolve))
  } while (ports.clock.now() < deadline)
  throw new TroupeError(
    'TIMEOUT',
    `some keys were still moving to another shard after ${timeout} ms: see \`troupe plan\`, and try again`,
  )
}

/** Waits for the result of a message, and names the cause if no worker can produce it. */

import { isTroupeError, TroupeError } from '../../../base/error.ts'
import { DEFAULT_TIMEOUT_MS } from '../../../base/time.ts'
import type { CallOptions, QueueStats } from '../../../contract/contract.ts'
import { keptResult, noResult } from '../lost-result.ts'
import type { MessageParts } from '../parts.ts'

/** The part of the timeout after which the call looks at the queue. So the look never delays the error. */
const LOOK_AFTER = 0.8

export async function awaitResult(
  parts: MessageParts,
  queue: string,
  id: string,
  options: CallOptions,
): Promise<unknown> {
  const { clock, scheduler, driver, untraced = driver } = parts
  const { timeout = DEFAULT_TIMEOUT_MS } = options
  let obstacle: string | undefined
  const look = async (): Promise<void> => {
    obstacle = obstacleIn(await untraced.queueAdmin.stats(queue, { timeout: timeout * (1 - LOOK_AFTER) }))
  }
  const timer = scheduler.at(clock.now() + timeout * LOOK_AFTER, () => void look().catch(() => undefined))
  try {
    const stored = await driver.flows.result(queue, id, options)
    if (stored === undefined) throw noResult(queue)
    return keptResult(parts.codec.decode(stored))
  } catch (error) {
    if (obstacle === undefined || !isTroupeError(error, 'TIMEOUT')) throw error
    const { details, outcome } = error
    throw new TroupeError('TIMEOUT', `queue '${queue}' ${obstacle}`, {
      details: { ...details, obstacle },
      outcome,
      cause: error,
    })
  } finally {
    timer.cancel()
  }
}

function obstacleIn({ isPaused, consumers, leased, unknown }: QueueStats): string | undefined {
  if (isPaused) return 'is paused: resume it'
  if (consumers.length > 0 || leased > 0 || unknown?.includes('consumers') === true) return undefined
  return 'has no worker: check its name, and start a program that calls `work` on it'
}

/** Repeats answers of other routes whenever they change, for a page that stays open. */

import type { Millis } from '../../../base/time.ts'
import { onAbort } from '../../../call/aborts.ts'
import { Feed } from '../../../call/feed.ts'
import { pause } from '../../../call/pause.ts'
import type { LiveEvent } from '../schema/answer/table.ts'
import type { ServerPorts } from '../service/services.ts'

/** The pause before the server reads a live answer again. */
const PAUSE_MS: Millis = 1_000
/** The largest part of the time that reading an answer may take. An answer that takes long is read less often. */
const MOST_LOAD = 0.2

/**
 * Yields each answer at first, and again when it has changed. A slow reader misses states in between.
 *
 * @param read reads a route; resolves also for a failed request, with its `Failure`
 */
export function follow(
  gets: readonly string[],
  read: (get: string) => Promise<unknown>,
  ports: ServerPorts,
  signal: AbortSignal,
): AsyncIterable<LiveEvent> {
  const changed = new Map<string, LiveEvent>()
  const take = (): LiveEvent | undefined => {
    const [oldest] = changed.values()
    if (oldest !== undefined) changed.delete(oldest.get)
    return oldest
  }
  const followOne = async (get: string): Promise<void> => {
    for (let last: string | undefined; !signal.aborted;) {
      const since = ports.clock.now()
      const answer = await read(get)
      const text = JSON.stringify(answer)
      if (text !== last) changed.set(get, { get, answer })
      last = text
      feed.wake()
      await pause(ports, Math.max(PAUSE_MS, (ports.clock.now() - since) / MOST_LOAD), signal)
    }
  }
  const begin = (): void => {
    if (signal.aborted) void feed.return()
    else onAbort(signal, () => void feed.return())
    for (const get of new Set(gets)) followOne(get).catch(() => undefined)
  }
  const feed = new Feed({ begin, take })
  return { [Symbol.asyncIterator]: () => feed }
}

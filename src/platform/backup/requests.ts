/** Ends the requests to a target that fall silent, and repeats those that have failed. */

import type { BackupSettings } from '../../api/runtime/backup-option.ts'
import type { Pauses } from '../../base/backoff.ts'
import { isTroupeError, TroupeError } from '../../base/error.ts'
import type { Millis, TimePorts } from '../../base/time.ts'
import { JoinedSignal } from '../../call/aborts.ts'
import { atDeadline } from '../../call/deadlines.ts'
import { orAborted } from '../../call/pause.ts'
import { type RetryPorts, retry } from '../../call/retry.ts'
import type { Ask, Attempt, Repeats } from './store.ts'

/** A request may be silent for the interval of the backups, within these bounds. */
const [LEAST_SILENCE_MS, MOST_SILENCE_MS] = [10_000, 60_000]
/** A request is repeated for the interval too. The upper bound is half the time for which leaders keep an unread copy. */
const [LEAST_REPEATS_MS, MOST_REPEATS_MS] = [30_000, 300_000]
const BRIEF_REPEATS_MS: Millis = 2000
const PAUSES: Pauses = { firstMs: 100, longestMs: 10_000 }

export function requestsTo({ target, everyMs }: BackupSettings, ports: RetryPorts, closed?: AbortSignal): Ask {
  const repeatsMs: Record<Repeats, Millis> = {
    none: 0,
    brief: BRIEF_REPEATS_MS,
    long: Math.min(Math.max(everyMs, LEAST_REPEATS_MS), MOST_REPEATS_MS),
  }
  return (action, request, repeatsAfter = () => 'none') => {
    let silenceMs = Math.min(Math.max(everyMs, LEAST_SILENCE_MS), MOST_SILENCE_MS)
    let failedAt: Millis | undefined
    const isTransient = (error: unknown): boolean => {
      // Nobody sees the bytes leave the system's buffers, and some servers join parts without a sign of life.
      if (isTroupeError(error, 'TIMEOUT')) silenceMs *= 2
      failedAt ??= ports.clock.now()
      return ports.clock.now() - failedAt < repeatsMs[repeatsAfter(error)]
    }
    return retry(ports, { ...PAUSES, isTransient }, closed, () =>
      untilSilent(ports, { what: `${action} ${target}`, silenceMs, closed }, request),
    )
  }
}

interface Watch {
  readonly what: string
  readonly silenceMs: Millis
  readonly closed: AbortSignal | undefined
}

async function untilSilent<Answer>(
  ports: TimePorts,
  { what, silenceMs, closed }: Watch,
  request: (attempt: Attempt) => Promise<Answer>,
): Promise<Answer> {
  const end = new JoinedSignal([closed])
  let deadline = ports.clock.now() + silenceMs
  const look = (now: Millis): void => {
    const message = `cannot ${what}, which was silent for ${silenceMs / 1000} s: check its server and the network`
    if (now < deadline) timer = atDeadline(ports, deadline, look)
    else end.abort(new TroupeError('TIMEOUT', message))
  }
  let timer = atDeadline(ports, deadline, look)
  const moved = (): void => {
    deadline = ports.clock.now() + silenceMs
  }
  try {
    return await orAborted(request({ signal: end.signal, moved }), end.signal)
  } catch (error) {
    // A server may refuse an upload before it has read it. This closes that connection.
    end.abort(error)
    throw error
  } finally {
    timer.cancel()
    end.release()
  }
}

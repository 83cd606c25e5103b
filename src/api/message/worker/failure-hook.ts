/** Tells `onFailure` of a worker about the dead letters that no such hook has reported, such as those of a crash. */

import type { DeathReason } from '../../../contract/contract.ts'
import type { FailureRecord } from '../failure-record.ts'
import type { MessageParts } from '../parts.ts'
import type { QueueDefinition } from '../queue.ts'
import type { Worker, WorkOptions } from './handler.ts'
import { type DeadLetter, engineOf, NoticeWorker } from './notice-worker.ts'

const CAUSES: Partial<Record<DeathReason, string>> = {
  expired: 'the message was not done within its `ttl`',
  overflow: 'the full queue dropped the message to make room',
}

/** Returns a worker that also reads death notices, until the given one ends. */
export function withDeaths<Value, Input>(
  parts: MessageParts,
  definition: QueueDefinition<Value, Input>,
  worker: Worker,
  { onFailure, signal }: WorkOptions<Value>,
): Worker {
  if (onFailure === undefined || 'isForOwnAttempts' in onFailure) return worker
  if (!engineOf(parts, definition.name).reportsDeaths) return worker
  const handler = async (letter: DeadLetter<Value>): Promise<void> => {
    const { id, key, value, attempts: attempt } = letter
    try {
      await onFailure(causeOf(letter), { id, key, value, attempt })
    } catch {
      // Errors of `onFailure` are ignored, as after a failed attempt.
    }
  }
  const options = { concurrency: 16, ...(signal && { signal }) }
  const notices = new NoticeWorker(parts, { definition, listener: 'failure', handler }, options)
  const close = async (): Promise<void> => {
    await Promise.all([worker.close(), notices.close()])
  }
  void worker.ended.catch(() => undefined).then(() => notices.drain())
  return {
    ended: worker.ended,
    drain: async (drain) => (await Promise.all([worker.drain(drain), notices.drain(drain)]))[0],
    close,
    [Symbol.asyncDispose]: close,
  }
}

function causeOf({ death, lastError }: DeadLetter<unknown>): FailureRecord {
  const cause = CAUSES[death]
  if (cause === undefined && lastError !== undefined) return lastError
  return { name: 'TroupeError', code: 'DEAD_LETTER', message: cause ?? 'the message has become a dead letter' }
}

/** Marks a function for `onFailure` that must not take the reports of deaths from other workers, such as a tool's. */
export function forOwnAttempts<Hook extends NonNullable<WorkOptions['onFailure']>>(hook: Hook): Hook {
  return Object.assign(hook, { isForOwnAttempts: true })
}

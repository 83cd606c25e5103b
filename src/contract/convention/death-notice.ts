/**
 * A death notice is a message that an engine sends, in the step in which another message becomes a dead letter, to each
 * notice queue that exists for the queue. See docs/decisions/0080-engines-send-death-notices.md.
 */

import {
  encodeHeaders,
  HEADERS_LIMIT_BYTES,
  type Headers,
  parseHeaders,
  withoutOrigin,
} from '../../base/binary/headers.ts'
import type { Millis, WallMillis } from '../../base/time.ts'
import type { DeathReason } from '../contract.ts'
import { messageId } from './message.ts'
import { NAMESPACE_MARK } from './namespace.ts'

/** The readers of notices: `onDeadLetter`, `onFailure` of workers, and the history. Each has a queue of its own. */
export type Listener = 'hook' | 'failure' | 'history'

/** How long a notice waits for its reader. */
export const NOTICE_TTL_MS: Readonly<Record<Listener, Millis>> = {
  hook: 14 * 86_400_000,
  failure: 3_600_000,
  history: 14 * 86_400_000,
}
export const LISTENERS = Object.keys(NOTICE_TTL_MS) as readonly Listener[]

const NOTICE_QUEUE = /^([^~]*~)?troupe\/dead\/(hook|failure|history)\//
/** Matches the queues that keep and delete the large results of workflows. */
const OF_LARGE_RESULTS = /^([^~]*~)?troupe\/workflow\/large[/@]/

/** The facts about a dead letter that the headers of a notice carry. The notice has its key and its payload. */
export interface Death {
  /** The number of the dead letter in its shard, which is also the shard of the notice. */
  readonly number: number
  readonly death: DeathReason
  readonly attempts: number
  readonly sentAt: WallMillis
  readonly diedAt: WallMillis
  readonly error: Uint8Array | undefined
  readonly headers: Headers
}

export function noticeQueueOf(queue: string, listener: Listener): string {
  const at = queue.indexOf(NAMESPACE_MARK) + 1
  return `${queue.slice(0, at)}troupe/dead/${listener}/${queue.slice(at)}`
}

/** Returns the queue whose notices this queue gets. Any other name stays as it is. */
export function sourceOf(queue: string): string {
  return queue.replace(NOTICE_QUEUE, '$1')
}

/** Whether lists and metrics leave a queue out, because the application has not asked for it. */
export function isHiddenQueue(queue: string): boolean {
  return (NOTICE_QUEUE.exec(queue)?.[2] ?? 'hook') !== 'hook' || OF_LARGE_RESULTS.test(queue)
}

/** The headers of the dead letter are nested, so that none of them acts on the notice. */
export function noticeHeaders({ error = new Uint8Array(0), headers, ...facts }: Death): Headers {
  const least = { facts: JSON.stringify(facts), error: error.toHex() }
  const whole = { ...least, headers: JSON.stringify(headers) }
  return encodeHeaders(whole).length <= HEADERS_LIMIT_BYTES ? whole : least
}

export function deathOf(notice: { readonly id: string; readonly headers: Headers }): Death & { readonly id: string } {
  const { facts = '', error = '', headers = '{}' } = notice.headers
  const known: Omit<Death, 'error' | 'headers'> = JSON.parse(facts)
  return {
    ...known,
    id: messageId(Number.parseInt(notice.id, 10), known.number),
    error: Uint8Array.fromHex(error),
    headers: withoutOrigin(parseHeaders(headers)),
  }
}

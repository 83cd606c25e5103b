/** Follows the changes of a range of keys, through all failures of connections, and through short denials. */

import { Backoff, type Pauses } from '../../base/backoff.ts'
import { isTroupeError, TroupeError } from '../../base/error.ts'
import { type DenialRetry, isDenial } from '../../call/denial.ts'
import { pause } from '../../call/pause.ts'
import { REAL_TIME } from '../shared/time.ts'
import { type KeyEvent, METHODS, type Range, type WatchAnswer, watchAnswer, watchRequest } from './api.ts'
import type { EtcdClient } from './client.ts'
import { GrpcError } from './grpc.ts'
import { refusalOf } from './refusal.ts'

interface FollowOptions {
  /** The revision after which the changes begin; undefined for the present one. */
  readonly after: bigint | undefined
  readonly signal: AbortSignal
  readonly denials: DenialRetry
  /** Called once, when no later change can be missed. */
  readonly onStanding?: (() => unknown) | undefined
}

const PAUSES: Pauses = { firstMs: 50, longestMs: 2000 }
/** The errors that another connection does not end. */
const FINAL = ['COMPACTED', 'FORBIDDEN', 'UNAUTHENTICATED', 'UNSUPPORTED', 'CLOSED'] as const

/**
 * Yields changes in the order of their revisions, without gaps. Opens a lost connection again. Rejects when the signal
 * aborts, and with errors that do not pass by themselves: if etcd has forgotten some of the changes, with `COMPACTED`.
 */
export async function* follow(
  client: EtcdClient,
  range: Range,
  { after, signal, onStanding, denials }: FollowOptions,
): AsyncGenerator<KeyEvent, void> {
  let revision = after
  let stands = onStanding
  let hasNewLogin = false
  const backoff = new Backoff(PAUSES, REAL_TIME.random)
  for (;;) {
    const start = revision === undefined ? undefined : revision + 1n
    const answers = client.stream(METHODS.watch, watchRequest(range, start), signal)
    const read = (): Promise<WatchAnswer | undefined> =>
      next(answers, signal).catch((error: unknown) => {
        if (!isDenial(error) || (hasNewLogin && !denials.shouldRetry(error))) throw error
        // etcd refuses a watch with an expired token as if its user had no rights.
        client.forgetLogin()
        hasNewLogin = true
        return undefined
      })
    try {
      for (let answer = await read(); answer !== undefined; answer = await read()) {
        if (answer.isFirst) {
          backoff.reset()
          hasNewLogin = false
          denials.admitted()
          await stands?.()
          stands = undefined
        }
        yield* answer.events
        // The first answer to a watch has the present revision, and older changes follow it.
        if (!answer.isFirst || revision === undefined)
          revision = answer.events.at(-1)?.stored.changed ?? answer.revision
      }
    } finally {
      await answers.return()
    }
    await pause(REAL_TIME, backoff.next(), signal)
  }
}

/**
 * Reads the changes from one connection. Resolves with undefined when the connection has ended or broken, and rejects
 * only with final errors.
 */
async function next(answers: AsyncGenerator<Buffer, void>, signal: AbortSignal): Promise<WatchAnswer | undefined> {
  try {
    const { done, value } = await answers.next()
    if (done === true) return undefined
    const answer = watchAnswer(value)
    if (answer.compactedTo > 0n) throw compacted(answer.compactedTo)
    if (answer.end !== undefined) throw refusalOf(new GrpcError(answer.end)).error
    return answer
  } catch (error) {
    signal.throwIfAborted()
    if (isTroupeError(error, ...FINAL)) throw error
    return undefined
  }
}

function compacted(revision: bigint): TroupeError {
  return new TroupeError(
    'COMPACTED',
    `etcd has forgotten the changes before revision ${revision}: start a new watch, then read the map`,
    { details: { forgotten: revision } },
  )
}

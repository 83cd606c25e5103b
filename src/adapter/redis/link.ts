/** Runs commands and scripts in Redis, and repeats those that have had no effect. */

import type { TroupeError } from '../../base/error.ts'
import type { BatchedCall } from '../../call/batch.ts'
import { orAborted } from '../../call/pause.ts'
import { retry } from '../../call/retry.ts'
import { Calls } from '../shared/calls.ts'
import { outcomeUnknown } from '../shared/errors.ts'
import { REAL_TIME } from '../shared/time.ts'
import type { Client } from './connect.ts'
import { type Refusal, refusalOf, unexpectedCluster } from './refusal.ts'
import type { Reply } from './reply.ts'
import type { Script } from './script.ts'
import { RedisServers, type Route, type ServerOptions } from './servers.ts'

export type Argument = string | Uint8Array | number

/** The reply to a call that Redis has executed. */
export interface Executed {
  readonly reply: Reply
  /** Whether an earlier attempt, whose answer was lost, may have had the effect already. */
  readonly isUnclear: boolean
}

/** The calls that a request carries. They learn of each attempt, so that they can give up with the right error. */
type Carried = readonly Pick<BatchedCall<unknown, unknown>, 'mayHaveHappened' | 'noteFailure'>[]

interface Execution {
  readonly signal: AbortSignal
  /**
   * Whether a second execution does no harm. Otherwise the call rejects with `OUTCOME_UNKNOWN` when the answer is lost.
   */
  readonly isRepeatable: boolean
  readonly carried?: Carried
}

export const LATE = 'Redis did not answer within the `timeout` of the call: check Redis, or allow more time'

export class RedisLink {
  readonly calls: Calls = new Calls(LATE)
  readonly servers: RedisServers

  constructor(options: ServerOptions) {
    this.servers = new RedisServers(options, this.calls)
  }

  /** Runs a script or a command, again and again until Redis has executed it. */
  async execute(
    route: Route,
    send: (client: Client) => Promise<unknown>,
    { signal, isRepeatable, carried = [] }: Execution,
  ): Promise<Executed> {
    let [isUnclear, isPassing] = [false, false]
    const attempt = async (): Promise<Executed> => {
      let client: Client | undefined
      try {
        if (!isPassing) client = this.servers.present(route)
        client ??= await orAborted(this.servers.open(route, isPassing), signal)
        if (!isRepeatable) for (const call of carried) call.mayHaveHappened = true
        return { reply: (await orAborted(send(client), signal)) as Reply, isUnclear }
      } catch (error) {
        if (signal.aborted) {
          isUnclear ||= client !== undefined && !isRepeatable
          throw error
        }
        const refusal = this.#refusalOf(error, client)
        const isLost = refusal.isUnclear && !isRepeatable
        isPassing = refusal.isPassing && !isLost
        isUnclear ||= refusal.isUnclear
        if (isLost) throw unclear(refusal.error)
        if (isPassing) for (const call of carried) call.noteFailure(refusal.error, false)
        throw refusal.error
      }
    }
    try {
      return await retry(REAL_TIME, { firstMs: 20, longestMs: 1000, isTransient: () => isPassing }, signal, attempt)
    } catch (error) {
      throw signal.aborted && isUnclear ? unclear(signal.reason) : error
    }
  }

  /** Runs a command that does no harm if Redis executes it twice. */
  async command(route: Route, send: (client: Client) => Promise<unknown>, signal: AbortSignal): Promise<Reply> {
    return (await this.execute(route, send, { signal, isRepeatable: true })).reply
  }

  /** Like `command`, for a script on the keys of one name. */
  script(script: Script, key: string, given: readonly Argument[], signal: AbortSignal): Promise<Reply> {
    return this.command(key, (client) => sendScript(client, script, key, given), signal)
  }

  close(): void {
    this.calls.close()
    this.servers.close()
  }

  #refusalOf(error: unknown, client: Client | undefined): Refusal {
    const refusal = refusalOf(error, client !== undefined)
    if (refusal.needsConnection && client !== undefined) this.servers.drop(client)
    if (refusal.isRedirection && !this.servers.redirected()) return refusalOf(unexpectedCluster(), false)
    return refusal
  }
}

/** Sends a script once: by its name, and with its text if Redis does not know the name. */
export function sendScript(
  client: Client,
  { sha, text }: Script,
  key: string,
  given: readonly Argument[],
): Promise<unknown> {
  const args = given.map((each) =>
    each instanceof Uint8Array ? Buffer.from(each.buffer, each.byteOffset, each.length) : each,
  )
  return client.callBuffer('evalsha', sha, 1, key, ...args).catch((error: unknown) => {
    if (!String(error).includes('NOSCRIPT')) throw error
    return client.callBuffer('eval', text, 1, key, ...args)
  })
}

export function unclear(cause: unknown): TroupeError {
  return outcomeUnknown(
    'Redis did not answer: the call may have taken effect. Read the data that it changes to find out.',
    cause,
  )
}

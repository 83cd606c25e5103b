/** Holds the connection to Redis, opens a new one when it breaks, and runs scripts there. */

import type { Cluster, Redis } from 'ioredis'
import type { TroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import type { BatchedCall } from '../../call/batch.ts'
import { orAborted } from '../../call/pause.ts'
import { retry } from '../../call/retry.ts'
import { missingClient } from '../../contract/errors.ts'
import { Calls } from '../shared/calls.ts'
import { outcomeUnknown } from '../shared/errors.ts'
import { secretOf } from '../shared/secret.ts'
import { REAL_TIME } from '../shared/time.ts'
import { refusalOf } from './refusal.ts'
import type { Script } from './script.ts'

/** How the driver for Redis logs in. */
export interface RedisLogin {
  /** The name of the user. Default: the user in the address, or Redis's user `default`. */
  readonly username?: string
  /**
   * The password. A function is called for each new connection, so that it can return a new password when the old one
   * expires.
   */
  readonly password?: string | (() => string | Promise<string>)
  /** The certificates that addresses with `rediss:` need. */
  readonly tls?: { readonly ca?: string | Buffer; readonly cert?: string | Buffer; readonly key?: string | Buffer }
}

export type Client = Redis | Cluster
export type Argument = string | Uint8Array | number
/** A reply of Redis: binary texts, numbers, and lists of them. */
export type Reply = Buffer | number | null | readonly Reply[]

/** The reply to a call that Redis has executed. */
export interface Executed {
  readonly reply: Reply
  /** Whether an earlier attempt, whose answer was lost, may have had the effect already. */
  readonly isUnclear: boolean
}

/** The calls that a request carries. They learn of each attempt, so that they can give up with the right error. */
type Carried = readonly Pick<BatchedCall<unknown, unknown>, 'mayHaveHappened' | 'noteFailure'>[]

/** After how long without an answer of Redis a connection is closed. */
const SILENCE_MS: Millis = 4000
export const LATE = 'Redis did not answer within the `timeout` of the call: check Redis, or allow more time'

export interface LinkOptions extends RedisLogin {
  /** The scripts that Redis learns before the first call, so that calls keep their order. */
  readonly scripts: readonly Script[]
  readonly addresses: readonly URL[]
  readonly isCluster: boolean
}

export class RedisLink {
  readonly #options: LinkOptions
  readonly calls: Calls = new Calls(LATE)
  #opening: Promise<Client> | undefined
  /** The connection once it is open. */
  #present: Client | undefined

  constructor(options: LinkOptions) {
    this.#options = options
  }

  /**
   * Runs a script or a command, again and again until Redis has executed it.
   *
   * @param isRepeatable whether a second execution does no harm. Otherwise the call rejects with `OUTCOME_UNKNOWN` when
   * the answer is lost.
   */
  async execute(
    send: (client: Client) => Promise<unknown>,
    signal: AbortSignal,
    isRepeatable: boolean,
    carried: Carried = [],
  ): Promise<Executed> {
    let [isUnclear, isPassing] = [false, false]
    const attempt = async (): Promise<Executed> => {
      let client: Client | undefined
      try {
        client = this.#present ?? (await orAborted(this.open(), signal))
        if (!isRepeatable) for (const call of carried) call.mayHaveHappened = true
        return { reply: (await orAborted(send(client), signal)) as Reply, isUnclear }
      } catch (error) {
        if (signal.aborted) {
          isUnclear ||= client !== undefined && !isRepeatable
          throw error
        }
        const refusal = refusalOf(error, client !== undefined)
        if (refusal.needsConnection) this.#drop(client)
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
  async command(send: (client: Client) => Promise<unknown>, signal: AbortSignal): Promise<Reply> {
    return (await this.execute(send, signal, true)).reply
  }

  /** Runs a script in Redis on the keys of one name. */
  script(
    script: Script,
    key: string,
    given: readonly Argument[],
    { signal, isRepeatable }: { readonly signal: AbortSignal; readonly isRepeatable: boolean },
  ): Promise<Executed> {
    return this.execute((client) => sendScript(client, script, key, given), signal, isRepeatable)
  }

  /** Returns the present connection, or opens a new one. */
  open(): Promise<Client> {
    this.#opening ??= this.connect().then(async (client) => {
      client.once('end', () => this.#drop(client))
      const nodes = 'nodes' in client ? client.nodes('master') : [client]
      const learn = (node: Redis): Promise<unknown>[] =>
        this.#options.scripts.map(({ text }) => node.script('LOAD', text))
      await Promise.all(nodes.flatMap(learn)).catch((error: unknown) => {
        client.disconnect()
        throw error
      })
      this.#present = client
      return client
    })
    this.#opening.catch(() => {
      this.#opening = undefined
    })
    return this.#opening
  }

  /** Opens another connection for the caller alone. */
  async connect(): Promise<Client> {
    this.calls.throwIfClosed()
    const { addresses, isCluster, username, password, tls } = this.#options
    const [first] = addresses
    if (first === undefined) throw new TypeError('the driver for Redis needs at least one address')
    const { Cluster: Several, Redis: Single } = await import('ioredis').catch((cause: unknown) => {
      throw missingClient('Redis', 'ioredis@6', cause)
    })
    const own = password === undefined ? undefined : await secretOf(password, this.calls)
    const isSecure = first.protocol === 'rediss:'
    const options = {
      ...(username !== undefined || first.username !== ''
        ? { username: username ?? decodeURIComponent(first.username) }
        : {}),
      ...(own !== undefined || first.password !== '' ? { password: own ?? decodeURIComponent(first.password) } : {}),
      ...(isSecure && { tls: { ...tls } }),
      db: Number(first.pathname.slice(1) || 0),
      connectTimeout: SILENCE_MS,
      socketTimeout: SILENCE_MS,
      lazyConnect: true,
      enableAutoPipelining: true,
      // Do not let the client gather scripts, because the driver does so itself.
      autoPipeliningIgnoredCommands: ['evalsha', 'eval'],
      enableOfflineQueue: false,
      // Let this class open the next connection itself, so that it looks up address and password anew.
      retryStrategy: () => null,
      maxRetriesPerRequest: 0,
    }
    const places = addresses.map(({ hostname, port }) => ({ host: hostname, port: Number(port || 6379) }))
    const client = isCluster
      ? new Several(places, {
          redisOptions: options,
          lazyConnect: true,
          enableAutoPipelining: true,
          enableOfflineQueue: true,
          clusterRetryStrategy: () => null,
        })
      : new Single({ ...options, ...places[0] })
    // Keep the cause of a failure, such as a refused password: the client tells it only here.
    let cause: unknown
    client.on('error', (error: unknown) => {
      cause = error
    })
    try {
      await client.connect()
    } catch (error) {
      client.disconnect()
      throw cause ?? error
    }
    return client
  }

  close(): void {
    this.calls.close()
    this.#opening?.then(
      (client) => client.disconnect(),
      () => undefined,
    )
  }

  #drop(client: Client | undefined): void {
    if (client === undefined) return
    if (this.#present === client) this.#present = undefined
    this.#opening?.then(
      (present) => {
        if (present === client) this.#opening = undefined
      },
      () => undefined,
    )
    client.disconnect()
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

export function listOf(reply: Reply | undefined): readonly Reply[] {
  return Array.isArray(reply) ? reply : []
}

export function textOf(reply: Reply | undefined): string {
  return reply === null || reply === undefined ? '' : reply.toString()
}

export function numberOf(reply: Reply | undefined): number {
  return typeof reply === 'number' ? reply : Number(textOf(reply))
}

/** Returns a copy of the bytes of a reply; undefined if there are none. */
export function bytesOf(reply: Reply | undefined): Uint8Array | undefined {
  return Buffer.isBuffer(reply) ? new Uint8Array(reply) : undefined
}

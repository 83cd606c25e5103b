/** Holds the connection to Redis, opens a new one when it breaks, and runs programs there. */

import { randomUUID } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Cluster, Redis } from 'ioredis'
import { isTroupeError, TroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import type { JoinedSignal } from '../../call/aborts.ts'
import type { CallOptions } from '../../contract/contract.ts'
import { missingClient } from '../../contract/errors.ts'
import { Calls, orAborted } from '../shared/calls.ts'
import { secretOf } from '../shared/secret.ts'
import { refusalOf } from './refusal.ts'
import type { Program } from './script.ts'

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

/** How far a call has come. */
export interface Progress {
  mayHaveHappened: boolean
  /** The last failure. */
  last: TroupeError | undefined
}

/** After how long without an answer of Redis a connection is closed. */
const SILENCE_MS: Millis = 4000
const FIRST_PAUSE_MS: Millis = 20
const LONGEST_PAUSE_MS: Millis = 1000
export const LATE = 'Redis did not answer within the `timeout` of the call: check Redis, or allow more time'

export interface LinkOptions extends RedisLogin {
  /** The programs that Redis learns before the first call, so that calls keep their order. */
  readonly programs: readonly Program[]
  readonly addresses: readonly URL[]
  readonly isCluster: boolean
}

export class RedisLink {
  readonly #options: LinkOptions
  readonly calls: Calls = new Calls()
  #opening: Promise<Client> | undefined
  /** The connection once it is open. */
  #present: Client | undefined

  constructor(options: LinkOptions) {
    this.#options = options
  }

  /** Returns a signal that aborts when `signal` does, or when the driver closes. Throws if that has happened. */
  follow(signal: AbortSignal | undefined): JoinedSignal {
    return this.calls.follow(signal)
  }

  run<Result>(options: CallOptions, call: (signal: AbortSignal) => Promise<Result>): Promise<Result> {
    return this.calls.run(options, call, LATE)
  }

  /**
   * Runs a program or a command, again and again until Redis has executed it.
   *
   * @param isRepeatable whether a second execution does no harm. Otherwise the call rejects with `OUTCOME_UNKNOWN` when
   * the answer is lost.
   */
  async execute(
    send: (client: Client) => Promise<unknown>,
    signal: AbortSignal,
    isRepeatable: boolean,
    progress: Progress = { mayHaveHappened: false, last: undefined },
  ): Promise<Executed> {
    let isUnclear = false
    for (let pause = FIRST_PAUSE_MS; ; pause = Math.min(pause * 2, LONGEST_PAUSE_MS)) {
      let client: Client | undefined
      try {
        client = this.#present ?? (await orAborted(this.open(), signal))
        progress.mayHaveHappened = true
        return { reply: (await orAborted(send(client), signal)) as Reply, isUnclear }
      } catch (error) {
        if (signal.aborted) {
          if ((client !== undefined && !isRepeatable) || isUnclear) throw unclear(signal.reason)
          throw reasonOf(signal, progress)
        }
        const refusal = refusalOf(error, client !== undefined)
        if (refusal.needsConnection) this.#drop(client)
        if (refusal.isUnclear && !isRepeatable) throw unclear(refusal.error)
        if (!refusal.isPassing) throw refusal.error
        isUnclear ||= refusal.isUnclear
        progress.mayHaveHappened = isUnclear
        progress.last = refusal.error
      }
      await sleep(pause, undefined, { signal }).catch(() => undefined)
    }
  }

  /** Runs a program in Redis on the keys of one name. */
  async program(
    { sha, text }: Program,
    key: string,
    given: readonly Argument[],
    options: { readonly signal: AbortSignal; readonly isRepeatable: boolean; readonly progress?: Progress },
  ): Promise<Executed> {
    const args = given.map((each) =>
      each instanceof Uint8Array ? Buffer.from(each.buffer, each.byteOffset, each.length) : each,
    )
    const send = (client: Client): Promise<unknown> =>
      client.callBuffer('evalsha', sha, 1, key, ...args).catch((error: unknown) => {
        if (!String(error).includes('NOSCRIPT')) throw error
        return client.callBuffer('eval', text, 1, key, ...args)
      })
    return this.execute(send, options.signal, options.isRepeatable, options.progress)
  }

  /** Returns the present connection, or opens a new one. */
  open(): Promise<Client> {
    this.#opening ??= this.connect().then(async (client) => {
      client.once('end', () => this.#drop(client))
      const nodes = 'nodes' in client ? client.nodes('master') : [client]
      const learn = (node: Redis): Promise<unknown>[] =>
        this.#options.programs.map(({ text }) => node.script('LOAD', text))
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
    const { Cluster: Several, Redis: Single } = await load()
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
      // Do not let the client gather programs, because the driver does so itself.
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

async function load(): Promise<Pick<typeof import('ioredis'), 'Cluster' | 'Redis'>> {
  try {
    return await import('ioredis')
  } catch (cause) {
    throw missingClient('Redis', 'ioredis@6', cause)
  }
}

/**
 * Returns the reason why a call ends. After a timeout this is the last failure, which says more than the timeout
 * itself.
 */
export function reasonOf(signal: Pick<AbortSignal, 'reason'>, { last }: Progress): unknown {
  return isTroupeError(signal.reason, 'TIMEOUT') && last !== undefined ? last : signal.reason
}

export function unclear(cause: unknown): TroupeError {
  return new TroupeError(
    'OUTCOME_UNKNOWN',
    'Redis did not answer: the call may have taken effect. Read the data that it changes to find out.',
    { cause, details: { operationId: randomUUID() } },
  )
}

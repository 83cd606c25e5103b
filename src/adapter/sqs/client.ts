/** Sends requests to SQS. After a temporary failure it repeats requests that do no harm when executed twice. */

import { performance } from 'node:perf_hooks'
import type { SQS } from '@aws-sdk/client-sqs'
import { ignoring, isTroupeError, type TroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import { pauseUnlessAborted } from '../../call/pause.ts'
import { type RetryPolicy, retry } from '../../call/retry.ts'
import type { CallOptions } from '../../contract/contract.ts'
import { missingClient } from '../../contract/errors.ts'
import { Calls } from '../shared/calls.ts'
import { watchingLosses } from '../shared/doubt.ts'
import { FreezeWatch } from '../shared/freeze-watch.ts'
import { BACKGROUND_TIME, REAL_TIME } from '../shared/time.ts'
import { refusalOf, SqsRefusal } from './refusal.ts'

/** An access key of AWS. */
export interface SqsCredentials {
  /** The public part of the key. */
  readonly accessKeyId: string
  /** The secret part of the key. */
  readonly secretAccessKey: string
  /** The session's token, which only temporary keys have. */
  readonly sessionToken?: string
  /** When a temporary key ends. A function that returned it is then called again. */
  readonly expiration?: Date
}

/** Options that name the address of SQS, and the login. */
export interface SqsAccess {
  /** The region of AWS, such as `eu-central-1`. Default: the AWS SDK looks for it, for example in `AWS_REGION`. */
  readonly region?: string
  /** The address of an emulator or a proxy. Default: the address of SQS in the region. */
  readonly endpoint?: string
  /**
   * The keys of the login. Default: the AWS SDK looks for them, for example in the environment and in the role of the
   * machine.
   */
  readonly credentials?: SqsCredentials | (() => Promise<SqsCredentials>)
}

/**
 * A request, such as `(sqs, options) => sqs.listQueues({}, options)`.
 *
 * @param quick a client for requests without options. It is faster, because the SDK then reuses its middleware. It ends
 * a request when the connection was silent for `ANSWER_MS`.
 */
export type Request<Answer> = (sqs: SQS, options: { readonly abortSignal: AbortSignal }, quick: SQS) => Promise<Answer>

type Clients = readonly [usual: SQS, quick: SQS]

/** How long SQS may take for an answer, beyond the time for which it waits for messages. */
const ANSWER_MS: Millis = 5000
const CONNECT_MS: Millis = 3000
/** The most connections to SQS: each waiting request for messages needs one. */
const MOST_CONNECTIONS = 1000
/** After this time, each request has ended. */
const RETIRE_MS: Millis = 30_000
export const RETRY: RetryPolicy = {
  firstMs: 50,
  longestMs: 2000,
  isTransient: (error) => error instanceof SqsRefusal && error.isPassing,
}
/** The least time between two requests for new credentials. */
const RENEW_MS: Millis = 1000
export const LATE = 'SQS did not answer within the `timeout` of the call: check SQS, or allow more time'

export class SqsClient {
  readonly #access: SqsAccess
  readonly calls: Calls = new Calls()
  #loading: Promise<Clients> | undefined
  readonly #freezes = new FreezeWatch(this.calls.closing)
  #renewedAt: Millis = Number.NEGATIVE_INFINITY

  constructor(access: SqsAccess) {
    this.#access = access
  }

  /** Runs a call. Its signal aborts when that of the caller does, when the timeout passes, and when the driver closes. */
  run<Result>(options: CallOptions, call: (signal: AbortSignal) => Promise<Result>): Promise<Result> {
    return this.calls.run(options, call, LATE)
  }

  /**
   * Checks the connection: rejects if SQS is out of reach or refuses the login. The user need not be allowed to list
   * queues.
   */
  async check(options: CallOptions): Promise<void> {
    const list: Request<unknown> = (sqs, end) => sqs.listQueues({ MaxResults: 1 }, end)
    await this.run({ timeout: ANSWER_MS, ...options }, (signal) => this.send(list, signal)).catch(ignoring('FORBIDDEN'))
  }

  /** Sends a request until it is answered. The request must do no harm if SQS executes it twice. */
  send<Answer>(request: Request<Answer>, signal: AbortSignal): Promise<Answer> {
    const isUnclear = (error: TroupeError): boolean => error instanceof SqsRefusal && error.isUnclear
    const attempt = watchingLosses(() => this.attempt(request, signal), isUnclear)
    return retry(REAL_TIME, RETRY, signal, attempt)
  }

  /**
   * Sends a request once.
   *
   * @param waitMs how long SQS may wait before it answers
   * @throws SqsRefusal if SQS has refused the request or does not answer
   */
  async attempt<Answer>(
    request: Request<Answer>,
    signal: AbortSignal | undefined,
    waitMs: Millis = 0,
  ): Promise<Answer> {
    if (this.#freezes.hasThawed()) this.#retire()
    this.#loading ??= connect(this.#access)
    const [sqs, quick] = await this.#loading
    const timeout = waitMs + ANSWER_MS
    const limit = signal === undefined ? { timeout } : { timeout, signal }
    const end = new AbortController()
    const send = (): Promise<Answer> => request(sqs, { abortSignal: end.signal }, quick)
    try {
      return await this.calls.wait(limit, send, 'no answer came', (reason) => end.abort(reason))
    } catch (error) {
      if (signal?.aborted === true || isTroupeError(error, 'CLOSED')) throw error
      const refusal = refusalOf(factsOf(error))
      if (refusal.code === 'UNAUTHENTICATED') this.#renewLogin(sqs)
      throw refusal
    }
  }

  close(): void {
    this.calls.close()
    void destroy(this.#loading)
  }

  /** Lets further requests use new connections. */
  #retire(): void {
    const old = this.#loading
    this.#loading = undefined
    void pauseUnlessAborted(BACKGROUND_TIME, RETIRE_MS, this.calls.closing).then(() => destroy(old))
  }

  /** Asks for new credentials. The SDK keeps those without an `expiration` for ever. */
  #renewLogin({ config }: SQS): void {
    const now = performance.now()
    if (now < this.#renewedAt + RENEW_MS) return
    this.#renewedAt = now
    // Ignore a failure, because the next refusal asks again.
    config.credentials({ forceRefresh: true }).catch(() => undefined)
  }
}

async function connect({ region, endpoint, credentials }: SqsAccess): Promise<Clients> {
  const { SQS: Client } = await import('@aws-sdk/client-sqs').catch((cause: unknown) => {
    throw missingClient('SQS', '@aws-sdk/client-sqs@3', cause)
  })
  const agent = { keepAlive: true, maxSockets: MOST_CONNECTIONS }
  const settings = {
    ...(region && { region }),
    ...(credentials && { credentials }),
    ...(endpoint && { endpoint }),
    // The address of a queue names a host too, and a server behind a proxy with TLS begins it with `http:`.
    useQueueUrlAsEndpoint: false,
    // Let the driver repeat requests itself, because it knows which ones may be repeated.
    maxAttempts: 1,
    requestHandler: { connectionTimeout: CONNECT_MS, httpAgent: agent, httpsAgent: agent },
  }
  const usual = new Client(settings)
  const requestHandler = { ...settings.requestHandler, socketTimeout: ANSWER_MS }
  return [
    usual,
    new Client({ ...settings, credentials: usual.config.credentials, cacheMiddleware: true, requestHandler }),
  ]
}

async function destroy(loading: Promise<Clients> | undefined): Promise<void> {
  for (const client of (await loading?.catch(() => undefined)) ?? []) client.destroy()
}

function factsOf(error: unknown): Parameters<typeof refusalOf>[0] {
  const { name, message, code, $metadata } = error as Error & {
    readonly code?: string
    readonly $metadata?: { readonly httpStatusCode?: number }
  }
  return { name, message, status: $metadata?.httpStatusCode, network: code }
}

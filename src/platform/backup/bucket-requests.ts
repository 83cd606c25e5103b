/** Sends requests to S3: watches their bytes flow, tells which failures may pass, and gives the others a code. */

import { pipeline, Readable, Transform } from 'node:stream'
import type { $Command, S3, S3ClientResolvedConfig, ServiceInputTypes, ServiceOutputTypes } from '@aws-sdk/client-s3'
import type { BackupSettings } from '../../api/runtime/backup-option.ts'
import { type ErrorCode, isTroupeError, TroupeError } from '../../base/error.ts'
import type { Ask, Attempt, Repeats } from './store.ts'

type Command<Input extends ServiceInputTypes, Output extends ServiceOutputTypes> = $Command<
  Input,
  Output,
  S3ClientResolvedConfig,
  ServiceInputTypes,
  ServiceOutputTypes
>

type Send = <Input extends ServiceInputTypes, Output extends ServiceOutputTypes>(
  command: Command<Input, Output>,
) => Promise<Output>

interface Failure extends NodeJS.ErrnoException {
  readonly $metadata?: {
    readonly httpStatusCode?: number
    readonly clockSkewCorrected?: boolean
    readonly credentialsInvalidated?: boolean
  }
}

const SLICE_BYTES = 64 * 1024

/** The code and the remedy for the name or the HTTP status of an error. The first match counts. */
const REFUSALS: readonly (readonly [RegExp, ErrorCode, string])[] = [
  [/Quota|StorageFull|507/, 'FULL', 'make room for one backup more than the cluster keeps'],
  [/RequestTimeTooSkewed/, 'UNAUTHENTICATED', 'correct the clock of this node'],
  [/Redirect|AuthorizationHeaderMalformed|301/, 'ADDRESS_INVALID', 'set `region` to that of the bucket'],
  [
    /Credentials|AccessKey|Signature|Token|401/,
    'UNAUTHENTICATED',
    'check AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or the role of this machine',
  ],
  [
    /AccessDenied|403/,
    'FORBIDDEN',
    'allow this login to list, get, put and delete objects, and check the clock of this node',
  ],
  [/404/, 'NOT_FOUND', 'correct the address or `addressing`, or create the bucket'],
  [/SlowDown|429/, 'OVERLOADED', 'check the load of the server'],
  [/ 5\d\d/, 'UNREACHABLE', 'check the server, and that it has room'],
]

/** The failures that a repetition does not mend, and the exceptions among them. */
const LASTING = /Quota|StorageFull| ([34]\d\d|501|507)$/
const PASSING =
  /^(SlowDown|Throttl|RequestTimeout|IncompleteBody|BadDigest|XAmzContentSHA256|OperationAborted)| (408|429|499)$/

export class BucketRequests {
  readonly #client: S3
  readonly #settings: BackupSettings
  readonly #ask: Ask
  /** An address that has never answered is probably wrong, and its error should not wait. */
  #hasAnswered = false

  constructor(client: S3, settings: BackupSettings, ask: Ask) {
    this.#client = client
    this.#settings = settings
    this.#ask = ask
  }

  /** @param repeats `brief` suits a request that the next backup makes up for */
  async ask<Answer>(
    action: string,
    request: (send: Send) => Promise<Answer>,
    repeats: Repeats = 'long',
  ): Promise<Answer> {
    try {
      return await this.#ask(
        action,
        (attempt) => request((command) => this.#send(command, attempt)),
        (error) => {
          if (!mayPass(error as Failure)) return 'none'
          return this.#hasAnswered ? repeats : 'brief'
        },
      )
    } catch (error) {
      throw isTroupeError(error) ? error : this.#refusal(action, error as Failure)
    }
  }

  /** The client tells nothing about progress. So its innermost step, after the signature, wraps both bodies. */
  #send<Input extends ServiceInputTypes, Output extends ServiceOutputTypes>(
    command: Command<Input, Output>,
    { signal, moved }: Attempt,
  ): Promise<Output> {
    command.middlewareStack.add(
      (next) => async (args) => {
        const request = args.request as { body?: unknown }
        if (request.body instanceof Uint8Array) request.body = Readable.from(slicesOf(request.body, moved))
        const result = await next(args)
        const response = result.response as { body: Readable }
        this.#hasAnswered = true
        moved()
        response.body = watched(response.body, moved)
        return result
      },
      { step: 'deserialize', priority: 'low' },
    )
    return this.#client.send(command, { abortSignal: signal })
  }

  /** Leaves out the server's message, which may quote the login. */
  #refusal(action: string, error: Failure): TroupeError {
    const { target, credentials } = this.#settings
    const reason = reasonOf(error)
    const [, code = 'UNREACHABLE', remedy = 'check `endpoint`, the network and the server'] =
      REFUSALS.find(([pattern]) => pattern.test(reason)) ?? []
    const own =
      credentials === undefined ? remedy : remedy.replaceAll('AWS', credentials).replace(/, or the role.*/, '')
    return new TroupeError(code, `cannot ${action} ${target} (${reason}): ${own}`)
  }
}

/** The failure of an attempt whose answer the client has taken for a success. */
export function unfinished(name: string): Error {
  return Object.assign(new Error(name), { name })
}

function reasonOf({ code, name, $metadata }: Failure): string {
  return `${code ?? name} ${$metadata?.httpStatusCode ?? ''}`.trim()
}

function mayPass(error: Failure): boolean {
  if (isTroupeError(error)) return error.code === 'TIMEOUT'
  if (error.$metadata?.clockSkewCorrected === true || error.$metadata?.credentialsInvalidated === true) return true
  return PASSING.test(reasonOf(error)) || !LASTING.test(reasonOf(error))
}

/** The connection takes the next slice when it has room for it. */
function* slicesOf(bytes: Uint8Array, moved: () => void): Generator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += SLICE_BYTES) {
    moved()
    yield bytes.subarray(at, at + SLICE_BYTES)
  }
}

function watched(body: Readable, moved: () => void): Readable {
  const tap = new Transform({
    transform: (chunk, _, pass) => {
      moved()
      pass(null, chunk)
    },
  })
  // The reader of the result gets each error.
  return pipeline(body, tap, () => {})
}

/** Turns the errors of SQS and of its client into those of the driver contract. */

import { type ErrorCode, TroupeError } from '../../base/error.ts'
import { tlsRemedy } from '../../contract/convention/tls-failure.ts'

/** The error of a failed request or entry, and whether it can be repeated. */
export class SqsRefusal extends TroupeError {
  /** Whether the same request may succeed later. */
  isPassing = false
  /** Whether the request may have taken effect. */
  isUnclear = false
}

/** The properties of an error that tell its kind. */
export interface SqsError {
  readonly name: string
  readonly message: string
  /** The HTTP status; undefined if no answer has come. */
  readonly status: number | undefined
  /** The code of a network error, such as `ECONNREFUSED`. */
  readonly network?: string | undefined
}

interface Kind {
  readonly pattern: RegExp
  readonly code: ErrorCode
  readonly hint: string
  readonly isPassing?: boolean
}

/** The kinds of errors, each with a pattern for the name of an error, followed by its message. */
const KINDS: readonly Kind[] = [
  {
    pattern: /^(QueueDoesNotExist|AWS\.SimpleQueueService\.NonExistentQueue)/,
    code: 'CONFLICT',
    hint: 'create the queue, or leave out `create: false`',
  },
  {
    pattern: /^(AWS\.SimpleQueueService\.)?QueueDeletedRecently/,
    code: 'CONFLICT',
    hint: 'wait for 60 seconds after the deletion of a queue',
    isPassing: true,
  },
  {
    pattern: /^(AWS\.SimpleQueueService\.)?PurgeQueueInProgress/,
    code: 'CONFLICT',
    hint: 'purge a queue at most once in 60 seconds',
  },
  {
    pattern: /^(QueueAlreadyExists|QueueNameExists)/,
    code: 'CONFLICT',
    hint: 'give the existing queue these settings, or choose another name',
  },
  {
    pattern:
      /^(ReceiptHandleIsInvalid|MessageNotInflight|AWS\.SimpleQueueService\.MessageNotInflight)|handle has expired/i,
    code: 'FENCED',
    hint: 'stop working on the message',
  },
  {
    pattern: /throttl|^TooManyRequests|^SlowDown|^RequestLimitExceeded|^(AWS\.SimpleQueueService\.)?OverLimit/i,
    code: 'OVERLOADED',
    hint: 'slow down, or have the quota raised',
    isPassing: true,
  },
  {
    pattern: /BatchRequestTooLong|must be shorter than/,
    code: 'TOO_LARGE',
    hint: 'send less, or raise `MaximumMessageSize` of the queue',
  },
  {
    pattern: /^(AccessDenied|Kms(AccessDenied|Disabled|Invalid|NotFound|OptInRequired))/,
    code: 'FORBIDDEN',
    hint: 'allow it in the policies of the user, the queue and its key',
  },
  {
    pattern:
      /^(UnrecognizedClient|InvalidClientTokenId|InvalidSecurity|InvalidSignature|SignatureDoesNotMatch|MissingAuthenticationToken|IncompleteSignature|ExpiredToken|RequestExpired|CredentialsProviderError)/,
    code: 'UNAUTHENTICATED',
    hint: 'check `credentials`, and the clock of this machine',
  },
]

/** Codes of errors after which no byte of the request has left. */
const UNSENT = ['ECONNREFUSED', 'ENOTFOUND', 'EAI_AGAIN', 'ENETUNREACH', 'EHOSTUNREACH']

export function refusalOf({ name, message, status, network }: SqsError): SqsRefusal {
  const text = `${name}: ${message}`
  const details = { sqs: name }
  const kind = KINDS.find(({ pattern }) => pattern.test(text))
  if (kind !== undefined) {
    const { code, hint, isPassing = false } = kind
    return Object.assign(new SqsRefusal(code, `SQS says '${text}': ${hint}`, { details }), { isPassing })
  }
  if (status === undefined && tlsRemedy(message) !== undefined) {
    const remedy = 'check the `endpoint`. Name the file of a private authority in `NODE_EXTRA_CA_CERTS`'
    return unreachable(`the encrypted connection to SQS has failed (${text}): ${remedy}`, false)
  }
  if (status === undefined) {
    const said = `SQS does not answer (${text}): check the \`endpoint\`, the \`region\` and the network`
    return unreachable(said, !UNSENT.includes(network ?? ''))
  }
  if (status < 300) return unreachable(`the answer of SQS was cut off (${text}): check the network`, true)
  if (status >= 500) return unreachable(`SQS has failed (${text}): try again later`, true)
  const said = `SQS refused a request of the driver (${text}): check that \`endpoint\` is that of SQS, and then report this bug`
  return new SqsRefusal('INTERNAL', said, { details })
}

function unreachable(message: string, isUnclear: boolean): SqsRefusal {
  return Object.assign(new SqsRefusal('UNREACHABLE', message), { isPassing: true, isUnclear })
}

/** Whether a queue that this program has used was deleted. */
export function isGone(error: unknown): boolean {
  return error instanceof TroupeError && /QueueDoesNotExist|NonExistentQueue/.test(String(error.details.sqs))
}

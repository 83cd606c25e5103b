/** Turns the errors of Redis and of its client into those of the driver contract. */

import { type ErrorCode, TroupeError } from '../../base/error.ts'
import { tlsRemedy } from '../../contract/convention/tls-failure.ts'

export interface Refusal {
  readonly error: TroupeError
  /** Whether the same call may succeed later. */
  readonly isPassing: boolean
  /** Whether Redis may have executed the call. */
  readonly isUnclear: boolean
  /** Whether the call needs another connection, which may reach another server. */
  readonly needsConnection: boolean
  /** Whether a node of a cluster has named another one for the key. */
  readonly isRedirection?: boolean
}

interface Kind {
  readonly pattern: RegExp
  readonly code: ErrorCode
  readonly hint: string
  readonly isPassing?: boolean
  readonly needsConnection?: boolean
  readonly isRedirection?: boolean
}

const KINDS: readonly Kind[] = [
  {
    pattern: /^MOVED /,
    code: 'UNREACHABLE',
    hint: 'check that this program can reach all nodes of the cluster',
    isPassing: true,
    isRedirection: true,
  },
  {
    // The declared key of a script does not exist, so the old node answers so until the whole slot has moved.
    pattern: /^ASK /,
    code: 'UNREACHABLE',
    hint: 'wait until the cluster has moved this slot, or end a stuck move with `redis-cli --cluster fix`',
    isPassing: true,
    isRedirection: true,
  },
  {
    pattern: /READONLY/,
    code: 'UNREACHABLE',
    hint: 'this server is a replica now; check that the address leads to the primary',
    isPassing: true,
    needsConnection: true,
  },
  {
    pattern: /\b(LOADING|MASTERDOWN|CLUSTERDOWN|TRYAGAIN|BUSY|NOREPLICAS)\b/,
    code: 'UNREACHABLE',
    hint: 'wait until Redis is ready',
    isPassing: true,
  },
  { pattern: /\bOOM\b/, code: 'OVERLOADED', hint: 'let workers catch up, or raise `maxmemory`' },
  { pattern: /\bMISCONF\b/, code: 'OVERLOADED', hint: 'let Redis write to its disk again' },
  {
    pattern: /WRONGPASS|NOAUTH|invalid username-password/i,
    code: 'UNAUTHENTICATED',
    hint: 'check `username` and `password`',
    needsConnection: true,
  },
  {
    pattern: /NOPERM|ACL failure|user executing the script/,
    code: 'FORBIDDEN',
    hint: 'give the user the commands, keys and channels that the guide lists',
  },
  {
    pattern: /cluster support disabled/,
    code: 'UNSUPPORTED',
    hint: 'pass one address without `cluster`, or the addresses of Sentinels with `sentinel`',
  },
  {
    pattern: /unknown command/i,
    code: 'UNSUPPORTED',
    hint: 'allow this command at the server. If the server is a Sentinel, set `sentinel`',
  },
]

/** The error of a write that a script has refused, because Redis is at `maxmemory`. */
export function memoryFull(): TroupeError {
  return refusalOf(new Error('OOM command not allowed'), true).error
}

export function unexpectedCluster(): TroupeError {
  return new TroupeError('UNSUPPORTED', 'this Redis is a node of a cluster: leave out `cluster: false`')
}

/**
 * Returns the refusal for an error.
 *
 * @param wasSent whether the call was given to a connection
 */
export function refusalOf(error: unknown, wasSent: boolean): Refusal {
  if (error instanceof TroupeError) {
    return { error, isPassing: error.retryable, isUnclear: false, needsConnection: false }
  }
  const { name, message } = error as Error
  const kind = KINDS.find(({ pattern }) => pattern.test(message))
  if (kind !== undefined) {
    const { code, hint, isPassing = false, needsConnection = false, isRedirection = false } = kind
    const refused = new TroupeError(code, `Redis says '${message.replace(/, with args.*/s, '')}': ${hint}`)
    return { error: refused, isPassing, isUnclear: false, needsConnection, isRedirection }
  }
  if (name === 'ReplyError') {
    const refused = new TroupeError(
      'INTERNAL',
      `Redis refused a call of the driver (${message}): please report this bug`,
    )
    return { error: refused, isPassing: false, isUnclear: false, needsConnection: false }
  }
  const lost = new TroupeError(
    'UNREACHABLE',
    `Redis does not answer (${message}): ${tlsRemedy(message) ?? 'check the address, and that Redis runs'}`,
    { cause: error },
  )
  return { error: lost, isPassing: true, isUnclear: wasSent && !/isn't writeable/.test(message), needsConnection: true }
}

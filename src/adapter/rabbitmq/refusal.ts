/** Turns the errors of RabbitMQ into those of the driver contract. */

import { TroupeError } from '../../base/error.ts'
import { tlsRemedy } from '../../contract/convention/tls-failure.ts'

/** The words with which RabbitMQ refuses a connection or a queue beyond the limit of a node, virtual host or user. */
const LIMIT_REACHED = /limit.* (is|has been) reached/

/** Returns the code that the client gives to an error, such as `ACCESS_REFUSED`. */
export function codeOf(error: unknown): string {
  const code: unknown = typeof error === 'object' && error !== null && 'code' in error ? error.code : undefined
  return typeof code === 'string' ? code : ''
}

/** Returns the error of a connection that could not be opened. */
export function dialError(cause: unknown, address: string): TroupeError {
  const said = textOf(cause)
  if (codeOf(cause) === 'ACCESS_REFUSED') {
    return new TroupeError(
      'UNAUTHENTICATED',
      `RabbitMQ refuses the login: check \`username\` and \`password\` (${said})`,
      {
        cause,
      },
    )
  }
  if (LIMIT_REACHED.test(said)) {
    return new TroupeError('OVERLOADED', `RabbitMQ refuses another connection: raise its limit (${said})`, { cause })
  }
  if (codeOf(cause) === 'NOT_ALLOWED') {
    return new TroupeError(
      'FORBIDDEN',
      `RabbitMQ refuses the virtual host: create it, or let the user into it with \`rabbitmqctl set_permissions\` (${said})`,
      { cause },
    )
  }
  const remedy = tlsRemedy(said) ?? 'check that it runs there'
  return new TroupeError('UNREACHABLE', `no RabbitMQ answers at ${address}: ${remedy} (${said})`, {
    cause,
    details: { addresses: [address] },
  })
}

/**
 * Returns the error of a refused request for `what`, such as `queue 'orders'`. Undefined if the request can be
 * repeated.
 */
export function requestError(cause: unknown, what: string): TroupeError | undefined {
  const said = textOf(cause)
  const refuse = (code: 'FORBIDDEN' | 'CONFLICT' | 'UNSUPPORTED' | 'OVERLOADED', remedy: string): TroupeError =>
    new TroupeError(code, `RabbitMQ refuses ${what}: ${remedy} (${said})`, { cause })
  switch (codeOf(cause)) {
    case 'ACCESS_REFUSED':
      return refuse('FORBIDDEN', 'let the user configure, write and read it with `rabbitmqctl set_permissions`')
    case 'RESOURCE_LOCKED':
      return refuse('CONFLICT', 'another connection uses it exclusively, so close that connection')
    case 'PRECONDITION_FAILED':
      if (LIMIT_REACHED.test(said)) return refuse('OVERLOADED', 'delete unused queues, or raise the limit of queues')
      return said.includes('invalid arg')
        ? refuse('UNSUPPORTED', 'upgrade RabbitMQ to 3.10 or later')
        : refuse('CONFLICT', 'it exists with other arguments: delete it once it is empty, or choose another name')
    default:
      return undefined
  }
}

/** Returns the error of a request for which the user lacks a right; undefined for other errors. */
export function denialOf(cause: unknown, what: string): TroupeError | undefined {
  return codeOf(cause) === 'ACCESS_REFUSED' ? requestError(cause, what) : undefined
}

/** Returns the most bytes of a message, if the error says that one had more. */
export function sizeLimitIn(error: unknown): number | undefined {
  const [, limit] = /is larger than (?:configured )?max size (\d+)/.exec(textOf(error)) ?? []
  return limit === undefined ? undefined : Number(limit)
}

export function textOf(error: unknown): string {
  return error instanceof Error ? error.message || codeOf(error) : String(error)
}

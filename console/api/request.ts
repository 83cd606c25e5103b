/** Sends requests to the HTTP API of the node that has served this page. */

import type { Failure } from '../../src/tool/server/schema/answer/basic.ts'
import { type Query, queryText } from '../address.ts'
import { refusal, token, user } from './token.ts'

export class ApiError extends Error {
  /** The code of the error: one of Troupe's, `REFUSED` by a proxy, or `NO_ANSWER` if none came from the node. */
  readonly code: string

  constructor(code: string, message: string) {
    super(message)
    this.code = code
  }
}

export interface RequestOptions {
  readonly body?: string
  readonly signal?: AbortSignal
}

/** @param path relative to `/api/`, such as `queue/pause` */
export async function send(
  method: 'GET' | 'PUT' | 'POST' | 'DELETE',
  path: string,
  options: RequestOptions = {},
): Promise<Response> {
  const sent = token.peek()
  if (refusal.peek() !== undefined || sent === undefined)
    throw new ApiError('UNAUTHENTICATED', 'There is no valid token.')
  const headers = new Headers(
    user === undefined
      ? { authorization: `Bearer ${sent}` }
      : { 'troupe-user': encodeURIComponent(user.name.toWellFormed()) },
  )
  // The body parser of an application would refuse a plain value, and round large numbers. It leaves this type alone.
  const type = user === undefined ? 'application/json' : 'application/vnd.troupe+json'
  if (options.body !== undefined) headers.set('content-type', type)
  const response = await fetch(new URL(`api/${path}`, document.baseURI), {
    ...options,
    method,
    headers,
    cache: 'no-store',
    redirect: user === undefined ? 'follow' : 'manual',
  }).catch((error: unknown) => {
    if (options.signal?.aborted) throw error
    throw noAnswer()
  })
  if (response.ok) return response
  // An answer that this page has cut off is not that of a proxy.
  const error = errorOf(await response.json().catch(() => options.signal?.throwIfAborted()), response.status)
  // An application may lead to its login page instead of refusing the request.
  if ((response.status === 401 || response.type === 'opaqueredirect') && sent === token.peek()) refuse(error)
  throw error
}

export async function call<Answer>(
  method: 'GET' | 'PUT' | 'POST' | 'DELETE',
  path: string,
  query: Query = {},
  options: RequestOptions = {},
): Promise<Answer> {
  // The browser would replace half of a character, and the action would get another name or value.
  if ([...Object.values(query), options.body].some((text) => /\p{Surrogate}/u.test(String(text))))
    throw notText('The input')
  const response = await send(method, `${path}?${queryText(query)}`, options)
  return (await response.json().catch(() => Promise.reject(noAnswer()))) as Answer
}

export function noAnswer(): ApiError {
  return new ApiError('NO_ANSWER', 'The node does not answer.')
}

/** Asks for another token. The server's remedy after the colon is meant for programs. */
export function refuse({ message }: ApiError): void {
  refusal.value = message.split(':', 1)[0]
}

/** Whether a change may have taken effect, although its request has failed. */
export function isInDoubt({ code }: ApiError): boolean {
  return ['NO_ANSWER', 'OUTCOME_UNKNOWN', 'TIMEOUT', 'INTERNAL', 'NO_QUORUM', 'UNREACHABLE', 'CLOSED'].includes(code)
}

export function notText(what: string): ApiError {
  return new ApiError('INVALID_ARGUMENT', `${what} is not valid Unicode text. Correct it.`)
}

export function errorOf(answer: unknown, status?: number): ApiError {
  const error = (answer as Partial<Failure> | undefined)?.error
  if (typeof error?.code === 'string') return new ApiError(error.code, error.message)
  return new ApiError(
    Number(status) < 500 ? 'REFUSED' : 'NO_ANSWER',
    `A proxy answered with the HTTP status ${status}, in the place of the node.`,
  )
}

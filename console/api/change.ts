/** Sends the request of an action so that its repeat does no harm. */

import { type Query, queryText } from '../address.ts'
import { type ApiError, call, isInDoubt } from './request.ts'
import { onSignOut } from './token.ts'

export interface Request {
  readonly query: Query
  readonly body?: string
}

/** The ids of the requests that may have taken effect, by their text. They outlive their dialogs. */
const doubts = new Map<string, string>()
onSignOut(() => doubts.clear())

/**
 * Sends a request with a new id. A request that is the same as one without an answer gets the id of that one.
 *
 * @param repeated returns the answer for an error that only says that the earlier request has taken effect
 */
export async function sendOnce<Answer>(
  method: 'POST' | 'PUT' | 'DELETE',
  path: string,
  requestOf: (id: string) => Request,
  repeated?: (error: ApiError) => Answer | undefined,
): Promise<Answer> {
  const plain = requestOf('')
  const text = `${method} ${path}?${queryText(plain.query)} ${plain.body}`
  const earlier = doubts.get(text)
  const id = earlier ?? crypto.getRandomValues(new Uint32Array(3)).join('-')
  const { query, ...options } = requestOf(id)
  doubts.set(text, id)
  const answer = await call<Answer>(method, path, query, options).catch((error: ApiError) => {
    if (earlier === undefined && !isInDoubt(error)) doubts.delete(text)
    return (earlier === undefined ? undefined : repeated?.(error)) ?? Promise.reject(error)
  })
  doubts.delete(text)
  return answer
}

/** Defines the updates and queries that callers send to runs. */

import { refuseUnknownOptions } from '../../../base/argument.ts'
import { checkSchema } from '../../data/name.ts'
import type { StandardSchema } from '../../data/schema.ts'
import { checkLabel } from './limits.ts'

const OPTIONS: ReadonlySet<string> = new Set(['input'])

/** Options of an update or a query. */
export interface RunRequestOptions {
  /** Checks the input, and gives the handler its output. The schema must not be asynchronous. */
  readonly input?: StandardSchema
}

/** An update or a query, which the code of a run and its callers share. */
export interface RunRequest<Kind extends 'update' | 'query', Input, Answer> extends RunRequestOptions {
  /** Tells an update from a query. */
  readonly kind: Kind
  /** The name of the request within its workflow. */
  readonly name: string
  /** Carries the types of the input and the answer. It has no value. */
  types?(input: Input): Answer
}

/**
 * Defines an update: a request that changes a run, and gets an answer.
 *
 * @param name 1 to 256 bytes
 * @example
 * const add = defineUpdate<{ item: string }, number>('add')
 */
export function defineUpdate<Input = void, Answer = void>(
  name: string,
  options: RunRequestOptions = {},
): RunRequest<'update', Input, Answer> {
  check('defineUpdate', name, options)
  return { kind: 'update', name, ...options }
}

/**
 * Defines a query: a request that reads the present state of a run, and writes nothing.
 *
 * @param name 1 to 256 bytes
 * @example
 * const total = defineQuery<'eur' | 'usd', number>('total')
 */
export function defineQuery<Input = void, Answer = unknown>(
  name: string,
  options: RunRequestOptions = {},
): RunRequest<'query', Input, Answer> {
  check('defineQuery', name, options)
  return { kind: 'query', name, ...options }
}

function check(caller: string, name: string, options: RunRequestOptions): void {
  checkLabel('the name of a request', name)
  refuseUnknownOptions(caller, options, OPTIONS)
  checkSchema(`the input of '${name}'`, options.input)
}

/**
 * An operation is a call that both the HTTP API and the command line offer. `routeOf` makes a route of it, and
 * `commandOf` a command. Each of the two finds the subject, such as a map, and presents the output in its own form.
 */

import type { Troupe } from '../../api/runtime/troupe.ts'
import type { CallOptions } from '../../contract/contract.ts'
import type { FieldsOf } from './field.ts'

/** `More` is the input that a route and a command read in different ways, such as a value. */
export interface Operation<Subject, Input, Output, More = object> {
  /** An imperative without a capital and a full stop, such as `remove a key`. */
  readonly summary: string
  readonly fields: FieldsOf<Input>
  readonly call: (subject: Subject, input: Input & More & CallOptions) => Output
}

/** An operation whose output is that of a method of its subject. */
export type Method<Subject, Name extends keyof Subject, Input = object, More = object> = Operation<
  Subject,
  Input,
  Subject[Name] extends (...given: never) => infer Output ? Output : never,
  More
>

export type ClusterList<Name extends keyof Troupe['cluster']> = Operation<
  Pick<Troupe, 'cluster'>,
  object,
  ReturnType<Method<Troupe['cluster'], Name>['call']>
>

/** Returns the operation for a method that takes only the options of a call. */
export function method<Name extends string, Output>(
  name: Name,
  summary: string,
): Operation<Record<Name, (options: CallOptions) => Output>, object, Output> {
  return { summary, fields: {}, call: (subject, options) => subject[name](options) }
}

/** Returns the operation for a list of the cluster's datasets. It includes Troupe's own. */
export function clusterList<Name extends string, Output>(
  name: Name,
  summary: string,
): Operation<{ readonly cluster: Record<Name, (options: CallOptions) => Output> }, object, Output> {
  return { summary, fields: {}, call: ({ cluster }, options) => cluster[name](options) }
}

export interface WithValue {
  readonly value: unknown
}

type Rest<Input, More> = More & Partial<Input> & CallOptions

/** Calls an operation with its fields as they were given. The argument adds to them, or replaces some. */
export type Perform<Input, Output, More> = (
  ...rest: object extends More ? [Rest<Input, More>?] : [Rest<Input, More>]
) => Output

/** @param values the values of the operation's fields, and perhaps of others, which the call does not get */
export function performer<Subject, Input, Output, More>(
  { fields, call }: Operation<Subject, Input, Output, More>,
  subject: Subject,
  values: Readonly<Record<string, unknown>>,
  options: CallOptions,
): Perform<Input, Output, More> {
  const input: Record<string, unknown> = { ...options }
  for (const name of Object.keys(fields)) if (values[name] !== undefined) input[name] = values[name]
  return (...[rest]) => call(subject, { ...input, ...rest } as Input & More & CallOptions)
}

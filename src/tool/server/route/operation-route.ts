/** Makes a route of an operation. */

import type { Fields, ValuesOf } from '../../operation/field.ts'
import { type Operation, type Perform, performer } from '../../operation/operation.ts'
import type { Changed } from '../schema/answer/basic.ts'
import type { Services } from '../service/services.ts'
import { type Access, type BodyReader, type Call, type Route, route } from './route.ts'

/** Tells how a request names the subject of an operation, and which right it needs on it. */
export interface Target<Query extends Fields, Subject> {
  readonly access: Access
  readonly query: Query
  readonly open: (services: Services, call: Call<ValuesOf<Query>, unknown>) => Subject | Promise<Subject>
}

interface Facts<Query, Body, Use, Answer> extends Pick<Route, 'isAction'> {
  /** Sentences that follow the summary of the operation. */
  readonly note?: string
  /** The parameters that only the route has. */
  readonly query?: Query
  /** The fields of the operation that are members of the body are no parameters. */
  readonly body?: BodyReader<Body>
  readonly keys?: (body: Body) => readonly unknown[]
  readonly answer: (use: Use, services: Services) => Answer | Promise<Answer>
}

type Use<Query, Body, Subject, Act> = Call<Query, Body> & Readonly<{ subject: Subject; perform: Act }>

export function routeOf<
  Subject,
  Input,
  Output,
  More,
  Names extends Fields,
  Query extends Fields,
  Answer,
  Body = undefined,
>(
  operation: Operation<NoInfer<Subject>, Input, Output, More>,
  target: Target<Names, Subject>,
  facts: Facts<
    Query,
    Body,
    Use<ValuesOf<Names> & Input & ValuesOf<Query>, Body, Subject, Perform<Input, Output, More>>,
    Answer
  >,
): Route<Answer> {
  const { note = '', answer, ...rest } = facts
  const fields = Object.entries(operation.fields as Fields).filter(([name]) => !rest.body?.members?.has(name))
  return route<Fields, Answer, Body>({
    ...rest,
    summary: `${operation.summary.replace(/^./, (letter) => letter.toUpperCase())}. ${note}`.trimEnd(),
    operation,
    access: target.access,
    query: { ...target.query, ...Object.fromEntries(fields), ...facts.query },
    answer: async (services, given) => {
      const call = given as Call<ValuesOf<Names> & Input & ValuesOf<Query>, Body>
      const subject = await target.open(services, call)
      const perform = performer(operation, subject, given.query, call.options)
      return answer(Object.assign(call, { subject, perform }), services)
    },
  })
}

/** The answer of an action that changes one thing, unless its operation resolves with false. */
export async function changedOne({ perform }: { readonly perform: () => Promise<unknown> }): Promise<Changed> {
  return { changed: (await perform()) === false ? 0 : 1 }
}

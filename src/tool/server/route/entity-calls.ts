/** Routes that call the handlers and queries of entities. */

import type { WithEntitiesByName } from '../../../api/entity/call/by-name.ts'
import { handlerFailure } from '../../../api/message/failure-record.ts'
import { badArgument } from '../../../base/argument.ts'
import { isTroupeError } from '../../../base/error.ts'
import { text } from '../../operation/field.ts'
import type { ReplyAnswer } from '../schema/answer/work.ts'
import { fromJson } from '../schema/json-value.ts'
import { members, type Route, type Routes, route } from './route.ts'
import { replyAnswer } from './sent.ts'
import { waitField } from './wait.ts'

export const ENTITY_CALL_ROUTES: Routes = {
  'POST /api/entity/call': callRoute(
    'write',
    'Call a handler or query of an entity, and answer when its changes are committed. A running program must run the entity.',
  ),
  'POST /api/entity/query': callRoute('read', 'Call a query of an entity, which changes nothing.'),
}

function callRoute(right: 'read' | 'write', summary: string): Route<ReplyAnswer> {
  return route({
    summary,
    access: { right, kind: 'entity', name: 'entity' },
    query: {
      entity: text('The name in the definition of the entity.'),
      id: text('The id of the entity.'),
      handler: text('The name of the handler or query.'),
      wait: waitField('How long to wait for the answer.', 1, 10_000),
    },
    body: (json) => {
      const { input = [] } = members<'POST /api/entity/call'>('input')(json)
      if (!Array.isArray(input)) throw badArgument('input', 'an array of arguments', input)
      return input.map((argument) => fromJson(argument))
    },
    answer: ({ troupe }, { query: { wait, ...target }, body: input, options: { signal } }) =>
      (troupe as typeof troupe & WithEntitiesByName)
        .entitiesByName()
        .call({ ...target, input, isQuery: right === 'read' }, { signal, timeout: wait })
        .then(replyAnswer, (error: unknown) => {
          if (isTroupeError(error) || signal.aborted) throw error
          throw handlerFailure(`'${target.handler}' of ${target.entity} '${target.id}'`, error)
        }),
  })
}

/** Routes that read, call and delete entities. */

import { badArgument, defined } from '../../../base/argument.ts'
import { notFound, PAYLOADS } from '../../operation/dataset.ts'
import {
  CALL_ENTITY,
  DELETE_ENTITY,
  definitionOf,
  headOf,
  LIST_ENTITIES,
  LIST_ENTITY_TYPES,
  SHOW_ENTITY,
} from '../../operation/entities.ts'
import { integer, optionalText } from '../../operation/field.ts'
import { fromJson, toJson } from '../schema/json-value.ts'
import { listFields, sortedSlice } from './list.ts'
import { changedOne, routeOf } from './operation-route.ts'
import { pageOf } from './page.ts'
import { members, type Routes, route } from './route.ts'
import { replyAnswer } from './sent.ts'
import { onAll, onTroupe } from './targets.ts'
import { waitField } from './wait.ts'

const NEEDS_PROGRAM = 'A running program must run the entity.'
const WAIT = { wait: waitField('How long to wait for the answer.', 1, 10_000) }

export const ENTITY_CALL_ROUTES: Routes = {
  'POST /api/entity/call': routeOf(CALL_ENTITY, onTroupe('write', 'entity'), {
    note: NEEDS_PROGRAM,
    query: WAIT,
    body: inputIn,
    answer: ({ perform, query, body }) =>
      perform({ input: body, isQuery: false, timeout: query.wait }).then(replyAnswer),
  }),
  'POST /api/entity/query': route({
    summary: 'Call a query of an entity, which changes nothing.',
    access: onTroupe('read', 'entity').access,
    query: { ...CALL_ENTITY.fields, ...WAIT },
    body: inputIn,
    answer: ({ troupe }, { query: { wait, ...target }, body: input, options: { signal } }) =>
      CALL_ENTITY.call(troupe, { ...target, input, isQuery: true, signal, timeout: wait }).then(replyAnswer),
  }),
}

export const ENTITY_STATE_ROUTES: Routes = {
  'GET /api/entity-types': routeOf(LIST_ENTITY_TYPES, onAll('entity'), {
    query: listFields('entity', 'stored', 'failedTimers'),
    answer: async ({ perform, query, may }) =>
      sortedSlice(
        (await perform()).filter(({ entity }) => entity.includes(query.filter) && may('read', 'entity', entity)),
        query,
      ),
  }),
  'GET /api/entities': routeOf(LIST_ENTITIES, onTroupe('read', 'entity'), {
    query: {
      after: optionalText('Only ids after this one: `next` of the previous page.'),
      limit: integer('The most entities to return.', 1, 1_000, 100),
    },
    answer: async ({ perform, subject: { cluster }, query: { entity, after, limit }, options }) => {
      const { items, next } = await pageOf(perform({ after }), {
        limit,
        itemOf: (found) => ({ ...headOf(found), revision: `${found.revision}` }),
        cursorOf: ({ id }) => id,
      })
      const { map } = definitionOf(entity)
      const isKnown = items.length > 0 || (await cluster.maps(options)).some(({ name }) => name === map)
      if (!isKnown) throw notFound(`no entity '${entity}' is stored: GET /api/entity-types lists the definitions`)
      return { items, ...defined({ next }) }
    },
  }),
  'GET /api/entity': routeOf(SHOW_ENTITY, onTroupe('read', 'entity'), {
    query: { payloads: PAYLOADS, offset: integer('How many timers to skip.', 0, Number.MAX_SAFE_INTEGER, 0) },
    answer: async ({ perform, query: { payloads, offset } }) => {
      const { revision, timers, state, events, ...head } = await perform({ payloads, offset })
      return {
        ...head,
        revision: `${revision}`,
        timers: timers.map(({ input, ...timer }) => ({ ...timer, ...(payloads && { input: toJson(input) }) })),
        ...(payloads && { state: toJson(state), ...defined({ events: events?.map((event) => toJson(event)) }) }),
      }
    },
  }),
  'DELETE /api/entity': routeOf(DELETE_ENTITY, onTroupe('admin', 'entity'), {
    note: NEEDS_PROGRAM,
    answer: changedOne,
  }),
}

function inputIn(json: unknown): readonly unknown[] {
  const { input = [] } = members<'POST /api/entity/call'>('input')(json)
  if (!Array.isArray(input)) throw badArgument('input', 'an array of arguments', input)
  return input.map((argument) => fromJson(argument))
}

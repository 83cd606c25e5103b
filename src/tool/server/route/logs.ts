import { defined } from '../../../base/argument.ts'
import { READ_LOG, SET_LOG_LEVEL } from '../../operation/cluster.ts'
import { integer, optionalText } from '../../operation/field.ts'
import { routeOf } from './operation-route.ts'
import type { Routes } from './route.ts'
import { onTroupe } from './targets.ts'

export const LOG_ROUTES: Routes = {
  'GET /api/logs': routeOf(READ_LOG, onTroupe('read', 'cluster'), {
    note: 'The newest comes first.',
    query: {
      after: optionalText('Only events after those of an earlier answer: its `next`.'),
      limit: integer('The most events of each node.', 1, 2_000, 200),
    },
    answer: async ({ perform, query: { after, limit } }) => {
      const { events, ...rest } = await perform(defined({ after, limit }))
      return { items: events.toReversed(), ...rest }
    },
  }),
  'PUT /api/log-level': routeOf(SET_LOG_LEVEL, onTroupe('admin', 'cluster'), {
    note: 'It holds until they restart.',
    answer: async ({ perform }) => ({ silent: await perform() }),
  }),
}

import { defined } from '../../../base/argument.ts'
import { READ_LOG, SET_LOG_LEVEL } from '../../operation/cluster.ts'
import { integer, optionalInteger, optionalText } from '../../operation/field.ts'
import { routeOf } from './operation-route.ts'
import type { Routes } from './route.ts'
import { onTroupe } from './targets.ts'

/** A node keeps no more. */
const MOST_EVENTS = 2_000

export const LOG_ROUTES: Routes = {
  'GET /api/logs': routeOf(READ_LOG, onTroupe('read', 'cluster'), {
    note: 'The newest comes first.',
    query: {
      after: optionalText('Only events after those of an earlier answer: its `next`.'),
      limit: integer('The most events of each node, or of a page.', 1, MOST_EVENTS, 200),
      filter: optionalText('Only events whose place, module, code or message contains this text. Case is ignored.'),
      offset: optionalInteger(
        'How many events to skip. With this or `filter`, the answer is a page of all kept events.',
        0,
      ),
    },
    answer: async ({ perform, query: { after, limit, filter, offset } }) => {
      const isPage = (filter ?? offset) !== undefined
      const { events, ...rest } = await perform(defined({ after, limit: isPage ? MOST_EVENTS : limit }))
      if (!isPage) return { items: events.toReversed(), ...rest }
      const [text, first] = [filter?.toLowerCase() ?? '', offset ?? 0]
      const found = events.filter(({ node, program = '', module, code, message }) =>
        `${node} ${program} ${module} ${code} ${message}`.toLowerCase().includes(text),
      )
      return { items: found.reverse().slice(first, first + limit), total: found.length, ...rest }
    },
  }),
  'PUT /api/log-level': routeOf(SET_LOG_LEVEL, onTroupe('admin', 'cluster'), {
    note: 'It holds until they restart.',
    answer: async ({ perform }) => ({ silent: await perform() }),
  }),
}

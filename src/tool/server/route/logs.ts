import { defined } from '../../../base/argument.ts'
import { LOG_LEVELS } from '../../../telemetry/log/event.ts'
import { choice, integer, optionalText, textOrEmpty } from '../schema/field.ts'
import { type Routes, route } from './route.ts'

export const LOG_ROUTES: Routes = {
  'GET /api/logs': route({
    summary: 'Lists the newest events of all nodes, the newest first.',
    access: { right: 'read', kind: 'cluster' },
    query: {
      level: choice('The least important level.', ...LOG_LEVELS),
      module: optionalText('Only events of this module, such as `disk`, or of this family, such as `actor`.'),
      after: optionalText('Only events after those of an earlier answer: its `next`.'),
      limit: integer('The most events of each node.', 1, 2_000, 200),
    },
    answer: async ({ troupe }, { query: { level, module, after, limit }, options }) => {
      const { events, ...rest } = await troupe.cluster.events({
        ...options,
        level,
        limit,
        ...defined({ module, after }),
      })
      return { items: events.toReversed(), ...rest }
    },
  }),
  'PUT /api/log-level': route({
    summary: 'Sets the level from which on a module logs events, on all nodes until they restart.',
    access: { right: 'admin', kind: 'cluster' },
    query: {
      module: textOrEmpty('The module; all without a level of their own if it is missing.'),
      level: choice('The least important level that is logged.', 'info', 'debug', 'warn', 'error'),
    },
    isAction: true,
    answer: async ({ troupe }, { query: { module, level }, options }) => ({
      silent: await troupe.cluster.setLogLevel(module, level, options),
    }),
  }),
}

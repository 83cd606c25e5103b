import { invalidArgument } from '../../../base/argument.ts'
import { LIST_ACTORS } from '../../operation/cluster.ts'
import { integer, required, textOrEmpty, texts } from '../../operation/field.ts'
import { follow } from './live.ts'
import { routeOf } from './operation-route.ts'
import { type Routes, route } from './route.ts'
import { onTroupe } from './targets.ts'

/** The most routes of one live stream. The server reads each of them every second. */
const MOST_LIVE = 100

export const CLUSTER_ROUTES: Routes = {
  'GET /status': route({
    summary: 'Say whether this node and the cluster are well, and why not.',
    access: { right: 'read', kind: 'cluster' },
    query: {},
    answer: async (services, { options }) => {
      const { troupe, overview } = services
      const [{ problems }, { isWritable }] = await Promise.all([overview.describe(options), troupe.health(options)])
      return { ...services.health(), isWritable, problems }
    },
  }),
  'GET /api/cluster': route({
    summary: 'Describe nodes, groups and leaders, and list problems.',
    access: { right: 'read', kind: 'cluster' },
    query: {},
    answer: async ({ overview, nodes }, { options }) => {
      const answer = await overview.describe(options)
      const isNode = answer.nodes.some(({ node }) => node === nodes.self)
      return { ...answer, ...(isNode && { servedBy: nodes.self }), consoles: nodes.consoles(answer.nodes) }
    },
  }),
  'GET /api/actors': routeOf(LIST_ACTORS, onTroupe('read', 'cluster'), {
    answer: async ({ perform }) => {
      const programs = await perform()
      return { programs, silent: programs.filter(({ isSilent }) => isSilent).map(({ program }) => program) }
    },
  }),
  'GET /api/live': route({
    summary: 'Stream the answers of other routes, at first and whenever they change.',
    access: { right: 'read', kind: 'cluster' },
    query: {
      get: required(texts('A `GET` route with its query, relative to `/api/`, such as `queues?sort=waiting`.')),
    },
    answer: ({ ports }, { query: { get }, read, lasting }) => {
      if (get.length > MOST_LIVE)
        throw invalidArgument(`a stream may have at most ${MOST_LIVE} times \`get\`, got ${get.length}`)
      return follow(get, read, ports, lasting())
    },
  }),
  'GET /api/audit': route({
    summary: 'List the actions that were taken through this API, the newest first.',
    access: { right: 'read', kind: 'cluster' },
    query: {
      filter: textOrEmpty('Words that an entry must have, such as a name or a key. Case is ignored.'),
      offset: integer('How many actions to skip.', 0, 1_000_000, 0),
      limit: integer('The most actions to return.', 0, 1_000, 100),
    },
    answer: ({ audit }, { query, may, options }) => audit.page(query, (kind, name) => may('read', kind, name), options),
  }),
}

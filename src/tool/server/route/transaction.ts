/** The route that runs a transaction over any keys as one request. */

import { meantMap } from '../service/map-handle.ts'
import { type MapFinder, runPlan } from '../service/transaction.ts'
import { needsOf, readPlan } from '../service/transaction-plan.ts'
import { type Routes, route } from './route.ts'
import { tracedPlan } from './sent.ts'

export const TRANSACTION_ROUTES: Routes = {
  'POST /api/transaction': route({
    summary: 'Read and change any keys of strong maps at one moment, and send messages: all happens, or nothing.',
    access: { right: 'write', kind: 'map', isInBody: true },
    query: {},
    body: readPlan,
    needs: needsOf,
    answer: (services, { body, header, options, may }) => {
      const findMap: MapFinder = (map, rights, needsTtl) =>
        meantMap(services, { query: { map }, options, may, needsTtl }, ...rights)
      return services.topics.use(options, (findTopic) =>
        runPlan(services.troupe, tracedPlan(body, header), { findMap, findTopic }, options),
      )
    },
  }),
}

/** Lists all routes of the HTTP API. The server and `/openapi.json` follow from this table. */

import { CLUSTER_ROUTES } from './route/cluster.ts'
import { LOCK_ROUTES } from './route/locks.ts'
import { LOG_ROUTES } from './route/logs.ts'
import { MAP_ROUTES } from './route/maps.ts'
import { MESSAGE_ROUTES } from './route/messages.ts'
import { QUEUE_ROUTES } from './route/queues.ts'
import { RECEIVE_ROUTES } from './route/receive.ts'
import { SCHEDULE_ROUTES } from './route/schedules.ts'
import { TOPIC_ROUTES } from './route/topics.ts'
import { TRACE_ROUTES } from './route/traces.ts'
import type { Route, Routes } from './route.ts'

const ALL: Routes = {
  ...CLUSTER_ROUTES,
  ...MAP_ROUTES,
  ...QUEUE_ROUTES,
  ...MESSAGE_ROUTES,
  ...RECEIVE_ROUTES,
  ...SCHEDULE_ROUTES,
  ...TOPIC_ROUTES,
  ...LOCK_ROUTES,
  ...LOG_ROUTES,
  ...TRACE_ROUTES,
}

/** The routes of the HTTP API by method and path, such as `GET /api/queues`. */
export const ROUTES: ReadonlyMap<string, Route> = new Map(Object.entries(ALL))

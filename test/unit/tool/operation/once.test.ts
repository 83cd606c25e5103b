/**
 * A call that both the command line and the HTTP API offer is an operation in `src/tool/operation/`. Any other command or
 * route must be in one of the lists below, so nobody writes a call twice without noticing.
 */

import { expect, test } from 'vitest'
import { COMMANDS } from '../../../../src/tool/cli/run.ts'
import { ROUTES } from '../../../../src/tool/server/route/routes.ts'

/** No route offers these commands. */
const ONLY_COMMANDS = [
  ['dev', 'start', 'certificates', 'token', 'completion', 'console', 'bench', 'top', 'drill split'],
  ['members', 'leave', 'replace', 'activate', 'transfer', 'plan', 'repair', 'recover', 'backup', 'restore', 'migrate'],
  ['where', 'split', 'merge', 'resize', 'place', 'placements', 'map convert', 'map accept', 'call', 'send', 'stop'],
  ['map restore', 'entity restore', 'release check'],
  ['map', 'queue', 'topic', 'entity'].flatMap((kind) => [`import ${kind}`, `export ${kind}`]),
].flat()

/** No command offers these routes. */
const ONLY_ROUTES = [
  ['GET /api/live', 'GET /api/audit', 'GET /api/series', 'GET /api/latency', 'POST /v1/traces'],
  ['GET /api/map', 'GET /api/ranges', 'GET /api/selection', 'GET /api/causes', 'GET /api/flow', 'GET /api/records'],
  ['GET /api/tasks', 'POST /api/task/stop', 'GET /api/runs/tasks', 'POST /api/runs/task/stop'],
  ['POST /api/messages/send', 'POST /api/records/publish', 'POST /api/request', 'GET /api/result'],
  [
    'POST /api/entity/query',
    'GET /api/runs/selection',
    'GET /api/run/calls',
    'GET /api/run/value',
    'GET /api/records/newest',
  ],
].flat()

/** Commands and routes that have a similar purpose, each with the reason why they are not one operation. */
const SIMILAR: Readonly<Record<string, readonly string[]>> = {
  'a command keeps the lease in its process, while a server keeps it for a client between requests': [
    'lock',
    'POST /api/lock/acquire',
    'POST /api/lock/extend',
    'POST /api/lock/release',
    'queue work',
    'POST /api/receive',
    'POST /api/settle',
    'POST /api/messages/settle',
    'topic tail',
    'POST /api/group/receive',
    'POST /api/group/commit',
    'POST /api/group/leave',
  ],
  'a route follows the topic itself, because each event needs an id from which a browser resumes': [
    'queue events',
    'GET /api/queue/events',
    'GET /api/records/watch',
  ],
  'a server knows the reports of its node and of its peers': ['status', 'doctor', 'GET /status', 'GET /api/cluster'],
  'both pass the same JSON to `runPlan`, and have no fields': ['transaction', 'POST /api/transaction'],
  'the command sets any time, and the route also redrives a dead letter': ['queue move', 'POST /api/queue/retry'],
  'the command also takes a schedule that is not set': ['schedule next', 'GET /api/schedule'],
  '`workflow show` and `GET /api/run` are the operation, and these add a wait or pages': [
    'workflow result',
    'GET /api/run/history',
  ],
}

test('each command and each route comes from an operation, or is listed with its reason', () => {
  const commands = COMMANDS.filter(({ operations }) => operations === undefined).map(({ name }) => name)
  const routes = [...ROUTES].filter(([, { operation }]) => operation === undefined).map(([place]) => place)
  const listed = [...ONLY_COMMANDS, ...ONLY_ROUTES, ...Object.values(SIMILAR).flat()]
  expect([...commands, ...routes].sort()).toEqual(listed.sort())
})

test('each operation has exactly one command and one route', () => {
  const ofCommands = COMMANDS.flatMap(({ name, operations = [] }) =>
    operations.map((operation) => ({ name, operation })),
  )
  const ofRoutes = [...ROUTES].flatMap(([name, { operation }]) => (operation === undefined ? [] : { name, operation }))
  const isPaired = (operation: object): boolean =>
    [ofCommands, ofRoutes].every((uses) => uses.filter((use) => use.operation === operation).length === 1)
  expect([...ofCommands, ...ofRoutes].filter(({ operation }) => !isPaired(operation)).map(({ name }) => name)).toEqual(
    [],
  )
})

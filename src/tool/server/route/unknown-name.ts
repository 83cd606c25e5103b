/**
 * Adds a warning to an answer that is empty because its queue, map or workflow does not exist. The status stays 200,
 * because programs may use a name before its first write.
 */

import { shortName } from '../../../api/data/map/catalogue.ts'
import { HASH_PLACEMENT } from '../../../api/data/map/find-map.ts'
import { nearestName } from '../../../base/argument.ts'
import { isTroupeError } from '../../../base/error.ts'
import type { Millis } from '../../../base/time.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { queueNames } from '../../operation/dataset.ts'
import { isGranted, type Kind } from '../access/grant.ts'
import type { Warned } from '../schema/answer/basic.ts'
import type { Answers } from '../schema/answer/table.ts'
import type { Services } from '../service/services.ts'
import type { Asked, Route } from './route.ts'

/** How long the search for a name may delay an answer. */
const TIMEOUT_MS: Millis = 2_000

/** Only a route whose answer has room for a warning. */
type Place = { [Each in keyof Answers]: keyof Warned extends keyof Answers[Each] ? Each : never }[keyof Answers]

const PLACES: ReadonlySet<string> = new Set<Place>([
  'GET /api/messages',
  'GET /api/selection',
  'GET /api/causes',
  'DELETE /api/message',
  'POST /api/queue/pause',
  'POST /api/queue/resume',
  'POST /api/queue/purge',
  'POST /api/queue/redrive',
  'POST /api/queue/retry',
  'POST /api/queue/delete',
  'GET /api/map',
  'GET /api/entries',
  'GET /api/conflicts',
  'POST /api/map/clear',
  'GET /api/runs',
  'POST /api/runs/cancel',
  'POST /api/runs/kill',
  'POST /api/runs/resume',
  'POST /api/runs/delete',
  'POST /api/runs/retry',
])

export function withWarning(place: string, route: Route): Route {
  if (!PLACES.has(place)) return route
  const run: Route['run'] = async (services, asked) => {
    const check = (): Promise<Warned> => warningOf(services, asked, route.access.kind)
    // An action may create or delete the name, so the check comes first.
    const before = route.isAction === true ? await check() : undefined
    const answer = (await route.run(services, asked)) as {
      readonly items?: readonly unknown[]
      readonly total?: number
    }
    const isEmpty = (answer.total ?? answer.items?.length ?? 0) === 0
    return { ...answer, ...(before ?? (isEmpty ? await check() : {})) }
  }
  return { ...route, run }
}

async function warningOf(services: Services, { request, grants }: Asked, kind: Kind): Promise<Warned> {
  const name = request.query.get(kind)
  if (name === null) return {}
  try {
    const known = await namesOf(services, { kind, name }, { signal: request.signal, timeout: TIMEOUT_MS })
    if (known.includes(name.replace(`@${HASH_PLACEMENT}`, ''))) return {}
    const readable = known.filter((each) => isGranted(grants, { right: 'read', kind, name: each }))
    const near = readable.find((each) => each.startsWith(`${name}@`)) ?? nearestName(name, readable)
    const text = `there is no ${kind} '${name}'${kind === 'map' ? ' that has keys' : ''}`
    return { warning: near === undefined ? text : `${text}; did you mean '${near}'?` }
  } catch (error) {
    // Without the list, nobody knows whether the name exists.
    if (isTroupeError(error) || request.signal.aborted) return {}
    throw error
  }
}

async function namesOf(
  { troupe, mapNames }: Services,
  { kind, name }: { readonly kind: Kind; readonly name: string },
  options: CallOptions,
): Promise<readonly string[]> {
  if (kind === 'queue') return queueNames(troupe, name, options)
  if (kind === 'map')
    return (await mapNames.list(shortName(name), options)).flatMap((map) => [shortName(map.name), map.name])
  const [one] = await troupe.workflows.summary({ ...options, workflow: name, limit: 0 })
  if (one !== undefined && one.programs > 0) return [name]
  return (await troupe.workflows.summary({ ...options, limit: 0 })).map(({ workflow }) => workflow)
}

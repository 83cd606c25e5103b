/** Describes each change and each refused one for the audit. An entry has names, keys and ids, but no values. */

import { defined } from '../../base/argument.ts'
import { isTroupeError } from '../../base/error.ts'
import { NAMESPACE_MARK } from '../../contract/convention/namespace.ts'
import { isGranted, type Need } from './access/grant.ts'
import type { Identity } from './access/token.ts'
import type { Asked, Route } from './route/route.ts'
import type { AuditItem } from './schema/answer/cluster.ts'
import type { Entry } from './service/audit.ts'
import type { Services } from './service/services.ts'
import { changedDespite } from './service/tasks.ts'

/** The parameters that narrow an action on many things, or name its target. */
const SELECTING = ['what', 'filter', 'reason', 'error', 'cause', 'state', 'code', 'from', 'until']
const NAMING = ['group', 'to', 'newId', 'handler', 'module', 'level']
/** A refused request may have texts of any length. */
const MOST_CHARACTERS = 2_000

export interface Action {
  /** The method and the path of the request. */
  readonly place: string
  readonly route: Route
  readonly identity: Identity
  readonly asked: Asked
}

type Result = Pick<Entry, 'changed' | 'error' | 'id' | 'replaces'>

/** Runs an action, which includes the check of its rights, and adds its outcome to the audit. */
export async function audited(services: Services, action: Action, act: () => Promise<unknown>): Promise<unknown> {
  let begun: readonly string[] | undefined
  // An administration may change much before its node dies.
  if (action.route.access.right === 'admin')
    action.asked.begin = async () => {
      begun = await note(services, action, { error: 'OUTCOME_UNKNOWN' }, true)
    }
  const end = (result: Result): unknown =>
    note(services, action, { ...result, ...defined({ replaces: begun?.[0] }) }, begun !== undefined)
  try {
    const value = await act()
    const { changed, id, task } = value as Result & { readonly task?: string }
    if (task === undefined) await end(defined({ changed, id }))
    else void services.tasks.endOf(task)?.then(end)
    return value
  } catch (error) {
    await end({ error: isTroupeError(error) ? error.code : 'INTERNAL', ...defined({ changed: changedDespite(error) }) })
    throw error
  }
}

/** Adds an entry for each dataset that an operator changes, and resolves with their keys. Those of programs are counted. */
function note(
  { audit, nodes, clock }: Services,
  action: Action,
  result: Result,
  isListed: boolean,
): Promise<string[]> | undefined {
  const { place, route, identity, asked } = action
  const { namespace } = identity
  const inQuery = { ...route.access, name: asked.request.query.get(route.access.name ?? '') ?? '', keys: asked.keys }
  const changes = asked.needs?.filter(({ right }) => right !== 'read') ?? [inQuery]
  const added: Promise<string>[] = []
  const datasets = [...Map.groupBy(changes, ({ kind, name }) => `${kind} ${name}`).values()]
  // A refused request gets one entry, however many datasets it names.
  for (const [first, ...others] of result.error === 'FORBIDDEN' ? datasets.slice(0, 1) : datasets) {
    if (first === undefined) continue
    const name = cut(`${namespace && namespace + NAMESPACE_MARK}${first.name}`)
    const entry = { time: clock.wallTime(), node: nodes.self, by: identity.name, action: place, name, ...result }
    if (isListed || (isOperator(action, first, result) && !audit.isFlood(entry)))
      added.push(audit.add({ ...entry, kind: first.kind, ...touched(action, [first, ...others], result) }))
    else audit.count(entry)
  }
  return added.length === 0 ? undefined : Promise.all(added)
}

/** An operator uses a browser, or administers the dataset. A refusal also counts if it administers another one. */
function isOperator({ identity: { grants, isPerson }, asked }: Action, need: Need, { error }: Result): boolean {
  if (isPerson === true || (asked.request.header('origin') ?? asked.request.header('sec-fetch-site'))) return true
  if (error === 'FORBIDDEN') return grants.some(({ right }) => right === 'admin')
  return isGranted(grants, { ...need, right: 'admin' })
}

function touched({ route, place, asked }: Action, needs: readonly Need[], result: Result): Partial<AuditItem> {
  const { query } = asked.request
  const keys = new Set([...query.getAll('key'), ...needs.flatMap((need) => need.keys ?? [])])
  const pairs = [...SELECTING, ...NAMING].flatMap((name) => query.getAll(name).map((text) => `${name}=${text}`))
  const texts = {
    key: keysText([...keys].filter((key) => typeof key === 'string').filter(Boolean)),
    [route.access.kind === 'workflow' ? 'run' : 'id']: query.get('id') ?? result.id,
    labels: place.startsWith('POST /api/runs/') && query.getAll('label').join(', '),
    selection: pairs.join(', '),
  }
  return Object.fromEntries(Object.entries(texts).flatMap(([name, text]) => (text ? [[name, cut(text)]] : [])))
}

/** Lists whole keys, and says how many more there are. */
function keysText(keys: readonly string[]): string {
  let room = MOST_CHARACTERS - ' and 1000000 more'.length
  const fitting = keys.filter((key, at) => {
    room -= key.length + 2
    return room >= 0 || at === 0
  })
  return fitting.join(', ') + (fitting.length < keys.length ? ` and ${keys.length - fitting.length} more` : '')
}

function cut(text: string): string {
  return (text.length > MOST_CHARACTERS ? `${text.slice(0, MOST_CHARACTERS)}…` : text).toWellFormed()
}

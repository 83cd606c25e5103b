/** Routes that read stored entities. They need no definition, and no program that runs the entities. */

import { checkBound, checkKey, endOfPrefix } from '../../../api/data/key.ts'
import { ENTITY_PREFIX } from '../../../api/data/map/catalogue.ts'
import { placeOf } from '../../../api/data/name.ts'
import { defineEntity } from '../../../api/entity/definition/define.ts'
import type { EntityDefinition } from '../../../api/entity/definition/entity.ts'
import { timerIdOf } from '../../../api/entity/run/run.ts'
import { partsOf } from '../../../api/entity/state/journal.ts'
import { decodeRecord, type EntityRecord, isPresent, type StoredTimer } from '../../../api/entity/state/record.ts'
import { storageOf } from '../../../api/runtime/open-troupe.ts'
import type { Troupe } from '../../../api/runtime/troupe.ts'
import { defined } from '../../../base/argument.ts'
import type { CallOptions, Revision } from '../../../contract/contract.ts'
import { ignoreUnsupported, notFound, PAYLOADS, queueNamed } from '../../operation/dataset.ts'
import { integer, optionalText, text, textOrEmpty } from '../../operation/field.ts'
import type { JsonValue } from '../schema/answer/basic.ts'
import type { EntityItem, TimerItem } from '../schema/answer/entity-state.ts'
import { toJson } from '../schema/json-value.ts'
import { listFields, sortedSlice } from './list.ts'
import { pageOf } from './page.ts'
import { type Routes, route } from './route.ts'

const MOST_TIMERS = 100
const ENTITY = text('The name of the definition, with `@` and its placement if it has one.')
const READ = { right: 'read', kind: 'entity', name: 'entity' } as const

export const ENTITY_STATE_ROUTES: Routes = {
  'GET /api/entity-types': route({
    summary: 'List the definitions that have stored entities.',
    access: { right: 'read', kind: 'entity' },
    query: listFields('entity', 'stored', 'failedTimers'),
    answer: async ({ troupe }, { query, options, may }) => {
      const [maps, queues] = await Promise.all([troupe.cluster.maps(options), troupe.cluster.queueStats(options)])
      const all = maps
        .filter(({ name }) => name.startsWith(ENTITY_PREFIX))
        .map(({ name, keys }) => {
          const entity = name.slice(ENTITY_PREFIX.length)
          const { timers } = definitionOf(entity)
          const queue = queues.find((each) => each.name === timers.name)
          return { entity, stored: keys, failedTimers: queue?.dead ?? 0, ...defined({ timerQueue: queue?.name }) }
        })
      return sortedSlice(
        all.filter(({ entity }) => entity.includes(query.filter) && may('read', 'entity', entity)),
        query,
      )
    },
  }),
  'GET /api/entities': route({
    summary: 'List the entities of a definition in the order of their ids.',
    access: READ,
    query: {
      entity: ENTITY,
      prefix: textOrEmpty('Only ids with this prefix.'),
      after: optionalText('Only ids after this one: `next` of the previous page.'),
      limit: integer('The most entities to return.', 1, 1_000, 100),
    },
    answer: async ({ troupe }, { query: { entity, prefix, after, limit }, options }) => {
      checkBound('prefix', prefix)
      checkBound('after', after ?? '')
      const { map } = definitionOf(entity)
      const { items, next } = await pageOf(entitiesOf(troupe, { map, prefix, after }, options), {
        limit,
        itemOf: (item) => item,
        cursorOf: ({ id }) => id,
      })
      const isKnown = items.length > 0 || (await troupe.cluster.maps(options)).some(({ name }) => name === map)
      if (!isKnown) throw notFound(`no entity '${entity}' is stored: GET /api/entity-types lists the definitions`)
      return { items, ...defined({ next }) }
    },
  }),
  'GET /api/entity': route({
    summary: 'Show the state and the timers of an entity, without calling it.',
    access: READ,
    query: { entity: ENTITY, id: text('The id of the entity.'), payloads: PAYLOADS },
    answer: async ({ troupe }, { query: { entity, id, payloads }, options }) => {
      checkKey(id)
      const { driver, codec } = storageOf(troupe)
      const { map, timers: queue } = definitionOf(entity)
      const found = await driver.maps.get(map, id, options)
      if (found.value === undefined || !isPresent(decodeRecord(found.value)))
        throw notFound(`there is no entity '${entity}' with id '${id}'`)
      const record = decodeRecord(found.value)
      const json = (bytes: Uint8Array): JsonValue => toJson(codec.decode(bytes))
      const timers = [...record.timers].slice(0, MOST_TIMERS).map(async ([name, timer]) => ({
        ...(await timerItem(troupe, { queue: queue.name, id, name, timer }, options)),
        ...(payloads && { input: json(timer.input) }),
      }))
      const [state = record.state, ...events] = partsOf(record.state)
      return {
        ...entityItem(id, found.revision, record),
        timers: await Promise.all(timers),
        timerQueue: queue.name,
        ...(payloads && { state: json(state), ...(events.length > 0 && { events: events.map(json) }) }),
      }
    },
  }),
}

/** Returns a definition that only tells the names of the map and the queue. */
function definitionOf(given: string): Pick<EntityDefinition, 'map' | 'timers'> {
  const { name, placement } = placeOf(given)
  return defineEntity(name, { state: () => null, handlers: {}, ...defined({ placement }) })
}

async function* entitiesOf(
  troupe: Troupe,
  { map, prefix, after }: { readonly map: string; readonly prefix: string; readonly after: string | undefined },
  options: CallOptions,
): AsyncGenerator<EntityItem> {
  const range = { from: after?.startsWith(prefix) === true ? after : prefix, until: endOfPrefix(prefix) }
  const scan = { ...options, reverse: false, limit: Number.POSITIVE_INFINITY }
  for await (const { key, value, revision } of storageOf(troupe).driver.maps.scan(map, range, scan)) {
    const record = decodeRecord(value)
    if (key !== after && isPresent(record)) yield entityItem(key, revision, record)
  }
}

function entityItem(id: string, revision: Revision, { version, state, timers }: EntityRecord): EntityItem {
  return { id, version, revision: `${revision}`, stateBytes: state.length, timerCount: timers.size }
}

interface PlacedTimer {
  readonly queue: string
  readonly id: string
  readonly name: string
  readonly timer: StoredTimer
}

/** Only the message of a timer has its time and its attempts. */
async function timerItem(troupe: Troupe, placed: PlacedTimer, options: CallOptions): Promise<TimerItem> {
  const { queue, id, name, timer } = placed
  const { handler, cron, isDead = false } = timer
  // A timer gets its next slot when it fails for good.
  const deduplicate = timerIdOf(id, name, timer.slot - (isDead ? 1 : 0))
  const found = await troupe.queue(queueNamed(queue)).inspect({ deduplicate }, options).catch(ignoreUnsupported)
  const message = found?.state === 'done' ? undefined : found
  const at = isDead ? undefined : (message?.dueAt ?? timer.at)
  return {
    name,
    handler,
    hasFailed: isDead,
    ...defined({ at, cron, message: message?.id, attempts: message?.attempts }),
  }
}

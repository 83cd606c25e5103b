/** The operations on entities. Those that only read need no definition, and no program that runs the entities. */

import { checkBound, checkKey, endOfPrefix } from '../../api/data/key.ts'
import { ENTITY_PREFIX } from '../../api/data/map/catalogue.ts'
import { placeOf } from '../../api/data/name.ts'
import type { EntitiesByName, WithEntitiesByName } from '../../api/entity/call/by-name.ts'
import { defineEntity } from '../../api/entity/definition/define.ts'
import type { EntityDefinition, TimerMessage } from '../../api/entity/definition/entity.ts'
import { timerIdOf } from '../../api/entity/run/run.ts'
import { partsOf } from '../../api/entity/state/journal.ts'
import {
  decodeRecord,
  type EntityRecord,
  failedName,
  firingName,
  isOwnTimer,
  isPresent,
  type StoredTimer,
} from '../../api/entity/state/record.ts'
import { handlerFailure } from '../../api/message/failure-record.ts'
import type { InspectedQueueMessage } from '../../api/message/queue/inspected-message.ts'
import { storageOf } from '../../api/runtime/open-troupe.ts'
import type { Troupe } from '../../api/runtime/troupe.ts'
import { defined } from '../../base/argument.ts'
import { unlessMalformed } from '../../base/binary/bytes.ts'
import { isTroupeError, TroupeError } from '../../base/error.ts'
import type { WallMillis } from '../../base/time.ts'
import type { CallOptions, Revision, StoredValue } from '../../contract/contract.ts'
import { ignoreUnsupported, notFound, queueNamed } from './dataset.ts'
import { text, textOrEmpty } from './field.ts'
import type { Operation } from './operation.ts'

/** A Troupe of this package. */
export type Opened = Pick<Troupe, 'cluster' | 'queue'>
type Named = { readonly entity: string }
type One = Named & { readonly id: string }

export interface EntityType extends Named {
  readonly stored: number
  readonly failedTimers: number
  readonly timerQueue?: string
}

/** An entity as its map has it. */
export interface FoundEntity extends One, Omit<StoredValue, 'receipt'> {}

export interface EntityHead {
  readonly id: string
  readonly version: number
  readonly revision: Revision
  readonly stateBytes: number
  readonly timerCount: number
}

export interface FoundTimer extends Pick<StoredTimer, 'handler' | 'cron'> {
  readonly name: string
  readonly hasFailed: boolean
  readonly at?: WallMillis
  readonly message?: string
  readonly attempts?: number
  /** The dead letter of the latest firing of a cron timer that has failed for good. */
  readonly failure?: { readonly message: string; readonly attempts: number }
}

export interface ShownEntity extends EntityHead {
  readonly timerQueue: string
  readonly timers: readonly (FoundTimer & { readonly input?: unknown })[]
  /** The stored state, before the `events`. */
  readonly state?: unknown
  readonly events?: readonly unknown[]
}

const MOST_TIMERS = 100
const ID = text('The id of the entity.')
const PLACED = text('The name of the definition, with `@` and its placement if it has one.')
const RUNNING = { entity: text('The name in the definition of the entity.'), id: ID }

export const LIST_ENTITY_TYPES: Operation<Opened, object, Promise<readonly EntityType[]>> = {
  summary: 'list the definitions that have stored entities',
  fields: {},
  call: async ({ cluster }, options) => {
    const [maps, queues] = await Promise.all([cluster.maps(options), cluster.queueStats(options)])
    return maps
      .filter(({ name }) => name.startsWith(ENTITY_PREFIX))
      .map(({ name, keys }) => {
        const entity = name.slice(ENTITY_PREFIX.length)
        const queue = queues.find((each) => each.name === definitionOf(entity).timers.name)
        return { entity, stored: keys, failedTimers: queue?.dead ?? 0, ...defined({ timerQueue: queue?.name }) }
      })
  },
}

export const LIST_ENTITIES: Operation<
  Opened,
  Named & { readonly prefix: string },
  AsyncIterable<FoundEntity>,
  { readonly after?: string | undefined }
> = {
  summary: 'list the entities of a definition in the order of their ids',
  fields: { entity: PLACED, prefix: textOrEmpty('Only ids with this prefix.') },
  async *call(troupe, { entity, prefix, after, ...options }) {
    checkBound('prefix', prefix)
    checkBound('after', after ?? '')
    const range = { from: after?.startsWith(prefix) === true ? after : prefix, until: endOfPrefix(prefix) }
    const scan = { ...options, reverse: false, limit: Number.POSITIVE_INFINITY }
    for await (const { key, value, revision } of storageOf(troupe).driver.maps.scan(
      definitionOf(entity).map,
      range,
      scan,
    )) {
      const record = unlessMalformed(() => decodeRecord(value))
      if (key !== after && (record === undefined || isPresent(record))) yield { entity, id: key, value, revision }
    }
  },
}

export const SHOW_ENTITY: Operation<
  Opened,
  One,
  Promise<ShownEntity>,
  { readonly payloads: boolean; readonly offset?: number }
> = {
  summary: 'show the state and the timers of an entity, without calling it',
  fields: { entity: PLACED, id: ID },
  call: async (troupe, { entity, id, payloads, offset = 0, ...options }) => {
    checkKey(id)
    const { driver, codec } = storageOf(troupe)
    const { map, timers: queue } = definitionOf(entity)
    const found = await driver.maps.get(map, id, options)
    if (found.value === undefined || !isPresent(decodeRecord(found.value)))
      throw notFound(`there is no entity '${entity}' with id '${id}'`)
    const record = decodeRecord(found.value)
    const own = [...record.timers].filter(([name]) => isOwnTimer(name)).slice(offset, offset + MOST_TIMERS)
    const timers = own.map(async ([name, timer]) => ({
      ...(await findTimer(troupe, { entity, id, name, timer }, options).catch(
        (error: unknown) => ignoreUnsupported(error) ?? storedTimer(name, timer),
      )),
      ...(await failureOf(troupe, { entity, id, name }, record, options)),
      ...(payloads && { input: codec.decode(timer.input) }),
    }))
    const head = { ...headOf({ ...found, id }), timers: await Promise.all(timers), timerQueue: queue.name }
    return payloads ? { ...head, ...contentOf(troupe, record) } : head
  },
}

export const CALL_ENTITY: Operation<
  Opened,
  One & { readonly handler: string },
  Promise<unknown>,
  { readonly input: readonly unknown[]; readonly isQuery: boolean }
> = {
  summary: 'call a handler or query of an entity, and answer when its changes are committed',
  fields: { ...RUNNING, handler: text('The name of the handler or query.') },
  call: (troupe, { entity, id, handler, input, isQuery, ...options }) =>
    entitiesByName(troupe)
      .call({ entity, id, handler, input, isQuery }, options)
      .catch((error: unknown) => {
        if (isTroupeError(error) || options.signal?.aborted === true) throw error
        throw handlerFailure(`'${handler}' of ${entity} '${id}'`, error)
      }),
}

export const DELETE_ENTITY: Operation<Opened, One, Promise<boolean>> = {
  summary: 'delete an entity with its timers',
  fields: RUNNING,
  call: (troupe, { entity, id, ...options }) => entitiesByName(troupe).delete(entity, id, options),
}

export function entitiesByName(troupe: Opened): EntitiesByName {
  return (troupe as Opened & WithEntitiesByName).entitiesByName()
}

export function headOf({ id, value, revision }: Omit<FoundEntity, 'entity'>): EntityHead {
  const { version, state, timers } = decodeRecord(value)
  return { id, version, revision, stateBytes: state.length, timerCount: [...timers.keys()].filter(isOwnTimer).length }
}

export function contentOf(troupe: Opened, record: EntityRecord): Pick<ShownEntity, 'state' | 'events'> {
  const { codec } = storageOf(troupe)
  const [state = record.state, ...events] = partsOf(record.state)
  return { state: codec.decode(state), ...(events.length > 0 && { events: events.map((one) => codec.decode(one)) }) }
}

/** Only the message of a timer has its time and its attempts. */
export async function findTimer(
  troupe: Opened,
  { entity, id, name, timer }: One & { readonly name: string; readonly timer: StoredTimer },
  options: CallOptions,
): Promise<FoundTimer> {
  // A timer gets its next slot when it fails for good.
  const deduplicate = timerIdOf(id, name, timer.slot - (timer.isDead ? 1 : 0))
  const found = await troupe.queue(queueNamed(definitionOf(entity).timers.name)).inspect({ deduplicate }, options)
  const message = found?.state === 'done' ? undefined : found
  const at = timer.isDead || message === undefined ? undefined : Math.round(message.dueAt)
  return { ...storedTimer(name, timer), ...defined({ at, message: message?.id, attempts: message?.attempts }) }
}

async function failureOf(
  troupe: Opened,
  place: One & { readonly name: string },
  { timers }: EntityRecord,
  options: CallOptions,
): Promise<Pick<FoundTimer, 'failure'>> {
  const timer = timers.get(failedName(place.name))
  const { message, attempts = 0 } =
    (timer && (await findTimer(troupe, { ...place, timer }, options).catch(ignoreUnsupported))) ?? {}
  return message === undefined ? {} : { failure: { message, attempts } }
}

/** Refuses the dead letter of a timer if its delivery would run no handler. Other dead letters pass. */
export async function checkTimerLetter(
  troupe: Opened,
  queue: string,
  letter: InspectedQueueMessage,
  options: CallOptions,
): Promise<void> {
  const [, entity] = /^troupe\/timer\/(.+?)(?:@troupe\/entity\/.*)?$/s.exec(queue) ?? []
  if (entity === undefined) return
  const due = letter.value as TimerMessage
  if (typeof due?.timer !== 'string' || !isOwnTimer(due.timer)) return
  const { value } = await storageOf(troupe).driver.maps.get(definitionOf(entity).map, letter.key, options)
  if (value !== undefined && firingName(decodeRecord(value).timers, due) !== undefined) return
  throw new TroupeError(
    'CONFLICT',
    `the timer '${due.timer}' was cleared, was set again, or has failed again since, so this dead letter would run nothing: remove it`,
  )
}

function storedTimer(name: string, { handler, cron, at, isDead = false }: StoredTimer): FoundTimer {
  return { name, handler, hasFailed: isDead, ...defined({ at, cron }) }
}

/** Returns a definition that only tells the names of the map and the queue. */
export function definitionOf(given: string): Pick<EntityDefinition, 'map' | 'timers'> {
  const { name, placement } = placeOf(given)
  return defineEntity(name, { state: () => null, handlers: {}, ...defined({ placement }) })
}

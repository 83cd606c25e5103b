/** Routes that list, read, write and watch maps. */

import { endOfPrefix } from '../../../api/data/key.ts'
import type { MapConflict } from '../../../api/data/map/eventual-map.ts'
import { withLifetime } from '../../../api/data/map/find-map.ts'
import type { MapChange } from '../../../api/data/map/map.ts'
import { eventualMap, handleOf, type KindMap, mapOfKind } from '../../../api/data/map/map-kind.ts'
import { followMap } from '../../../api/message/follow.ts'
import { defined } from '../../../base/argument.ts'
import { KIND, MAP, notFound, PAYLOADS } from '../../operation/dataset.ts'
import { flag, integer, optionalText } from '../../operation/field.ts'
import { CLEAR_MAP, DELETE_KEY, GET_KEY, PREFIX, SET_KEY, SETTLE_CONFLICT } from '../../operation/maps.ts'
import type { PlacedEvent } from '../http/stream.ts'
import type { JsonValue } from '../schema/answer/basic.ts'
import type { ConflictItem, EntryChange, EntryItem } from '../schema/answer/maps.ts'
import { entryItem, isEndless, listedItem, previewItem } from '../schema/entry.ts'
import { fromJson, toJson } from '../schema/json-value.ts'
import { VALUE_LIMIT } from '../schema/message.ts'
import { meantMap, readKey } from '../service/map-handle.ts'
import { isListed, listFields, PageBuilder, pageOf } from './list.ts'
import { routeOf, type Target } from './operation-route.ts'
import { resumed } from './resumed.ts'
import { type Routes, route } from './route.ts'
import { onMap, onTroupe } from './targets.ts'

const CONTEXT = optionalText(
  'Replaces only the values that this names: the `context` of a conflict. For eventually consistent maps.',
)
const RESUME = flag('Whether events have ids, and an event `reset` tells when the client lacks earlier changes.')
const KEYS = {
  prefix: PREFIX,
  after: optionalText('Only keys after this one: `next` of the previous page.'),
  limit: integer('The most keys to return.', 1, 1_000, 100),
}

const READER: Target<{ readonly map: typeof MAP; readonly kind: typeof KIND }, Pick<KindMap, 'get'>> = {
  ...onMap('read'),
  open: (services, call) => ({ get: (key) => readKey(services, call, key) }),
}

export const MAP_ROUTES: Routes = {
  'GET /api/maps': route({
    summary: 'List the maps that have keys.',
    access: { right: 'read', kind: 'map' },
    query: listFields('map', 'keys'),
    answer: async ({ troupe }, { query, options, may }) => {
      const all = (await troupe.cluster.maps(options)).map(({ name, ...facts }) => ({ map: name, ...facts }))
      return pageOf(
        all.filter(({ map }) => isListed(map, query.filter) && may('read', 'map', map)),
        query,
      )
    },
  }),
  'GET /api/map': route({
    summary: 'Tell which map a name means, and how programs define it.',
    access: { right: 'read', kind: 'map', name: 'map' },
    query: { map: MAP, kind: KIND },
    answer: async (services, call) => {
      const { name, ...facts } = await withLifetime(
        services.troupe,
        await meantMap(services, call, 'read'),
        call.options,
        true,
      )
      return { map: name, ...facts }
    },
  }),
  'GET /api/entries': route({
    summary: 'List the entries of a map in the order of their keys.',
    access: { right: 'read', kind: 'map', name: 'map' },
    query: { map: MAP, kind: KIND, ...KEYS, payloads: PAYLOADS, valueLimit: VALUE_LIMIT },
    answer: async (services, call) => {
      const { query, options } = call
      const { payloads, valueLimit } = query
      const map = mapOfKind(services.troupe, await meantMap(services, call, 'read'))
      return keysOf(
        query,
        (range) => map.scan({ ...options, ...range }),
        (entry) =>
          payloads && valueLimit !== undefined ? previewItem(entry, valueLimit) : listedItem(entry, payloads),
      )
    },
  }),
  'GET /api/conflicts': route({
    summary: 'List the keys of an eventually consistent map whose values are in conflict.',
    access: { right: 'read', kind: 'map', name: 'map' },
    query: { map: MAP, ...KEYS, payloads: PAYLOADS },
    answer: ({ troupe }, { query, options }) =>
      keysOf(
        query,
        (range) => eventualMap(troupe, query.map).conflicts({ ...options, ...range }),
        (conflict) => conflictItem(conflict, query.payloads),
      ),
  }),
  'PUT /api/conflict': routeOf(SETTLE_CONFLICT, onTroupe('write', 'map'), {
    note: 'The body is the value alone.',
    query: {
      context: optionalText('The `context` of the conflict. The request fails if the values have changed since.'),
    },
    body: (json) => fromJson(json as JsonValue),
    answer: async ({ perform, query: { context }, body }) => {
      const changed = await perform({ value: body, ...defined({ context }) })
      if (changed === 0) throw notFound('the key has no values in conflict')
      return { changed }
    },
  }),
  'GET /api/value': routeOf(GET_KEY, READER, {
    answer: async ({ perform, query: { key } }) => {
      const found = await perform()
      if (found !== undefined) return entryItem({ key, ...found }, true)
      throw notFound('the map has no such key')
    },
  }),
  'PUT /api/value': routeOf(SET_KEY, onMap('write', { open: mapOfKind }), {
    note: 'The body is the value alone.',
    query: { context: CONTEXT },
    body: (json) => fromJson(json as JsonValue),
    answer: async ({ perform, query: { context }, body }) => {
      const { revision } = await perform({ value: body, ...defined({ context }) })
      return { revision: `${revision}` }
    },
  }),
  'DELETE /api/value': routeOf(DELETE_KEY, onMap('write', { open: mapOfKind, needsTtl: false }), {
    query: { context: CONTEXT },
    answer: async ({ perform, query: { context } }) => ({
      changed: (await perform(defined({ context }))).existed ? 1 : 0,
    }),
  }),
  'POST /api/map/clear': routeOf(CLEAR_MAP, onMap('admin', { isCleared: true }), {
    answer: async ({ perform }) => ({ changed: await perform() }),
  }),
  'GET /api/watch': route({
    summary: 'Stream the changes of a map from now on, or after the event in the header `Last-Event-ID`.',
    access: { right: 'read', kind: 'map', name: 'map' },
    query: { map: MAP, kind: KIND, prefix: PREFIX, payloads: PAYLOADS, resume: RESUME },
    answer: async (services, call): Promise<AsyncIterable<EntryChange | PlacedEvent>> => {
      const { prefix = '', payloads, resume } = call.query
      const map = handleOf(services.troupe, await meantMap(services, call, 'read'))
      if (!resume && call.header('last-event-id') === undefined)
        return changes(map.watch({ prefix, signal: call.lasting }), payloads)
      const stream = [map.name, prefix]
      return resumed(services, call, { stream, follow: (to) => followMap(map, to, { prefix }), show: changeItem })
    },
  }),
}

interface KeysQuery {
  readonly prefix: string | undefined
  readonly after: string | undefined
  readonly limit: number
}

/** Returns a page of the items that `scan` yields in the order of their keys. */
async function keysOf<Found, Item extends Pick<EntryItem, 'key' | 'valueStart' | 'valueCharacters'>>(
  { prefix = '', after, limit }: KeysQuery,
  scan: (range: { readonly from: string; readonly until?: string; readonly limit: number }) => AsyncIterable<Found>,
  itemOf: (found: Found) => Item,
): Promise<{ readonly items: readonly Item[]; readonly next?: string }> {
  // The next possible key after the key `after` has one more character, the lowest one.
  const from = after === undefined || after < prefix ? prefix : `${after}\0`
  const page = new PageBuilder<Item>(limit)
  for await (const found of scan({ from, until: endOfPrefix(prefix), limit: limit + 1 })) {
    const last = page.items.at(-1)
    if (page.isFull && last !== undefined) return { items: page.items, next: last.key }
    const item = itemOf(found)
    // A cut value counts in full, because the server has read all of it.
    page.add(item, isEndless(item) ? Number.POSITIVE_INFINITY : item.valueCharacters)
  }
  return { items: page.items }
}

function conflictItem({ key, context, values }: MapConflict<unknown>, payloads: boolean): ConflictItem {
  return {
    key,
    context,
    values: values.map(({ writtenAt, path, isDeletion, value }) => ({
      writtenAt,
      isDeletion,
      ...(payloads && !isDeletion ? { path, value: toJson(value) } : {}),
    })),
  }
}

async function* changes(source: AsyncIterable<MapChange<unknown>>, payloads: boolean): AsyncGenerator<EntryChange> {
  for await (const change of source) yield changeItem(change, payloads)
}

function changeItem(change: MapChange<unknown>, payloads: boolean): EntryChange {
  return { type: change.type, ...entryItem(change, payloads && change.type === 'set') }
}

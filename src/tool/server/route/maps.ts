/** Routes that list, read, write and watch maps. */

import { endOfPrefix } from '../../../api/data/key.ts'
import type { MapConflict } from '../../../api/data/map/eventual-map.ts'
import { withLifetime } from '../../../api/data/map/find-map.ts'
import type { MapChange } from '../../../api/data/map/map.ts'
import { type KindMap, mapOfKind } from '../../../api/data/map/map-kind.ts'
import { followMap } from '../../../api/message/follow.ts'
import { storageOf } from '../../../api/runtime/open-troupe.ts'
import { defined } from '../../../base/argument.ts'
import { KIND, MAP, notFound, PAYLOADS } from '../../operation/dataset.ts'
import { flag, integer, optionalText } from '../../operation/field.ts'
import {
  CLEAR_MAP,
  DELETE_KEY,
  GET_KEY,
  LIST_CONFLICTS,
  LIST_MAPS,
  SCAN_MAP,
  SET_KEY,
  SETTLE_CONFLICT,
  WATCH_MAP,
} from '../../operation/maps.ts'
import type { PlacedEvent } from '../http/stream.ts'
import type { JsonValue } from '../schema/answer/basic.ts'
import type { ConflictItem, EntryChange, EntryItem } from '../schema/answer/maps.ts'
import { entryItem, isEndless, listedItem, previewItem } from '../schema/entry.ts'
import { fromJson, toJson } from '../schema/json-value.ts'
import { VALUE_LIMIT } from '../schema/message.ts'
import { meantMap, readKey } from '../service/map-handle.ts'
import { checkContext, IF_CONTEXT } from './context.ts'
import { listed, listFields, sortedSlice } from './list.ts'
import { routeOf, type Target } from './operation-route.ts'
import { pageOf } from './page.ts'
import { resumed } from './resumed.ts'
import { type Routes, route } from './route.ts'
import { onAll, onMap, onTroupe } from './targets.ts'

const CONTEXT = optionalText(
  'Replaces only the values that this names: the `context` of a conflict. For eventually consistent maps.',
)
const RESUME = flag('Whether events have ids, and an event `reset` tells when the client lacks earlier changes.')
const KEYS = {
  after: optionalText('Only keys after this one: `next` of the previous page.'),
  limit: integer('The most keys to return.', 1, 1_000, 100),
}

const READER: Target<{ readonly map: typeof MAP; readonly kind: typeof KIND }, Pick<KindMap, 'get'>> = {
  ...onMap('read'),
  open: (services, call) => ({ get: (key) => readKey(services, call, key) }),
}

export const MAP_ROUTES: Routes = {
  'GET /api/maps': routeOf(LIST_MAPS, onAll('map'), {
    query: listFields('map', 'keys'),
    answer: async (call, { troupe }) => {
      const maps = await call.perform()
      const feeds = (await storageOf(troupe).driver.maps.feeds?.(call.options)) ?? []
      const feedOf = new Map(feeds.map(({ name, kind, target }) => [name, { kind, target }]))
      const items = listed('map', maps, call).map(({ name, ...facts }) => ({
        map: name,
        ...facts,
        ...defined({ feed: facts.kind === 'strong' ? feedOf.get(name) : undefined }),
      }))
      return sortedSlice(items, call.query)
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
  'GET /api/entries': routeOf(SCAN_MAP, onMap('read', { open: mapOfKind }), {
    query: { ...KEYS, payloads: PAYLOADS, valueLimit: VALUE_LIMIT },
    answer: ({ perform, query: { payloads, valueLimit, ...keys } }) =>
      keysOf(keys, perform, (entry) =>
        payloads && valueLimit !== undefined ? previewItem(entry, valueLimit) : listedItem(entry, payloads),
      ),
  }),
  'GET /api/conflicts': routeOf(LIST_CONFLICTS, onTroupe('read', 'map'), {
    query: { ...KEYS, payloads: PAYLOADS },
    answer: ({ perform, query }) => keysOf(query, perform, (conflict) => conflictItem(conflict, query.payloads)),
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
      if (found !== undefined) return { ...entryItem({ key, ...found }, true), ...defined({ context: found.context }) }
      throw notFound('the map has no such key')
    },
  }),
  'PUT /api/value': routeOf(SET_KEY, onMap('write', { open: mapOfKind }), {
    note: 'The body is the value alone.',
    query: { context: CONTEXT, ifContext: IF_CONTEXT },
    body: (json) => fromJson(json as JsonValue),
    answer: async ({ perform, subject, query, body, options }) => {
      const context = (await checkContext(subject, query, options)) ?? query.context
      const { revision } = await perform({ value: body, ...defined({ context }) })
      return { revision: `${revision}` }
    },
  }),
  'DELETE /api/value': routeOf(DELETE_KEY, onMap('write', { open: mapOfKind, needsTtl: false, isDeleted: true }), {
    query: { context: CONTEXT, ifContext: IF_CONTEXT },
    answer: async ({ perform, subject, query, options }) => {
      const context = (await checkContext(subject, query, options)) ?? query.context
      return { changed: (await perform(defined({ context }))).existed ? 1 : 0 }
    },
  }),
  'POST /api/map/clear': routeOf(CLEAR_MAP, onMap('admin', { isCleared: true }), {
    answer: async ({ perform }, { mapNames }) => ({ changed: await perform().finally(() => mapNames.forget()) }),
  }),
  'GET /api/watch': routeOf(WATCH_MAP, onMap('read'), {
    note: 'The stream begins now, or after the event in the header `Last-Event-ID`.',
    query: { payloads: PAYLOADS, resume: RESUME },
    answer: async (call, services): Promise<AsyncIterable<EntryChange | PlacedEvent>> => {
      const { subject: map, perform } = call
      const { prefix = '', payloads, resume } = call.query
      if (!resume && call.header('last-event-id') === undefined)
        return changes(perform({ signal: call.lasting() }), payloads)
      const stream = [map.name, prefix]
      return resumed(services, call, {
        handle: map,
        stream,
        follow: (to) => followMap(map, to, { prefix }),
        show: changeItem,
      })
    },
  }),
}

interface KeysQuery {
  readonly prefix?: string | undefined
  readonly after: string | undefined
  readonly limit: number
}

/** Returns a page of the items that `scan` yields in the order of their keys. */
function keysOf<
  Found extends { readonly key: string },
  Item extends Pick<EntryItem, 'key' | 'valueStart' | 'valueCharacters'>,
>(
  { prefix = '', after, limit }: KeysQuery,
  scan: (range: { prefix: undefined; from: string; until: string; limit: number }) => AsyncIterable<Found>,
  itemOf: (found: Found) => Item,
): Promise<{ readonly items: readonly Item[]; readonly next?: string }> {
  // The next possible key after the key `after` has one more character, the lowest one.
  const from = after === undefined || after < prefix ? prefix : `${after}\0`
  return pageOf(scan({ prefix: undefined, from, until: endOfPrefix(prefix), limit: limit + 1 }), {
    limit,
    itemOf,
    cursorOf: ({ key }) => key,
    // A cut value counts in full, because the server has read all of it.
    hiddenIn: (item) => (isEndless(item) ? Number.POSITIVE_INFINITY : (item.valueCharacters ?? 0)),
  })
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

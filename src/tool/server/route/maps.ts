/** Routes that list, read, write and watch maps. */

import { endOfPrefix } from '../../../api/data/key.ts'
import type { MapConflict } from '../../../api/data/map/eventual-map.ts'
import { withLifetime } from '../../../api/data/map/find-map.ts'
import type { MapChange } from '../../../api/data/map/map.ts'
import { eventualMap, mapOfKind, settleConflict } from '../../../api/data/map/map-kind.ts'
import { followMap } from '../../../api/message/follow.ts'
import { defined } from '../../../base/argument.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import type { PlacedEvent } from '../http/stream.ts'
import type { JsonValue } from '../schema/answer/basic.ts'
import type { ConflictItem, EntryChange } from '../schema/answer/maps.ts'
import { entryItem, listedItem } from '../schema/entry.ts'
import { flag, integer, optionalText, textOrEmpty } from '../schema/field.ts'
import { fromJson, toJson } from '../schema/json-value.ts'
import { KIND, MAP, notFound, PAYLOADS } from '../service/dataset.ts'
import { meantMap, readKey, requestedMap } from '../service/map-handle.ts'
import { EXPIRY, IF_REVISION, KEY } from './key.ts'
import { isListed, listFields, PageBuilder, pageOf } from './list.ts'
import { resumed } from './resumed.ts'
import { type Call, type Routes, route } from './route.ts'

const PREFIX = textOrEmpty('Only keys with this prefix.')
const CONTEXT = optionalText(
  'Replaces only the values that this names: the `context` of a conflict. For eventually consistent maps.',
)
const RESUME = flag('Whether events have ids, and an event `reset` tells when the client lacks earlier changes.')
const KEYS = {
  prefix: PREFIX,
  after: optionalText('Only keys after this one: `next` of the previous page.'),
  limit: integer('The most keys to return.', 1, 1_000, 100),
}

export const MAP_ROUTES: Routes = {
  'GET /api/maps': route({
    summary: 'Lists the maps that have keys.',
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
    summary: 'Tells which map a name means, and how programs define it.',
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
    summary: 'Lists the entries of a map in the order of their keys.',
    access: { right: 'read', kind: 'map', name: 'map' },
    query: { map: MAP, kind: KIND, ...KEYS, payloads: PAYLOADS },
    answer: async (services, call) => {
      const { query, options } = call
      const map = mapOfKind(services.troupe, await meantMap(services, call, 'read'))
      return keysOf(
        query,
        (range) => map.scan({ ...options, ...range }),
        (entry) => listedItem(entry, query.payloads),
      )
    },
  }),
  'GET /api/conflicts': route({
    summary: 'Lists the keys of an eventually consistent map whose values are in conflict.',
    access: { right: 'read', kind: 'map', name: 'map' },
    query: { map: MAP, ...KEYS, payloads: PAYLOADS },
    answer: ({ troupe }, { query, options }) =>
      keysOf(
        query,
        (range) => eventualMap(troupe, query.map).conflicts({ ...options, ...range }),
        (conflict) => conflictItem(conflict, query.payloads),
      ),
  }),
  'PUT /api/conflict': route({
    summary:
      'Replaces the values of a key that are in conflict, also within a `crdt` value. The body is the value alone.',
    access: { right: 'write', kind: 'map', name: 'map' },
    query: {
      map: MAP,
      key: KEY,
      path: optionalText('The `path` of the values, if the key has conflicts at several.'),
      context: optionalText('The `context` of the conflict. The request fails if the values have changed since.'),
    },
    body: (json) => fromJson(json as JsonValue),
    isAction: true,
    answer: async ({ troupe }, { query, body, options }) => {
      const changed = await settleConflict(troupe, { ...query, value: body }, options)
      if (changed === 0) throw notFound('the key has no values in conflict')
      return { changed }
    },
  }),
  'GET /api/value': route({
    summary: 'Reads a key.',
    access: { right: 'read', kind: 'map', name: 'map' },
    query: { map: MAP, kind: KIND, key: KEY },
    answer: async (services, call) => {
      const { key } = call.query
      const found = await readKey(services, call, key)
      if (found !== undefined) return entryItem({ key, ...found }, true)
      throw notFound('the map has no such key')
    },
  }),
  'PUT /api/value': route({
    summary: 'Writes a key. The body is the value alone.',
    access: { right: 'write', kind: 'map', name: 'map' },
    query: { map: MAP, kind: KIND, key: KEY, ifRevision: IF_REVISION, context: CONTEXT, ...EXPIRY },
    body: (json) => fromJson(json as JsonValue),
    isAction: true,
    answer: async (services, call) => {
      const { query, body } = call
      const { revision } = await mapOfKind(services.troupe, await meantMap(services, call, 'write')).set(
        query.key,
        body,
        writeOptions(call),
      )
      return { revision: `${revision}` }
    },
  }),
  'DELETE /api/value': route({
    summary: 'Deletes a key.',
    access: { right: 'write', kind: 'map', name: 'map' },
    query: { map: MAP, kind: KIND, key: KEY, ifRevision: IF_REVISION, context: CONTEXT },
    isAction: true,
    answer: async (services, call) => {
      const { query } = call
      const map = await meantMap(services, { ...call, needsTtl: false }, 'write')
      const { existed } = await mapOfKind(services.troupe, map).delete(query.key, writeOptions(call))
      return { changed: existed ? 1 : 0 }
    },
  }),
  'POST /api/map/clear': route({
    summary: 'Deletes a map with all its keys.',
    access: { right: 'admin', kind: 'map', name: 'map' },
    query: { map: MAP, kind: KIND },
    isAction: true,
    answer: async (services, call) => ({
      changed: await (await requestedMap(services, { ...call, isCleared: true }, 'admin')).clear(call.options),
    }),
  }),
  'GET /api/watch': route({
    summary: 'Streams the changes of a map from now on, or after the event in the header `Last-Event-ID`.',
    access: { right: 'read', kind: 'map', name: 'map' },
    query: { map: MAP, kind: KIND, prefix: PREFIX, payloads: PAYLOADS, resume: RESUME },
    answer: async (services, call): Promise<AsyncIterable<EntryChange | PlacedEvent>> => {
      const { prefix, payloads, resume } = call.query
      const map = await requestedMap(services, call, 'read')
      if (!resume && call.header('last-event-id') === undefined)
        return changes(map.watch({ prefix, signal: call.lasting }), payloads)
      return resumed(services.ports, call, { follow: (client) => followMap(map, client, { prefix }), show: changeItem })
    },
  }),
}

interface KeysQuery {
  readonly prefix: string
  readonly after: string | undefined
  readonly limit: number
}

/** Returns a page of the items that `scan` yields in the order of their keys. */
async function keysOf<Found, Item extends { readonly key: string }>(
  { prefix, after, limit }: KeysQuery,
  scan: (range: { readonly from: string; readonly until?: string; readonly limit: number }) => AsyncIterable<Found>,
  itemOf: (found: Found) => Item,
): Promise<{ readonly items: readonly Item[]; readonly next?: string }> {
  // The next possible key after the key `after` has one more character, the lowest one.
  const from = after === undefined || after < prefix ? prefix : `${after}\0`
  const page = new PageBuilder<Item>(limit)
  for await (const found of scan({ from, until: endOfPrefix(prefix), limit: limit + 1 })) {
    const last = page.items.at(-1)
    if (page.isFull && last !== undefined) return { items: page.items, next: last.key }
    page.add(itemOf(found))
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

/** Adds the condition and the expiry of a write to its options. A map refuses an option that its kind does not have. */
function writeOptions({
  query,
  options,
}: Call<Partial<Record<'ifRevision' | 'context' | 'ttl' | 'keepTtl', unknown>>, unknown>): CallOptions {
  const { ifRevision, context, ttl, keepTtl } = query
  return { ...options, ...defined({ ifRevision, context, ttl, keepTtl }) }
}

/** Routes that read and change a key in one step, or that take many keys. */

import { defined, refuseUnknownOptions } from '../../../base/argument.ts'
import { MANY_KEYS_LIMIT } from '../../../base/limit.ts'
import type { JsonValue } from '../schema/answer/basic.ts'
import { foundItem, readItems } from '../schema/entry.ts'
import { type Field, optionalInteger, required } from '../schema/field.ts'
import { fromJson } from '../schema/json-value.ts'
import { KIND, MAP } from '../service/dataset.ts'
import { requestedMap } from '../service/map-handle.ts'
import { listOf } from './batch.ts'
import { EXPIRY, IF_REVISION, KEY, ttlField } from './key.ts'
import { members, type Routes, route } from './route.ts'
import { sentValue } from './sent.ts'

const WRITE = { right: 'write', kind: 'map', name: 'map' } as const
/** The answers of these routes show a value. */
const READ_AND_WRITE = { ...WRITE, alsoReads: true } as const
const ENTRY_MEMBERS: ReadonlySet<string> = new Set(['key', 'value'])

export const VALUE_ROUTES: Routes = {
  'POST /api/value/touch': route({
    summary: 'Gives a key a new time to live, and leaves its value as it is.',
    access: WRITE,
    query: {
      map: MAP,
      kind: KIND,
      key: KEY,
      ttl: required(ttlField('The key expires this many milliseconds from now, or `never`.')),
      ifRevision: IF_REVISION,
    },
    isAction: true,
    answer: async (services, call) => {
      const { key, ttl, ifRevision } = call.query
      const map = await requestedMap(services, call, 'write')
      const { existed, revision } = await map.touch(key, ttl, { ...call.options, ...defined({ ifRevision }) })
      return existed ? { changed: 1, revision: `${revision ?? 0}` } : { changed: 0, revision: '0' }
    },
  }),
  'POST /api/value/increment': route({
    summary: 'Adds an integer to the value of a key, which counts as 0 if it is absent.',
    access: READ_AND_WRITE,
    query: {
      map: MAP,
      kind: KIND,
      key: KEY,
      by: signed('The number to add, which may be negative. Default: 1.'),
      min: signed('The lowest sum. A lower one fails with `CONFLICT`, and `details.value` is the present count.'),
      max: signed('The highest sum. A higher one fails in the same way.'),
      ttl: ttlField('The time to live of a key that the request creates. A present key keeps its own.'),
    },
    isAction: true,
    answer: async (services, call) => {
      const { key, by, min, max, ttl } = call.query
      const map = await requestedMap(services, call, 'write', 'read')
      return foundItem(key, await map.increment(key, by, { ...call.options, ...defined({ min, max, ttl }) }))
    },
  }),
  'POST /api/value/get-and-set': route({
    summary: 'Writes a key, and answers with the entry that it has replaced. The body is the value alone.',
    access: READ_AND_WRITE,
    query: { map: MAP, kind: KIND, key: KEY, ifRevision: IF_REVISION, ...EXPIRY },
    body: (json) => fromJson(json as JsonValue),
    isAction: true,
    answer: async (services, call) => {
      const { key, ifRevision, ttl, keepTtl } = call.query
      const options = { ...call.options, ...defined({ ifRevision, ttl, keepTtl }) }
      return foundItem(
        key,
        await (await requestedMap(services, call, 'write', 'read')).getAndSet(key, call.body, options),
      )
    },
  }),
  'POST /api/value/get-and-delete': route({
    summary: 'Deletes a key, and answers with its entry. Only one request gets each entry.',
    access: READ_AND_WRITE,
    query: { map: MAP, kind: KIND, key: KEY, ifRevision: IF_REVISION },
    isAction: true,
    answer: async (services, call) => {
      const { key, ifRevision } = call.query
      const options = { ...call.options, ...defined({ ifRevision }) }
      const map = await requestedMap(services, { ...call, needsTtl: false }, 'write', 'read')
      return foundItem(key, await map.getAndDelete(key, options))
    },
  }),
  'POST /api/values/get': route({
    summary: 'Reads many keys. Each key is a read of its own.',
    access: { ...WRITE, right: 'read' },
    query: { map: MAP, kind: KIND },
    body: (json) => listOf('keys', members<'POST /api/values/get'>('keys')(json).keys, MANY_KEYS_LIMIT),
    answer: async (services, call) => {
      const map = await requestedMap(services, call, 'read')
      const items = await readItems(call.body, async (keys) => {
        const found = await map.getMany(keys, call.options)
        return keys.map((key, at) => foundItem(key, found[at]))
      })
      return { items }
    },
  }),
  'POST /api/values/set': route({
    summary: 'Writes many keys. Each key is a write of its own.',
    access: WRITE,
    query: { map: MAP, kind: KIND, ...EXPIRY },
    body: (json) => listOf('entries', members<'POST /api/values/set'>('entries')(json).entries, MANY_KEYS_LIMIT),
    isAction: true,
    answer: async (services, call) => {
      const { ttl, keepTtl } = call.query
      const entries = call.body.map((entry) => {
        refuseUnknownOptions('each of the `entries`', entry, ENTRY_MEMBERS)
        return [entry.key, sentValue(entry, 'each of the `entries`')] as const
      })
      await (await requestedMap(services, call, 'write')).setMany(entries, {
        ...call.options,
        ...defined({ ttl, keepTtl }),
      })
      return { changed: entries.length }
    },
  }),
  'POST /api/values/delete': route({
    summary: 'Deletes many keys. Each key is a write of its own.',
    access: WRITE,
    query: { map: MAP, kind: KIND },
    body: (json) => listOf('keys', members<'POST /api/values/delete'>('keys')(json).keys, MANY_KEYS_LIMIT),
    isAction: true,
    answer: async (services, call) => ({
      changed: await (await requestedMap(services, { ...call, needsTtl: false }, 'write')).deleteMany(
        call.body,
        call.options,
      ),
    }),
  }),
}

function signed(help: string): Field<number | undefined> {
  return optionalInteger(help, -Number.MAX_SAFE_INTEGER)
}

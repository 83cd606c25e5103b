/** Routes that read and change a key in one step, or that take many keys. */

import { refuseUnknownOptions } from '../../../base/argument.ts'
import { MANY_KEYS_LIMIT } from '../../../base/limit.ts'
import {
  DELETE_MANY,
  GET_AND_DELETE,
  GET_AND_SET,
  GET_MANY,
  INCREMENT,
  SET_MANY,
  TOUCH_KEY,
} from '../../operation/maps.ts'
import type { JsonValue } from '../schema/answer/basic.ts'
import { foundItem, readItems } from '../schema/entry.ts'
import { fromJson } from '../schema/json-value.ts'
import { keysIn, listOf } from './batch.ts'
import { checkContext, IF_CONTEXT } from './context.ts'
import { routeOf } from './operation-route.ts'
import { members, type Routes } from './route.ts'
import { sentValue } from './sent.ts'
import { onMap } from './targets.ts'

const ENTRY_MEMBERS: ReadonlySet<string> = new Set(['key', 'value'])

export const VALUE_ROUTES: Routes = {
  'POST /api/value/touch': routeOf(TOUCH_KEY, onMap('write'), {
    query: { ifContext: IF_CONTEXT },
    answer: async ({ perform, subject, query, options }) => {
      await checkContext(subject, query, options)
      const { existed, revision } = await perform()
      return existed ? { changed: 1, revision: `${revision}` } : { changed: 0, revision: '0' }
    },
  }),
  'POST /api/value/increment': routeOf(INCREMENT, onMap('write', { alsoReads: true }), {
    note: 'An absent key counts as 0. After `CONFLICT`, `details.value` is the present count.',
    answer: async ({ perform, query }) => foundItem(query.key, await perform()),
  }),
  'POST /api/value/get-and-set': routeOf(GET_AND_SET, onMap('write', { alsoReads: true }), {
    note: 'The body is the value alone.',
    body: (json) => fromJson(json as JsonValue),
    answer: async ({ perform, query, body }) => foundItem(query.key, await perform({ value: body })),
  }),
  'POST /api/value/get-and-delete': routeOf(GET_AND_DELETE, onMap('write', { alsoReads: true, needsTtl: false }), {
    note: 'Only one request gets each entry.',
    answer: async ({ perform, query }) => foundItem(query.key, await perform()),
  }),
  'POST /api/values/get': routeOf(GET_MANY, onMap('read'), {
    note: 'Each key is a read of its own.',
    body: (json) => listOf('keys', members<'POST /api/values/get'>('keys')(json).keys, MANY_KEYS_LIMIT),
    answer: async ({ perform, body }) => ({
      items: await readItems(body, async (keys) => {
        const found = await perform({ keys })
        return keys.map((key, at) => foundItem(key, found[at]))
      }),
    }),
  }),
  'POST /api/values/set': routeOf(SET_MANY, onMap('write'), {
    note: 'Each key is a write of its own.',
    body: (json) => listOf('entries', members<'POST /api/values/set'>('entries')(json).entries, MANY_KEYS_LIMIT),
    keys: keysIn,
    answer: async ({ perform, body }) => {
      const entries = body.map((entry) => {
        refuseUnknownOptions('each of the `entries`', entry, ENTRY_MEMBERS)
        return [entry.key, sentValue(entry, 'each of the `entries`')] as const
      })
      await perform({ entries })
      return { changed: entries.length }
    },
  }),
  'POST /api/values/delete': routeOf(DELETE_MANY, onMap('write', { needsTtl: false }), {
    note: 'Each key is a write of its own.',
    body: (json) => listOf('keys', members<'POST /api/values/delete'>('keys')(json).keys, MANY_KEYS_LIMIT),
    keys: (keys) => keys,
    answer: async ({ perform, body: keys }) => ({ changed: await perform({ keys }) }),
  }),
}

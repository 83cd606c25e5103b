/** Lists the operations of maps: how a program, an HTTP client and the command line run each, and what must follow. */

import { defineMap, type MapDefinition, type TroupeMap } from '../../src/api/data/map/map.ts'
import { defineQueue } from '../../src/api/message/queue.ts'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import { defineEntity } from '../../src/entry/index.ts'

/** The value of the key before each operation, and the value that operations write. */
export const OLD = 41
const NEW = 42
const HOUR = 3_600_000

/** A map of any kind with the type of a strong one, as in a program without types. */
export interface Subject {
  readonly troupe: Troupe
  readonly name: string
  readonly options: object
  readonly definition: MapDefinition<number>
  readonly map: TroupeMap<number>
  /** A key that only this run uses. No other key begins with it. */
  readonly key: string
  readonly revision: bigint
  readonly pause: (ms: number) => Promise<void>
}

export interface Operation {
  readonly name: string
  readonly library: (subject: Subject) => Promise<unknown>
  /** The request. MAP, KEY and REVISION stand for those of the subject, also in `body` and `command`. */
  readonly http?: string
  readonly body?: unknown
  readonly command?: string
  /** Whether the key expires before the operation, on kinds that have expiry. */
  readonly isTimed?: true
  /** Runs while a watch waits for its first change. */
  readonly meanwhile?: (subject: Subject) => Promise<unknown>
  /** The result as JSON must match this. */
  readonly shows?: RegExp
  /** The key afterwards. Default: as it was. */
  readonly leaves?: { readonly value: number; readonly expires?: true } | 'absent'
}

const READ = { shows: /"value":41\b/ } as const
const WRITTEN = { leaves: { value: NEW } } as const
const TIMED = { leaves: { value: NEW, expires: true } } as const
const GONE = { leaves: 'absent' } as const
const VALUE = '/api/value?map=MAP&key=KEY'
const SET = `map set MAP KEY ${NEW} --json-value`
const WATCH = {
  library: ({ map, key }: Subject) => first(map.watch({ prefix: key })),
  http: 'GET /api/watch?map=MAP&prefix=KEY&payloads=true',
  command: 'map watch MAP --prefix KEY --limit 1',
}
const TRANSACTION = {
  get: [{ map: 'MAP', key: 'KEY' }],
  set: [
    { map: 'MAP', key: 'KEY', value: NEW },
    { map: 'others', key: 'other', value: NEW },
  ],
}

/** Writes the key of any map for its caller. */
export const WRITER = defineEntity('writer', {
  state: () => 0,
  handlers: {
    write: (self, name: string, options: object, key: string) => self.set(defineMap(name, options), key, NEW),
  },
})

export const OPERATIONS: readonly Operation[] = [
  { name: '`get`', library: ({ map, key }) => map.get(key), http: `GET ${VALUE}`, command: 'map get MAP KEY', ...READ },
  {
    name: '`get` with `read`',
    library: ({ map, key }) => map.get(key, { read: 'local' }),
    command: 'map get MAP KEY --read local',
    ...READ,
  },
  { name: '`set`', library: ({ map, key }) => map.set(key, NEW), http: `PUT ${VALUE}`, body: NEW, command: SET, ...WRITTEN },
  {
    name: '`set` with `ifRevision`',
    library: ({ map, key, revision }) => map.set(key, NEW, { ifRevision: revision }),
    http: `PUT ${VALUE}&ifRevision=REVISION`,
    body: NEW,
    command: `${SET} --if-revision REVISION`,
    ...WRITTEN,
  },
  { name: '`set` with `ack`', library: ({ map, key }) => map.set(key, NEW, { ack: 'all' }), ...WRITTEN },
  { name: '`set` with `fence`', library: fenced, shows: /FENCED/, ...WRITTEN },
  {
    name: '`set` with `ttl`',
    library: ({ map, key }) => map.set(key, NEW, { ttl: HOUR }),
    http: `PUT ${VALUE}&ttl=${HOUR}`,
    body: NEW,
    command: `${SET} --ttl 1h`,
    ...TIMED,
  },
  {
    name: '`set` with `keepTtl`',
    isTimed: true,
    library: ({ map, key }) => map.set(key, NEW, { keepTtl: true }),
    http: `PUT ${VALUE}&keepTtl=true`,
    body: NEW,
    command: `${SET} --keep-ttl`,
    ...TIMED,
  },
  {
    name: '`touch`',
    library: ({ map, key }) => map.touch(key, HOUR),
    http: `POST /api/value/touch?map=MAP&key=KEY&ttl=${HOUR}`,
    command: 'map touch MAP KEY --ttl 1h',
    leaves: { value: OLD, expires: true },
  },
  {
    name: '`delete`',
    library: ({ map, key }) => map.delete(key),
    http: `DELETE ${VALUE}`,
    command: 'map delete MAP KEY',
    ...GONE,
  },
  { name: '`update`', library: ({ map, key }) => map.update(key, (old = 0) => old + 1), ...WRITTEN },
  {
    name: '`increment`',
    library: ({ map, key }) => map.increment(key),
    http: 'POST /api/value/increment?map=MAP&key=KEY',
    command: 'map increment MAP KEY',
    shows: /"value":42\b/,
    ...WRITTEN,
  },
  {
    name: '`getAndSet`',
    library: ({ map, key }) => map.getAndSet(key, NEW),
    http: 'POST /api/value/get-and-set?map=MAP&key=KEY',
    body: NEW,
    command: `map get-and-set MAP KEY ${NEW} --json-value`,
    ...READ,
    ...WRITTEN,
  },
  {
    name: '`getAndDelete`',
    library: ({ map, key }) => map.getAndDelete(key),
    http: 'POST /api/value/get-and-delete?map=MAP&key=KEY',
    command: 'map get-and-delete MAP KEY',
    ...READ,
    ...GONE,
  },
  {
    name: '`getMany`',
    library: ({ map, key }) => map.getMany([key]),
    http: 'POST /api/values/get?map=MAP',
    body: { keys: ['KEY'] },
    command: 'map get-many MAP KEY',
    ...READ,
  },
  {
    name: '`setMany`',
    library: ({ map, key }) => map.setMany([[key, NEW]]),
    http: 'POST /api/values/set?map=MAP',
    body: { entries: [{ key: 'KEY', value: NEW }] },
    command: `map set-many MAP KEY ${NEW} --json-value`,
    ...WRITTEN,
  },
  {
    name: '`deleteMany`',
    library: ({ map, key }) => map.deleteMany([key]),
    http: 'POST /api/values/delete?map=MAP',
    body: { keys: ['KEY'] },
    command: 'map delete-many MAP KEY',
    ...GONE,
  },
  { name: '`remember`', library: ({ map, key }) => map.remember(`${key}new`, () => NEW), shows: /^42$/ },
  {
    name: '`scan`',
    library: ({ map, key }) => first(map.scan({ prefix: key })),
    http: 'GET /api/entries?map=MAP&prefix=KEY&payloads=true',
    command: 'map scan MAP --prefix KEY',
    ...READ,
  },
  {
    name: '`scan` with `reverse`',
    library: ({ map, key }) => first(map.scan({ prefix: key, reverse: true })),
    command: 'map scan MAP --prefix KEY --reverse',
    ...READ,
  },
  { name: '`watch`', ...WATCH, meanwhile: ({ map, key }) => map.set(key, NEW), shows: /"value":42\b/, ...WRITTEN },
  {
    name: "`watch` gets `'expired'`",
    ...WATCH,
    isTimed: true,
    meanwhile: ({ pause }) => pause(2000),
    shows: /"type":"expired"/,
    ...GONE,
  },
  {
    name: '`watch` with `from`',
    library: ({ map, key, revision }) => first(map.watch({ prefix: key, from: revision })),
    command: `${WATCH.command} --from REVISION`,
    meanwhile: ({ map, key }) => map.set(key, NEW),
    shows: /"value":42\b/,
    ...WRITTEN,
  },
  {
    name: '`clear`',
    library: ({ map }) => map.clear(),
    http: 'POST /api/map/clear?map=FULL&kind=KIND',
    command: 'map clear FULL --kind KIND --yes',
    ...GONE,
  },
  {
    name: '`troupe.transaction`',
    library: ({ troupe, definition, key }) =>
      troupe.transaction(async (t) => {
        const value = await t.get(definition, key)
        t.set(definition, key, NEW)
        t.set(defineMap('others'), 'other', NEW)
        return { value }
      }),
    http: 'POST /api/transaction',
    body: TRANSACTION,
    command: `transaction ${JSON.stringify(TRANSACTION)}`,
    ...READ,
    ...WRITTEN,
  },
  { name: '`set` in the handler of a message', library: inHandler, ...WRITTEN },
  {
    name: '`set` in the handler of an entity',
    library: ({ troupe, name, options, key }) => troupe.entity(WRITER, 'one').write(name, options, key),
    ...WRITTEN,
  },
  { name: '`lease.set`', library: leased, shows: /"value":42\b/, ...GONE },
  { name: '`defineMap` with `ttl`', library: (subject) => withOption(subject, { ttl: HOUR }).set(subject.key, NEW), ...TIMED },
  { name: '`defineMap` with `limit`', library: limited, ...GONE },
  { name: '`defineMap` with `cache`', library: cached, shows: /"value":42\b.*"cache/, ...WRITTEN },
]

async function first<Item>(items: AsyncIterable<Item>): Promise<Item | undefined> {
  for await (const item of items) return item
  return undefined
}

function withOption({ troupe, name, options }: Subject, option: object): TroupeMap<number> {
  return troupe.map(defineMap<number>(name, { ...options, ...option }))
}

/** Writes with a lock, and resolves with the error of a later write by its former holder. */
async function fenced({ troupe, map, key }: Subject): Promise<unknown> {
  const former = await troupe.withLock(key, async ({ name, token }) => ({ name, token }))
  await troupe.withLock(key, (fence) => map.set(key, NEW, { fence }))
  return map.set(key, 0, { fence: former }).catch((error: { code: string }) => error.code)
}

async function inHandler({ troupe, definition, key }: Subject): Promise<void> {
  const queue = troupe.queue(defineQueue<null>(`jobs/${key}`, { maxAttempts: 1 }))
  let refusal: unknown
  const worker = queue.work((_, context) => {
    try {
      context.set(definition, key, NEW)
    } catch (error) {
      refusal = error
    }
    context.result(null)
  })
  await queue.request(null)
  await worker.close()
  if (refusal !== undefined) throw refusal
}

/** Resolves with the entry while its lease lasts. */
async function leased({ troupe, definition, map, key, pause }: Subject): Promise<unknown> {
  const lease = await troupe.lease()
  try {
    await lease.set(definition, key, NEW)
    return await map.get(key)
  } finally {
    await lease.end()
    await pause(500)
  }
}

/** Resolves with an entry from the program's cache, after another handle has changed the key. */
async function cached(subject: Subject): Promise<unknown> {
  const { map, key, pause } = subject
  const cache = withOption(subject, { cache: true })
  const readTwice = async (): Promise<unknown> => {
    await cache.get(key)
    await pause(200)
    return cache.get(key)
  }
  await readTwice()
  await map.set(key, NEW)
  return readTwice()
}

/** Writes so many other keys that the map drops the subject's key. */
async function limited(subject: Subject): Promise<void> {
  const cache = withOption(subject, { limit: { keys: 8 } })
  await subject.pause(2000)
  await cache.setMany(Array.from({ length: 64 }, (_, at) => [`${subject.key}${at}`, at]))
  await subject.pause(2000)
}

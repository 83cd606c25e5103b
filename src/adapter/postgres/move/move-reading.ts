/** Reads the keys, changes, messages and locks of PostgreSQL for a migration, whichever marks they have. */

import { PARENT_HEADER, parseHeaders } from '../../../base/binary/headers.ts'
import type {
  CallOptions,
  ChangedPlaces,
  DeathReason,
  MovedHold,
  MovedKey,
  MovedMessage,
  MovedParent,
  MovedWindow,
  Place,
} from '../../../contract/contract.ts'
import { WAITING_FOR_CHILDREN } from '../../../contract/convention/flow.ts'
import { messageId } from '../../../contract/convention/message.ts'
import type { Database, Statement } from '../connection/database.ts'
import { bytesArray, bytesOf, numbersArray, textOf } from '../connection/encoding.ts'
import { END_OF_MAP, type KeyPages, keyPages, readKeyPage } from '../map/key-pages.ts'
import { listFeeds } from '../part/feeds.ts'
import { CHILD_COLUMNS, type ChildRow, endOf } from '../queue/flows.ts'
import { CARRIED } from '../schema/locks.ts'
import { NEVER } from '../schema/queues.ts'

const PAGE_ROWS = 5000
const PAGE_BYTES = 2 * 2 ** 20

const reading = (text: string): Statement => ({ text, isWrite: false })

/** Limits the rows of a query, which has the column `size`, to the bytes of a page. */
const paged = (query: string, order: string, most = `${PAGE_ROWS}`): Statement =>
  reading(`SELECT * FROM (
    SELECT *, (sum(size) OVER (ORDER BY ${order}) - size)::float8 AS before
    FROM (${query} ORDER BY ${order} LIMIT ${most}) found
  ) page WHERE before < ${PAGE_BYTES} ORDER BY ${order}`)

const KEY_COLUMNS =
  'e.key, e.value, e.revision, (CASE WHEN e.lease IS NULL THEN e.expires_at - (SELECT @.clock()) ELSE 0 END)::float8 AS ttl'
const IS_KEPT = 'e.lease IS NULL AND (e.expires_at IS NULL OR e.expires_at > (SELECT @.clock()))'
const pagesIf = (condition: string): KeyPages =>
  keyPages('ASC', condition, (rows) =>
    paged(`SELECT ${KEY_COLUMNS}, octet_length(value) AS size FROM ${rows}`, 'key', '$4'),
  )
const [KEYS, FED_KEYS] = [pagesIf(IS_KEPT), pagesIf('true')]
const FIND = reading(`SELECT g.at::int, e.* FROM unnest($1::text[], $2::bytea[]) WITH ORDINALITY g(map, key, at),
  LATERAL (SELECT ${KEY_COLUMNS} FROM @.entries e
    WHERE e.map = g.map AND e.key = @.stored_key(g.map, g.key) AND (${IS_KEPT} OR g.map IN (SELECT map FROM @.feeds)) OFFSET 0) e`)

const CHANGES = reading(`SELECT * FROM @.changes_since($1, ${PAGE_ROWS})`)

const PLACES = reading(`SELECT id::float8, coalesce(place, id)::float8 AS place FROM @.messages m
  WHERE queue = $1 AND id > $2 ORDER BY m.id LIMIT ${10 * PAGE_ROWS}`)

/** Lists the rows of a table that belong to the messages `$2` of the queue `$1`. */
const ofMessages = (table: string, column: string): string => `unnest($2::bigint[]) WITH ORDINALITY g(item, at)
  CROSS JOIN LATERAL (SELECT * FROM @.${table} WHERE queue = $1 AND ${column} = item OFFSET 0)`

/** A flow whose last children have ended at once is due, although its row says so only after a visit. */
const MESSAGES = paged(
  `SELECT at::int, id, coalesce(long_key, key) AS key, payload,
    CASE WHEN deduplication IS NOT NULL THEN coalesce(long_deduplication, deduplication) END AS deduplication,
    octet_length(payload) AS size, headers::text, priority, state, death, attempts,
    progress, first_error AS "firstError", last_error AS "lastError", sent_at::float8 AS "sentAt",
    CASE WHEN due_at >= ${NEVER} AND @.has_all_children(queue, id) THEN sent_at ELSE due_at END::float8 AS "dueAt",
    expires_at::float8 AS "expiresAt", died_at::float8 AS "diedAt"
  FROM ${ofMessages('messages', 'id')} m`,
  'at',
)
const FLOWS = reading(`SELECT c.flow AS id, coalesce(f.long_name, f.name) AS name, ${CHILD_COLUMNS}
  FROM ${ofMessages('children', 'flow')} c JOIN @.flows f ON f.queue = c.queue AND f.message = c.flow
  ORDER BY c.flow, c.child`)
const PARENTS =
  reading(`SELECT p.message AS id, f.queue, coalesce(f.long_name, f.name) AS name, p.child, p.if_dead AS "ifDead"
  FROM ${ofMessages('parents', 'message')} p JOIN @.flows f ON f.queue = p.flow_queue AND f.message = p.flow
  ORDER BY p.flow, p.child`)
const WINDOWS = paged(
  `SELECT id, coalesce(long_id, id) AS whole, until::float8, octet_length(id) AS size,
    (SELECT coalesce(long_key, key) FROM @.messages m WHERE m.queue = k.queue AND m.id = k.message) AS key
  FROM @.known k WHERE queue = $1 AND id >= $2 AND until > (SELECT @.clock())`,
  'id',
)
const HOLDS = reading(`SELECT name, permits::float8, total::float8 AS "of", value, ms::float8
  FROM (
    SELECT *, delay - @.clock() + coalesce(nullif(expires_at, ${CARRIED}), (
      SELECT max(until) FROM @.programs p, @.last_beat(p.id) until WHERE holder = ANY (p.holders)
    )) AS ms FROM @.holds
  ) h WHERE token IS NOT NULL AND ms > 0 ORDER BY token`)

interface KeyRow {
  readonly key: Uint8Array
  readonly value: Uint8Array
  readonly revision: bigint
  readonly ttl: number | null
}

export async function* keysOf(database: Database, map: string, call: CallOptions): AsyncGenerator<MovedKey[]> {
  const pages = (await listFeeds(database, call)).some(({ name }) => name === map) ? FED_KEYS : KEYS
  for (let from: Uint8Array = new Uint8Array(0); ;) {
    const rows = await readKeyPage<KeyRow>(database, pages, [map, from, END_OF_MAP, PAGE_ROWS], call)
    const last = rows.at(-1)
    if (last === undefined) return
    yield rows.map((row) => movedKey(database, { map, key: textOf(row.key) }, row))
    from = after(last.key)
  }
}

export async function findKeys(database: Database, places: readonly Place[], call: CallOptions): Promise<MovedKey[]> {
  const asked = [places.map(({ map }) => map), bytesArray(places.map(({ key }) => bytesOf(key)))]
  const rows = await database.query<KeyRow & { at: number }>(call, FIND, asked)
  const found = new Map(rows.map((row) => [row.at - 1, row]))
  return places.map((place, at) => movedKey(database, place, found.get(at)))
}

function movedKey({ values }: Database, { map, key }: Place, row: KeyRow | undefined): MovedKey {
  const ttl = row === undefined || row.ttl === null ? undefined : Math.max(1, row.ttl)
  return { type: 'key', map, key, value: row && values.fromStored(row.value), revision: row?.revision ?? 0n, ttl }
}

interface ChangeRow {
  readonly map: string
  readonly revision: bigint
  readonly key: Uint8Array | null
  readonly isLost: boolean | null
}

/** A position has the newest revision of each map up to which all changes are committed. */
export async function changesOf(
  database: Database,
  since: string | undefined,
  call: CallOptions,
): Promise<ChangedPlaces> {
  const rows = await database.query<ChangeRow>(call, CHANGES, [since ?? null])
  const newest = new Map<string, bigint>()
  for (const { map, revision } of rows) if (revision >= (newest.get(map) ?? 0n)) newest.set(map, revision)
  const keys = rows.flatMap(({ map, key }) => (key === null ? [] : { map, key: textOf(key) }))
  return {
    keys,
    maps: since === undefined ? [] : rows.filter(({ isLost }) => isLost === true).map(({ map }) => map),
    position: JSON.stringify(Object.fromEntries(Array.from(newest, ([map, revision]) => [map, `${revision}`]))),
    isComplete: rows.filter(({ key, revision }) => key !== null && revision > 0n).length < PAGE_ROWS,
  }
}

interface MessageRow extends Pick<MovedMessage, 'payload' | 'priority' | 'attempts' | 'sentAt' | 'dueAt'> {
  readonly at: number
  readonly id: bigint
  readonly key: Uint8Array | null
  readonly headers: string
  readonly state: string
  readonly death: DeathReason | null
  readonly deduplication: Uint8Array | null
  readonly progress: Uint8Array | null
  readonly firstError: Uint8Array | null
  readonly lastError: Uint8Array | null
  readonly expiresAt: number | null
  readonly diedAt: number | null
}

export async function* messagesOf(
  database: Database,
  queue: string,
  call: CallOptions,
): AsyncGenerator<(MovedMessage | MovedWindow)[]> {
  const ids = await idsInOrder(database, queue, call)
  for (let done = 0; done < ids.length;) {
    const asked = numbersArray(ids.slice(done, done + PAGE_ROWS))
    const rows = await database.query<MessageRow>(call, MESSAGES, [queue, asked])
    const links = await linksOf(database, [queue, numbersArray(rows.map(({ id }) => id))], call)
    yield rows.map((row) => ({ ...movedMessage(database, queue, row), ...links(row.id) }))
    done += rows.at(-1)?.at ?? PAGE_ROWS
  }
  for (let from: Uint8Array = new Uint8Array(0); ;) {
    type Row = { id: Uint8Array; whole: Uint8Array; key: Uint8Array | null; until: number }
    const rows = await database.query<Row>(call, WINDOWS, [queue, from])
    const last = rows.at(-1)
    if (last === undefined) return
    yield rows.map(({ whole, key, until }) => ({
      type: 'window',
      queue,
      key: keyOf(key),
      deduplication: textOf(whole),
      until,
    }))
    from = after(last.id)
  }
}

/** A replaced message keeps its id, but has a later place. No index has that order. */
async function idsInOrder(database: Database, queue: string, call: CallOptions): Promise<number[]> {
  type Row = { id: number; place: number }
  const pages: Row[][] = []
  for (let last: number | undefined = 0; last !== undefined; last = pages.at(-1)?.at(-1)?.id)
    pages.push(await database.query<Row>(call, PLACES, [queue, last]))
  return pages
    .flat()
    .sort((one, other) => one.place - other.place)
    .map(({ id }) => id)
}

type Links = Pick<MovedMessage, 'flow' | 'parents'>

/** Reads how some messages are linked to flows. */
async function linksOf(
  database: Database,
  asked: readonly [queue: string, ids: Uint8Array],
  call: CallOptions,
): Promise<(id: bigint) => Links> {
  type Named = { id: bigint; name: Uint8Array }
  const flows = new Map<bigint, { name: string; ends: NonNullable<Links['flow']>['ends'][number][] }>()
  for (const { id, name, ...child } of await database.query<Named & ChildRow>(call, FLOWS, asked)) {
    const flow = flows.get(id) ?? { name: textOf(name), ends: [] }
    flow.ends.push(endOf(child))
    flows.set(id, flow)
  }
  const parents = new Map<bigint, MovedParent[]>()
  for (const { id, name, queue, child, ifDead } of await database.query<Named & MovedParent>(call, PARENTS, asked))
    parents.set(id, [...(parents.get(id) ?? []), { queue, flow: textOf(name), child, ifDead }])
  return (id) => ({ flow: flows.get(id), parents: parents.get(id) ?? [] })
}

function movedMessage({ values }: Database, queue: string, row: MessageRow): Omit<MovedMessage, keyof Links> {
  const { priority, attempts, sentAt, dueAt, death, deduplication } = row
  const { [PARENT_HEADER]: _parent, ...headers }: Record<string, string> = parseHeaders(row.headers)
  return {
    type: 'message',
    id: messageId(0, Number(row.id)),
    queue,
    key: keyOf(row.key),
    payload: values.fromStored(row.payload),
    headers,
    priority,
    sentAt,
    dueAt: dueAt >= NEVER ? WAITING_FOR_CHILDREN : dueAt,
    expiresAt: row.expiresAt ?? undefined,
    attempts,
    blocksKey: row.state === 'retrying',
    firstError: row.firstError ?? undefined,
    lastError: row.lastError ?? undefined,
    progress: row.progress ?? undefined,
    death: death === null ? undefined : { reason: death, at: row.diedAt ?? sentAt },
    deduplication: deduplication === null ? undefined : textOf(deduplication),
    isSuccessor: row.state === 'next',
  }
}

export async function holdsOf(database: Database, call: CallOptions): Promise<MovedHold[]> {
  const rows = await database.query<Omit<MovedHold, 'name'> & { name: Uint8Array }>(call, HOLDS, [])
  return rows.map((row) => ({ ...row, type: 'hold', name: textOf(row.name) }))
}

function keyOf(key: Uint8Array | null): string {
  return key === null ? '' : textOf(key)
}

function after(key: Uint8Array): Uint8Array {
  return Buffer.concat([key, Buffer.alloc(1)])
}

/** Reads the keys of strong maps for a migration, and tells which of them have changed. */

import { badArgument, checkInteger } from '../../../base/argument.ts'
import { required } from '../../../base/assert.ts'
import { ByteWriter } from '../../../base/binary/bytes.ts'
import { appendTo } from '../../../base/collection/lists.ts'
import { SLOT_BYTES } from '../../../base/key/hash-range.ts'
import { writeInterval } from '../../../base/key/key-interval.ts'
import { isHashRanged, isRanged } from '../../../base/key/ranged-name.ts'
import { allEnded } from '../../../call/steps.ts'
import type { CallOptions, ChangedPlaces, MovedKey, Place } from '../../../contract/contract.ts'
import { decodeGetReply, encodeGet, type GetReply } from '../../format/command/command.ts'
import { decodeShardChanges, FROM_NOW, MIGRATION_QUERY, type ShardChanges } from '../../format/command/migration.ts'
import { intervalsOf } from '../../format/sharding/ranges.ts'
import { keyIn, scanSlots } from '../map/hash-ranges.ts'
import { despiteMoves } from '../map/ranged.ts'
import { type Pages, scan } from '../map/scan.ts'
import { itemsOf, type Listing, type MigrationShards } from './shards.ts'

const MOST_FOUND = 1000
/** The number of keys from which on `keys` yields a page. */
const PAGE_KEYS = 1000
const PAGE_BYTES = 1024 * 1024
const ALL = { from: '', until: '' }

/** The revision up to which each key of a map ends with a lease. */
type Leased = ReadonlyMap<string, number>

export async function* readKeys(shards: MigrationShards, map: string, call: CallOptions): AsyncGenerator<MovedKey[]> {
  await shards.router.whenReady(call)
  if (isRanged(map)) await shards.ranged.whenReady(call)
  const leased = await leasedKeys(shards, map, call)
  let page: MovedKey[] = []
  let bytes = 0
  for await (const entries of pagesOf(shards, map, call)) {
    for (const { key, value, revision, ttl } of entries) {
      if (leased.size > 0 && revision <= (leased.get(key) ?? 0)) continue
      page.push({ type: 'key', map, key, value, revision: BigInt(revision), ttl: ttl || undefined })
      bytes += value.length
    }
    if (page.length < PAGE_KEYS && bytes < PAGE_BYTES) continue
    yield page
    page = []
    bytes = 0
  }
  if (page.length > 0) yield page
}

function pagesOf({ router, ranged }: MigrationShards, map: string, call: CallOptions): Pages {
  const options = { ...call, reverse: false, limit: Number.POSITIVE_INFINITY, isMigration: true }
  if (isHashRanged(map)) return scanSlots(ranged, { map, range: ALL }, options)
  return isRanged(map) ? ranged.scan(map, ALL, options) : scan(router, map, ALL, options)
}

export async function findKeys(
  shards: MigrationShards,
  places: readonly Place[],
  options: CallOptions,
): Promise<readonly MovedKey[]> {
  checkInteger('the number of keys', places.length, 0, MOST_FOUND)
  await shards.router.whenReady(options)
  const { router } = shards
  const ranged = [...new Set(places.map(({ map }) => map))].filter(isRanged)
  if (ranged.length > 0) await shards.ranged.whenReady(options)
  const leased = new Map(
    await Promise.all(ranged.map(async (map) => [map, await leasedKeys(shards, map, options)] as const)),
  )
  const found = new Map<Place, GetReply>()
  await despiteMoves(router, options, () => {
    const byShard = new Map<number, Place[]>()
    for (const place of places)
      if (!found.has(place)) appendTo(byShard, router.shardOf(place.map, keyIn(place.map, place.key)), place)
    return allEnded(Array.from(byShard, ([shard, own]) => findIn(shards, { shard, places: own, found }, options)))
  })
  return places.map((place) => {
    const { map, key } = place
    const { status, revision, value, ttl } = required(found.get(place), 'the answer for a key')
    const isThere = status === 'ok' && revision > (leased.get(map)?.get(key) ?? 0)
    return { type: 'key', map, key, value: isThere ? value : undefined, revision: BigInt(revision), ttl }
  })
}

interface Search {
  readonly shard: number
  readonly places: readonly Place[]
  readonly found: Map<Place, GetReply>
}

async function findIn(shards: MigrationShards, { shard, places, found }: Search, options: CallOptions): Promise<void> {
  const query = new ByteWriter()
  for (let at = 0; at < places.length;) {
    const rest = places.slice(at)
    const answer = await shards.ask(MIGRATION_QUERY.find, shard, options, (writer) => {
      const start = writer.length
      for (const place of rest) {
        if (writer.length - start > PAGE_BYTES) return
        encodeGet(query, { map: place.map, key: keyIn(place.map, place.key) })
        writer.blob(query.lend())
      }
    })
    for (const reply of itemsOf(answer, (reader) => decodeGetReply(reader.blob())))
      found.set(required(places[at++], 'the key of an answer'), reply)
  }
}

/**
 * Lists the keys of a ranged map that end with a lease. A range shard knows such a key until the hash shard of its lease
 * does, so the range shards are asked first.
 */
async function leasedKeys(shards: MigrationShards, map: string, options: CallOptions): Promise<Leased> {
  const leased = new Map<string, number>()
  if (!isRanged(map)) return leased
  const listing: Listing<readonly [key: string, revision: number]> = {
    kind: MIGRATION_QUERY.bindings,
    encode(writer, after) {
      writer.text(map)
      writer.text(after)
    },
    read: (reader) => [reader.text(), reader.u53()],
    nameOf: ([key]) => key,
  }
  const hashed = shards.router.shards
  for (const asked of [shards.all.filter((shard) => shard >= hashed.length), hashed]) {
    for (const [stored, revision] of await shards.list(listing, asked, options)) {
      const key = givenKey(map, stored)
      leased.set(key, Math.max(revision, leased.get(key) ?? 0))
    }
  }
  return leased
}

/** A position has `shard:revision` for each shard, between commas. A shard that it lacks is new. */
export async function readChanges(
  shards: MigrationShards,
  since: string | undefined,
  options: CallOptions,
): Promise<ChangedPlaces> {
  const known = since === undefined ? undefined : readPosition(since)
  await shards.router.whenReady(options)
  const { router } = shards
  const ask = async (shard: number): Promise<readonly [number, ShardChanges]> => {
    const answer = await shards.ask(MIGRATION_QUERY.changes, shard, options, (writer) => {
      writer.u53(known === undefined ? FROM_NOW : (known.get(shard) ?? 0))
      for (const interval of intervalsOf(router.routes.ranges, shard)) writeInterval(writer, interval)
    })
    return [shard, decodeShardChanges(answer)]
  }
  const answers = await despiteMoves(router, options, () => Promise.all(shards.all.map(ask)))
  const all = answers.map(([, changes]) => changes)
  const forgotten = all.flatMap(({ maps }) => (maps === 'all' ? [] : maps))
  const reached = new Map([...(known ?? []), ...answers.map(([shard, { through }]) => [shard, through] as const)])
  return {
    keys: all.flatMap(({ keys }) => keys.map(({ map, key }) => ({ map, key: givenKey(map, key) }))),
    maps: all.some(({ maps }) => maps === 'all') ? 'all' : [...new Set(forgotten)],
    position: [...reached].map((pair) => pair.join(':')).join(),
    isComplete: all.every(({ isComplete }) => isComplete),
  }
}

function readPosition(text: string): ReadonlyMap<number, number> {
  const pairs = text.split(',').map((pair) => (/^(\d+):(\d+)$/.exec(pair) ?? []).slice(1).map(Number))
  if (!pairs.every((pair) => pair.length === 2 && pair.every(Number.isSafeInteger)))
    throw badArgument('since', 'a position that this engine has returned', text)
  return new Map(pairs.map(([shard = 0, revision = 0]) => [shard, revision]))
}

function givenKey(map: string, stored: string): string {
  return isHashRanged(map) ? stored.slice(SLOT_BYTES) : stored
}

/** The parts of a backup that can be brought back: the keys of a map, and the entities of a definition. */

import { isSameMap, type KnownMap, mapWords, shortName } from '../../../../api/data/map/catalogue.ts'
import { withLifetime } from '../../../../api/data/map/find-map.ts'
import { hasCrdtValue, type KindEntry, mapOfKind } from '../../../../api/data/map/map-kind.ts'
import type { Load } from '../../../../api/entity/run/load.ts'
import { storageOf } from '../../../../api/runtime/open-troupe.ts'
import { defined } from '../../../../base/argument.ts'
import { ignoring, TroupeError } from '../../../../base/error.ts'
import { asStored } from '../../../../base/value/codec.ts'
import { lossIn } from '../../../../base/value/lost-value.ts'
import type { CallOptions } from '../../../../contract/contract.ts'
import { notFound } from '../../../operation/dataset.ts'
import { entitiesByName, LIST_ENTITIES } from '../../../operation/entities.ts'
import { nameHint } from '../../client/dataset.ts'
import { findType, meantType } from '../../client/entity-name.ts'
import { meantMap, storedMapName } from '../../client/map-name.ts'
import type { Client, Terminal } from '../../line/command.ts'
import type { CommandLine } from '../../line/command-line.ts'
import { entityValueOf } from '../transfer/format/entity-value.ts'
import { timedScan } from '../transfer/timed-scan.ts'
import { type Change, differences, type Item, type Page } from './difference.ts'

export interface Sides {
  readonly past: Client
  readonly present: Client
  readonly line: CommandLine
  readonly terminal: Terminal
  readonly call: CallOptions
}

export interface Part<Kind extends Item> {
  readonly name: string
  /** The number of keys of the larger side; undefined if only some of them are meant. */
  readonly total: number | undefined
  compare(): AsyncIterable<Page<Kind>>
  apply(change: Change<Kind>): Promise<unknown>
}

interface Entry extends Item {
  readonly entry: KindEntry
}

export interface Entity extends Item {
  readonly load: Load
  /** The number of timers that fire at once. */
  readonly overdue: number
}

export async function mapPart({ past, present, line, terminal, call }: Sides): Promise<Part<Entry>> {
  const [name, prefix] = [line.parameter(0), line.text('prefix')]
  const from = await meantMap(past, line, terminal, { name, isChanged: false })
  const [pastMaps, presentMaps] = await Promise.all([past.cluster.maps(call), present.cluster.maps(call)])
  const keys = pastMaps.find((map) => isSameMap(map, from))?.keys
  const hint = nameHint(
    'map',
    from.name,
    pastMaps.map((map) => map.name),
  )
  if (keys === undefined) throw notFound(`the map ${mapWords(from)} had no keys at that time; ${hint}`)
  // A conversion may have given the keys another place since then.
  const meant = await meantMap(present, line, terminal, { name, isChanged: false })
  const filled = presentMaps.find((map) => isSameMap(map, meant))
  const to = await withLifetime(present, filled === undefined ? from : meant, call, true)
  if (to.kind !== from.kind)
    throw new TroupeError(
      'CONVERTED',
      `the map was ${mapWords(from)}, and is ${mapWords(to)} now: convert it back first`,
    )
  // A write with the `limit` would evict other keys, also restored ones while the newer ones are still there.
  const { limit: _, ...unlimited } = to
  const [scan, target] = [{ ...call, ...defined({ prefix }) }, mapOfKind(present, unlimited)]
  const leased = (client: Client, map: KnownMap, items: readonly (Item | undefined)[]) =>
    map.kind === 'strong' ? leasedKeys(client, storedMapName(map.name, line, terminal), items, call) : []
  return {
    name: mapWords(to),
    total: prefix === undefined ? Math.max(keys, filled?.keys ?? 0) : undefined,
    async *compare() {
      for await (const { changes, same } of differences(entriesOf(past, from, scan), entriesOf(present, to, scan))) {
        const spared = [
          ...(await leased(
            past,
            from,
            changes.map((change) => change.past),
          )),
          ...(await leased(
            present,
            to,
            changes.map((change) => change.present),
          )),
        ]
        yield { changes: changes.filter(({ key }) => !spared.includes(key)), same }
      }
    },
    apply: ({ key, past: wanted }) => {
      const never = to.ttl === undefined ? undefined : Number.POSITIVE_INFINITY
      const [expiresAt] = wanted?.times ?? []
      const ttl = expiresAt === undefined ? never : Math.floor(expiresAt - Date.now())
      if (wanted === undefined || (ttl !== undefined && ttl < 1)) return target.delete(key, call)
      const { value, others } = wanted.entry
      return target.set(key, asStored(value), { ...call, ...defined({ ttl, others: others?.map(asStored) }) })
    },
  }
}

async function* entriesOf(client: Client, map: KnownMap, scan: CallOptions): AsyncGenerator<Entry, void> {
  const { codec } = storageOf(client)
  for await (const [entry, expiresAt] of timedScan(mapOfKind(client, map), scan, (...timed) => timed)) {
    if (hasCrdtValue(entry))
      throw new TroupeError(
        'UNSUPPORTED',
        `the key '${entry.key}' has a \`crdt\` value, which would merge with its later changes: restore the whole backup into a new cluster`,
      )
    const values = lossIn(entry) === undefined ? [entry.value, ...(entry.others ?? [])] : undefined
    const content = values && Buffer.concat(values.map((value) => codec.encode(asStored(value))))
    yield { key: entry.key, content, times: expiresAt === undefined ? [] : [expiresAt], entry }
  }
}

/** The key of a lease belongs to a running program. Only the reads of a migration tell it from others. */
async function leasedKeys(
  client: Client,
  map: string,
  items: readonly (Item | undefined)[],
  call: CallOptions,
): Promise<readonly string[]> {
  const places = items.flatMap((item) => (item?.content === undefined ? [] : { map, key: item.key }))
  const found = places.length === 0 ? [] : await storageOf(client).driver.migration?.find(places, call)
  return (found ?? []).filter(({ value }) => value === undefined).map(({ key }) => key)
}

export async function entityPart(sides: Sides): Promise<Part<Entity>> {
  const { past, present, line, call } = sides
  const from = await meantType(past, line, call)
  const to = await findType(present, line, call)
  const [name, entities] = [shortName(from.entity), entitiesByName(present)]
  return {
    name,
    total: line.has('prefix') || line.has('id') ? undefined : Math.max(from.stored, to?.stored ?? 0),
    compare: () => differences(entitiesOf(past, from.entity, sides), entitiesOf(present, (to ?? from).entity, sides)),
    apply: ({ key, past: wanted }) =>
      wanted === undefined ? entities.delete(name, key, call) : entities.load(name, key, wanted.load, call),
  }
}

async function* entitiesOf(client: Client, entity: string, { line, call }: Sides): AsyncGenerator<Entity, void> {
  const id = line.text('id')
  for await (const found of LIST_ENTITIES.call(client, { ...call, entity, prefix: id ?? line.text('prefix') ?? '' })) {
    if (id !== undefined && found.id !== id) return
    const value = await entityValueOf(client, found, call).catch(ignoring('DATA_DAMAGED'))
    const timers = value?.timers.toSorted((one, other) => (one.name < other.name ? -1 : 1)) ?? []
    const timeless = asStored({ ...value, timers: timers.map((timer) => ({ ...timer, at: 0 })) })
    const content = value && storageOf(client).codec.encode(timeless, Number.POSITIVE_INFINITY)
    const times = timers.flatMap(({ at }) => at ?? [])
    const overdue = times.filter((at) => at <= Date.now()).length
    yield { key: found.id, content, times, load: { record: found.value, timers }, overdue }
  }
}

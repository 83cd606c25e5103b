/** Finds out what a migration of a whole engine would move, and what its target cannot keep. */

import { TroupeError } from '../../../base/error.ts'
import { isRanged } from '../../../base/key/ranged-name.ts'
import type { CallOptions, MapSize, MovedItem } from '../../../contract/contract.ts'
import { isCatalogue } from '../../../contract/convention/catalogue.ts'
import { OWN_NAME } from '../../../contract/convention/namespace.ts'
import { movedFeed, noFeed } from '../../data/map/feed.ts'
import { hasFacet, type MigrationPorts, migrationOf, type Side, sizeOfQueue } from './side.ts'

export interface Plan {
  /** The number of each kind of thing that moves. */
  readonly amounts: Readonly<Record<string, number>>
  /** The data that the target cannot keep. The user must accept its loss. */
  readonly losses: readonly string[]
  /** The things that every such migration changes. */
  readonly changes: readonly string[]
}

const CHANGES: readonly string[] = [
  'Keys get higher revisions, and messages get new ids. Watches cannot resume from their cursors.',
  'Results of finished messages stay behind. So do keys that end with a lease.',
  'Holders lose their locks, which stay taken for the rest of their ttl.',
]

export async function planOf({ source, target, call }: MigrationPorts): Promise<Plan> {
  migrationOf(target)
  if (target.driver.lacks?.includes('maps.entities') === true)
    throw new TroupeError(
      'UNSUPPORTED',
      `${target.label} cannot keep every value: migrate into a schema without \`codec\``,
    )
  await refuseConversions(source, call)
  const ranged = (await feedsOf(source, call)).find(({ map }) => isRanged(map))
  if (ranged !== undefined && target.driver.name === 'native')
    throw noFeed(`on Troupe's engine, the map '${ranged.map}' with \`sharding\``, 'remove it with `feed: false`')
  const [eventual, paxos] = await Promise.all([
    leaderless(source, 'eventualMaps', call),
    leaderless(source, 'registers', call),
  ])
  const lost = (kind: string): ((map: MapSize) => string) => {
    return ({ name, keys }) => `The ${kind} map '${name}' with ${keys} keys stays behind, and takes writes as before.`
  }
  const losses = [...eventual.map(lost('eventually consistent')), ...paxos.map(lost('Paxos'))]
  if (source.driver.name !== target.driver.name) losses.push(...(await unknownRules(source, call)))
  return { amounts: await amountsOf(source, call), losses, changes: CHANGES }
}

/** `single` decides the shards of messages and deduplication ids, so either guess can break their order. */
async function unknownRules(source: Side, call: CallOptions): Promise<string[]> {
  const migration = migrationOf(source)
  const isUsed = async (queue: string): Promise<boolean> => {
    const { living, dead, consumers, hasWindows = false } = await sizeOfQueue(source, queue, call)
    return living + dead + consumers > 0 || hasWindows
  }
  const remedy =
    'If its definition lacks that rule, nothing is lost. Otherwise first let a program of this version use it.'
  const losses: string[] = []
  for (const { name, isSingleUnknown } of await migration.queues(call))
    if (isSingleUnknown === true && !OWN_NAME.test(name) && (await isUsed(name)))
      losses.push(`The queue '${name}' moves without \`single\`, which older programs did not store. ${remedy}`)
  return losses
}

/** Rejects if no application has used the source. An empty queue or topic counts as a use. */
export async function refuseEmpty(source: Side, call: CallOptions): Promise<void> {
  const migration = migrationOf(source)
  if (((await migration.marks(call)).get('engine')?.state ?? 'open') !== 'open') return
  const lists = [
    () => mapsOf(source, call),
    () => migration.queues(call),
    () => source.driver.topicAdmin.topics(call),
    () => source.driver.schedules.schedules(call),
    () => leaderless(source, 'eventualMaps', call),
    () => leaderless(source, 'registers', call),
    () => (source.isOutdated === true ? [] : migration.holds(call)),
  ]
  for (const list of lists) if ((await list()).length > 0) return
  throw withoutData(source)
}

export function withoutData({ label }: Side): TroupeError {
  const remedy = 'name the source first, and check its address, also the database and `schema` of PostgreSQL'
  return new TroupeError('NOT_FOUND', `${label} has no data of Troupe: ${remedy}`)
}

async function mapsOf({ driver }: Side, call: CallOptions): Promise<readonly MapSize[]> {
  return ((await driver.maps.list?.(call)) ?? []).filter(({ name, keys }) => keys > 0 && !isCatalogue(name))
}

/** Counts the data of an engine. The catalogue does not count. */
export async function amountsOf(side: Side, call: CallOptions): Promise<Record<string, number>> {
  const { driver } = side
  const maps = await mapsOf(side, call)
  let messages = 0
  for (const { name } of await migrationOf(side).queues(call)) {
    const { living, dead } = await sizeOfQueue(side, name, call)
    messages += living + dead
  }
  let records = 0
  for (const topic of await driver.topicAdmin.topics(call))
    for (const partition of await driver.topicAdmin.partitions(topic, call)) records += partition.records
  return {
    keys: maps.reduce((sum, { keys }) => sum + keys, 0),
    messages,
    records,
    schedules: (await driver.schedules.schedules(call)).length,
  }
}

async function leaderless(
  side: Side,
  facet: 'eventualMaps' | 'registers',
  call: CallOptions,
): Promise<readonly MapSize[]> {
  return hasFacet(side, facet) ? side.driver[facet].list(call) : []
}

/** Returns the feeds of the source as items for the target. */
export async function feedsOf({ driver }: Side, call: CallOptions): Promise<Extract<MovedItem, { type: 'feed' }>[]> {
  const all = (await driver.maps.feeds?.(call)) ?? []
  return Promise.all(
    all.map(async (fed) => ({ type: 'feed', map: fed.name, feed: await movedFeed(driver, fed, call) })),
  )
}

/** The marks of a conversion belong to the engine, so they cannot move. */
export async function refuseConversions(source: Side, call: CallOptions): Promise<void> {
  for (const { name } of (await source.driver.maps.list?.(call)) ?? []) {
    if (!isCatalogue(name)) continue
    for await (const page of migrationOf(source).keys(name, call)) {
      const found = page.find(({ key }) => key.startsWith('converting '))
      if (found === undefined) continue
      const rule = `the conversion of the map '${found.key.slice('converting '.length)}' has not ended`
      throw new TroupeError('CONFLICT', `${rule}: finish or cancel it with \`troupe map convert\``)
    }
  }
}
